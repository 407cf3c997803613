//! Commands about single files that do not come from sessions: what the leader finds out about
//! them, and what becomes of conflicts and of the trash.

use dfs_common::conflict::{ConflictId, Divergence, Resolution};
use dfs_common::{ChunkId, InodeId, StorageId, Timestamp, TrashId};

use super::applier::{Applier, Ask};
use super::rows::SessionRow;
use crate::command::{CommandKind, Outcome};
use crate::conflicts::Forgotten;
use crate::obstacle::Growing;
use crate::store::{self, Rows, Store, StoreError, keys};
use crate::transaction::forget_orphan;
use crate::{conflicts, data_ids, ops};

impl<S: Store> Applier<'_, S> {
    pub(super) fn found_length(&mut self, found: &Growing, now: Timestamp) -> Result<Outcome, StoreError> {
        ops::found_length(&mut self.rows, found, now)?;
        Ok(Outcome::Done)
    }

    pub(super) fn empty_trash(&mut self, entries: &[TrashId], ask: Ask) -> Result<Outcome, StoreError> {
        let done = Outcome::Administered(Ok(()));
        let mut outcome = done.clone();
        let mut removed = Vec::new();
        for &id in entries {
            if self.rows.must_pause() {
                outcome = Outcome::Paused;
                break;
            }
            if self.rows.get(&keys::trash(id))?.is_some() {
                ops::empty_trash(&mut self.rows, &mut self.counters, id, ask.0)?;
                removed.push(id);
            }
        }
        // A paused command may never come again, so each round records what it has removed.
        self.audit
            .record_command(&self.rows, ask, &CommandKind::EmptyTrash(removed), &done)?;
        Ok(outcome)
    }

    pub(super) fn purged(&mut self, inodes: &[InodeId], now: Timestamp) -> Result<Outcome, StoreError> {
        for &inode in inodes {
            if self.rows.must_pause() {
                return Ok(Outcome::Paused);
            }
            if self.rows.get(&keys::orphan(inode))?.is_none() {
                continue;
            }
            // The file stays an orphan until its last conflict is gone, so any leader finishes it.
            if conflicts::forget(&mut self.rows, &mut self.counters, inode, now)? == Forgotten::Part {
                return Ok(Outcome::Paused);
            }
            self.retire_data(inode)?;
            forget_orphan(&mut self.rows, inode)?;
            self.counters.orphans -= 1;
        }
        Ok(Outcome::Done)
    }

    /// Forgets who owns the data of a purged file. Its id must never be assigned again.
    fn retire_data(&mut self, inode: InodeId) -> Result<(), StoreError> {
        let data = data_ids::of_inode(&self.rows, inode)?;
        let Some(data) = data.filter(|&data| data_ids::has_owner_row(data, inode)) else {
            return Ok(());
        };
        self.rows.delete(keys::data_owner(data));
        let key = keys::session(data.origin);
        if let Some(mut session) = store::get::<SessionRow, _>(&self.rows, &key)? {
            session.purged_data = session.purged_data.max(data.number);
            self.rows.put(key, store::encode(&session)?);
        }
        Ok(())
    }

    pub(super) fn diverged(&mut self, divergence: &Divergence, now: Timestamp) -> Result<Outcome, StoreError> {
        conflicts::diverged(&mut self.rows, &mut self.counters, divergence, now).map(Outcome::Verdict)
    }

    pub(super) fn reconciled(
        &mut self,
        end: (ChunkId, u32),
        conflict: Option<ConflictId>,
        node: StorageId,
        now: Timestamp,
    ) -> Result<Outcome, StoreError> {
        let done = conflicts::reconciled(&mut self.rows, end, conflict, node, now);
        self.administered(done)
    }

    pub(super) fn resolve_conflict(
        &mut self,
        which: (InodeId, ConflictId),
        how: Resolution,
        by: &str,
        now: Timestamp,
    ) -> Result<Outcome, StoreError> {
        let done = conflicts::resolve(&mut self.rows, &mut self.counters, which, how, by, now);
        self.administered(done)
    }
}
