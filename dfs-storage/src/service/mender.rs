//! Mends damaged chunks: fetches the blocks that fail their checksums from the other members of the
//! chain, one member after the other.
//!
//! Any member will do, whatever its state. Its answer names the mutation that wrote each block, and
//! only a block of exactly the expected version is taken. So it does not matter which members are
//! damaged, and a member with damage elsewhere in the chunk still helps.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::wire::Lane;
use dfs_common::wire::storage::{BlockRun, DamageOutcome, StorageRequest, StorageResponse};
use dfs_common::{BlockIndex, ChainId, ChunkId, ChunkVersion, ErrorCode, Result, StorageId};
use dfs_replica::expect;
use tokio::task::JoinError;

use super::blocking::blocking;
use super::node::Node;
use crate::store::StoreError;

/// How long a neighbour has to read some blocks.
const ASK_DEADLINE: Duration = Duration::from_secs(3);

/// How often the mender looks for chunks that are due for another attempt.
const LOOK: Duration = Duration::from_millis(250);

/// Result of one attempt to mend a chunk.
enum Attempt {
    Sound(DamageOutcome),
    /// A member that may have a sound copy did not answer, or a resync will copy the whole chunk.
    Later,
    /// All members answered, and none has a sound copy.
    Lost(Vec<StorageId>),
}

/// Mends until the server stops.
pub(crate) async fn run(node: Arc<Node>) {
    loop {
        tokio::select! {
            () = node.stopping.cancelled() => return,
            () = node.damage.noted.notified() => {}
            () = dfs_tasks::beat::pause(LOOK) => {}
        }
        if node.damage.has_open_structures() && node.serves_everywhere() {
            node.damage.structures_rebuilt();
            tracing::info!("the damage to the store is repaired with the peers' copies");
        }
        for chunk in node.damage.due() {
            if node.stopping.is_cancelled() || node.current_fault().is_some() {
                break;
            }
            match attempt(&node, chunk).await {
                Ok(Attempt::Sound(outcome)) => {
                    if node.damage.ended(chunk, outcome) {
                        tracing::info!(%chunk, ?outcome, "sound again");
                    }
                }
                Ok(Attempt::Later) => node.damage.postpone(chunk),
                Ok(Attempt::Lost(asked)) => {
                    if node.damage.lost(chunk) {
                        let chain = node.store.chain_of(chunk);
                        tracing::error!(
                            %chunk, ?chain, ?asked,
                            "damaged here, and no member of its chain has a sound copy: reads of it fail"
                        );
                    }
                }
                Err(error) => {
                    tracing::warn!(%chunk, %error, "not mended yet");
                    node.damage.postpone(chunk);
                }
            }
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the check of chunk {chunk} failed: {source}")]
struct CheckFailure {
    chunk: ChunkId,
    source: JoinError,
}

dfs_common::error_code!(CheckFailure => Internal);

/// Blocks of the chunk that fail their checksums. If the check itself fails, this is an error and
/// never an empty list: an unchecked chunk must not pass for a sound one.
async fn bad_blocks(node: &Arc<Node>, chunk: ChunkId) -> Result<std::result::Result<Vec<BlockRun>, StoreError>> {
    let store = node.store.clone();
    let checked = dfs_tasks::spawn_blocking(move || store.bad_blocks(chunk)).await;
    checked.map_err(|source| CheckFailure { chunk, source }.into())
}

async fn attempt(node: &Arc<Node>, chunk: ChunkId) -> Result<Attempt> {
    match Box::pin(super::erasure::mend(node, chunk)).await {
        Some(Ok(outcome)) => return Ok(Attempt::Sound(outcome)),
        Some(Err(error)) if error.code == ErrorCode::Corrupt => return Ok(Attempt::Lost(Vec::new())),
        Some(Err(_)) => return Ok(Attempt::Later),
        None => {}
    }
    let mut bad = match bad_blocks(node, chunk).await? {
        Ok(bad) => bad,
        // A mutation of the chunk is lost. The resync that follows every start copies the whole
        // chunk.
        Err(StoreError::Corrupt { .. }) => return Ok(Attempt::Later),
        Err(error) => return Err(error.into()),
    };
    let Some(chain) = node.store.chain_of(chunk).filter(|_| !bad.is_empty()) else {
        return Ok(Attempt::Sound(DamageOutcome::Replaced));
    };
    let table = node.routing();
    let members: Vec<StorageId> = table.chain(chain).map_or_else(Vec::new, |chain| {
        let others = chain.members.iter().map(|member| member.node);
        others.filter(|&other| other != node.id).collect()
    });
    let (mut asked, mut silent) = (Vec::new(), false);
    for &from in &members {
        for &run in &bad {
            match take(node, from, chain, chunk, run).await {
                Ok(mended) => {
                    if mended > 0 {
                        tracing::info!(%chunk, blocks = mended, from = %from, "rotten blocks are replaced");
                    }
                }
                Err(error) => {
                    tracing::info!(%chunk, from = %from, %error, "no copy from there");
                    silent = true;
                }
            }
        }
        asked.push(from);
        bad = bad_blocks(node, chunk).await??;
        if bad.is_empty() {
            return Ok(Attempt::Sound(DamageOutcome::Mended { from }));
        }
    }
    Ok(if silent || members.is_empty() {
        Attempt::Later
    } else {
        Attempt::Lost(asked)
    })
}

/// Replaces these blocks by a neighbour's, as far as it has them. An error means that the neighbour
/// may have them but did not answer.
async fn take(node: &Arc<Node>, from: StorageId, chain: ChainId, chunk: ChunkId, run: BlockRun) -> Result<u64> {
    match ask(node, from, chain, chunk, (run.first, run.blocks), run.version).await {
        Ok((runs, payload)) => put(node, chunk, &runs, &payload),
        // One of the blocks is damaged there too, but the others may be sound.
        Err(error) if error.code == ErrorCode::Corrupt => {
            let mut mended = 0;
            for block in (run.first.0..run.first.0 + run.blocks).filter(|_| run.blocks > 1) {
                match ask(node, from, chain, chunk, (BlockIndex(block), 1), run.version).await {
                    Ok((runs, payload)) => mended += put(node, chunk, &runs, &payload)?,
                    Err(error) if error.code == ErrorCode::Corrupt => {}
                    Err(error) => return Err(error),
                }
            }
            Ok(mended)
        }
        Err(error) => Err(error),
    }
}

fn put(node: &Node, chunk: ChunkId, runs: &[BlockRun], payload: &Bytes) -> Result<u64> {
    blocking(usize::MAX, || node.store.mend(chunk, runs, payload))
}

async fn ask(
    node: &Arc<Node>,
    from: StorageId,
    chain: ChainId,
    chunk: ChunkId,
    (first, blocks): (BlockIndex, u32),
    version: ChunkVersion,
) -> Result<(Vec<BlockRun>, Bytes)> {
    let request = StorageRequest::CopyBlocks {
        chain,
        chunk,
        first,
        blocks,
        written_by: Some(version),
    };
    let (response, payload) = node
        .network
        .storage(&node.routing(), from, Lane::Bulk, &request, &[], ASK_DEADLINE)
        .await?;
    let runs = expect(Ok(response), |response| match response {
        StorageResponse::Read { runs, .. } => Some(runs.clone()),
        _ => None,
    })?;
    Ok((runs, payload))
}
