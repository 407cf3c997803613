//! Logs and counts every panic of this process, and passes it to a handler that decides what to do.

use std::panic::PanicHookInfo;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dfs_common::wire::meta::Panics;
use parking_lot::Mutex;

use crate::contained::is_tolerated;

/// Panics older than this no longer matter for the cluster's health.
const KEPT: Duration = Duration::from_hours(1);
/// How many times are kept. Further panics within the hour are not counted.
const TIMES_MAX: usize = 1_000;

static PANICS: Mutex<PanicLog> = Mutex::new(PanicLog {
    times_s: Vec::new(),
    last: String::new(),
});

#[derive(Debug)]
struct PanicLog {
    /// Seconds since 1970, because a process that panicked executes dfs again and passes these
    /// times on.
    times_s: Vec<u64>,
    /// The last panic: location, thread and message, truncated to the length that is sent.
    last: String,
}

impl PanicLog {
    fn add(&mut self, now_s: u64, what: &str) {
        self.forget_old(now_s);
        if self.times_s.len() < TIMES_MAX {
            self.times_s.push(now_s);
        }
        self.last = Panics::new(1, what).last;
    }

    fn forget_old(&mut self, now_s: u64) {
        self.times_s
            .retain(|&time_s| now_s.saturating_sub(time_s) < KEPT.as_secs());
    }

    fn recent(&mut self, now_s: u64) -> Option<Panics> {
        self.forget_old(now_s);
        (!self.times_s.is_empty()).then(|| Panics::new(self.times_s.len() as u32, &self.last))
    }

    /// `TIME,TIME,...;LAST`.
    fn save(&self) -> String {
        let times: Vec<_> = self.times_s.iter().map(u64::to_string).collect();
        format!("{};{}", times.join(","), self.last)
    }

    fn restore(text: &str) -> Self {
        let (times, last) = text.split_once(';').unwrap_or((text, ""));
        let times = times.split(',').filter_map(|time| time.parse().ok());
        Self {
            times_s: times.take(TIMES_MAX).collect(),
            last: last.to_owned(),
        }
    }
}

fn now_s() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_secs())
}

/// Installs a hook that logs and counts every panic of this process. `then` runs on the panicking
/// thread before it unwinds.
pub fn watch(then: impl Fn(&str) + Send + Sync + 'static) {
    std::panic::set_hook(Box::new(move |panic| {
        let what = describe(panic);
        if is_tolerated() {
            tracing::warn!("a library panicked instead of returning an error: {what}");
            return;
        }
        let trace = std::backtrace::Backtrace::capture();
        tracing::error!("a bug in dfs: {what}; please report it");
        if trace.status() == std::backtrace::BacktraceStatus::Captured {
            tracing::error!("{trace}");
        }
        PANICS.lock().add(now_s(), &what);
        then(&what);
    }));
}

fn describe(panic: &PanicHookInfo<'_>) -> String {
    let thread = std::thread::current();
    let thread = thread.name().unwrap_or("unnamed");
    let message = panic.payload_as_str().unwrap_or("no message");
    // The message comes last, because it may be long and is truncated.
    match panic.location() {
        Some(place) => format!("{}:{} in thread {thread}: {message}", place.file(), place.line()),
        None => format!("thread {thread}: {message}"),
    }
}

/// Panics of the last hour, including those before this process executed dfs again.
#[must_use]
pub fn recent() -> Option<Panics> {
    PANICS.lock().recent(now_s())
}

/// The recorded panics, to pass on when this process executes dfs again.
#[must_use]
pub fn saved() -> String {
    PANICS.lock().save()
}

/// Restores the panics that [`saved`] returned before this process executed dfs again.
pub fn restore(text: &str) {
    *PANICS.lock() = PanicLog::restore(text);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The panics are passed on in an environment variable, which cannot contain NUL or more than
    /// 128 KiB.
    #[test]
    fn whatever_a_panic_says_the_next_program_can_be_told() {
        let mut seen = PanicLog::restore("");
        seen.add(10_000, &format!("left: {}\0\n", "x".repeat(1 << 20)));
        let saved = seen.save();
        assert!(saved.len() < 1_000, "{} bytes", saved.len());
        assert!(!saved.contains(char::is_control));
        for second in 0..5_000 {
            seen.add(10_000 + second / 10, "again");
        }
        assert!(seen.save().len() < 100 << 10);
    }

    #[test]
    fn an_hour_of_panics_outlives_the_program() {
        let mut seen = PanicLog::restore("");
        assert_eq!(seen.recent(0), None);
        seen.add(10_000, "first");
        seen.add(10_500, "second; with a semicolon");
        let mut next = PanicLog::restore(&seen.save());
        let expected = Panics::new(2, "second; with a semicolon");
        assert_eq!(next.recent(13_599), Some(expected));
        assert_eq!(next.recent(13_600).map(|panics| panics.count), Some(1));
        assert_eq!(next.recent(14_100), None);
    }
}
