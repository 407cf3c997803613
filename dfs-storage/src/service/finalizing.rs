//! Gives the data directory this release's format once the cluster's upgrade is finalized. Until
//! then, the release before must be able to take the node back.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::PROTOCOL_VERSION;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::upgrade::UpgradeRequest;
use dfs_common::{Backoff, Error};

use super::directory::DataDirectory;
use super::node::Node;
use crate::store::StoreFormat;

/// A new cluster is finalized at once, an upgrade perhaps after weeks.
const PAUSES: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
const DEADLINE: Duration = Duration::from_secs(5);

pub(super) async fn run(node: Arc<Node>, directory: Arc<DataDirectory>) {
    let (request, mut pauses) = (MetaRequest::Upgrade(UpgradeRequest::Protocol), PAUSES);
    while directory.format() == StoreFormat::Previous && node.is_running_after(pauses.next_pause()).await {
        let answer = node.network.meta(&request, DEADLINE).await;
        if !matches!(answer, Ok(MetaResponse::Upgrade(status)) if status.protocol >= PROTOCOL_VERSION) {
            continue;
        }
        let (store, directory) = (node.store.clone(), Arc::clone(&directory));
        let finalize = move || {
            directory
                .finalize()
                .and_then(|()| store.finalize().map_err(Error::from))
        };
        match dfs_tasks::spawn_blocking(finalize).await {
            Ok(Err(error)) => tracing::warn!(%error, "the data directory keeps its format for now"),
            _ => return,
        }
    }
}
