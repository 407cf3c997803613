//! The state of a syncing successor's resync, at its predecessor (`resync`).
//!
//! One rule covers writes, truncations and removals. For each chunk, the successor has one of three
//! standings:
//! - *absent* (unknown, or waiting for its copy): mutations skip the successor, and the later copy
//!   includes them;
//! - *held* (being copied): mutations wait, so that the copy has a single version;
//! - *in sync*: mutations are forwarded, and wait for the successor's answer.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::meta::ResyncProgress;
use dfs_common::{Backoff, ChainId, ChunkId, Epoch, StorageId};

use super::inventory::Inventory;
use super::types::{Now, Ticket};

/// Pause after a failed message to the successor.
pub(super) const PAUSE_MS: u64 = 100;

/// Pauses after failures in a row. A chunk that has no intact copy is retried for as long as the
/// session lasts.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(PAUSE_MS), Duration::from_secs(2));

/// How the successor takes part in mutations of one chunk; see the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Absent,
    Held,
    Counts,
}

#[derive(Clone, Debug)]
pub(super) enum Phase {
    /// Comparing the chunks that the successor has.
    Inventory(Inventory),
    Copying,
    Flushing,
    Done,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Work {
    Queued,
    /// Selected, but the store is still applying a mutation to it.
    Starting,
    Copying,
    Dropping(Ticket),
}

#[derive(Clone, Debug)]
pub(super) struct Resync {
    pub(super) to: StorageId,
    pub(super) phase: Phase,
    pub(super) work: BTreeMap<ChunkId, Work>,
    pub(super) queue: VecDeque<ChunkId>,
    pub(super) copies: usize,
    pub(super) pause_until_ms: u64,
    /// Pauses since the last message that succeeded.
    pub(super) failures: u32,
    pub(super) chunks_done: u64,
    pub(super) bytes_done: u64,
}

impl Resync {
    pub(super) fn new(to: StorageId) -> Self {
        Self {
            to,
            phase: Phase::Inventory(Inventory::default()),
            work: BTreeMap::new(),
            queue: VecDeque::new(),
            copies: 0,
            pause_until_ms: 0,
            failures: 0,
            chunks_done: 0,
            bytes_done: 0,
        }
    }

    pub(super) const fn is_done(&self) -> bool {
        matches!(self.phase, Phase::Done)
    }

    pub(super) const fn wants_syncs(&self) -> bool {
        matches!(self.phase, Phase::Flushing | Phase::Done)
    }

    /// Starts a pause after a failed message. If several messages in flight fail, only the first
    /// counts.
    pub(super) fn failed(&mut self, now: Now) {
        if now.ms < self.pause_until_ms {
            return;
        }
        self.pause_until_ms = now.ms + PAUSES.after_ms(self.failures);
        self.failures = self.failures.saturating_add(1);
    }

    /// Called when a sync did not reach the successor, which must be flushed again before it
    /// counts.
    pub(super) fn flush_again(&mut self) {
        if matches!(self.phase, Phase::Flushing) {
            self.phase = Phase::Copying;
        }
    }

    /// Standing of a chunk that is about to change.
    pub(super) fn touch(&mut self, chunk: ChunkId) -> Standing {
        match (&self.phase, self.work.get(&chunk)) {
            (Phase::Inventory(inventory), _) if Some(chunk) > inventory.compared() => Standing::Absent,
            (_, Some(Work::Queued)) => Standing::Absent,
            (_, Some(_)) => Standing::Held,
            (_, None) => Standing::Counts,
        }
    }

    /// Whether the chunk must not change in the store now, because it is being copied.
    pub(super) fn holds(&self, chunk: ChunkId) -> bool {
        !planted::is(Bug::CopyNotHeld) && self.work.get(&chunk).is_some_and(|&work| work != Work::Queued)
    }

    pub(super) fn enqueue(&mut self, chunk: ChunkId) {
        self.work.insert(chunk, Work::Queued);
        self.queue.push_back(chunk);
        if matches!(self.phase, Phase::Flushing) {
            self.phase = Phase::Copying;
        }
    }

    pub(super) fn progress(&self, chain: ChainId, epoch: Epoch) -> ResyncProgress {
        let left = self.work.len() as u64;
        // A chunk's size is known only once it is copied. The remaining chunks are assumed to be
        // average.
        let average = self.bytes_done.checked_div(self.chunks_done).unwrap_or(0);
        ResyncProgress {
            chain,
            epoch,
            to: self.to,
            chunks_done: self.chunks_done,
            chunks_total: self.chunks_done + left,
            bytes_done: self.bytes_done,
            bytes_total: self.bytes_done + left * average,
        }
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::Timestamp;

    use super::*;

    #[test]
    fn what_fails_again_and_again_is_tried_seldom_and_success_ends_that() {
        let mut session = Resync::new(StorageId(2));
        let at = |ms| Now {
            ms,
            wall: Timestamp::from_nanos(0),
            lease: true,
            faulty: false,
        };
        let mut now_ms = 1_000;
        let mut pauses = Vec::new();
        for _ in 0..40 {
            session.failed(at(now_ms));
            // Another message that was in flight.
            session.failed(at(now_ms + 1));
            pauses.push(session.pause_until_ms - now_ms);
            now_ms = session.pause_until_ms;
        }
        assert_eq!(pauses[..6], [100, 200, 400, 800, 1_600, 2_000]);
        assert_eq!(pauses.last(), Some(&2_000));
        session.failures = 0;
        session.failed(at(now_ms));
        assert_eq!(session.pause_until_ms - now_ms, PAUSE_MS);
    }
}
