//! Spreads long background work over time.
//!
//! All servers of a group begin such work at the same moment. At full speed it takes their
//! processors for a second, and requests queue up behind it. A low priority would not do: the work
//! takes locks that requests need, and other programs could starve it.

use std::time::{Duration, Instant};

/// The work runs this long, and then rests.
const SLICE: Duration = Duration::from_millis(1);
const REST_TIMES: u32 = 7;
/// A slice that took very long has waited for a disk or a processor already.
const REST_MAX: Duration = Duration::from_millis(20);

/// Keeps a thread to about an eighth of a processor.
#[derive(Debug)]
pub struct Throttle {
    slice_began: Instant,
    rested: Duration,
}

impl Throttle {
    pub fn begin() -> Self {
        Self {
            slice_began: Instant::now(),
            rested: Duration::ZERO,
        }
    }

    /// Call this between small steps. After each slice it calls `rest`, which should sleep for that
    /// time unless the work is urgent.
    pub fn step(&mut self, rest: impl FnOnce(Duration)) {
        let now = Instant::now();
        let worked = now - self.slice_began;
        if worked >= SLICE {
            rest((worked * REST_TIMES).min(REST_MAX));
            self.slice_began = Instant::now();
            self.rested += self.slice_began - now;
        }
    }

    pub const fn rested(&self) -> Duration {
        self.rested
    }
}

/// The processor time that this thread has used. Reading it is a system call.
pub fn thread_time() -> Duration {
    Duration::try_from(rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slice_of_work_is_followed_by_a_longer_but_bounded_rest() {
        for worked in [SLICE, REST_MAX * 2] {
            let (mut throttle, mut asked) = (Throttle::begin(), Duration::ZERO);
            std::thread::sleep(worked);
            throttle.step(|time| {
                asked = time;
                std::thread::sleep(time);
            });
            assert!((SLICE * REST_TIMES..=REST_MAX).contains(&asked), "{asked:?}");
            assert!(throttle.rested() >= asked);
        }
    }
}
