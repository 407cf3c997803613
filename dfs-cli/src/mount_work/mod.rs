//! How a mount tells others about its recent work (docs/design/processes.md).

pub(crate) mod local;
mod reporter;

use dfs_client::Client;
use tokio_util::sync::CancellationToken;

/// Lets a mount answer commands on its machine, and report to the leader, until `stop`.
pub(crate) fn begin(client: Client, label: String, stop: &CancellationToken) {
    let (first, second) = (stop.clone(), stop.clone());
    dfs_tasks::keep("observe", stop.clone(), move || {
        let stop = first.clone();
        async move { stop.run_until_cancelled(local::serve()).await.unwrap_or_default() }
    });
    dfs_tasks::keep("report", stop.clone(), move || {
        let (stop, work) = (second.clone(), reporter::run(client.clone(), label.clone()));
        async move { stop.run_until_cancelled(work).await.unwrap_or_default() }
    });
}
