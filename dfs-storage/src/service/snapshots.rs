//! A node's part in snapshots: it hears of new ones, and frees the blocks of removed ones.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::snapshots::WrittenQuery;
use dfs_common::wire::storage::StorageResponse;
use dfs_common::{ChainInfo, ErrorCode, LiveSnapshots, Result};
use tokio::time::{Instant, sleep};

use super::node::Node;
use crate::store::{ChunkStore, StoreError};

/// Blocks go this long after their snapshot. By then no member that gets a copy still serves it.
const DELAY: Duration = Duration::from_secs(1);
/// An overwrite keeps blocks for a chunk's last pin even if its snapshot is gone. A round finds
/// those, also when the list has not changed.
const ROUND_EVERY: Duration = Duration::from_secs(10);
/// A round takes about this share of the time.
const SHARE: u32 = 5;

async fn with_store<T: Send + 'static>(
    node: &Node,
    work: impl FnOnce(&ChunkStore) -> Result<T, StoreError> + Send + 'static,
) -> Result<T> {
    let store = node.store.clone();
    let done = dfs_tasks::spawn_blocking(move || work(&store)).await;
    Ok(done.map_err(|_| ErrorCode::Cancelled)??)
}

/// The sync covers the last writes of clients that have ended, which the snapshot has too.
pub(super) async fn learn(node: &Node, list: &Arc<LiveSnapshots>) -> Result<StorageResponse> {
    if !node.driver.sessions.learn_snapshots(list) {
        return Err(ErrorCode::LeaseLost.into());
    }
    if node.store.unsynced_bytes() > 0 {
        with_store(node, ChunkStore::sync).await?;
    }
    Ok(StorageResponse::Synced)
}

pub(super) async fn space(node: &Node) -> Result<StorageResponse> {
    let (live, routing, me) = (node.driver.sessions.snapshots(), node.routing(), node.id);
    let heads = move |chain| routing.chain(chain).and_then(ChainInfo::head) == Some(me);
    let space = with_store(node, move |store| Ok(store.snapshot_space(&live, heads))).await?;
    Ok(StorageResponse::SnapshotSpace(space))
}

pub(super) async fn written(node: &Node, query: WrittenQuery) -> Result<StorageResponse> {
    let (data, next) = with_store(node, move |store| Ok(store.written(query))).await?;
    if node.routing().chain(query.chain).and_then(ChainInfo::head) != Some(node.id) || !node.has_lease() {
        return Err(ErrorCode::NotInChain.into());
    }
    let live = node.driver.sessions.snapshots();
    if [query.since, query.until]
        .iter()
        .any(|&id| id != WrittenQuery::PRESENT && live.in_slot(id.slot()) != Some(id))
    {
        return Err(ErrorCode::StaleInode.into());
    }
    Ok(StorageResponse::Written { data, next })
}

pub(super) async fn free_removed(node: Arc<Node>) {
    let work = async {
        let (mut done, mut next) = (0, Instant::now());
        loop {
            let live = node.driver.sessions.snapshots();
            sleep(DELAY).await;
            if live.revision == 0 || (live.revision == done && Instant::now() < next) {
                continue;
            }
            let began = Instant::now();
            if let Err(error) = round(&node, &live).await {
                tracing::warn!(%error, "the blocks of removed snapshots are not freed yet");
            }
            (done, next) = (live.revision, Instant::now() + ROUND_EVERY.max(began.elapsed() * SHARE));
        }
    };
    node.stopping.run_until_cancelled(work).await;
}

async fn round(node: &Node, live: &Arc<LiveSnapshots>) -> Result<()> {
    let mut cursor = None;
    loop {
        let (live, began) = (Arc::clone(live), Instant::now());
        cursor = with_store(node, move |store| store.unpin(&live, cursor)).await?;
        if cursor.is_none() {
            return Ok(());
        }
        sleep(began.elapsed() * (SHARE - 1)).await;
    }
}
