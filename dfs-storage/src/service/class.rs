//! Tells the metadata group which class this node's disk seems to have. An administrator's choice
//! replaces the guess.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::tiering::TierChange;
use dfs_common::wire::upgrade::UpgradeRequest;
use dfs_common::{Backoff, ClassName};

use super::node::Node;

/// A new cluster is finalized at once, an upgrade perhaps after weeks.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(30));
const DEADLINE: Duration = Duration::from_secs(5);

/// `hdd` if the kernel says that the directory's device rotates.
fn guess(data: &Path) -> ClassName {
    let device = std::fs::metadata(data).map_or(0, |it| it.dev());
    let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
    // A partition has no queue of its own.
    let read = |up| std::fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/{up}queue/rotational"));
    match read("").or_else(|_| read("../")) {
        Ok(rotates) if rotates.trim() == "1" => ClassName::HDD,
        _ => ClassName::SSD,
    }
}

pub(super) async fn run(node: Arc<Node>, data: PathBuf) {
    let (class, mut pauses) = (guess(&data), PAUSES);
    while node.is_running_after(pauses.next_pause()).await && !node.routing().classes.nodes.contains_key(&node.id) {
        // A server of protocol 36 would log the request as garbage.
        let protocol = node
            .network
            .meta(&MetaRequest::Upgrade(UpgradeRequest::Protocol), DEADLINE)
            .await;
        if matches!(protocol, Ok(MetaResponse::Upgrade(status)) if status.protocol >= 37) {
            let request = Update::Tier(TierChange::GuessClass(node.id, class)).once();
            drop(node.network.meta(&request, DEADLINE).await);
        }
    }
}
