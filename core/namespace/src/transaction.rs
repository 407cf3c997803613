//! Building blocks of operations: typed access to inodes, directory entries and links.

use std::fmt;

use dfs_common::access::FIRST_USER;
use dfs_common::inode_rules::links_after_removal;
use dfs_common::wire::namespace::{Caller, FileKind, NamespaceChange};
use dfs_common::{ErrorCode, Hold, InodeId, SessionId, Timestamp, TrashId, TrashTime, ValidName};

use super::rows::{Body, Counters, DentryRow, HoldRow, InodeRow, OrphanRow, TrashParentRow, TrashRow, XattrRow};
use super::{abandoned, locked, removed};
use crate::acl::ACCESS;
use crate::context::Context;
use crate::home::Home;
use crate::name_hash::NameHash;
use crate::obstacle::{Growing, Obstacle, OpError, OpResult};
use crate::refusal::Refusal;
use crate::release::has_protocol_37;
use crate::removed::Passage;
use crate::route::Route;
use crate::store::keys::{self, PROBES, Slot};
use crate::store::{self, Overlay, Rows, StoreError};

/// The entry of a name, and its slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SlotEntry {
    pub(crate) slot: Slot,
    pub(crate) entry: DentryRow,
}

/// The inode for a request of `asker`, if it exists. Returns an obstacle if another session holds
/// the inode, or if its length must be found first.
pub(crate) fn get_inode<R: Rows + ?Sized>(rows: &R, asker: SessionId, inode: InodeId) -> OpResult<Option<InodeRow>> {
    inspect_inode(rows, asker, inode, InodeRow::clone)
}

/// The same without a copy.
pub(crate) fn inspect_inode<R: Rows + ?Sized, T>(
    rows: &R,
    asker: SessionId,
    inode: InodeId,
    look: impl FnOnce(&InodeRow) -> T,
) -> OpResult<Option<T>> {
    let Some(value) = InodeRow::shared(rows, inode)? else {
        return Ok(None);
    };
    let row = InodeRow::of(inode, &value)?;
    if !row.is_usable() {
        return Ok(None);
    }
    match check_hold(rows, asker, inode, row)? {
        Some(growing) => Err(OpError::Obstructed(Obstacle::Growing(growing))),
        None => Ok(Some(look(row))),
    }
}

/// Like [`get_inode`] for a directory listing, which needs no exact lengths. If the length must
/// still be found, that is returned beside the row.
pub(crate) fn get_listed<R: Rows + ?Sized>(
    rows: &R,
    asker: SessionId,
    inode: InodeId,
) -> OpResult<Option<(InodeRow, Option<Growing>)>> {
    let Some(row) = InodeRow::get(rows, inode)?.filter(InodeRow::is_usable) else {
        return Ok(None);
    };
    let left = check_hold(rows, asker, inode, &row)?;
    Ok(Some((row, left)))
}

/// Returns an obstacle if another session holds the inode, and what an ended hold has left growing.
fn check_hold<R: Rows + ?Sized>(
    rows: &R,
    asker: SessionId,
    inode: InodeId,
    row: &InodeRow,
) -> OpResult<Option<Growing>> {
    let Some(hold) = row.hold.filter(|hold| hold.session != asker || row.is_growing()) else {
        return Ok(None);
    };
    match (is_valid(rows, hold)?, hold.session == asker) {
        (true, true) => Ok(None),
        (true, false) => Err(OpError::Obstructed(Obstacle::Held { inode, hold })),
        (false, _) => Ok(row.left_growing(inode)),
    }
}

/// Whether the session is alive and still in that epoch.
pub(crate) fn is_valid<R: Rows + ?Sized>(rows: &R, hold: Hold) -> Result<bool, StoreError> {
    let row: Option<HoldRow> = store::get(rows, &keys::hold(hold.session))?;
    Ok(row.is_some_and(|row| row.epoch == hold.epoch))
}

/// The inode, or `ESTALE` if it was removed and the caller still has its number.
pub(crate) fn need_inode<R: Rows + ?Sized>(rows: &R, asker: SessionId, inode: InodeId) -> OpResult<InodeRow> {
    Ok(get_inode(rows, asker, inode)?.ok_or(Refusal::Gone(inode))?)
}

/// The directory, or `ENOENT` if it was removed, or `ENOTDIR`.
pub(crate) fn need_directory<R: Rows + ?Sized>(rows: &R, asker: SessionId, directory: InodeId) -> OpResult<InodeRow> {
    inspect_directory(rows, asker, directory, InodeRow::clone)
}

/// The same without a copy.
pub(crate) fn inspect_directory<R: Rows + ?Sized, T>(
    rows: &R,
    asker: SessionId,
    directory: InodeId,
    look: impl FnOnce(&InodeRow) -> T,
) -> OpResult<T> {
    let found = inspect_inode(rows, asker, directory, |row| row.is_directory().then(|| look(row)))?;
    let found = found.ok_or(Refusal::DirectoryGone(directory))?;
    Ok(found.ok_or(Refusal::NotDirectory(directory))?)
}

/// The entry of a name, or the first free slot for it.
pub(crate) fn probe<R: Rows + ?Sized>(
    rows: &R,
    hasher: &dyn NameHash,
    directory: InodeId,
    name: &ValidName,
) -> Result<(Option<SlotEntry>, Option<Slot>), StoreError> {
    let first = Slot::of_hash(&hasher.hash(directory, name.as_bytes()));
    // The name is nearly always in its first slot, and one read costs less than a scan.
    if let Some(entry) = store::get::<DentryRow, _>(rows, &keys::dentry(directory, first))?
        && entry.name == *name
    {
        return Ok((Some(SlotEntry { slot: first, entry }), None));
    }
    search(rows, (directory, first), name)
}

/// Like [`probe`], for a name that probably does not exist. `first` is the slot of its hash.
fn search<R: Rows + ?Sized>(
    rows: &R,
    (directory, first): (InodeId, Slot),
    name: &ValidName,
) -> Result<(Option<SlotEntry>, Option<Slot>), StoreError> {
    let end = Slot(first.0 + PROBES);
    // The whole window must be searched, since removing a name leaves no mark in its slot.
    let window = rows.scan(
        &keys::dentry(directory, first),
        &keys::dentry(directory, end),
        PROBES as usize,
    )?;
    let mut free = first;
    for (key, value) in window {
        let slot = keys::slot_of(&key).ok_or_else(|| StoreError::Broken("an entry's key is short".into()))?;
        let entry: DentryRow = store::decode(&key, &value)?;
        if entry.name == *name {
            return Ok((Some(SlotEntry { slot, entry }), None));
        }
        if slot == free {
            free = Slot(free.0 + 1);
        }
    }
    Ok((None, Some(free).filter(|free| *free < end)))
}

/// Removes the rows of an unlinked file whose chunks are gone.
pub(crate) fn forget_orphan<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, inode: InodeId) -> Result<(), StoreError> {
    if let Some(row) = InodeRow::get(rows, inode)? {
        removed::release(rows, &row)?;
    }
    forget_inode(rows, inode)?;
    rows.delete(keys::orphan(inode));
    Ok(())
}

pub(crate) fn forget_inode<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, inode: InodeId) -> Result<(), StoreError> {
    let row = InodeRow::get(rows, inode)?;
    if row.as_ref().is_some_and(|row| row.placement().is_in_metadata()) {
        rows.delete(keys::inline_block(inode));
    }
    let mut posix_list = None;
    if row.as_ref().is_none_or(|row| row.xattr_bytes > 0) {
        let (from, to) = keys::xattrs(inode);
        // The limit on the size of an inode's attributes also bounds their number.
        for (key, value) in rows.scan(&from, &to, usize::MAX)? {
            let xattr: XattrRow = store::decode(&key, &value)?;
            posix_list = posix_list.or((xattr.name == ACCESS).then_some(xattr));
            rows.delete(key);
        }
    }
    if row.as_ref().is_some_and(InodeRow::is_directory) && rows.get(&keys::trash_parent(inode))?.is_some() {
        rows.delete(keys::trash_parent(inode));
    }
    match row {
        // Its access list stays, since what has moved out of it may have inherited the list.
        Some(row) if row.is_directory() => removed::keep(rows, inode, Passage { row, posix_list })?,
        Some(row) if row.guard == Some(inode) => rows.delete(keys::access(inode)),
        _ => {}
    }
    rows.delete(keys::inode(inode));
    locked::forget(rows, inode)
}

/// The last name of an inode that is being removed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastName<'a> {
    pub(crate) directory: InodeId,
    pub(crate) name: &'a ValidName,
    pub(crate) keep: TrashTime,
}

/// Why a file has no name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OrphanCause {
    Removed,
    /// It was created without one (`O_TMPFILE`), and may still get one.
    NeverNamed,
}

/// One operation in progress.
pub(crate) struct Transaction<'t, 's, S: Rows + ?Sized> {
    pub(crate) rows: &'t mut Overlay<'s, S>,
    pub(crate) counters: &'t mut Counters,
    pub(crate) hasher: &'t dyn NameHash,
    pub(crate) context: Context<'t>,
    pub(crate) route: Route,
    /// What it removes is of no use to anybody.
    pub(crate) skips_trash: bool,
}

impl<S: Rows + ?Sized> fmt::Debug for Transaction<'_, '_, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transaction")
            .field("context", &self.context)
            .finish_non_exhaustive()
    }
}

impl<'t, 's, S: Rows + ?Sized> Transaction<'t, 's, S> {
    pub(crate) fn new(
        rows: &'t mut Overlay<'s, S>,
        counters: &'t mut Counters,
        hasher: &'t dyn NameHash,
        context: Context<'t>,
    ) -> Self {
        Self {
            rows,
            counters,
            hasher,
            context,
            route: Route::Ordinary,
            skips_trash: false,
        }
    }

    pub(crate) fn by(self, route: Route) -> Self {
        Self { route, ..self }
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.context.time
    }

    pub(crate) fn caller(&self) -> Caller {
        self.context.caller
    }

    pub(crate) const fn is_late(&self) -> bool {
        self.context.is_late
    }

    pub(crate) fn session(&self) -> SessionId {
        self.context.session
    }

    pub(crate) fn inode(&self, inode: InodeId) -> OpResult<InodeRow> {
        need_inode(self.rows, self.session(), inode)
    }

    pub(crate) fn directory(&self, directory: InodeId) -> OpResult<InodeRow> {
        need_directory(self.rows, self.session(), directory)
    }

    pub(crate) fn put_inode(&mut self, inode: InodeId, row: &InodeRow) -> OpResult<()> {
        self.rows.set(&keys::inode_array(inode), Some(row.to_value()?));
        Ok(())
    }

    /// The home of a file whose only name is in this slot.
    pub(crate) const fn home(&self, directory: InodeId, slot: Slot) -> Home {
        if self.context.keeps_slots {
            Home::At(directory, slot)
        } else {
            Home::In(directory)
        }
    }

    /// Notes that one of the inode's names has moved.
    pub(crate) fn move_home(&self, row: &mut InodeRow, from: InodeId, (to, slot): (InodeId, Slot)) -> OpResult<()> {
        if row.home.directory().is_some() {
            row.home = self.home(to, slot);
        } else if !row.is_directory() && has_protocol_37(self.rows)? {
            row.home.remove_name(from);
            row.home.add_name(to);
        }
        Ok(())
    }

    /// Notes that users may do less with this inode than before.
    pub(crate) const fn restricts(&mut self, row: &InodeRow) {
        // Without users there are no capabilities.
        if self.counters.next_user.0 == FIRST_USER {
            return;
        }
        self.counters.capabilities_are_stale = true;
        if matches!(row.body, Body::Directory { .. }) {
            self.counters.access_changes += 1;
        }
    }

    /// Writes an inode that existed before, and answers with its new attributes.
    pub(crate) fn put_changed(&mut self, inode: InodeId, row: &InodeRow) -> OpResult<NamespaceChange> {
        self.put_inode(inode, row)?;
        Ok(row.existing_entry(inode))
    }

    /// Writes a new inode, and answers with its attributes.
    pub(crate) fn put_created(&mut self, inode: InodeId, row: &InodeRow) -> OpResult<NamespaceChange> {
        self.put_inode(inode, row)?;
        Ok(NamespaceChange::Entry {
            attributes: row.attributes(inode),
            created: true,
            held: row.hold.is_some(),
        })
    }

    /// Returns a number for the inode that this operation creates, and the session's hold on it, if
    /// any.
    pub(crate) fn new_inode(&mut self) -> OpResult<(InodeId, Option<Hold>)> {
        let inode = if let Some(shown) = self.context.inode {
            self.reserved(shown)?
        } else {
            let next = self.counters.next_inode;
            self.counters.next_inode = next.next();
            next
        };
        self.counters.inodes += 1;
        let wanted = self.context.hold.map(|epoch| Hold {
            session: self.session(),
            epoch,
        });
        let hold = match wanted {
            Some(hold) if is_valid(self.rows, hold)? => Some(hold),
            _ => None,
        };
        Ok((inode, hold))
    }

    /// Takes a number that the session has reserved. They must be used in rising order, so that
    /// none is used twice.
    fn reserved(&mut self, inode: InodeId) -> OpResult<InodeId> {
        let key = keys::hold(self.session());
        let row: Option<HoldRow> = store::get(self.rows, &key)?;
        let Some(mut row) = row.filter(|row| (row.first..row.end).contains(&inode)) else {
            return Err(Refusal::NotReserved {
                inode,
                session: self.session(),
            }
            .into());
        };
        abandoned::note(self.rows, row.first..inode, self.context.time)?;
        row.first = inode.next();
        self.rows.put(key, store::encode(&row)?);
        Ok(inode)
    }

    /// The entry of a name, if there is one.
    pub(crate) fn find(&self, directory: InodeId, name: &ValidName) -> OpResult<Option<SlotEntry>> {
        Ok(probe(self.rows, self.hasher, directory, name)?.0)
    }

    /// The entry of a name, or `ENOENT`.
    pub(crate) fn entry(&self, directory: InodeId, name: &ValidName) -> OpResult<SlotEntry> {
        self.find(directory, name)?.ok_or_else(|| ErrorCode::NotFound.into())
    }

    /// A free slot for a new name, or `EEXIST`.
    pub(crate) fn vacancy(&self, directory: InodeId, name: &ValidName) -> OpResult<Slot> {
        let first = Slot::of_hash(&self.hasher.hash(directory, name.as_bytes()));
        match search(self.rows, (directory, first), name)? {
            (Some(_), _) => Err(ErrorCode::Exists.into()),
            (None, Some(slot)) => Ok(slot),
            (None, None) => Err(Refusal::SameHash(directory).into()),
        }
    }

    /// Writes an entry. The caller must update the directory's own row.
    pub(crate) fn put_entry(
        &mut self,
        directory: InodeId,
        slot: Slot,
        (inode, kind): (InodeId, FileKind),
        name: &ValidName,
    ) -> OpResult<()> {
        let row = DentryRow {
            inode,
            name: name.clone(),
            kind,
        };
        self.rows.put(keys::dentry(directory, slot), store::encode(&row)?);
        Ok(())
    }

    pub(crate) fn remove_entry(&mut self, directory: InodeId, slot: Slot) {
        self.rows.delete(keys::dentry(directory, slot));
    }

    /// Removes one link of an inode. After the last one, a regular file becomes an orphan, since it
    /// may be open and its chunks still exist; anything else is removed at once. If the directory
    /// has a time for the trash, the inode stays there instead. Returns the number of links that
    /// are left.
    pub(crate) fn drop_link(&mut self, last: LastName<'_>, inode: InodeId, mut row: InodeRow) -> OpResult<u32> {
        row.nlink = links_after_removal(row.kind(), row.nlink);
        if row.nlink > 0 {
            row.home.remove_name(last.directory);
            row.touch_ctime(self.now());
            self.put_inode(inode, &row)?;
            return Ok(row.nlink);
        }
        self.counters.inodes -= 1;
        let until = self.trash_until(last, inode, &row)?;
        let is_kept = until.is_some();
        if !is_kept && !matches!(row.body, Body::Regular { .. }) {
            forget_inode(self.rows, inode)?;
            return Ok(0);
        }
        row.touch_ctime(self.now());
        self.put_inode(inode, &row)?;
        if let Some(until) = until {
            self.put_trash(TrashId { until, inode }, last, &row)?;
        } else {
            self.put_orphan(inode, &row, OrphanCause::Removed)?;
        }
        Ok(0)
    }

    /// Records that the inode has no name, so that its chunks are purged when nobody has it open.
    pub(crate) fn put_orphan(&mut self, inode: InodeId, row: &InodeRow, why: OrphanCause) -> OpResult<()> {
        removed::note_orphan(self.rows, self.counters, row)?;
        let orphan = OrphanRow {
            unlinked_at: self.now(),
            linkable: why == OrphanCause::NeverNamed,
        };
        self.rows.put(keys::orphan(inode), store::encode(&orphan)?);
        self.counters.orphans += 1;
        Ok(())
    }

    /// How long an inode that loses its last name stays in the trash. `None`: not at all.
    fn trash_until(&self, last: LastName<'_>, inode: InodeId, row: &InodeRow) -> OpResult<Option<Timestamp>> {
        let nanos = i64::from(last.keep.seconds) * 1_000_000_000;
        let by_policy =
            (nanos > 0 && !self.skips_trash).then(|| Timestamp::from_nanos(self.now().nanos.saturating_add(nanos)));
        if !row.is_directory() {
            return Ok(by_policy);
        }
        // Without it, its entries would have no path.
        let entries: Option<TrashParentRow> = store::get(self.rows, &keys::trash_parent(inode))?;
        let for_entries = entries
            .map(|it| it.until)
            .filter(|&until| self.context.keeps_paths && until > self.now());
        // Otherwise a volume ends with its directory.
        let is_volume = row.volume != self.directory(last.directory)?.volume;
        Ok(by_policy.filter(|_| !is_volume).max(for_entries))
    }

    /// Records where the inode was.
    fn put_trash(&mut self, id: TrashId, last: LastName<'_>, removed: &InodeRow) -> OpResult<()> {
        let removed_at = self.now();
        // Its directory may leave the trash before it.
        if matches!(removed.body, Body::Regular { .. }) {
            removed::note_orphan(self.rows, self.counters, removed)?;
        } else if removed.is_directory() {
            let (row, posix_list) = (removed.clone(), None);
            removed::keep(self.rows, id.inode, Passage { row, posix_list })?;
        }
        if self.context.keeps_paths {
            let key = keys::trash_parent(last.directory);
            let mut parent: TrashParentRow = store::get(self.rows, &key)?.unwrap_or_default();
            parent.until = parent.until.max(id.until);
            self.rows.put(key, store::encode(&parent)?);
            if removed.is_directory() {
                let own = TrashParentRow {
                    until: id.until,
                    name: Some(last.name.clone()),
                };
                self.rows.put(keys::trash_parent(id.inode), store::encode(&own)?);
            }
        }
        let row = TrashRow {
            directory: last.directory,
            name: last.name.clone(),
            removed_at,
            removed_by_uid: self.caller().uid,
        };
        self.rows.put(keys::trash(id), store::encode(&row)?);
        Ok(())
    }

    /// Adds to the number of a directory's entries and updates its times, as every change of names
    /// must.
    pub(crate) fn count_entries(&self, directory: &mut InodeRow, difference: i64) -> OpResult<()> {
        let now = self.now();
        let Body::Directory { entries, .. } = &mut directory.body else {
            return Err(OpError::Store(StoreError::Broken("a parent is not a directory".into())));
        };
        *entries = entries.saturating_add_signed(difference);
        directory.touch_mtime(now);
        Ok(())
    }
}
