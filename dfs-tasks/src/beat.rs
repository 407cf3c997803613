//! One timer for the periodic work of a server.
//!
//! Waking an idle process costs more than most of the checks that it wakes for. A server has to
//! wake for its heartbeats anyway, so its other checks run at those moments.
//!
//! Invariant: no pause is longer than was asked for. In a process that has not called [`start`],
//! each takes exactly that time, so simulations do not depend on when they began.

use std::sync::OnceLock;
use std::time::Duration;

use tokio::time::{Instant, Interval, MissedTickBehavior, Sleep};

static BEAT: OnceLock<Beat> = OnceLock::new();

#[derive(Clone, Copy, Debug)]
struct Beat {
    origin: Instant,
    period: Duration,
}

impl Beat {
    /// The last beat up to this moment.
    fn last(self, moment: Instant) -> Instant {
        let since = moment.saturating_duration_since(self.origin).as_nanos();
        moment - Duration::from_nanos(since.checked_rem(self.period.as_nanos()).unwrap_or(0) as u64)
    }

    fn end(self, began: Instant, time: Duration) -> Instant {
        let beat = self.last(began + time);
        if beat > began + time / 2 { beat } else { began + time }
    }
}

/// Sets the time between the heartbeats of this process. Later calls change nothing.
pub fn start(period: Duration) {
    BEAT.get_or_init(|| Beat {
        origin: Instant::now(),
        period,
    });
}

/// When a pause should end: at the last beat within its time, if that leaves it more than half.
#[must_use]
pub fn end(began: Instant, time: Duration) -> Instant {
    BEAT.get().map_or(began + time, |beat| beat.end(began, time))
}

/// Waits for this time, or until a beat shortly before.
pub fn pause(time: Duration) -> Sleep {
    tokio::time::sleep_until(end(Instant::now(), time))
}

/// Ticks at once, and then in step with the other intervals of the process. It skips missed ticks.
#[must_use]
pub fn interval(period: Duration) -> Interval {
    let now = Instant::now();
    let first = BEAT.get().map_or(now, |&beat| Beat { period, ..beat }.last(now));
    let mut ticks = tokio::time::interval_at(first, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn a_pause_takes_between_half_and_all_of_its_time_and_a_long_one_ends_with_a_beat() {
        let (origin, period) = (Instant::now(), ms(80));
        for (began_ms, time_ms) in (0..200).flat_map(|began| (1..400).map(move |time| (began, time))) {
            let end = Beat { origin, period }.end(origin + ms(began_ms), ms(time_ms));
            let end_ms = (end - origin).as_millis() as u64;
            assert!(2 * (end_ms - began_ms) > time_ms && end_ms - began_ms <= time_ms);
            assert!(time_ms < 160 || end_ms.is_multiple_of(80), "{began_ms} + {time_ms}");
        }
    }
}
