//! Measures the processor time of short steps.
//!
//! Reading a thread's processor time is a system call, and costs a tenth of a small request. A step
//! cannot have used more than the time that has passed. So that clock is needed only for a long
//! step, which may have waited for a lock or a processor.

use std::cell::Cell;
use std::time::{Duration, Instant};

use dfs_tasks::thread_time;

/// A step that has waited is charged at most this much too much.
const PRECISION: Duration = Duration::from_micros(200);

thread_local! {
    /// When this thread's processor time was last read, and its value.
    static READING: Cell<Option<(Instant, Duration)>> = const { Cell::new(None) };
}

/// Runs `step`, and returns its processor time too.
pub(super) fn timed<T>(step: impl FnOnce() -> T) -> (T, Duration) {
    let began = Instant::now();
    let fresh = READING.get().filter(|(at, _)| began - *at < PRECISION);
    let reading = fresh.unwrap_or_else(|| (began, thread_time()));
    READING.set(Some(reading));
    let done = step();
    match began.elapsed() {
        passed if passed < PRECISION => (done, passed),
        passed => (done, passed.min(thread_time().saturating_sub(reading.1))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn work(time: Duration) {
        let until = thread_time() + time;
        while thread_time() < until {}
    }

    #[test]
    fn work_is_counted_in_full() {
        for time in [PRECISION / 10, PRECISION, PRECISION * 10] {
            // The two clocks differ a little in their rates.
            assert!(timed(|| work(time)).1 >= time * 9 / 10);
        }
    }

    #[test]
    fn waits_and_earlier_work_are_not_counted() {
        timed(|| ());
        work(Duration::from_millis(20));
        let before = thread_time();
        let ((), counted) = timed(|| std::thread::sleep(Duration::from_millis(20)));
        assert!(counted + before <= thread_time() + PRECISION, "{counted:?}");
    }
}
