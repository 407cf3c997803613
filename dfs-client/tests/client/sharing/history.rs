//! What the processes of one seed have done and seen.

use std::ops::Range;

use dfs_common::Snapshot;

use super::plan::{Action, Fault, FaultKind, Object};

/// The value of a name that does not exist, and the first value of everything else.
pub const NOTHING: u32 = 0;

/// A mount has sent a write, and reported it, this long after it returned.
const SENT_MS: u64 = 1_000;

/// After a fault, a mount may wait this long for answers that were lost, and write without leases.
const RECOVERED_MS: u64 = 5_000;

/// A write that has waited this long for its lease continues without.
const PATIENCE_MS: u64 = 1_900;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    /// Rises with every event.
    pub tick: u64,
    pub ms: u64,
}

impl Moment {
    /// The end of a call whose mount was killed.
    pub const NEVER: Self = Self {
        tick: u64::MAX,
        ms: u64::MAX / 2,
    };
}

#[derive(Clone, Debug)]
pub struct Recorded {
    pub mount: usize,
    pub process: usize,
    pub action: Action,
    pub object: Object,
    /// What was written or read. Every write has a value of its own. A read of the log returns the
    /// number of its records, and a listing returns 1 if it has the name.
    pub value: u32,
    pub began: Moment,
    pub ended: Moment,
    pub error: Option<String>,
}

impl Recorded {
    pub const fn is_change(&self) -> bool {
        matches!(self.action, Action::Write | Action::WriteDurably | Action::Remove)
    }

    pub fn has_succeeded(&self) -> bool {
        self.ended != Moment::NEVER && self.error.is_none()
    }
}

#[derive(Debug, Default)]
pub struct History {
    pub now: Moment,
    pub calls: Vec<Recorded>,
    /// With the times at which they really began.
    pub faults: Vec<Fault>,
    /// Mounts whose session was ended, and when.
    pub evictions: Vec<(usize, Moment)>,
    /// Each attempt, with the snapshot if it has succeeded.
    pub snapshots: Vec<(Range<Moment>, Option<Snapshot>)>,
    pub snapshot_reads: Vec<Recorded>,
    /// The content of the log at the end.
    pub log: Vec<u8>,
}

impl History {
    pub const fn tick(&mut self) -> Moment {
        self.now.tick += 1;
        self.now
    }

    pub fn changes(&self, object: Object) -> impl Iterator<Item = &Recorded> {
        let calls = self.calls.iter();
        calls.filter(move |call| call.object == object && call.is_change())
    }

    /// Whether a fault may have kept the call's own mount from the cluster.
    pub fn is_disturbed(&self, call: &Recorded) -> bool {
        self.faults.iter().any(|fault| {
            let hits = match fault.kind {
                FaultKind::Election => false,
                FaultKind::Delay { most_ms } => fault.mount == call.mount && most_ms > 100,
                _ => fault.mount == call.mount,
            };
            hits && fault.at_ms <= call.ended.ms + SENT_MS
                && call.began.ms <= fault.at_ms + fault.lasts_ms + RECOVERED_MS
        })
    }

    /// Whether docs/concepts/semantics.md promises that every later call sees this change.
    pub fn is_certain(&self, change: &Recorded) -> bool {
        let gave_up_lease = |other: &Recorded| {
            other.mount == change.mount && other.began <= change.ended && other.ended.ms >= other.began.ms + PATIENCE_MS
        };
        let is_waived = matches!(change.object, Object::Cell { .. }) && self.calls.iter().any(gave_up_lease);
        change.has_succeeded() && !is_waived && (change.action == Action::WriteDurably || !self.is_disturbed(change))
    }

    pub fn has_just_written(&self, mount: usize) -> bool {
        let mut last = self.calls.iter().rev().take(8);
        last.any(|call| call.mount == mount && call.is_change() && call.began.ms + 50 > self.now.ms)
    }

    pub fn was_killed(&self, mount: usize) -> bool {
        let kills = |fault: &Fault| fault.mount == mount && fault.kind == FaultKind::Kill;
        self.faults.iter().any(kills)
    }

    /// When the session ended in which this call was made.
    pub fn evicted_after(&self, call: &Recorded) -> Option<Moment> {
        let mut evictions = self.evictions.iter();
        let eviction = evictions.find(|(mount, at)| *mount == call.mount && call.ended < *at);
        eviction.map(|(_, at)| *at)
    }
}
