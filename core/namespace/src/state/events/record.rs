//! Records changes of the namespace, with what readers of events need later.

use dfs_audit::{Record, RecordedPlace};
use dfs_common::wire::namespace::{FileKind, NamespaceChange, NamespaceOp, RenameMode};
use dfs_common::{Error, InodeId, Place};

use super::{BYTES, Departure, EXCHANGES, EventSettings};
use crate::atomic::Effect;
use crate::audit::{describe_change, name_refused_step};
use crate::command::Outcome;
use crate::home::Home;
use crate::release::has_protocol_37;
use crate::rows::{Body, DentryRow, InodeRow};
use crate::state::applier::Applier;
use crate::store::keys::Slot;
use crate::store::{self, Rows, Store, StoreError, keys};
use crate::transaction::probe;

impl<S: Store> Applier<'_, S> {
    pub(in crate::state) fn begin_events(&mut self) -> Result<Outcome, StoreError> {
        if super::settings(&self.rows)?.is_none() {
            let settings = EventSettings {
                since: self.audit.records(),
                records_writes: true,
            };
            self.rows.put(keys::EVENTS, store::encode(&settings)?);
        }
        Ok(Outcome::Administered(Ok(())))
    }

    /// Unrecorded changes left no departures, so the paths of earlier records cannot be trusted.
    pub(in crate::state) fn restart_events(&mut self) -> Result<(), StoreError> {
        if let Some(settings) = super::settings(&self.rows)? {
            let since = self.audit.records();
            self.rows
                .put(keys::EVENTS, store::encode(&EventSettings { since, ..settings })?);
        }
        Ok(())
    }

    /// `record` says when and by whom. The rows of the change must not have been kept yet.
    pub(in crate::state) fn record_change(
        &mut self,
        record: Record<'_>,
        (op, answer): (&NamespaceOp, &Result<NamespaceChange, Error>),
        events: Option<EventSettings>,
    ) -> Result<(), StoreError> {
        if let NamespaceOp::CommitWrite { inode, commit }
        | NamespaceOp::SetAttributes {
            inode,
            commit: Some(commit),
            ..
        } = op
            && commit.closes
            && answer.is_ok()
            && events.is_some_and(|events| events.records_writes)
        {
            self.record_write(record.clone(), *inode)?;
        }
        let Some(mut record) = describe_change(record, op, answer) else {
            return Ok(());
        };
        match (events, op, answer) {
            (Some(_), NamespaceOp::Rmdir { parent, name }, Ok(NamespaceChange::Removed { inode, .. })) => {
                self.depart(*inode, (*parent, name))?;
            }
            (
                Some(_),
                NamespaceOp::Rename {
                    parent,
                    name,
                    new_parent,
                    new_name,
                    mode,
                },
                Ok(NamespaceChange::Renamed { replaced }),
            ) => {
                let replaced = replaced.map(|(inode, _)| inode);
                self.describe_rename(&mut record, [(*parent, name), (*new_parent, new_name)], *mode, replaced)?;
            }
            (Some(_), NamespaceOp::SetAttributes { inode, .. }, Ok(NamespaceChange::Entry { attributes, .. }))
                if attributes.kind == FileKind::Directory =>
            {
                self.keep_mode(*inode)?;
            }
            (_, NamespaceOp::Atomic(atomic), Err(_)) if has_protocol_37(&self.rows)? => {
                name_refused_step(&mut record, atomic);
            }
            _ => {}
        }
        self.audit.push(&record);
        Ok(())
    }

    fn record_write(&mut self, record: Record<'_>, inode: InodeId) -> Result<(), StoreError> {
        let Some(row) = InodeRow::get(&self.rows, inode)?.filter(|row| row.nlink > 0) else {
            return Ok(());
        };
        let place = match row.home {
            Home::At(directory, slot) => {
                store::get(&self.rows, &keys::dentry(directory, slot))?.map(|entry: DentryRow| (directory, entry.name))
            }
            Home::In(_) | Home::Among(_) | Home::Unknown => None,
        };
        self.audit.push(&Record {
            action: "write".into(),
            inode: Some(inode),
            at: place
                .as_ref()
                .map(|(directory, name)| RecordedPlace::new(*directory, name.as_bytes())),
            detail: format!("{}{BYTES}", row.attributes(inode).length_bytes).into(),
            ..record
        });
        Ok(())
    }

    /// Names the inode that has moved. A rename between two names of one file moves none.
    fn describe_rename(
        &mut self,
        record: &mut Record<'_>,
        [from, to]: [Place<'_>; 2],
        mode: RenameMode,
        replaced: Option<InodeId>,
    ) -> Result<(), StoreError> {
        let Some(found) = probe(&self.rows, self.hasher, to.0, to.1)?.0 else {
            return Ok(());
        };
        let before = self.rows.before(&keys::dentry(to.0, found.slot))?;
        if before == self.rows.get(&keys::dentry(to.0, found.slot))? {
            return Ok(());
        }
        let moved = found.entry;
        record.inode = Some(moved.inode);
        if moved.kind == FileKind::Directory {
            self.depart(moved.inode, from)?;
            replaced.map_or(Ok(()), |inode| self.depart(inode, to))?;
        }
        if mode == RenameMode::Exchange
            && let Some(other) = probe(&self.rows, self.hasher, from.0, from.1)?.0
        {
            record.detail = format!("{EXCHANGES}{}", other.entry.inode).into();
            if other.entry.kind == FileKind::Directory {
                self.depart(other.entry.inode, to)?;
            }
        }
        Ok(())
    }

    /// The next record changes the mode or owner of this directory. That must not show others what
    /// happened there before.
    fn keep_mode(&mut self, directory: InodeId) -> Result<(), StoreError> {
        if let Some(Body::Directory { parent, place, .. }) = InodeRow::get(&self.rows, directory)?.map(|row| row.body)
            && let Some(entry) = store::get::<DentryRow, _>(&self.rows, &keys::dentry(parent, Slot(place)))?
            && entry.inode == directory
        {
            self.depart(directory, (parent, &entry.name))?;
        }
        Ok(())
    }

    /// Saves the directory as it was before the next record.
    fn depart(&mut self, directory: InodeId, (parent, name): Place<'_>) -> Result<(), StoreError> {
        let key = keys::inode(directory);
        let Some(row) = self.rows.before(&key)? else {
            return Ok(());
        };
        let departure = Departure {
            parent,
            name: name.clone(),
            row: store::decode(&key, &row)?,
        };
        let (segment, record) = (self.audit.segment(), self.audit.records());
        self.rows
            .put(keys::departure(directory, record), store::encode(&departure)?);
        self.rows
            .put(keys::departure_mark(segment, record, directory), Vec::new());
        Ok(())
    }

    /// Removes the departures of the segments that this batch removes from the trail.
    pub(in crate::state) fn forget_departures(&mut self) -> Result<(), StoreError> {
        if self.audit.removed().is_empty() {
            return Ok(());
        }
        let (from, to) = keys::departure_marks(self.audit.removed());
        for (mark, _) in self.rows.scan(&from, &to, usize::MAX)? {
            if let Some(departure) = keys::marked_departure(&mark) {
                self.rows.delete(departure);
            }
            self.rows.delete(mark);
        }
        self.rows.keep();
        Ok(())
    }

    /// The record of a transaction, followed at once by those of its changes.
    pub(in crate::state) fn record_commit(
        &mut self,
        record: &Record<'_>,
        (op, effects): (&NamespaceOp, Vec<Effect>),
        events: Option<EventSettings>,
    ) -> Result<(), StoreError> {
        let NamespaceOp::Atomic(atomic) = op else { return Ok(()) };
        let effects: Vec<_> = effects.into_iter().map(|(op, change)| (op, Ok(change))).collect();
        if let Some(label) = atomic.label.as_ref().filter(|_| !effects.is_empty()) {
            let mut records = 0;
            for (op, answer) in &effects {
                records += usize::from(match op {
                    NamespaceOp::CommitWrite { inode, commit } => {
                        commit.closes
                            && events.is_some_and(|events| events.records_writes)
                            && InodeRow::inspect(&self.rows, *inode, |row| row.nlink > 0)? == Some(true)
                    }
                    _ => describe_change(record.clone(), op, answer).is_some(),
                });
            }
            self.audit.push(&Record {
                action: "transaction".into(),
                inode: Some(atomic.root),
                detail: format!("{label}: the next {records} records").into(),
                ..record.clone()
            });
        }
        for (op, answer) in &effects {
            self.record_change(record.clone(), (op, answer), events)?;
        }
        Ok(())
    }
}
