//! Repairs single shards: those that fail their checksums, and those that parity shows to be wrong.

use std::sync::Arc;

use dfs_common::erasure::SHARDS;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::storage::{DamageOutcome, FoundBy, StorageRequest, StorageResponse};
use dfs_common::{ChainId, ChunkId, Epoch, ErrorCode, Result};
use dfs_metrics::Count;
use dfs_shard::Finding;

use super::siblings::{Siblings, ask, change_own, head_of};
use crate::driver::{coded_id, shard_id, whole_run};
use crate::service::blocking::blocking;
use crate::service::node::Node;

/// Shards that readers and siblings have reported, and that are being checked.
const RECHECKS_MAX: usize = 16;

#[derive(Debug, thiserror::Error)]
#[error("its parity does not match, and several shards may be wrong")]
struct Inconsistent;

dfs_common::error_code!(Inconsistent => Corrupt);

fn siblings(node: &Node, chain: ChainId, stored: ChunkId, count: Count) -> Result<(Siblings<'_>, usize)> {
    let ((set, shard), chunk) = (chain.shard().ok_or(ErrorCode::InvalidArgument)?, coded_id(stored));
    Ok((
        Siblings {
            node,
            set,
            chunk,
            count,
        },
        shard,
    ))
}

/// The chain's epoch, if no other member would have to get a write of this one.
fn alone_in(node: &Node, chain: ChainId) -> Result<Epoch> {
    let table = node.routing();
    let info = table.chain(chain).filter(|info| info.writers().eq([node.id]));
    Ok(info.ok_or(ErrorCode::TooFewReplicas)?.epoch)
}

/// The chain of a shard, which this node may lack.
fn chain_of(node: &Node, stored: ChunkId) -> Option<ChainId> {
    let table = node.routing();
    let coded = table.tables.values().filter(|it| it.is_coded());
    let chains = coded.filter_map(|it| dfs_common::Layout::of(it.id, stored.data).chain_of(it, stored.index));
    let is_own = |chain: &ChainId| table.chain(*chain).is_some_and(|it| it.state_of(node.id).is_some());
    node.store.chain_of(stored).or(chains.into_iter().find(is_own))
}

/// Mends a damaged chunk if it is a shard. `Corrupt`: too few sound shards are left.
pub(in crate::service) async fn mend(node: &Arc<Node>, stored: ChunkId) -> Option<Result<DamageOutcome>> {
    let chain = chain_of(node, stored).filter(|chain| chain.is_shard())?;
    let outcome = mend_shard(node, chain, stored).await;
    if outcome.is_err() && is_purged(node, stored).await {
        // A resync could never copy it, and no survey drops it until the resync is over.
        let is_damaged = !blocking(usize::MAX, || node.store.bad_blocks(stored)).is_ok_and(|bad| bad.is_empty());
        let dropped = is_damaged.then(|| blocking(usize::MAX, || node.store.drop_chunk(chain, stored)));
        return Some(dropped.transpose().map(|_| DamageOutcome::Replaced));
    }
    Some(outcome)
}

async fn is_purged(node: &Node, stored: ChunkId) -> bool {
    let (request, time) = (
        MetaRequest::DataOwners(vec![stored.data]),
        std::time::Duration::from_secs(5),
    );
    matches!(node.network.meta(&request, time).await, Ok(MetaResponse::DataOwners(owners)) if owners == [None])
}

async fn mend_shard(node: &Arc<Node>, chain: ChainId, stored: ChunkId) -> Result<DamageOutcome> {
    let bad = blocking(usize::MAX, || node.store.bad_blocks(stored));
    let version = node
        .store
        .state(stored)
        .and_then(|state| Some(state.runs.first()?.version));
    if node.store.is_removed(stored) {
        return Ok(DamageOutcome::Replaced);
    }
    // Its rebuild, or its resync, replaces the whole shard.
    if node
        .routing()
        .chain(chain)
        .is_none_or(|info| info.serving().all(|it| it != node.id))
    {
        return Err(ErrorCode::TooFewReplicas.into());
    }
    if version.is_some() && bad.is_ok_and(|bad| bad.is_empty()) {
        return check(node, chain, stored).await.map(|()| DamageOutcome::Replaced);
    }
    let (siblings, shard) = siblings(node, chain, stored, Count::ShardRepairReadBytes)?;
    let payload = dfs_shard::rebuild(&siblings, shard).await?;
    Count::ShardRebuiltBytes.add(payload.len() as u64);
    match version {
        Some(version) => drop(blocking(usize::MAX, || {
            node.store.mend(stored, &[whole_run(&payload, version)], &payload)
        })?),
        None => change_own(node, (chain, alone_in(node, chain)?), siblings.chunk, Some(payload)).await?,
    }
    if blocking(usize::MAX, || node.store.bad_blocks(stored))?.is_empty() {
        Ok(DamageOutcome::Rebuilt)
    } else {
        Err(ErrorCode::TooFewReplicas.into())
    }
}

/// Compares all shards of the chunk. It rewrites its own if that is wrong, and otherwise tells the
/// node that has the wrong one.
async fn check(node: &Arc<Node>, chain: ChainId, stored: ChunkId) -> Result<()> {
    let (siblings, own) = siblings(node, chain, stored, Count::ShardCheckReadBytes)?;
    match dfs_shard::examine(&siblings).await {
        Finding::Sound => Ok(()),
        Finding::Unchecked => Err(ErrorCode::TooFewReplicas.into()),
        Finding::Inconsistent => Err(Inconsistent.into()),
        Finding::Wrong(shard, right) if shard == own => {
            let what = "it did not match the other five shards of its chunk";
            node.damage.note(Some(chain), stored, FoundBy::Scrub, what.to_owned());
            change_own(node, (chain, alone_in(node, chain)?), siblings.chunk, Some(right)).await?;
            node.damage.ended(stored, DamageOutcome::Rebuilt);
            tracing::error!(chunk = %stored, "repaired: {what}");
            Ok(())
        }
        Finding::Wrong(shard, _) => {
            let chain = siblings.set.chain(shard);
            let request = StorageRequest::Recheck {
                chain,
                chunk: shard_id(chain, siblings.chunk),
            };
            ask(node, head_of(node, chain).ok_or(ErrorCode::TooFewReplicas)?, &request)
                .await
                .map(drop)
        }
    }
}

async fn check_and_note(node: &Arc<Node>, chain: ChainId, stored: ChunkId) {
    match check(node, chain, stored).await {
        Err(error) if error.code == ErrorCode::Corrupt => node.note_damage(stored, FoundBy::Scrub, &error),
        Err(error) => tracing::debug!(chunk = %stored, %error, "its parity is not checked"),
        Ok(()) => {}
    }
}

/// For the scrub. The six nodes take turns, so each chunk is checked once in a round.
pub(in crate::service) async fn check_parity(node: &Arc<Node>, chain: ChainId, stored: ChunkId) {
    let turn = (stored.data.spread() as usize + stored.index.coded_chunk().0 as usize) % SHARDS;
    let is_own = chain.shard().is_some_and(|(_, shard)| shard == turn) && head_of(node, chain) == Some(node.id);
    if is_own && !node.store.is_removed(stored) {
        check_and_note(node, chain, stored).await;
    }
}

/// Somebody has found this node's shard wrong or missing. The node checks that for itself.
pub(in crate::service) fn recheck(node: &Arc<Node>, chain: ChainId, stored: ChunkId) -> StorageResponse {
    let is_own =
        head_of(node, chain) == Some(node.id) && !dfs_common::layout::is_misplaced(&node.routing(), stored, chain);
    let mut chunks = node.rechecked.lock();
    if is_own && chunks.len() < RECHECKS_MAX && chunks.insert(stored) {
        let node = Arc::clone(node);
        dfs_tasks::spawn(async move {
            let repair = async {
                if node.store.chain_of(stored).is_some() {
                    check_and_note(&node, chain, stored).await;
                } else if !is_purged(&node, stored).await && mend_shard(&node, chain, stored).await.is_ok() {
                    tracing::error!(chunk = %stored, "repaired: the shard was missing");
                }
            };
            node.stopping.run_until_cancelled(repair).await;
            node.rechecked.lock().remove(&stored);
        });
    }
    StorageResponse::Rechecking
}
