//! The clock by which a node takes all its decisions. It also runs while the machine is suspended,
//! so a machine that wakes up finds its lease expired.

use dfs_net::BootInstant;

#[derive(Debug)]
pub(crate) struct Clock {
    origin: BootInstant,
    clock: fn() -> BootInstant,
}

impl Clock {
    pub(crate) fn new() -> Self {
        Self::with_clock(BootInstant::now)
    }

    fn with_clock(clock: fn() -> BootInstant) -> Self {
        Self { origin: clock(), clock }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        let since = (self.clock)().saturating_duration_since(self.origin);
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::time::Duration;

    use dfs_common::wire::meta::SELF_FENCE_MS;

    use super::*;
    use crate::driver::Lease;

    /// The node takes all its decisions by `now_ms`, so this is what a machine sees after ten
    /// minutes of suspension.
    #[test]
    fn a_lease_runs_out_while_the_machine_is_suspended() {
        thread_local!(static NOW: Cell<Duration> = const { Cell::new(Duration::from_secs(90)) });
        let (clock, lease) = (Clock::with_clock(|| BootInstant::at(NOW.get())), Lease::default());
        lease.renew(clock.now_ms(), dfs_common::Timing::default());
        NOW.set(NOW.get() + Duration::from_millis(SELF_FENCE_MS));
        assert!(lease.is_good_at(clock.now_ms()));
        NOW.set(NOW.get() + Duration::from_mins(10));
        assert!(!lease.is_good_at(clock.now_ms()));
    }
}
