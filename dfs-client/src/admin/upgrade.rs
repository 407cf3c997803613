//! Rolling upgrades.

use std::time::Duration;

use dfs_common::Result;
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::upgrade::{Finalize, UpgradeRequest, UpgradeStatus};
use tokio::time::Instant;

use super::{AdminClient, mismatch};

impl AdminClient {
    /// The cluster's protocol, and the programs of its sessions.
    pub async fn upgrade_status(&self) -> Result<UpgradeStatus> {
        let (request, deadline) = (
            MetaRequest::Upgrade(UpgradeRequest::Status),
            Instant::now() + self.deadline,
        );
        let what = || "the state of the upgrade".to_owned();
        match self.leader.ask(&request, deadline, Duration::ZERO, &what).await? {
            MetaResponse::Upgrade(status) => Ok(status),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// After this, the release before can no longer take part in the cluster.
    pub async fn finalize_upgrade(&self, wish: Finalize) -> Result<()> {
        let what = || "finalizing the upgrade".to_owned();
        self.have_done(&Update::Finalize(wish).once(), Duration::ZERO, &what)
            .await
    }
}
