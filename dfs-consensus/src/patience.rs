//! Retries disk calls while descriptors, memory or similar resources have run out.
//!
//! A metadata server that stopped for such a reason would find no more of the resource after a
//! restart, and the others run out of it at about the same time. So it waits for a while instead.
//! For disk space, see `room`.

use std::io;
use std::time::{Duration, Instant};

use dfs_common::{Backoff, DiskCall, Meaning, Scarce};

/// Pauses between attempts at a disk call that lacks something.
pub(super) const PAUSES: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(200));

/// For calls that the log needs at once: everybody waits meanwhile, and another server may have the
/// resource.
const SHORT: Duration = Duration::from_secs(5);

/// For calls that nobody waits for.
const LONG: Duration = Duration::from_mins(1);

/// Retries a call that the log cannot continue without.
pub(super) fn patiently<T>(call: DiskCall, attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    within(SHORT, call, attempt)
}

/// Retries a call of background work.
pub fn very_patiently<T>(call: DiskCall, attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    within(LONG, call, attempt)
}

fn within<T>(patience: Duration, call: DiskCall, mut attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let start = Instant::now();
    let mut pauses = PAUSES;
    loop {
        let error = match attempt() {
            Ok(done) => return Ok(done),
            Err(error) => error,
        };
        match dfs_disk::meaning(call, &error) {
            Meaning::NotNow(scarce) if scarce != Scarce::Space && start.elapsed() < patience => {
                if pauses == PAUSES {
                    tracing::warn!(%error, "this server has run out of {scarce}: it waits");
                }
                std::thread::sleep(pauses.next_pause());
            }
            _ => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::errno::{EIO, EMFILE, ENOSPC};

    use super::*;

    /// How often a call that fails three times with `errno` is made, and whether it succeeds in the
    /// end.
    fn calls(errno: i32, patience: Duration) -> (u32, bool) {
        let mut made = 0;
        let outcome = within(patience, DiskCall::Name, || {
            made += 1;
            match made {
                1..=3 => Err(io::Error::from_raw_os_error(errno)),
                _ => Ok(()),
            }
        });
        (made, outcome.is_ok())
    }

    #[test]
    fn only_what_comes_back_by_itself_is_waited_for() {
        assert_eq!(calls(EMFILE, Duration::from_mins(1)), (4, true));
        assert_eq!(calls(EMFILE, Duration::ZERO), (1, false));
        assert_eq!(calls(EIO, Duration::from_mins(1)), (1, false));
        assert_eq!(calls(ENOSPC, Duration::from_mins(1)), (1, false));
    }
}
