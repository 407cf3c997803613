//! Keeps the copying of several files to one rate.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A new limit takes effect within this time.
const STEP: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct Pace(Mutex<Schedule>);

#[derive(Debug)]
struct Schedule {
    /// Bytes a second. 0: no limit.
    rate_bytes: u64,
    /// When the bytes that were admitted so far are paid for.
    free_at: Instant,
}

impl Pace {
    pub(super) fn new() -> Self {
        Self(Mutex::new(Schedule {
            rate_bytes: 0,
            free_at: Instant::now(),
        }))
    }

    pub(super) fn set_rate(&self, rate_bytes: u64) {
        let mut schedule = self.0.lock();
        if std::mem::replace(&mut schedule.rate_bytes, rate_bytes) != rate_bytes {
            schedule.free_at = Instant::now();
        }
    }

    /// Waits until these bytes may be copied.
    pub(super) async fn admit(&self, bytes: u64) {
        loop {
            let until = {
                let (mut schedule, now) = (self.0.lock(), Instant::now());
                if schedule.rate_bytes == 0 {
                    return;
                }
                if schedule.free_at <= now {
                    // A late wake-up is made up for, but no idle time.
                    let start = schedule.free_at.max(now.checked_sub(STEP / 10).unwrap_or(now));
                    schedule.free_at = start + Duration::from_secs_f64(bytes as f64 / schedule.rate_bytes as f64);
                    return;
                }
                schedule.free_at.min(now + STEP)
            };
            tokio::time::sleep_until(until).await;
        }
    }
}
