//! How a mount tells others about its recent work (docs/internals/processes.md).

pub(crate) mod reporter;

use std::time::Duration;

use dfs_client::Client;
use dfs_command::mount_socket;
use tokio_util::sync::CancellationToken;

/// The leader takes an announcement only from a session whose keep-alive it has answered.
const FIRST_ANNOUNCEMENT: Duration = Duration::from_millis(200);

/// A new leader knows this mount's program after this time.
const ANNOUNCE_EVERY: Duration = Duration::from_secs(10);

/// Lets a mount answer commands on its machine, and report to the leader, until `stop`.
pub(crate) fn begin(client: Client, label: String, stop: &CancellationToken) {
    let (first, second, third) = (stop.clone(), stop.clone(), stop.clone());
    let announcer = client.clone();
    dfs_tasks::keep("announce", stop.clone(), move || {
        let (stop, work) = (third.clone(), announce(announcer.clone()));
        async move { stop.run_until_cancelled(work).await.unwrap_or_default() }
    });
    dfs_tasks::keep("observe", stop.clone(), move || {
        let stop = first.clone();
        async move {
            stop.run_until_cancelled(mount_socket::serve()).await;
        }
    });
    dfs_tasks::keep("report", stop.clone(), move || {
        let (stop, work) = (second.clone(), reporter::run(client.clone(), label.clone()));
        async move { stop.run_until_cancelled(work).await.unwrap_or_default() }
    });
}

async fn announce(client: Client) {
    tokio::time::sleep(FIRST_ANNOUNCEMENT).await;
    loop {
        // A leader of the release before refuses it.
        let _ = client.announce_program().await;
        tokio::time::sleep(ANNOUNCE_EVERY).await;
    }
}
