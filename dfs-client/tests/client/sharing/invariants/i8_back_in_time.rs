//! I8: a mount without a fault of its own gets no error, and waits for a faulty one only for a
//! bounded time.

use crate::sharing::history::{History, Recorded};
use crate::sharing::plan::{Action, FaultKind};

/// The longest call without any fault. Mounts take turns, and messages take up to a step.
const CONTENDED_MS: u64 = 1_000;

/// What a fault of another mount may add.
const fn delay_ms(kind: FaultKind) -> u64 {
    match kind {
        // That mount renews its leases, but waits for an answer that was lost or is slow.
        FaultKind::Cut | FaultKind::Delay { .. } => 5_000,
        // Its leases end, or its hold is taken.
        _ => 2_000,
    }
}

pub fn judge(history: &History) -> Result<(), String> {
    for call in history.calls.iter().filter(|call| !history.is_disturbed(call)) {
        if history.was_killed(call.mount) || history.evictions.iter().any(|(mount, _)| *mount == call.mount) {
            continue;
        }
        let faults = history.faults.iter().filter(|fault| fault.at_ms <= call.ended.ms);
        // A snapshot pauses changes, and may wait for a faulty mount meanwhile.
        let pauses = history
            .snapshots
            .iter()
            .filter(|(time, _)| time.start < call.ended && call.began < time.end);
        let paused_ms: u64 = pauses.map(|(time, _)| time.end.ms - time.start.ms).sum();
        let bound_ms = CONTENDED_MS + paused_ms + faults.map(|fault| delay_ms(fault.kind)).sum::<u64>();
        // An fsync reports what its mount has lost earlier.
        let may_be_lost = |change: &Recorded| change.mount == call.mount && history.is_disturbed(change);
        let may_fail =
            matches!(call.action, Action::WriteDurably | Action::Sync) && history.calls.iter().any(may_be_lost);
        if (call.error.is_some() && !may_fail) || call.ended.ms - call.began.ms > bound_ms {
            return Err(format!("this should succeed within {bound_ms} ms: {call:?}"));
        }
    }
    Ok(())
}
