//! The node's lease: the right to serve for a limited time, by the shell's clock.
//!
//! The lease starts when the acknowledged heartbeat was sent, not when its answer arrived. The
//! metadata group counts from when it received the heartbeat, which is later, so this node always
//! stops first, however slow the network was.
//!
//! A node that is asked to stand aside gives up its lease. Late answers to heartbeats that it sent
//! before do not renew it.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use dfs_common::Timing;
use dfs_common::planted::{self, Bug};

use parking_lot::Mutex;

#[derive(Debug, Default)]
pub(crate) struct Lease {
    /// The first millisecond in which the node may no longer serve; 0: it has no lease.
    ends: AtomicU64,
    /// Heartbeats sent before this time do not renew the lease. Locked while `ends` changes.
    not_before: Mutex<u64>,
    aside: AtomicBool,
}

impl Lease {
    pub(crate) fn renew(&self, sent_ms: u64, timing: Timing) {
        let not_before = self.not_before.lock();
        if sent_ms >= *not_before {
            self.ends
                .fetch_max(sent_ms + timing.self_fence_ms() + 1, Ordering::AcqRel);
            self.aside.store(false, Ordering::Release);
        }
    }

    pub(crate) fn is_good_at(&self, now_ms: u64) -> bool {
        match self.ends.load(Ordering::Acquire) {
            0 => false,
            ends => {
                let late = if planted::is(Bug::FenceTooLate) { 5_000 } else { 0 };
                now_ms < ends + late
            }
        }
    }

    /// Gives up the lease, because the metadata group no longer vouches for this process.
    pub(crate) fn revoke(&self) {
        let _held = self.not_before.lock();
        self.ends.store(0, Ordering::Release);
    }

    /// Gives up the lease until a heartbeat sent after `now_ms` is granted a new one. Returns
    /// whether the node did not stand aside already.
    pub(crate) fn stand_aside(&self, now_ms: u64) -> bool {
        let mut not_before = self.not_before.lock();
        // A heartbeat sent in this very millisecond may have been sent before the request.
        *not_before = now_ms + 1;
        self.ends.store(0, Ordering::Release);
        !self.aside.swap(true, Ordering::AcqRel)
    }

    pub(crate) fn is_aside(&self) -> bool {
        self.aside.load(Ordering::Acquire)
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::wire::meta::SELF_FENCE_MS;

    use super::*;

    #[test]
    fn a_lease_runs_from_the_sending_of_the_last_acknowledged_heartbeat() {
        let lease = Lease::default();
        assert!(!lease.is_good_at(0));
        lease.renew(100, Timing::default());
        lease.renew(50, Timing::default());
        assert!(lease.is_good_at(100 + SELF_FENCE_MS));
        assert!(!lease.is_good_at(101 + SELF_FENCE_MS));
        lease.revoke();
        assert!(!lease.is_good_at(100));
    }

    #[test]
    fn who_stands_aside_takes_no_late_grant() {
        let lease = Lease::default();
        lease.renew(100, Timing::default());
        assert!(lease.stand_aside(200) && lease.is_aside());
        lease.renew(150, Timing::default());
        lease.renew(200, Timing::default());
        assert!(!lease.is_good_at(210) && lease.is_aside());
        assert!(!lease.stand_aside(210), "known");
        lease.renew(300, Timing::default());
        assert!(lease.is_good_at(310) && !lease.is_aside());
    }
}
