//! Waits for room at a limit.

use dfs_common::wire::lease::{ROOM_PATIENCE, ROOM_PAUSE};
use dfs_common::{ErrorCode, Result};
use tokio::time::Instant;

/// Repeats a change that finds a quota full, while the leader recalls room.
pub(crate) async fn with_recalled_room<T, F: Future<Output = Result<T>>>(change: impl Fn() -> F) -> Result<T> {
    let patience = Instant::now() + ROOM_PATIENCE;
    loop {
        match change().await {
            Err(full) if full.code == ErrorCode::QuotaExceeded && Instant::now() < patience => {}
            outcome => return outcome,
        }
        tokio::time::sleep(ROOM_PAUSE).await;
    }
}
