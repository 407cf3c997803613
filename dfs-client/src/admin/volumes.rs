//! Calls about volumes.

use std::collections::BTreeMap;
use std::time::Duration;

use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::{Account, InodeId, Quota, Result, VolumeChange, VolumeId, VolumeInfo};

use super::{AdminClient, mismatch};

impl AdminClient {
    pub async fn volumes(&self) -> Result<Vec<VolumeInfo>> {
        match self.ask_about_users(&MetaRequest::Volumes).await? {
            MetaResponse::Volumes(volumes) => Ok(volumes),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// The users and groups that have limits or files in a volume.
    pub async fn quotas(&self, volume: VolumeId) -> Result<BTreeMap<Account, Quota>> {
        let mut all = BTreeMap::new();
        loop {
            let after = all.keys().next_back().copied();
            let MetaResponse::Quotas(page) = self.ask_about_users(&MetaRequest::Quotas { volume, after }).await? else {
                return Err(mismatch("metadata server"));
            };
            if page.last().map(|(account, _)| *account) <= after {
                return Ok(all);
            }
            all.extend(page);
        }
    }

    pub async fn set_volume(&self, directory: InodeId, change: VolumeChange) -> Result<()> {
        let what = || format!("a change of the volume at inode {directory}");
        let request = Update::SetVolume { directory, change }.once();
        self.have_done(&request, Duration::ZERO, &what).await
    }
}
