//! Background tasks. Each has a file of its own and implements [`Task`]. One token stops them all.

pub(super) mod access;
pub(super) mod audit;
pub(super) mod bans;
pub(super) mod deaths;
pub(super) mod expire;
pub(super) mod health;
pub(super) mod history;
pub(super) mod nodes;
pub(super) mod purge;
pub(super) mod seconding;
pub(super) mod snapshots;
pub(super) mod sweep;
pub(super) mod trash;

use std::future::Future;
use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::debug;

use super::shared::Shared;

/// Work that runs beside requests until the server stops.
pub(super) trait Task: Send + 'static {
    const NAME: &'static str;

    /// Returns soon after `shutdown` is cancelled.
    fn run(self, shared: Arc<Shared>, shutdown: CancellationToken) -> impl Future<Output = ()> + Send;
}

pub(super) fn spawn<T: Task>(tasks: &TaskTracker, task: T, shared: &Arc<Shared>, shutdown: &CancellationToken) {
    let (shared, shutdown) = (Arc::clone(shared), shutdown.clone());
    tasks.spawn(dfs_tasks::erased(async move {
        task.run(shared, shutdown).await;
        debug!(task = T::NAME, "background task ended");
    }));
}
