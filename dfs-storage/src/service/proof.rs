//! What a request must prove before it changes a chunk, if writes are signed.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::units::MAX_CHUNK_BLOCKS;
use dfs_common::wire::Lane;
use dfs_common::wire::storage::{MutateRequest, Mutation, StorageRequest, StorageResponse};
use dfs_common::wire::warrant::{Deed, Warrant};
use dfs_common::{BlockIndex, ChainId, ChainInfo, ChunkId, ChunkVersion, Epoch, NodeName, Result, Role, StorageId};

use super::node::Node;
use crate::store::ChunkStore;

const ASK_DEADLINE: Duration = Duration::from_secs(1);

#[derive(Debug, thiserror::Error)]
#[error("chunk {chunk} is not replaced, because storage-{witness} has the same version of it")]
struct UpToDate {
    chunk: ChunkId,
    witness: StorageId,
}

dfs_common::error_code!(UpToDate => ConditionFailed);

/// Gives a range removal the warrant that the head sends on with each chunk. In Byzantine mode, an
/// order of the group waits here for three servers.
pub(super) async fn complete_order(
    node: &Node,
    peer: NodeName,
    request: &mut StorageRequest,
    deadline: Duration,
) -> Result<()> {
    let own = match request {
        StorageRequest::RemoveRange {
            data_ids,
            from,
            cut,
            warrant,
            ..
        } => {
            if let Some(notary) = &node.network.notary {
                notary.check_asker(peer, Deed::of_range(data_ids, *from, *cut)?, warrant.as_deref())?;
            }
            warrant.take().and_then(|warrant| warrant.signatures.first().cloned())
        }
        StorageRequest::Snapshots(_) => None,
        _ => return Ok(()),
    };
    let signatures = match &node.network.quorum {
        Some(quorum) if peer.role == Role::Meta => quorum.await_order((peer, own), request, deadline).await?,
        _ => own.into_iter().collect(),
    };
    if let StorageRequest::RemoveRange {
        data_ids,
        from,
        warrant,
        ..
    } = request
        && !signatures.is_empty()
    {
        let range = Some((data_ids.clone(), *from));
        *warrant = Some(Arc::new(Warrant { range, signatures }));
    }
    Ok(())
}

pub(super) async fn check(node: &Node, from: StorageId, request: &StorageRequest, payload: &[u8]) -> Result<()> {
    let Some(notary) = &node.network.notary else {
        return Ok(());
    };
    match request {
        StorageRequest::Mutate(request) => notary.check(&node.store, request, payload),
        // The member does not apply a version that it has, and the chunk may have changed since.
        StorageRequest::Forward(forward) if forward.version <= node.store.version(forward.request.chunk) => Ok(()),
        StorageRequest::Forward(forward) if fills_holes(&node.store, &forward.request) => Ok(()),
        StorageRequest::Forward(forward) => notary.check(&node.store, &forward.request, payload),
        StorageRequest::InstallChunk {
            chain, epoch, chunk, ..
        } => check_outdated(node, from, (*chain, *epoch), *chunk).await,
        StorageRequest::DropChunks { chain, epoch, chunks } => {
            for &chunk in chunks {
                check_outdated(node, from, (*chain, *epoch), chunk).await?;
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Such a write destroys nothing, so only the head checks its signature. A predecessor that sends
/// it ahead of a real write gains no more than by keeping that write to itself.
fn fills_holes(store: &ChunkStore, request: &MutateRequest) -> bool {
    let Mutation::Write { first, blocks, .. } = request.mutation else {
        return false;
    };
    let is_hole = |block| store.block_version(request.chunk, BlockIndex(block)) == ChunkVersion::NONE;
    request.cut <= store.cut(request.chunk) && (first.0..MAX_CHUNK_BLOCKS).take(blocks as usize).all(is_hole)
}

/// A syncing member gives up a sound copy only if a second member has another version. A member
/// that serves alone is believed.
async fn check_outdated(node: &Node, from: StorageId, at: (ChainId, Epoch), chunk: ChunkId) -> Result<()> {
    let (chain, table) = (at.0, node.routing());
    let mut serving = table.chain(chain).into_iter().flat_map(ChainInfo::serving);
    let witness = serving.find(|&member| member != from && member != node.id);
    let Some((witness, own)) = witness.zip(node.store.sound_version(chunk)) else {
        return Ok(());
    };
    // The predecessor repeats a copy whose answer is lost.
    if node.outdated.lock().get(&at).is_some_and(|all| all.contains(&chunk)) {
        return Ok(());
    }
    let request = StorageRequest::ChunkState { chain, chunk };
    match node
        .network
        .storage(&table, witness, Lane::Control, &request, &[], ASK_DEADLINE)
        .await?
        .0
    {
        StorageResponse::Failed(error) => Err(error),
        StorageResponse::ChunkState(Some(state)) if state.version == own => Err(UpToDate { chunk, witness }.into()),
        _ => {
            let mut outdated = node.outdated.lock();
            outdated.retain(|&(chain, epoch), _| table.chain(chain).is_some_and(|now| now.epoch <= epoch));
            outdated.entry(at).or_default().insert(chunk);
            Ok(())
        }
    }
}
