//! What this mount knows of one file that it has open: its attributes, the bytes in flight, and
//! what it must still sync or commit.
//!
//! There is one state per inode, shared by all handles of the mount. The length that callers see is
//! the greatest of three: the length in metadata, the end of what is on the chains but not
//! committed (`kept`), and the end of what is dirty.

use std::time::Duration;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::namespace::Attributes;
use dfs_common::{CutEpoch, Error, Layout, Owner, SessionId, Timestamp, VolumeId};

use super::acknowledged::Tail;
use super::dirty::DirtyBuffer;
use super::draws::Draws;
use super::errseq::LateErrors;
use super::kept::KeptWrites;
use super::kernel_pages::History;
use super::page_time::{PageTime, Writes};
use super::pending::{GrowingFile, PendingCommit};
use super::readers::Readers;
use super::unsynced::Unsynced;
use super::watch::Watch;
use super::write_state::{WriteRight, changes_by_others};

/// See [`FileCore::note_write`]. Equals the tick of a kernel with 100 ticks a second.
const TICK_NS: i64 = 10_000_000;

/// Whether a write continues earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Streak {
    /// Earlier writes of this mount are not reported yet, and nobody else can have written since.
    Continues,
    Begins,
}

/// The parts that keep their own invariants can be borrowed. What concerns several of them is a
/// method: see `opens`, `writes`, `write_right`, `arrival`, `commit`, `attempt` and `cuts`.
#[derive(Debug)]
pub struct FileCore {
    pub(crate) attributes: Attributes,
    pub(crate) dirty: DirtyBuffer,
    /// A drain waits for everything up to this write, so it is sent at once.
    pub(crate) drain_to: u64,
    pub(crate) pending: Option<PendingCommit>,
    pub(crate) pending_number: u64,
    pub(crate) growing: Option<GrowingFile>,
    /// An earlier fsync has committed this file, so the next one may make it a growing file.
    pub(crate) synced_before: bool,
    pub(crate) unannounced: super::pending::PendingChanges,
    /// Sent with the next commit; see [`FileCore::defer`].
    pub(crate) deferred_atime: Option<Timestamp>,
    /// The mtime that the last write gave the file, unless `utimes` has set another since.
    pub(crate) last_write: Timestamp,
    /// When that write happened, for the ctime.
    pub(crate) last_write_at: Timestamp,
    pub(crate) unsynced: Unsynced,
    /// Acknowledged writes that are not both synced and committed.
    pub(crate) kept: KeptWrites,
    /// A write of this mount failed, and may have left bytes beyond the end.
    pub(crate) unclean_end: bool,
    pub(crate) right: WriteRight,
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
    pub(crate) readers: Readers,
    /// Raised by every local write and truncation, and by every foreign change. Older read-ahead is
    /// then invalid.
    pub(crate) generation: u64,
    /// Number of lost writes that were sent again.
    pub(crate) rewrites: u64,
    /// How often this mount has learned of a change that may be another mount's.
    pub(crate) foreign: u64,
    pub(crate) page_time: PageTime,
    /// Like `foreign`, and also counts reads that found data that no change has announced.
    pub(crate) foreign_seen: u64,
    /// The value of `foreign_seen` up to which everything is known to be durable.
    pub(crate) foreign_durable: u64,
    pub(crate) draws: Draws,
}

impl FileCore {
    pub(crate) fn new(attributes: Attributes, layout: &Layout, own_change: Option<u64>) -> Self {
        Self {
            dirty: DirtyBuffer::new(layout.chunk_size_bytes),
            drain_to: 0,
            pending: None,
            pending_number: 0,
            growing: None,
            synced_before: false,
            unannounced: super::pending::PendingChanges::Nothing,
            deferred_atime: None,
            last_write: attributes.mtime,
            last_write_at: attributes.ctime,
            unsynced: Unsynced::default(),
            kept: KeptWrites::default(),
            unclean_end: false,
            right: WriteRight::default(),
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
            readers: Readers::default(),
            generation: 0,
            rewrites: 0,
            foreign: 0,
            page_time: PageTime::default(),
            foreign_seen: 0,
            attributes,
        }
    }

    pub const fn attributes(&self) -> &Attributes {
        &self.attributes
    }

    pub const fn dirty(&self) -> &DirtyBuffer {
        &self.dirty
    }

    pub const fn kept(&self) -> &KeptWrites {
        &self.kept
    }

    pub const fn kept_mut(&mut self) -> &mut KeptWrites {
        &mut self.kept
    }

    pub const fn unsynced(&self) -> &Unsynced {
        &self.unsynced
    }

    pub const fn unsynced_mut(&mut self) -> &mut Unsynced {
        &mut self.unsynced
    }

    pub const fn errors(&self) -> &LateErrors {
        &self.errors
    }

    pub const fn errors_mut(&mut self) -> &mut LateErrors {
        &mut self.errors
    }

    pub const fn watch(&self) -> &Watch {
        &self.watch
    }

    pub const fn watch_mut(&mut self) -> &mut Watch {
        &mut self.watch
    }

    pub const fn readers(&self) -> &Readers {
        &self.readers
    }

    pub const fn readers_mut(&mut self) -> &mut Readers {
        &mut self.readers
    }

    pub const fn draws_mut(&mut self) -> &mut Draws {
        &mut self.draws
    }

    pub const fn growing(&self) -> Option<GrowingFile> {
        self.growing
    }

    pub const fn generation(&self) -> u64 {
        self.generation
    }

    pub const fn foreign(&self) -> u64 {
        self.foreign
    }

    pub const fn rewrites(&self) -> u64 {
        self.rewrites
    }

    pub fn length(&self) -> u64 {
        self.stable_length().max(self.dirty.end())
    }

    /// Length without dirty bytes. As far as this mount knows, no block at or after it was ever
    /// acknowledged.
    pub fn stable_length(&self) -> u64 {
        self.attributes.length_bytes.max(self.kept.uncommitted_end())
    }

    pub fn is_committed(&self) -> bool {
        self.dirty.is_empty() && self.pending.is_none() && self.kept.uncommitted_end() == 0
    }

    /// What has happened to the file, as far as this mount knows.
    pub fn history(&self, own: SessionId) -> History {
        History {
            others: changes_by_others(&self.attributes, own),
            lost: self.errors.total(),
        }
    }

    /// Whether nothing at all is left to report to the group.
    pub fn is_quiet(&self) -> bool {
        self.is_committed() && self.growing.is_none()
    }

    /// Takes in attributes from metadata, unless they are older than the known ones. A change that
    /// is not known to be this mount's own may be another mount's.
    pub fn learn(&mut self, attributes: &Attributes) {
        if attributes.change > self.attributes.change {
            self.note_foreign();
        }
        self.take_in(attributes);
    }

    /// Like [`FileCore::learn`], for attributes that were asked for because they may have changed.
    pub fn learn_fresh(&mut self, attributes: &Attributes) {
        if attributes.change > self.attributes.change {
            self.tail = None;
        }
        self.learn(attributes);
    }

    /// A change had another outcome at the group than this mount had shown, so whatever the group
    /// reports next is accepted.
    pub fn forget_foreseen(&mut self) {
        self.attributes.change = 0;
        self.own_change = None;
        self.note_foreign();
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
        self.foreign_seen += 1;
    }

    /// Like [`FileCore::learn`], after a change by this mount. If it was the only change since, the
    /// kernel's cache is still valid.
    pub fn learn_own(&mut self, attributes: &Attributes) {
        self.own_change = self
            .own_change
            .filter(|&own| attributes.change <= own + 1)
            .map(|own| own.max(attributes.change));
        if attributes.change > self.attributes.change + 1 {
            self.note_foreign();
        }
        if let Some(alone) = &mut self.right.alone {
            alone.follow(attributes);
        }
        self.take_in(attributes);
    }

    /// The value of `foreign_seen` that a sync of all the file's chains covers if it begins now.
    /// `None` if everything by other mounts is already durable.
    pub fn foreign_unsynced(&self) -> Option<u64> {
        (self.foreign_durable < self.foreign_seen).then_some(self.foreign_seen)
    }

    /// A read has found data that no change has announced. An fsync must cover that too.
    pub const fn note_unannounced_data(&mut self) {
        self.foreign_seen += 1;
    }

    /// All chains were synced after [`FileCore::foreign_unsynced`] had returned this.
    pub fn foreign_synced(&mut self, seen: u64) {
        self.foreign_durable = self.foreign_durable.max(seen);
    }

    /// The attributes that programs see.
    pub fn present_view(&self) -> Attributes {
        self.view(&self.attributes)
    }

    /// Metadata's attributes, overlaid with what only this mount knows so far.
    pub fn view(&self, attributes: &Attributes) -> Attributes {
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
        if !self.is_committed() {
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
    pub fn lose(&mut self, error: Error) {
        self.errors.record(error);
        self.page_time.doubt();
    }

    /// The kernel may have pages that are not the file's content.
    pub const fn doubt_pages(&mut self) {
        self.page_time.doubt();
    }

    /// The kernel is about to get this mtime.
    pub fn show_mtime(&mut self, mtime: Timestamp) {
        self.page_time.show(mtime, self.foreign);
    }

    /// See [`PageTime::answer`].
    pub fn answer_for_pages(
        &mut self,
        now_ms: u64,
        mtime: Timestamp,
        now: Timestamp,
        quiet: Duration,
    ) -> Option<Timestamp> {
        let since_ns = now.nanos.saturating_sub(self.last_write_at.nanos);
        let writes = if self.is_committed() && u128::from(since_ns.unsigned_abs()) > quiet.as_nanos() {
            Writes::Over
        } else {
            Writes::Recent
        };
        self.page_time.answer(now_ms, mtime, self.foreign, writes)
    }

    /// The length up to which the file has drawn room.
    pub fn drawn_to(&self) -> u64 {
        self.length().max(self.draws.end(self.owner()))
    }

    pub const fn owner(&self) -> Owner {
        Owner {
            uid: self.attributes.uid,
            gid: self.attributes.gid,
        }
    }

    /// What the group has not counted yet.
    pub fn unreported_bytes(&self) -> u64 {
        self.drawn_to()
            .saturating_sub(self.attributes.length_bytes)
            .saturating_add(self.draws.for_growth)
    }

    /// Where a write ends. `None`: at the end of the file.
    pub fn end_of(&self, offset: Option<u64>, bytes: u64) -> u64 {
        offset.unwrap_or_else(|| self.drawn_to()).saturating_add(bytes)
    }

    /// Whether the file may become this long without drawing more.
    pub fn has_room_to(&self, volume: VolumeId, end: u64) -> bool {
        volume == VolumeId::DEFAULT || end <= self.drawn_to()
    }
}

pub fn cut_of(attributes: &Attributes) -> CutEpoch {
    attributes.file.as_ref().map_or(CutEpoch::NONE, |file| file.cut)
}

#[cfg(test)]
mod tests;
