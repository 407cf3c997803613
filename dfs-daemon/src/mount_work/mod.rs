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
    let announcer = client.clone();
    keep("announce", stop, move || announce(announcer.clone()));
    keep("observe", stop, mount_socket::serve);
    keep("report", stop, move || reporter::run(client.clone(), label.clone()));
}

fn keep<F>(name: &'static str, stop: &CancellationToken, work: impl Fn() -> F + Send + 'static)
where
    F: Future<Output = ()> + Send + 'static,
{
    let stop = stop.clone();
    dfs_tasks::keep(name, stop.clone(), move || {
        let (stop, work) = (stop.clone(), work());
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
