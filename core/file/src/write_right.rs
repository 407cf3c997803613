//! What a mount decides when it gets, uses and loses the right to write to a file.

use std::time::Instant;

use dfs_common::SessionId;
use dfs_common::planted::{self, Bug};

use super::dirty::{Slab, WriteNumber};
use super::state::FileCore;
use super::write_state::{Alone, Overtaken, Tenure};

impl FileCore {
    /// A write is buffered under a hold or a write lease.
    pub fn note_write_right(&mut self, own: SessionId) {
        self.right.alone = Some(Alone::of(&self.attributes, own));
    }

    /// A write is buffered without one.
    pub fn note_no_write_right(&mut self) {
        if self.is_committed() {
            self.right.alone = None;
        }
    }

    pub const fn had_write_right(&self) -> bool {
        self.right.alone.is_some()
    }

    /// Whether a write up to `end` lies within the file as it was when this mount last had the
    /// right to write to it.
    pub fn is_within_right(&self, end: u64) -> bool {
        self.right.alone.is_none_or(|alone| end <= alone.length_bytes)
    }

    /// Whether writes that were made under that right are not committed yet.
    pub fn has_writes_under_right(&self) -> bool {
        self.had_write_right() && !(self.dirty.is_empty() && self.kept.uncommitted_end() == 0)
    }

    /// Whether no other mount has changed the file since then.
    pub fn is_undisturbed(&self) -> bool {
        self.right
            .alone
            .is_none_or(|alone| alone.is_undisturbed(&self.attributes))
    }

    pub const fn waive_lease(&mut self, until: Instant) {
        self.right.waived_until = Some(until);
    }

    pub fn is_lease_waived(&self, now: Instant) -> bool {
        self.right.waived_until.is_some_and(|until| now < until)
    }

    pub fn begin_tenure(&mut self, since: Instant) {
        let first_write = self.dirty.last_write() + 1;
        self.right.tenure = Some(Tenure { since, first_write });
    }

    pub const fn tenure(&self) -> Option<Tenure> {
        self.right.tenure
    }

    /// The lease was taken from a mount that did not answer.
    pub const fn require_fence(&mut self) {
        self.right.is_unfenced = true;
    }

    pub const fn needs_fence(&self) -> bool {
        self.right.is_unfenced
    }

    pub const fn fenced(&mut self) {
        self.right.is_unfenced = false;
    }

    /// The lease is back. If another mount has extended or truncated the file meanwhile, nobody can
    /// tell where the buffered writes belong that extend it. After any change, writes that are late
    /// could replace newer ones. Drops such writes and returns their bytes; `None` if none is lost.
    pub fn drop_overtaken(&mut self, own: SessionId, is_late: impl FnOnce(u64) -> bool) -> Option<usize> {
        let alone = self.right.alone.replace(Alone::of(&self.attributes, own))?;
        let end = if planted::is(Bug::OvertakenSent) {
            return None;
        } else if self.dirty.oldest_ms().is_some_and(is_late) && alone.is_changed(&self.attributes) {
            0
        } else if alone.is_overtaken(&self.attributes) && self.dirty.end() > alone.length_bytes {
            alone.length_bytes
        } else {
            return None;
        };
        let write = self.dirty.last_write();
        self.right.overtaken = Some(Overtaken { write, end });
        Some(self.dirty.drop_beyond(end))
    }

    /// The last write that [`FileCore::drop_overtaken`] has given up, or 0.
    pub fn last_overtaken(&self) -> WriteNumber {
        self.right.overtaken.map_or(0, |lost| lost.write)
    }

    /// Whether it has given up this slab, which was in flight.
    pub fn is_overtaken(&self, slab: &Slab) -> bool {
        let overtaken = self.right.overtaken;
        overtaken.is_some_and(|lost| slab.first_write <= lost.write && slab.end() > lost.end)
    }
}
