//! Requests about chains and storage nodes: what the nodes report about their copies, and what
//! administrators do with them.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::conflict::{ConflictId, Divergence};
use dfs_common::units::{BLOCK_SIZE_BYTES, DATA_OWNERS_MAX, MAX_CHUNK_SIZE_BYTES};
use dfs_common::wire::byzantine::{Outvoted, OutvotedReport};
use dfs_common::wire::meta::{MetaResponse, NodeAction};
use dfs_common::{
    ChainId, ChunkId, DataId, Epoch, ErrorCode, MAX_EARLIER_EPOCHS, MemberState, NodeName, Result, SessionId,
    StorageId, layout,
};
use dfs_namespace::command::{CommandKind, Outcome};
use dfs_net::BoxFuture;
use tokio::time::Instant;
use tracing::{info, warn};

use crate::service::ask::Ask;
use crate::service::request_error::{RequestError, check_items};
use crate::service::requester::Requester;
use crate::service::shared::{Shared, unexpected};

/// Most runs of blocks that one chunk can have.
const MAX_RUNS: usize = MAX_CHUNK_SIZE_BYTES as usize / BLOCK_SIZE_BYTES;

pub(crate) async fn resync_done(
    shared: &Shared,
    peer: NodeName,
    (chain, epoch): (ChainId, Epoch),
    node: StorageId,
) -> Result<MetaResponse> {
    let from = StorageId(u32::try_from(peer.number).unwrap_or(u32::MAX));
    let ask = |reply| Ask::ResyncDone {
        from,
        chain,
        epoch,
        node,
        reply,
    };
    shared.ask(ask).await??;
    Ok(MetaResponse::ResyncDone)
}

pub(crate) fn diverged(
    shared: &Shared,
    peer: NodeName,
    divergence: Divergence,
    time: Duration,
) -> BoxFuture<'_, Result<MetaResponse>> {
    Box::pin(async move {
        let (chunk, node) = (divergence.chunk, divergence.node);
        let blocks = divergence.blocks.len();
        check_resync_source(shared, peer, (divergence.chain, chunk), node)?;
        check_divergence(&divergence)?;
        match shared.propose(CommandKind::Diverged(divergence), time).await? {
            Outcome::Verdict(verdict) => {
                warn!(%chunk, %node, runs_in_conflict = blocks, ?verdict,
                "a storage node came back with acknowledged writes that its chain does not have");
                Ok(MetaResponse::Verdict(verdict))
            }
            other => Err(unexpected(&other)),
        }
    })
}

pub(crate) fn reconciled(
    shared: &Arc<Shared>,
    peer: NodeName,
    (chain, node): (ChainId, StorageId),
    (chunk, end_bytes): (ChunkId, u32),
    conflict: Option<ConflictId>,
    time: Duration,
) -> BoxFuture<'_, Result<MetaResponse>> {
    Box::pin(async move {
        check_resync_source(shared, peer, (chain, chunk), node)?;
        let command = CommandKind::Reconciled {
            chunk,
            node,
            conflict,
            end_bytes,
        };
        let until = Instant::now() + time;
        // A new leader may not have applied the creation of the file yet.
        shared.consensus.read_barrier().await?;
        let owners = shared.blocking(move |state| state.data_owners(&[chunk.data])).await?;
        let files: Vec<_> = owners.into_iter().flatten().collect();
        match shared
            .propose_claimed(command, SessionId::SYSTEM, &files, until)
            .await?
        {
            (Outcome::Administered(done), _) => done.map(|()| MetaResponse::Reconciled),
            (other, _) => Err(unexpected(&other)),
        }
    })
}

/// Finds the files to which chunks belong.
pub(crate) async fn data_owners(shared: &Shared, data: Vec<DataId>) -> Result<MetaResponse> {
    check_items("data ids", data.len(), DATA_OWNERS_MAX)?;
    shared.consensus.read_barrier().await?;
    let owners = shared.blocking(move |state| state.data_owners(&data)).await?;
    Ok(MetaResponse::DataOwners(owners))
}

/// Checks that this peer resyncs that member of the chain, and that the chunk is in the chain,
/// according to the present routing table.
fn check_resync_source(
    shared: &Shared,
    peer: NodeName,
    (chain, chunk): (ChainId, ChunkId),
    member: StorageId,
) -> Result<()> {
    let routing = shared.routing.borrow();
    if layout::is_misplaced(&routing, chunk, chain) {
        return Err(RequestError::OtherChain { peer, chunk, chain }.into());
    }
    let is_resyncing = routing.chain(chain).is_some_and(|info| {
        let syncs = info.state_of(member) == Some(MemberState::Syncing);
        syncs && info.serving().last().is_some_and(|last| NodeName::from(last) == peer)
    });
    if is_resyncing {
        return Ok(());
    }
    Err(RequestError::NotPredecessor { peer, member, chain }.into())
}

fn check_divergence(divergence: &Divergence) -> Result<()> {
    let vectors = [&divergence.theirs, &divergence.chains];
    if vectors.iter().all(|vector| vector.len() <= MAX_EARLIER_EPOCHS + 1) && divergence.blocks.len() <= MAX_RUNS {
        return Ok(());
    }
    Err(RequestError::Shapeless(divergence.chunk).into())
}

pub(crate) async fn administer(
    shared: &Shared,
    by: Requester,
    (node, action): (StorageId, NodeAction),
    time: Duration,
) -> Result<MetaResponse> {
    info!(peer = %by.name, %node, ?action, "an administrator's command for a storage node");
    if action == NodeAction::Trust {
        // A late copy must not vouch for a later fault.
        shared.consensus.read_barrier().await?;
        if !shared.state.has_outcome(by.id)? {
            shared.ask(|reply| Ask::Trust(node, reply)).await??;
        }
    }
    let command = by.once(CommandKind::Administer { node, action });
    shared.administer(command, time).await.map_err(|mut error| {
        let routing = shared.routing.borrow().clone();
        let risks_data =
            (action, error.code) == (NodeAction::Remove, ErrorCode::Busy) && dfs_chain::has_last_copy(&routing, node);
        let address = routing.nodes.get(&node).map(|known| known.address);
        let refusal = address.and_then(|address| shared.storage.refusal_of(node.into(), address));
        if let Some(why) = refusal.filter(|_| risks_data) {
            let name = NodeName::from(node);
            error.detail =
                format!("{name} has data that others lack, and is only locked out ({why}): let it in again first");
        }
        error
    })
}

pub(crate) async fn uncut(shared: &Shared, chunk: ChunkId, known: dfs_common::CutEpoch) -> Result<MetaResponse> {
    // In Byzantine mode, three servers must answer alike.
    if shared.state.protocol()? < 37 {
        return Err(ErrorCode::BadMessage.into());
    }
    shared.consensus.read_barrier().await?;
    Ok(MetaResponse::Uncut(shared.state.uncut(chunk, known)?))
}

/// A reader has caught a member of a chain with wrong blocks.
pub(crate) fn outvoted(shared: &Shared, reader: NodeName, what: Outvoted) -> Result<MetaResponse> {
    if !shared.routing.borrow().nodes.contains_key(&what.node) {
        return Err(ErrorCode::NotFound.into());
    }
    warn!(%reader, node = %what.node, chunk = %what.chunk, "a storage node has returned other blocks than the rest of its chain has");
    let at = shared.clock.command_time();
    shared
        .outvoted
        .lock()
        .insert(what.node, OutvotedReport { what, reader, at });
    Ok(MetaResponse::Administered)
}

/// The reports of the last hour, about nodes that are still there.
pub(crate) fn outvoted_lately(shared: &Shared) -> Vec<OutvotedReport> {
    const HOUR_NS: i64 = 3_600_000_000_000;
    let (now, mut all) = (shared.clock.command_time(), shared.outvoted.lock());
    all.retain(|node, it| now.nanos - it.at.nanos < HOUR_NS && shared.routing.borrow().nodes.contains_key(node));
    all.values().copied().collect()
}
