//! Restarts a failed server within its own process, so that nothing it had in memory or open
//! survives.
//!
//! After a panic it restarts at once, on the thread that panicked ([`after_panics`]).
//!
//! A disk that fails again and again must not have its data copied to it for ever. So a failing
//! disk causes only [`MAX_STARTS`] restarts an hour. After that the server stays as it is, reports
//! it, and waits for somebody to look at the disk.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use dfs_command::Failure;
use dfs_command::system::signals::IS_STOPPING;
use dfs_common::Backoff;

/// When earlier programs in this process gave up: seconds since 1970, comma-separated.
const STARTS: &str = "DFS_STARTED_AGAIN";

/// Set if this is not the first program in this process.
const ANOTHER: &str = "DFS_STARTED_ANOTHER";

/// Tells the next program in this process why its store cannot be trusted. The failing disk may not
/// have stored the reason.
const CONDEMNED: &str = "DFS_CONDEMNED";

/// The panics of earlier programs in this process.
const PANICS: &str = "DFS_PANICS";

/// The longest rest before a start, so that a server that keeps panicking does not use up the
/// machine.
const REST_MAX: Duration = Duration::from_mins(1);
const RESTS: Backoff = Backoff::new(Duration::from_secs(1), REST_MAX);

/// This program has opened the store or created it anew, so an earlier program's verdict on it no
/// longer counts.
static STORE_IS_OPEN: AtomicBool = AtomicBool::new(false);

const MAX_STARTS: usize = 3;

const WITHIN_S: u64 = 3_600;

fn now_s() -> u64 {
    dfs_command::now().to_parts().0.cast_unsigned()
}

/// Those times in `text` that still count.
fn recent(text: &str, now_s: u64) -> Vec<u64> {
    let times = text.split(',').filter_map(|time| time.parse().ok());
    times
        .filter(|time: &u64| now_s.saturating_sub(*time) < WITHIN_S)
        .collect()
}

fn starts() -> Vec<u64> {
    recent(&std::env::var(STARTS).unwrap_or_default(), now_s())
}

/// Whether another restart is allowed.
pub(crate) fn is_allowed() -> bool {
    starts().len() < MAX_STARTS
}

/// Whether an earlier program in this process gave up.
pub(crate) fn is_another() -> bool {
    std::env::var_os(ANOTHER).is_some()
}

/// Restarts this program for a reason that may recur any number of times. Returns only if that
/// fails.
pub(crate) fn start_uncounted(reason: &str, condemned: Option<&str>) -> Failure {
    execute(reason, &starts(), condemned)
}

/// Restarts this program, and counts the restart. `condemned` tells the next one why its store
/// cannot be trusted. Returns only if that fails.
pub(crate) fn start(reason: &str, condemned: Option<&str>) -> Failure {
    let mut times = starts();
    times.push(now_s());
    execute(reason, &times, condemned)
}

/// From now on, this server restarts after any panic: the thread that panicked leaves its data half
/// changed, and nobody continues its work.
pub(crate) fn after_panics() {
    if let Ok(earlier) = std::env::var(PANICS) {
        dfs_tasks::restore(&earlier);
    }
    dfs_tasks::watch(|what| {
        if !IS_STOPPING.load(Ordering::Acquire) {
            let failure = start_uncounted(what, condemned().as_deref());
            tracing::error!("{}", failure.line());
            std::process::abort();
        }
    });
}

/// How long a server rests before it starts, given its panics within the last hour.
pub(crate) fn rest() -> Duration {
    rest_after(dfs_tasks::recent().map_or(0, |panics| panics.count))
}

fn rest_after(panics: u32) -> Duration {
    match panics.checked_sub(2) {
        None => Duration::ZERO,
        Some(earlier) => RESTS.after(earlier),
    }
}

pub(crate) fn store_is_open() {
    STORE_IS_OPEN.store(true, Ordering::Release);
}

/// Why the store cannot be trusted, according to an earlier program in this process.
pub(crate) fn condemned() -> Option<String> {
    let is_open = STORE_IS_OPEN.load(Ordering::Acquire);
    std::env::var(CONDEMNED).ok().filter(|_| !is_open)
}

fn execute(reason: &str, times: &[u64], condemned: Option<&str>) -> Failure {
    tracing::warn!(reason, "restarting");
    let times: Vec<String> = times.iter().map(u64::to_string).collect();
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_default();
    // Run the program by its path, so that people see its name. If that file is gone, use the
    // running program's own.
    let program = std::env::current_exe().ok().filter(|path| path.exists());
    let mut command = Command::new(program.unwrap_or_else(|| "/proc/self/exe".into()));
    command
        .arg0(name)
        .args(arguments)
        .env(STARTS, times.join(","))
        .env(ANOTHER, "1")
        .env(PANICS, dfs_tasks::saved());
    match condemned {
        Some(why) => command.env(CONDEMNED, why),
        None => command.env_remove(CONDEMNED),
    };
    let error = command.exec();
    Failure::new(format!("{reason}; the restart failed as well: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_keeps_panicking_rests_longer_each_time() {
        let rests: Vec<_> = (0..6).map(|panics| rest_after(panics).as_secs()).collect();
        assert_eq!(rests, [0, 0, 1, 2, 4, 8]);
        assert_eq!(rest_after(u32::MAX), REST_MAX);
    }

    #[test]
    fn only_the_last_hour_counts() {
        assert_eq!(recent("", 10_000), [0_u64; 0]);
        assert_eq!(recent("100,6401,x,9000", 10_000), vec![6_401, 9_000]);
    }
}
