//! The round trip to one peer. A busy machine delays many answers and a long cable delays all, so
//! this keeps the shortest of the last seconds.

use std::time::Duration;

use dfs_common::timing::NEAR_MS;
use parking_lot::Mutex;
use tokio::time::Instant;

pub(crate) const NEAR: Duration = Duration::from_millis(NEAR_MS as u64);

/// The shortest samples of two such times count.
const WINDOW: Duration = Duration::from_secs(1);

/// A peer that was not called for this long is no longer reported.
const FRESH: Duration = Duration::from_secs(5);

/// No connection lasts with a longer round trip; see `transport`.
pub(crate) const FAR_MAX: Duration = Duration::from_millis(700);

#[derive(Clone, Copy, Debug)]
struct Windows {
    began: Instant,
    present: Duration,
    before: Option<Duration>,
}

#[derive(Debug, Default)]
pub(crate) struct Distance(Mutex<Option<Windows>>);

impl Distance {
    pub(crate) fn note(&self, now: Instant, sample: Duration) {
        let mut windows = self.0.lock();
        *windows = Some(match *windows {
            Some(it) if now < it.began + WINDOW => Windows {
                present: it.present.min(sample),
                ..it
            },
            last => Windows {
                began: now,
                present: sample,
                before: last.map(|it| it.present),
            },
        });
    }

    /// Zero if the peer is near, or has never answered.
    pub(crate) fn get(&self) -> Duration {
        let shortest = self
            .0
            .lock()
            .map(|it| it.present.min(it.before.unwrap_or(FAR_MAX)).min(FAR_MAX));
        shortest.filter(|time| *time >= NEAR).unwrap_or_default()
    }

    /// The same if it was measured lately, and more than once.
    pub(crate) fn steady(&self, now: Instant) -> Duration {
        let is_steady = self
            .0
            .lock()
            .is_some_and(|it| it.before.is_some() && now < it.began + FRESH);
        if is_steady { self.get() } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_delay_that_lasts_is_a_distance() {
        let (distance, start, ms) = (Distance::default(), Instant::now(), Duration::from_millis);
        let after = |at, sample| {
            distance.note(start + ms(at), ms(sample));
            (distance.get(), distance.steady(start + ms(at)))
        };
        assert_eq!(after(0, 300), (ms(300), ms(0)));
        assert_eq!(after(10, 1), (ms(0), ms(0)));
        assert_eq!(after(9_000, 2_000), (ms(0), ms(0)));
        assert_eq!(after(9_100, 150), (ms(0), ms(0)));
        assert_eq!(after(10_100, 160), (ms(150), ms(150)));
        assert_eq!(distance.steady(start + ms(20_000)), ms(0));
    }
}
