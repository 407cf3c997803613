//! Rolling upgrades.

use dfs_common::Result;
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::upgrade::{Finalize, UpgradeRequest, UpgradeStatus};

use super::{AdminClient, mismatch};

impl AdminClient {
    /// The cluster's protocol, and the programs of its sessions.
    pub async fn upgrade_status(&self) -> Result<UpgradeStatus> {
        let request = MetaRequest::Upgrade(UpgradeRequest::Status);
        match self.ask(&request, "the state of the upgrade").await? {
            MetaResponse::Upgrade(status) => Ok(status),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// After this, the release before can no longer take part in the cluster.
    pub async fn finalize_upgrade(&self, wish: Finalize) -> Result<()> {
        self.have_done(Update::Finalize(wish), "finalizing the upgrade").await
    }
}
