//! The leader's task that drops the keys of removed volumes.
//!
//! The metadata group names a volume only when its last file is gone, also from the trash, and
//! until it hears that the keys are dropped. So each step can be repeated. The log still has those
//! keys, until the next master key makes it useless.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::Result;
use dfs_common::wire::keys::{KeyServerAnswer, KeyServerRequest};
use tracing::{debug, info};

use crate::error::KeyError;
use crate::service::KeyService;
use crate::vault::{Change, Vault};

const EVERY: Duration = Duration::from_secs(1);

/// Runs for as long as the server does.
pub(crate) async fn run(service: Arc<KeyService>) {
    let mut leadership = service.consensus.leadership();
    while leadership.wait_for(|now| now.is_self).await.is_ok() {
        let dropped = service.drop_ended().await;
        let dropped = dropped.inspect_err(|error| debug!(%error, "the keys of removed volumes are not dropped yet"));
        if !matches!(dropped, Ok(1..)) {
            dfs_tasks::beat::pause(EVERY).await;
        }
    }
}

impl KeyService {
    /// Returns the number of volumes. Afterwards the vault knows that the upgrade is finalized.
    pub(crate) async fn drop_ended(&self) -> Result<usize> {
        // Without a master key, a restore may still be under way.
        self.opened().await?;
        // This is refused until the upgrade is finalized.
        let KeyServerAnswer::EndedVolumes(ids) = self.metadata.ask(KeyServerRequest::EndedVolumes).await? else {
            return Err(KeyError::Unexpected.into());
        };
        let changes = |vault: &Vault| {
            let left: Vec<_> = ids
                .iter()
                .filter(|&&id| !vault.has_ended(id))
                .map(|&id| (id, id))
                .collect();
            let finalized = (!vault.is_finalized).then_some(Change::Finalized);
            Ok(finalized
                .into_iter()
                .chain((!left.is_empty()).then_some(Change::Ended(left)))
                .collect())
        };
        self.commit(changes).await?;
        let count = ids.len();
        if count > 0 {
            self.progress.lock().retain(|id, _| !ids.contains(id));
            self.metadata.ask(KeyServerRequest::ForgetVolumes(ids)).await?;
            info!(volumes = count, "the keys of removed volumes are dropped");
        }
        Ok(count)
    }
}
