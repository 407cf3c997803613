//! Notices that the store was deleted under this node. Its open files would go on taking writes,
//! and it would count as a copy until its next restart.

use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::node::Node;

const LOOK_EVERY: Duration = Duration::from_secs(2);

/// A directory that is only moved keeps its links.
pub(super) async fn watch(node: Arc<Node>, chunks: PathBuf) {
    let directory = match File::open(&chunks) {
        Ok(directory) => Arc::new(directory),
        Err(error) => return tracing::warn!(%error, "a deletion of the store will not be noticed"),
    };
    while node.is_running_after(LOOK_EVERY).await {
        let directory = Arc::clone(&directory);
        let links = dfs_tasks::spawn_blocking(move || directory.metadata().map(|it| it.nlink()));
        if matches!(links.await, Ok(Ok(0))) {
            return node
                .driver
                .set_fault(&node, &format!("{} was deleted", chunks.display()));
        }
    }
}
