//! The list of damaged chunks on the disk. Without it, a restarted node would report none until
//! the next scrub reaches them.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::ChunkId;
use dfs_common::wire::storage::FoundBy;
use dfs_disk::directory::{read_small, replace_json};

use super::node::Node;

pub(super) const NAME: &str = "damaged.json";
const SAVE_EVERY: Duration = Duration::from_millis(500);
/// Enough to keep the finding. The scrub finds the others again.
const SAVED_MAX: usize = 4_096;

/// Hands the listed chunks to the mender, which checks them again. Returns the list.
pub(super) fn load(node: &Node, file: &std::path::Path) -> Vec<ChunkId> {
    let listed: Vec<ChunkId> = serde_json::from_slice(&read_small(file).unwrap_or_default()).unwrap_or_default();
    for &chunk in &listed {
        if let Some(chain) = node.store.chain_of(chunk) {
            node.damage.note(
                Some(chain),
                chunk,
                FoundBy::Start,
                "it was damaged before this start".to_owned(),
            );
        }
    }
    listed
}

pub(super) async fn run(node: Arc<Node>, file: PathBuf, mut saved: Vec<ChunkId>) {
    while node.is_running_after(SAVE_EVERY).await {
        let present = node.damage.first_open(SAVED_MAX);
        if present != saved {
            let (file, list) = (file.clone(), present.clone());
            // A disk that refuses this is tried again.
            if let Ok(Ok(())) = dfs_tasks::spawn_blocking(move || replace_json(&file, &list)).await {
                saved = present;
            }
        }
    }
}
