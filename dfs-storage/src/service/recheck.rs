//! Compares a chunk with the other members' copies, because a reader has outvoted this node.
//!
//! A store that has wrong blocks under sound checksums can be trusted with nothing. So it is
//! condemned, and the peers fill a new one (`rebuild`). The reader is not believed: the node does
//! that only if it sees the same difference for longer than a write can be under way.
//!
//! A head never yields. The second member decides what the tail has, so one liar can shape both.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::Lane;
use dfs_common::wire::storage::{ChunkState, StorageRequest, StorageResponse};
use dfs_common::{ChainId, ChunkId, ChunkVersion, Epoch, ErrorCode, Result, StorageId};

use super::node::Node;

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A chain that forwards nothing for this long is reconfigured.
const LOOKS: u32 = 10;
const CHUNKS_MAX: usize = 64;

/// The write that a block is from. `None`: it is a hole.
type Origin = Option<ChunkVersion>;

/// The blocks on which both other members agree against this node.
#[derive(Debug, Default)]
struct Difference {
    epoch: Epoch,
    /// This node's origin, and theirs.
    blocks: BTreeMap<u32, (Origin, Origin)>,
}

fn origins(state: &ChunkState) -> BTreeMap<u32, ChunkVersion> {
    let blocks = state
        .runs
        .iter()
        .flat_map(|run| (run.first.0..).zip(std::iter::repeat_n(run.version, run.blocks as usize)));
    blocks.take(dfs_common::units::MAX_CHUNK_BLOCKS as usize).collect()
}

async fn origins_at(
    node: &Node,
    member: StorageId,
    chain: ChainId,
    chunk: ChunkId,
) -> Result<BTreeMap<u32, ChunkVersion>> {
    let (table, request) = (node.routing(), StorageRequest::ChunkState { chain, chunk });
    match node
        .network
        .storage(&table, member, Lane::Control, &request, &[], LOOK_EVERY)
        .await?
        .0
    {
        StorageResponse::ChunkState(Some(state)) => Ok(origins(&state)),
        StorageResponse::Failed(error) => Err(error),
        _ => Err(ErrorCode::Corrupt.into()),
    }
}

async fn look(node: &Node, chain: ChainId, chunk: ChunkId) -> Result<Difference> {
    let table = node.routing();
    let info = table.chain(chain).ok_or(ErrorCode::NotFound)?;
    let others: Vec<StorageId> = info.serving().filter(|&member| member != node.id).collect();
    let yields = info.serving().skip(1).any(|member| member == node.id)
        && node.store.chain_of(chunk).is_none_or(|of| of == chain);
    let (&[head, other, ..], true) = (&others[..], yields) else {
        return Ok(Difference::default());
    };
    let (head, other) = (
        origins_at(node, head, chain, chunk).await?,
        origins_at(node, other, chain, chunk).await?,
    );
    // Known damage is the mender's work.
    let Some(own) = node.store.state(chunk).as_ref().map(origins) else {
        return Ok(Difference::default());
    };
    let differs = |block: &u32| {
        let [own, head, other] = [&own, &head, &other].map(|all| all.get(block).copied());
        (head == other && own != head).then_some((*block, (own, head)))
    };
    Ok(Difference {
        epoch: info.epoch,
        blocks: own.keys().chain(head.keys()).filter_map(differs).collect(),
    })
}

/// Returns after the first look, so that a reader pays for a needless one.
pub(super) async fn begin(node: &Arc<Node>, chain: ChainId, chunk: ChunkId) -> Result<StorageResponse> {
    let first = look(node, chain, chunk).await?;
    let mut rechecked = node.rechecked.lock();
    if !first.blocks.is_empty() && rechecked.len() < CHUNKS_MAX && rechecked.insert(chunk) {
        let node = Arc::clone(node);
        tokio::spawn(async move {
            let watched = node
                .stopping
                .run_until_cancelled(watch(&node, (chain, chunk), first))
                .await;
            if let Some(Err(error)) = watched {
                tracing::warn!(%chunk, %error, "not compared with the other members");
            }
            node.rechecked.lock().remove(&chunk);
        });
    }
    Ok(StorageResponse::Rechecking)
}

async fn watch(node: &Arc<Node>, (chain, chunk): (ChainId, ChunkId), mut steady: Difference) -> Result<()> {
    for _ in 0..LOOKS {
        tokio::time::sleep(LOOK_EVERY).await;
        let now = look(node, chain, chunk).await?;
        steady
            .blocks
            .retain(|block, before| now.blocks.get(block) == Some(before));
        if steady.blocks.is_empty() || now.epoch != steady.epoch || !node.has_lease() {
            return Ok(());
        }
    }
    let reason = format!(
        "{} of its blocks are not those of the rest of its chain",
        steady.blocks.len()
    );
    let store = node.store.clone();
    let _ = tokio::task::spawn_blocking(move || store.condemn(&format!("checking chunk {chunk}"), reason)).await;
    node.beat_now.notify_one();
    Ok(())
}
