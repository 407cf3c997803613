//! Calls whose callers were killed.
//!
//! Such a call runs to its end, so that the client's state stays consistent. It must not begin a
//! truncation on its way: others may have seen the caller die, and written to the file since.

use dfs_common::{ErrorCode, Result};
use dfs_net::CancellationToken;

tokio::task_local! {
    static KILLED: Option<CancellationToken>;
}

/// Runs a call. `killed` is cancelled before anybody can see that its caller has ended.
pub fn watching<F: Future>(killed: Option<CancellationToken>, call: F) -> impl Future<Output = F::Output> {
    KILLED.scope(killed, call)
}

/// For a part of the present call that becomes a task of its own.
pub(crate) fn follow<F: Future>(part: F) -> impl Future<Output = F::Output> {
    watching(KILLED.try_with(Clone::clone).ok().flatten(), part)
}

pub(crate) fn check() -> Result<()> {
    match KILLED.try_with(|killed| killed.as_ref().is_some_and(CancellationToken::is_cancelled)) {
        Ok(true) => Err(ErrorCode::Interrupted.into()),
        _ => Ok(()),
    }
}
