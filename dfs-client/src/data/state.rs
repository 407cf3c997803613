//! What this mount knows of one file that it has open: its attributes, the bytes in flight, and
//! what it must still sync or commit.
//!
//! There is one state per inode, shared by all handles of the mount. The lock is never held over an
//! await: async code takes a snapshot, does its I/O, and stores the result. The length that callers
//! see is the greatest of three: the length in metadata, the end of what is on the chains but not
//! committed (`kept`), and the end of what is dirty.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::namespace::Attributes;
use dfs_common::{
    ChainId, ChunkIndex, CutEpoch, DataId, Error, InodeId, Layout, Level, Result, RoutingTable, SessionId, Timestamp,
    VolumeId,
};
use dfs_crypto::block::BlockCipher;
use parking_lot::Mutex;
use tokio::sync::{RwLock, Semaphore, watch};

use super::acknowledged::Tail;
use super::allowances::Draws;
use super::dirty::DirtyBuffer;
use super::errseq::LateErrors;
use super::kept::Kept;
use super::kernel_pages::{History, Watch};
use super::page_time::{PageTime, Writes};
use super::pending::{Growth, PendingCommit};
use super::reason::Reason;
use super::unsynced::Unsynced;
use super::write_state::{WriteState, changes_by_others};
use crate::locks::lockers::Lockers;

/// See [`Inner::note_write`]. Equals the tick of a kernel with 100 ticks a second.
const TICK_NS: i64 = 10_000_000;

/// Whether a write continues earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Streak {
    /// Earlier writes of this mount are not reported yet, and nobody else can have written since.
    Continues,
    Begins,
}

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) attributes: Attributes,
    pub(crate) dirty: DirtyBuffer,
    /// A drain waits for everything up to this write, so it is sent at once.
    pub(crate) drain_to: u64,
    pub(crate) pending: Option<PendingCommit>,
    pub(crate) pending_number: u64,
    pub(crate) growth: Option<Growth>,
    /// An earlier fsync has committed this file, so the next one may make it a growing file.
    pub(crate) synced_before: bool,
    /// Sent with the next commit; see [`Inner::defer`].
    pub(crate) deferred_atime: Option<Timestamp>,
    /// The mtime that the last write gave the file, unless `utimes` has set another since.
    pub(crate) last_write: Timestamp,
    /// When that write happened, for the ctime.
    pub(crate) last_write_at: Timestamp,
    pub(crate) unsynced: Unsynced,
    /// Acknowledged writes that are not both synced and committed.
    pub(crate) kept: Kept,
    /// A write of this mount failed, and may have left bytes beyond the end.
    pub(crate) unclean_end: bool,
    pub(crate) lease: WriteState,
    /// A length of the file, and an offset beyond it: nothing lies between, so a write there may
    /// proceed.
    pub(crate) cleared_gap: Option<(u64, u64)>,
    /// A write of this mount skipped blocks beyond the end of the file. Sent with every commit, and
    /// true until the file is empty.
    pub(crate) made_sparse: bool,
    /// Writes by unprivileged callers since the last commit. If there are any, the next commit
    /// clears setuid and setgid.
    pub(crate) unprivileged_writes: u32,
    pub(crate) errors: LateErrors,
    pub(crate) tail: Option<Tail>,
    /// Newest `change` up to which all changes were made by this mount, if that is known.
    pub(crate) own_change: Option<u64>,
    pub(crate) opens: u32,
    pub(crate) watch: Watch,
    /// Raised by every local write and truncation, and by every foreign change. Older read-ahead is
    /// then invalid.
    pub(crate) generation: u64,
    /// Number of lost writes that were sent again.
    pub(crate) rewrites: u64,
    /// How often this mount has learned of a change that may be another mount's.
    pub(crate) foreign: u64,
    pub(crate) page_time: PageTime,
    /// Like `foreign`, and also counts reads that found data that no change has announced.
    pub(crate) unvouched: u64,
    /// The value of `unvouched` up to which everything is known to be durable.
    pub(crate) foreign_durable: u64,
    pub(crate) draws: Draws,
}

/// The file, key, level and session of a read.
#[derive(Clone, Copy)]
pub(crate) struct Reading<'a> {
    pub(crate) inode: InodeId,
    pub(crate) cipher: &'a BlockCipher,
    pub(crate) level: Level,
    pub(crate) session: SessionId,
}

pub(crate) struct FileState {
    pub(crate) inode: InodeId,
    pub(crate) data: DataId,
    pub(crate) layout: Layout,
    pub(crate) read_level: Level,
    pub(crate) write_level: Level,
    pub(crate) cipher: Arc<BlockCipher>,
    /// The session in which the file was opened. Its handles end with that session.
    pub(crate) session: SessionId,
    pub(crate) volume: VolumeId,
    pub(crate) inner: Mutex<Inner>,
    /// Changes whenever a slab is done.
    pub(crate) progress: watch::Sender<u64>,
    /// Writes share it, and a truncation takes it alone. It protects no state, but orders these two
    /// kinds of system calls.
    pub(crate) gate: RwLock<()>,
    /// One commit at a time.
    pub(crate) commit_turn: tokio::sync::Mutex<()>,
    /// Held while the write lease is requested or returned.
    pub(crate) lease_turn: tokio::sync::Mutex<()>,
    pub(crate) in_flight: Semaphore,
    pub(crate) dirty_room: Semaphore,
    pub(crate) lockers: Lockers,
}

impl Inner {
    pub(crate) fn new(attributes: Attributes, layout: &Layout, own_change: Option<u64>) -> Self {
        Self {
            dirty: DirtyBuffer::new(layout.chunk_size_bytes),
            drain_to: 0,
            pending: None,
            pending_number: 0,
            growth: None,
            synced_before: false,
            deferred_atime: None,
            last_write: attributes.mtime,
            last_write_at: attributes.ctime,
            unsynced: Unsynced::default(),
            kept: Kept::default(),
            unclean_end: false,
            lease: WriteState::default(),
            cleared_gap: None,
            made_sparse: false,
            unprivileged_writes: 0,
            foreign_durable: 0,
            draws: Draws::default(),
            errors: LateErrors::default(),
            tail: None,
            own_change,
            opens: 0,
            watch: Watch::default(),
            generation: 0,
            rewrites: 0,
            foreign: 0,
            page_time: PageTime::default(),
            unvouched: 0,
            attributes,
        }
    }

    pub(crate) fn length(&self) -> u64 {
        self.stable_length().max(self.dirty.end())
    }

    /// Length without dirty bytes. As far as this mount knows, no block at or after it was ever
    /// acknowledged.
    pub(crate) fn stable_length(&self) -> u64 {
        self.attributes.length_bytes.max(self.kept.uncommitted_end())
    }

    pub(crate) fn is_settled(&self) -> bool {
        self.dirty.is_empty() && self.pending.is_none() && self.kept.uncommitted_end() == 0
    }

    /// What has happened to the file, as far as this mount knows.
    pub(crate) fn history(&self, own: SessionId) -> History {
        History {
            others: changes_by_others(&self.attributes, own),
            lost: self.errors.total(),
        }
    }

    /// Whether nothing at all is left to report to the group.
    pub(crate) fn is_quiet(&self) -> bool {
        self.is_settled() && self.growth.is_none()
    }

    /// Takes in attributes from metadata, unless they are older than the known ones. A change that
    /// is not known to be this mount's own may be another mount's.
    pub(crate) fn learn(&mut self, attributes: &Attributes) {
        if attributes.change > self.attributes.change {
            self.note_foreign();
        }
        self.take_in(attributes);
    }

    fn take_in(&mut self, attributes: &Attributes) {
        if attributes.change >= self.attributes.change {
            self.attributes = attributes.clone();
        }
    }

    /// Another mount may have written, so earlier read-ahead is invalid.
    pub(crate) fn note_foreign(&mut self) {
        self.generation += u64::from(!planted::is(Bug::StaleAheadKept));
        self.foreign += 1;
        self.unvouched += 1;
    }

    /// Like [`Inner::learn`], after a change by this mount. If it was the only change since, the
    /// kernel's cache is still valid.
    pub(crate) fn learn_own(&mut self, attributes: &Attributes) {
        self.own_change = self
            .own_change
            .filter(|&own| attributes.change <= own + 1)
            .map(|own| own.max(attributes.change));
        if attributes.change > self.attributes.change + 1 {
            self.note_foreign();
        }
        if let Some(alone) = &mut self.lease.alone {
            alone.follow(attributes);
        }
        self.take_in(attributes);
    }

    /// The value of `unvouched` that a sync of all the file's chains covers if it begins now.
    /// `None` if everything by other mounts is already durable.
    pub(crate) fn foreign_unsynced(&self) -> Option<u64> {
        (self.foreign_durable < self.unvouched).then_some(self.unvouched)
    }

    /// Metadata's attributes, overlaid with what only this mount knows so far.
    pub(crate) fn view(&self, attributes: &Attributes) -> Attributes {
        // A late answer must not bring back older attributes.
        let newest = if attributes.change < self.attributes.change {
            &self.attributes
        } else {
            attributes
        };
        let mut view = newest.clone();
        if let Some(file) = view.file.as_mut().filter(|_| self.made_sparse) {
            file.sparse = true;
        }
        if !self.is_settled() {
            view.length_bytes = view.length_bytes.max(self.length());
            view.mtime = self.last_write;
            view.ctime = view.ctime.max(self.last_write_at);
            view.atime = self.deferred_atime.unwrap_or(view.atime);
        }
        view
    }

    /// Writes within a tick get one time, as on local file systems, unless a program has seen it.
    pub(crate) fn note_write(&mut self, now: Timestamp, streak: Streak) {
        let since_ns = now.nanos.saturating_sub(self.last_write_at.nanos);
        let is_same_tick = self.last_write == self.last_write_at && (0..TICK_NS).contains(&since_ns);
        if self.page_time.write() || streak == Streak::Begins || !is_same_tick {
            self.last_write = now;
            self.last_write_at = now;
        }
    }

    /// Written data is lost.
    pub(crate) fn lose(&mut self, error: Error) {
        self.errors.record(error);
        self.page_time.doubt();
    }

    /// See [`PageTime::answer`].
    pub(crate) fn answer_for_pages(
        &mut self,
        now_ms: u64,
        mtime: Timestamp,
        now: Timestamp,
        quiet: Duration,
    ) -> Option<Timestamp> {
        let since_ns = now.nanos.saturating_sub(self.last_write_at.nanos);
        let writes = if self.is_settled() && u128::from(since_ns.unsigned_abs()) > quiet.as_nanos() {
            Writes::Over
        } else {
            Writes::Recent
        };
        self.page_time.answer(now_ms, mtime, self.foreign, writes)
    }
}

pub(super) fn cut_of(attributes: &Attributes) -> CutEpoch {
    attributes.file.as_ref().map_or(CutEpoch::NONE, |file| file.cut)
}

impl FileState {
    pub(crate) fn chain_of(&self, table: &RoutingTable, index: ChunkIndex) -> Result<ChainId> {
        table
            .tables
            .get(&self.layout.table)
            .and_then(|chains| self.layout.chain_of(chains, index))
            .ok_or_else(|| {
                Reason::NoChainTable {
                    inode: self.inode,
                    table: self.layout.table,
                    version: table.version,
                }
                .into()
            })
    }

    pub(crate) fn reading(&self) -> Reading<'_> {
        Reading {
            inode: self.inode,
            cipher: &self.cipher,
            level: self.read_level,
            session: self.session,
        }
    }

    pub(crate) fn tick(&self) {
        self.progress.send_modify(|count| *count += 1);
    }
}

#[cfg(test)]
mod tests;
