//! Keeps the store's capacity in step with its disk: other programs write to it, and an
//! administrator may empty or enlarge it.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::Error;

use super::directory::capacity_bytes;
use super::node::Node;

const MEASURE_EVERY: Duration = Duration::from_secs(5);

/// Measures the disk and sets the store's capacity until the server stops. `data` is the data
/// directory.
pub(crate) async fn run(node: Arc<Node>, data: PathBuf) {
    while node.is_running_after(MEASURE_EVERY).await {
        let (store, data) = (node.store.clone(), data.clone());
        let measured = dfs_tasks::spawn_blocking(move || {
            let capacity = capacity_bytes(&data, store.file_bytes() + store.shard_bytes())?;
            store.set_capacity(capacity);
            Ok::<_, Error>(())
        });
        match measured.await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(%error, "the disk was not measured: the capacity is unchanged"),
            Err(error) => tracing::error!(%error, "measuring the disk panicked: the capacity is unchanged"),
        }
    }
}
