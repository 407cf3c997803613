//! Waiting for tasks, and waiting with a deadline.

use std::time::Duration;

use dfs_common::Result;
use dfs_net::BoxFuture;
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use tokio::sync::RwLockWriteGuard;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::mount::reason::Reason;
use crate::mount::state::FileState;

/// Interval between checks of a file that another mount is about to commit or to cut.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Waits for all tasks, even after one has failed. Returns the first error.
pub(crate) async fn join_all<T: 'static>(mut tasks: JoinSet<Result<T>>) -> Result<Vec<T>> {
    let mut all = Ok(Vec::with_capacity(tasks.len()));
    while let Some(done) = tasks.join_next().await {
        let outcome = done.unwrap_or_else(|error| Err(Reason::TaskDied { whose: "a", error }.into()));
        match (&mut all, outcome) {
            (Ok(all), Ok(outcome)) => all.push(outcome),
            (Ok(_), Err(error)) => all = Err(error),
            (Err(_), _) => {}
        }
    }
    all
}

/// Awaits `future` until the deadline. Past it, returns an error and logs what was waited for.
pub(crate) async fn timeout<T>(
    deadline: Instant,
    future: impl Future<Output = T>,
    what: impl FnOnce() -> String,
) -> Result<T> {
    tokio::time::timeout_at(deadline, future).await.map_err(|_| {
        let reason = Reason::TimedOut(what());
        tracing::warn!("{reason}");
        reason.into()
    })
}

/// Waits for the writes in progress, and keeps new ones out. `what` names the call for the error,
/// as in "truncate of".
pub(crate) async fn exclude_writes<'a>(
    file: &'a FileState,
    what: &str,
    deadline: Instant,
) -> Result<RwLockWriteGuard<'a, ()>> {
    let late = || format!("{what} inode {}: earlier writes to it have not finished", file.inode);
    timeout(deadline, file.gate.write(), late).await
}

pub(super) const AT_A_TIME: usize = 32;

/// Runs requests several at a time, and yields their results in order. A run has up to 256 blocks,
/// and a file thousands of unsynced runs. So many round trips in a row may outlast a deadline.
pub(super) fn overlapped<T>(requests: Vec<BoxFuture<'_, T>>) -> impl Stream<Item = T> {
    stream::iter(requests).buffered(AT_A_TIME)
}

/// Returns the first error. No request is abandoned, so that each write that succeeds is recorded.
pub(super) async fn finish_all(requests: Vec<BoxFuture<'_, Result<()>>>) -> Result<()> {
    let outcomes: Vec<_> = overlapped(requests).collect().await;
    outcomes.into_iter().collect()
}

/// Whether one of these reads answers yes. Those after the first yes or error are abandoned.
pub(super) async fn any(reads: Vec<BoxFuture<'_, Result<bool>>>) -> Result<bool> {
    let mut answers = overlapped(reads);
    while let Some(answer) = answers.try_next().await? {
        if answer {
            return Ok(true);
        }
    }
    Ok(false)
}
