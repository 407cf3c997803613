//! A write from the buffer to its chain, and what follows if it is lost.
//!
//! Invariant: whatever changes the file's content raises `generation`, which ends older read-ahead.

use std::ops::Range;
use std::sync::Arc;

use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::{ChainId, Error, Timestamp};

use super::acknowledged::{Tail, WrittenRun};
use super::dirty::{FLUSH_AGE_MS, Slab, SlabIndex, WriteNumber};
use super::state::{FileCore, Streak};

/// One write that is added to the buffer.
#[derive(Debug)]
pub struct BufferedWrite<'a> {
    pub offset: u64,
    pub data: &'a [u8],
    /// The parts of `data` that change the file.
    pub changed: Vec<Range<usize>>,
    pub streak: Streak,
    pub time: Timestamp,
}

impl FileCore {
    /// Returns by how many bytes the buffer has grown.
    pub fn buffer(&mut self, write: BufferedWrite<'_>, now_ms: u64) -> usize {
        let block_bytes = BLOCK_SIZE_BYTES as u64;
        self.cleared_gap = None;
        self.made_sparse |= write.offset / block_bytes > self.length().div_ceil(block_bytes);
        let add = |part: Range<usize>| {
            self.dirty
                .write(write.offset + part.start as u64, &write.data[part], now_ms)
        };
        let grown = write.changed.into_iter().map(add).sum();
        self.note_write(write.time, write.streak);
        self.generation += 1;
        grown
    }

    /// The next commit clears setuid and setgid.
    pub const fn note_unprivileged_write(&mut self) {
        self.unprivileged_writes = self.unprivileged_writes.saturating_add(1);
    }

    /// Nothing lies between the end of the file and this offset.
    pub fn note_gap_cleared(&mut self, to: u64) {
        self.cleared_gap = Some((self.length(), to));
    }

    pub fn is_gap_cleared(&self, to: u64) -> bool {
        self.cleared_gap == Some((self.length(), to))
    }

    /// Makes everything that is buffered due. Returns the last of those writes.
    pub fn begin_drain(&mut self) -> WriteNumber {
        self.drain_to = self.dirty.last_write();
        self.drain_to
    }

    /// The slabs that are full, needed by a drain, or at least this old.
    pub fn ready(&self, now_ms: u64, age_ms: u64) -> Vec<SlabIndex> {
        self.dirty.ready(now_ms, age_ms, self.drain_to)
    }

    /// Takes them, to be sent.
    pub fn take_ready(&mut self, now_ms: u64, age_ms: u64) -> Vec<(SlabIndex, Arc<Slab>)> {
        let ready = self.ready(now_ms, age_ms).into_iter();
        ready
            .filter_map(|index| Some((index, self.dirty.take(index)?)))
            .collect()
    }

    /// A slab is no longer in flight, whether it has arrived or not.
    pub fn slab_done(&mut self, index: SlabIndex) {
        self.dirty.done(index);
        self.generation += 1;
    }

    /// Takes what was written to that slab in the meantime, if it is due.
    pub fn take_again(&mut self, index: SlabIndex, now_ms: u64) -> Option<Arc<Slab>> {
        let is_due = !self
            .dirty
            .ready_within(index..=index, (now_ms, FLUSH_AGE_MS), self.drain_to)
            .is_empty();
        is_due.then(|| self.dirty.take(index))?
    }

    /// The short last block that the next append is merged with.
    pub const fn tail(&self) -> Option<&Tail> {
        self.tail.as_ref()
    }

    pub fn set_tail(&mut self, tail: Option<Tail>) {
        self.tail = tail;
    }

    /// A slab was given up. Its data may have arrived nevertheless.
    pub fn lose_slab(&mut self, error: Error) {
        self.tail = None;
        self.unclean_end = true;
        self.lose(error);
    }

    /// A chain has lost writes that were not synced, and they cannot be sent again.
    pub fn lose_unsynced(&mut self, chain: ChainId, error: Error) {
        self.unsynced.loss_reported(chain);
        self.content_changed();
        self.lose(error);
    }

    /// The same for these kept writes.
    pub fn lose_kept(&mut self, numbers: &[u64], error: Error) {
        self.kept.lost(numbers);
        self.content_changed();
        self.lose(error);
    }

    /// A lost write was sent again. Read-ahead from the meantime lacks it, and so does the kernel's
    /// cache. Other mounts notice it like any write.
    pub fn rewritten(&mut self, run: &WrittenRun, now_ms: u64) {
        self.kept.rewritten(run);
        self.generation += 1;
        self.own_change = None;
        self.rewrites += 1;
        self.note_pending(now_ms);
    }

    /// The chains have other bytes than this mount's last write left there.
    pub(crate) fn content_changed(&mut self) {
        self.tail = None;
        self.generation += 1;
    }
}
