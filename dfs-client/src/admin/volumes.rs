//! Calls about volumes.

use std::collections::BTreeMap;

use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::removal::{Removal, RemovalAction};
use dfs_common::{Account, InodeId, Quota, Result, VolumeChange, VolumeId};

use super::{AdminClient, mismatch};

impl AdminClient {
    /// Has the cluster remove a directory with everything below it, or stop that. It needs a
    /// finalized upgrade, and the credentials of a host or an administrator.
    pub async fn change_removal(&self, root: InodeId, action: RemovalAction) -> Result<()> {
        self.ask(&Update::Removal(root, action).once(), "the removal of a tree")
            .await
            .map(drop)
    }

    /// Those that run, and the last ones that have ended.
    pub async fn removals(&self) -> Result<Vec<Removal>> {
        match self.ask(&MetaRequest::Removals, "the list of removals").await? {
            MetaResponse::Removals(all) => Ok(all),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// The next of [`Self::quotas`]. An empty page ends them.
    pub async fn quota_page(&self, volume: VolumeId, after: Option<Account>) -> Result<Vec<(Account, Quota)>> {
        match self
            .ask(&MetaRequest::Quotas { volume, after }, "the quotas of a volume")
            .await?
        {
            MetaResponse::Quotas(page) => Ok(page),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// The users and groups that have limits or files in a volume.
    pub async fn quotas(&self, volume: VolumeId) -> Result<BTreeMap<Account, Quota>> {
        let mut all = BTreeMap::new();
        loop {
            let after = all.keys().next_back().copied();
            let page = self.quota_page(volume, after).await?;
            if page.last().map(|(account, _)| *account) <= after {
                return Ok(all);
            }
            all.extend(page);
        }
    }

    pub async fn set_volume(&self, directory: InodeId, change: VolumeChange) -> Result<()> {
        let update = Update::SetVolume { directory, change };
        let what = format!("a change of the volume at inode {directory}");
        self.have_done(update, &what).await
    }
}
