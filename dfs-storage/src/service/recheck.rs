//! Repairs a chunk on which a reader has outvoted this node.
//!
//! The reader is not believed. The node asks both other members, and takes their copy if they agree
//! and nothing is being written. One of the two is honest, so a liar gains nothing by that.
//!
//! A head never yields: the second member decides what the tail has, so one liar can shape both.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::units::MAX_CHUNK_BLOCKS;
use dfs_common::wire::Lane;
use dfs_common::wire::read_digest::digest_of_blocks;
use dfs_common::wire::storage::{ChunkState, DamageOutcome, FoundBy, StorageRequest, StorageResponse};
use dfs_common::{BlockIndex, ChainId, ChunkId, ChunkVersion, Epoch, ErrorCode, Result, StorageId};

use super::blocking::blocking;
use super::node::Node;
use crate::store::adopt::Patch;

/// A difference that lasts this long is no write on its way.
const STEADY: Duration = Duration::from_secs(2);
const ASK_DEADLINE: Duration = Duration::from_secs(3);
const CHUNKS_MAX: usize = 64;
const PATCH_BLOCKS: u32 = 64;

#[derive(Debug, thiserror::Error)]
enum RepairError {
    #[error("it is being written, or the other members do not agree on it")]
    Unsteady,
    #[error("it is being written, or snapshots need blocks of it that this node lacks")]
    Refused,
}

dfs_common::error_code!(RepairError => ConditionFailed);

/// Both other members agree against this node.
#[derive(Debug, PartialEq, Eq)]
struct Difference {
    epoch: Epoch,
    /// The head first.
    others: [StorageId; 2],
    own: ChunkVersion,
    theirs: ChunkState,
    /// The first block of each patch that is needed.
    firsts: BTreeSet<u32>,
}

/// The write that each block is from.
fn origins(state: &ChunkState) -> BTreeMap<u32, ChunkVersion> {
    let blocks = state.runs.iter().flat_map(|run| {
        (run.first.0..MAX_CHUNK_BLOCKS)
            .take(run.blocks as usize)
            .map(|block| (block, run.version))
    });
    blocks.take(MAX_CHUNK_BLOCKS as usize).collect()
}

async fn ask(node: &Node, member: StorageId, request: &StorageRequest) -> Result<(StorageResponse, Bytes)> {
    match node
        .network
        .storage(&node.routing(), member, Lane::Bulk, request, &[], ASK_DEADLINE)
        .await?
    {
        (StorageResponse::Failed(error), _) => Err(error),
        answer => Ok(answer),
    }
}

async fn look(node: &Node, chain: ChainId, chunk: ChunkId) -> Result<Option<Difference>> {
    let table = node.routing();
    let info = table.chain(chain).ok_or(ErrorCode::NotFound)?;
    let others = match info.serving().collect::<Vec<_>>()[..] {
        [head, me, other] | [head, other, me] if me == node.id => [head, other],
        _ => return Ok(None),
    };
    let request = StorageRequest::ChunkState { chain, chunk };
    let head = ask(node, others[0], &request).await?.0;
    let other = ask(node, others[1], &request).await?.0;
    // A member with a write that it could not apply or pass on differs without being wrong.
    let is_quiet = node
        .driver
        .chain_at(chain, info.epoch)
        .is_some_and(|at| !at.is_pending(chunk));
    let (StorageResponse::ChunkState(Some(head)), StorageResponse::ChunkState(Some(other)), Some(own)) =
        (head, other, node.store.state(chunk).filter(|_| is_quiet))
    else {
        return Ok(None);
    };
    let (theirs, ours) = (origins(&head), origins(&own));
    let agree = (head.chunk, head.version, head.memory.cut, &head.memory.pins)
        == (chunk, other.version, other.memory.cut, &other.memory.pins)
        && theirs == origins(&other);
    let wrong = theirs
        .keys()
        .chain(ours.keys())
        .filter(|block| theirs.get(block) != ours.get(block));
    let firsts: BTreeSet<u32> = wrong.map(|block| block - block % PATCH_BLOCKS).collect();
    Ok((agree && !firsts.is_empty()).then_some(Difference {
        epoch: info.epoch,
        others,
        own: own.version,
        theirs: *head,
        firsts,
    }))
}

/// Returns after the first look, so that a reader pays for a needless one.
pub(super) async fn begin(node: &Arc<Node>, chain: ChainId, chunk: ChunkId) -> Result<StorageResponse> {
    let found = look(node, chain, chunk).await?;
    let mut chunks = node.rechecked.lock();
    if let Some(found) = found.filter(|_| chunks.len() < CHUNKS_MAX && chunks.insert(chunk)) {
        let node = Arc::clone(node);
        dfs_tasks::spawn(async move {
            if let Some(Err(error)) = node.stopping.run_until_cancelled(repair(&node, chain, found)).await {
                tracing::warn!(%chunk, %error, "outvoted by a reader, and not repaired");
            }
            node.rechecked.lock().remove(&chunk);
        });
    }
    Ok(StorageResponse::Rechecking)
}

async fn fetch(node: &Node, chain: ChainId, found: &Difference, first: u32) -> Result<Patch> {
    let request = StorageRequest::CopyBlocks {
        chain,
        chunk: found.theirs.chunk,
        first: BlockIndex(first),
        blocks: PATCH_BLOCKS,
        written_by: None,
    };
    match (
        ask(node, found.others[0], &request).await?,
        ask(node, found.others[1], &request).await?,
    ) {
        ((StorageResponse::Read { runs, .. }, payload), (StorageResponse::Read { runs: other, .. }, bytes))
            if digest_of_blocks(&runs, &payload) == digest_of_blocks(&other, &bytes) =>
        {
            Ok(Patch {
                blocks: first..first + PATCH_BLOCKS,
                runs,
                payload,
            })
        }
        _ => Err(RepairError::Unsteady.into()),
    }
}

async fn repair(node: &Node, chain: ChainId, found: Difference) -> Result<()> {
    tokio::time::sleep(STEADY).await;
    let (_turn, chunk, mut patches) = (node.repair_turn.lock().await, found.theirs.chunk, Vec::new());
    for &first in &found.firsts {
        patches.push(fetch(node, chain, &found, first).await?);
    }
    if look(node, chain, chunk).await?.as_ref() != Some(&found) || !node.has_lease() {
        return Err(RepairError::Unsteady.into());
    }
    let adopt = || {
        let is_adopted = node.store.adopt(chain, found.own, &found.theirs, &patches)?;
        node.store.sync().map(|()| is_adopted)
    };
    if !blocking(usize::MAX, adopt)? {
        return Err(RepairError::Refused.into());
    }
    let what = "it had other blocks than the rest of its chain";
    if node.damage.note(Some(chain), chunk, FoundBy::Read, what.to_owned()) {
        node.damage
            .ended(chunk, DamageOutcome::Mended { from: found.others[0] });
    }
    tracing::error!(%chunk, "repaired: {what}");
    Ok(())
}
