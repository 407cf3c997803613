//! Background tasks, which run beside requests. One token stops them all.

pub(super) mod access;
pub(super) mod audit;
pub(super) mod bans;
pub(super) mod deaths;
pub(super) mod expire;
pub(super) mod health;
pub(super) mod history;
pub(super) mod nodes;
pub(super) mod purge;
pub(super) mod removals;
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

/// Starts a task that watches for the shutdown itself, and returns soon after it.
pub(super) fn spawn(tasks: &TaskTracker, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
    tasks.spawn(dfs_tasks::erased(async move {
        work.await;
        debug!(task = name, "background task ended");
    }));
}

/// Starts tasks that are dropped at shutdown, wherever they wait.
pub(super) struct Spawner<'a> {
    pub(super) tasks: &'a TaskTracker,
    pub(super) shared: &'a Arc<Shared>,
    pub(super) shutdown: &'a CancellationToken,
}

impl Spawner<'_> {
    pub(super) fn spawn<F: Future<Output = ()> + Send + 'static>(&self, name: &'static str, run: fn(Arc<Shared>) -> F) {
        let (shared, shutdown) = (Arc::clone(self.shared), self.shutdown.clone());
        spawn(self.tasks, name, async move {
            shutdown.run_until_cancelled(run(shared)).await;
        });
    }
}
