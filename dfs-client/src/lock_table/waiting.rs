//! Calls of this mount's processes that wait for a lock.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use dfs_common::wire::meta::WaitId;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::waits::Waits;

/// The first pause between two requests for a lock that another mount has. The pauses grow with the
/// number of calls that are ahead in line and with the time waited, up to `ASK_SELDOM`.
pub(crate) const ASK_FIRST: Duration = Duration::from_millis(2);
const ASK_SELDOM: Duration = Duration::from_millis(50);

/// What to do when a lock is not free.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum LockWait {
    /// Fail with `EAGAIN`.
    Never,
    /// Wait until it is free.
    Always,
    /// The same, but fail with `EDEADLK` if the lock's owner waits for this caller, directly or
    /// through others.
    UnlessDeadlocked,
}

/// A waiting call, until this is dropped.
pub(crate) struct WaitGuard<'a> {
    pub(crate) waits: &'a Mutex<Waits>,
    pub(crate) id: WaitId,
    pub(crate) wait: LockWait,
    /// Calls at the group that have waited longer, as of the last answer.
    pub(crate) ahead: AtomicU32,
    pub(crate) since: Instant,
}

impl WaitGuard<'_> {
    /// How long to wait before the next request: short while the lock changes hands often.
    pub(crate) fn pause(&self) -> Duration {
        let before = self.ahead.load(Ordering::Relaxed);
        let by_place = ASK_FIRST.saturating_mul(before.saturating_add(1));
        by_place.max(self.since.elapsed() / 32).min(ASK_SELDOM)
    }
}

impl Drop for WaitGuard<'_> {
    fn drop(&mut self) {
        self.waits.lock().end(self.id);
    }
}
