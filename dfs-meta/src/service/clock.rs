//! The clocks of a metadata server: for leases, one that goes on while the machine is suspended;
//! for the times of commands, the wall clock.

use std::collections::BTreeMap;
use std::sync::Arc;

use dfs_common::{MetaId, Timestamp};
use dfs_net::{BootInstant, wall_clock};
use parking_lot::Mutex;

use dfs_consensus::clocks::{Clocks, Reading, is_near};

/// Milliseconds on this process's clock for leases. Only durations between two moments mean
/// anything, and only within this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    ms: u64,
}

impl Moment {
    pub const fn from_ms(ms: u64) -> Self {
        Self { ms }
    }

    #[must_use]
    pub const fn after_ms(self, ms: u64) -> Self {
        Self {
            ms: self.ms.saturating_add(ms),
        }
    }

    pub(super) const fn before_ms(self, ms: u64) -> Self {
        Self {
            ms: self.ms.saturating_sub(ms),
        }
    }

    /// Milliseconds from `earlier` to this moment.
    pub const fn since(self, earlier: Self) -> u64 {
        self.ms.saturating_sub(earlier.ms)
    }
}

/// A clock that a test may pause and advance.
pub(super) trait Stopwatch: std::fmt::Debug + Send + Sync {
    fn elapsed(&self) -> std::time::Duration;
}

/// When the clock for leases began.
#[derive(Debug)]
enum Start {
    System(BootInstant),
    Simulated(Box<dyn Stopwatch>),
}

/// Reads the clocks for the whole server.
#[derive(Debug)]
pub(super) struct Clock {
    start: Start,
    /// `None`: the machine's wall clock counts.
    date_of_start: Option<Timestamp>,
    /// Readings of the other metadata servers' clocks.
    others: Arc<Mutex<Clocks>>,
    /// Time of the last command that was proposed or applied here.
    newest: Mutex<Option<Timestamp>>,
}

impl Clock {
    pub(super) fn new(others: Arc<Mutex<Clocks>>) -> Self {
        Self {
            start: Start::System(BootInstant::now()),
            date_of_start: None,
            others,
            newest: Mutex::new(None),
        }
    }

    pub(super) fn simulated(start: impl Stopwatch + 'static) -> Self {
        Self {
            start: Start::Simulated(Box::new(start)),
            ..Self::new(Arc::default())
        }
    }

    /// The wall clock then follows the simulated one.
    pub(super) fn started_at(self, date: Timestamp) -> Self {
        Self {
            date_of_start: Some(date),
            ..self
        }
    }

    pub(super) fn now(&self) -> Moment {
        let elapsed = match &self.start {
            Start::System(start) => start.elapsed(),
            Start::Simulated(start) => start.elapsed(),
        };
        Moment::from_ms(elapsed.as_millis() as u64)
    }

    /// Time for the next command; see [`Clocks::time`]. It does not run backwards because of the
    /// small differences between the servers' clocks. It does if the last command came from a
    /// leader whose clock was wrong.
    pub(super) fn command_time(&self) -> Timestamp {
        let mut own = own_clock();
        if let Some(date) = self.date_of_start {
            own.wall = Timestamp::from_nanos(date.nanos + self.now().ms.cast_signed() * 1_000_000);
        }
        self.command_time_at(own)
    }

    fn command_time_at(&self, own: Reading) -> Timestamp {
        let mut newest = self.newest.lock();
        let time = self.others.lock().time(own, *newest);
        let time = newest
            .filter(|&newest| newest > time && is_near(newest.nanos, time.nanos))
            .unwrap_or(time);
        *newest = Some(time);
        time
    }

    /// Records the time of an applied command, so that this server does not propose an earlier one.
    pub(super) fn saw(&self, time: Timestamp) {
        let mut newest = self.newest.lock();
        let is_older = newest.is_some_and(|newest| time < newest && is_near(newest.nanos, time.nanos));
        if !is_older {
            *newest = Some(time);
        }
    }

    /// Metadata servers whose clocks are wrong, with the nanoseconds by which each is ahead.
    pub(super) fn wrong(&self, me: MetaId) -> BTreeMap<MetaId, i64> {
        let (own, newest) = (own_clock(), *self.newest.lock());
        self.others.lock().wrong(me, own, newest)
    }
}

fn own_clock() -> Reading {
    Reading {
        wall: wall_clock(),
        at: BootInstant::now(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEAR_NS: i64 = 365 * 86_400_000_000_000;

    #[test]
    fn command_time_runs_back_only_from_a_wrong_clocks_time() {
        let clock = Clock::new(Arc::default());
        let first = clock.command_time();
        let after = |nanos: i64| Timestamp::from_nanos(first.nanos + nanos);
        let little = after(5_000_000_000);
        clock.saw(little);
        assert_eq!(clock.command_time(), little);
        clock.saw(first);
        assert_eq!(clock.command_time(), little, "an older command");
        clock.saw(after(10 * YEAR_NS));
        assert!(clock.command_time() < after(YEAR_NS), "its leader's clock was wrong");
    }

    #[test]
    fn a_wrong_clock_is_not_believed_against_two_others() {
        let others: Arc<Mutex<Clocks>> = Arc::default();
        let clock = Clock::new(Arc::clone(&others));
        let own = own_clock();
        for id in [2, 3] {
            let wall = Timestamp::from_nanos(own.wall.nanos - 10 * YEAR_NS);
            others.lock().heard(MetaId(id), wall, (own.at, own.at));
        }
        assert!(clock.command_time().nanos < own.wall.nanos - 9 * YEAR_NS);
        let wrong = clock.wrong(MetaId(1));
        assert_eq!(wrong.len(), 1);
        assert!(wrong[&MetaId(1)] > 9 * YEAR_NS);
    }
}
