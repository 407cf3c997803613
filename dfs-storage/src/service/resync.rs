//! The I/O of a resync: sends the chunks that the replica core chooses, in parts with a deadline
//! each.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::units::{BLOCK_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::storage::{FoundBy, StorageRequest, StorageResponse};
use dfs_common::{ChainId, ChunkId, ChunkVersion, Epoch, Result, StorageId};
use dfs_replica::{CopyReport, expect};

use super::blocking::moved;
use super::chain::Chain;
use super::node::Node;
use super::reconcile::Pass;
use crate::copying::{Copying, Part};

/// Blocks in one part; with their seals they fit into 512 KiB. Clients notice larger parts. Smaller
/// ones cost memory, because each becomes an extent in the copy's index.
const PART_BLOCKS: u32 = ((1 << 19) / (BLOCK_SIZE_BYTES + SEAL_SIZE_BYTES)) as u32;

/// How often a paused copy checks whether a mutation waits for its chunk.
const YIELD: Duration = Duration::from_millis(5);

const REPORT_INTERVAL: Duration = Duration::from_millis(200);

/// Saves what only the returning member has, before anything there is overwritten or dropped.
pub(crate) async fn reconcile(
    node: &Arc<Node>,
    (chain, epoch): (ChainId, Epoch),
    member: StorageId,
    chunks: &[(ChunkId, ChunkVersion)],
) -> Result<()> {
    let pass = Pass {
        node,
        chain,
        epoch,
        member,
    };
    pass.over(chunks).await
}

/// Counts a copy as in flight in the node's budget until it is dropped.
struct UnderWay<'a>(&'a Node);

impl<'a> UnderWay<'a> {
    fn new(node: &'a Node) -> Self {
        node.budget.lock().begin();
        Self(node)
    }
}

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        self.0.budget.lock().end();
    }
}

/// Copies one chunk. The core keeps it unchanged meanwhile.
pub(crate) async fn copy_chunk(
    node: &Arc<Node>,
    state: &Chain,
    epoch: Epoch,
    to: StorageId,
    chunk: ChunkId,
) -> Result<CopyReport> {
    let _under_way = UnderWay::new(node);
    let mut copying = Copying::new(&node.store, chunk, PART_BLOCKS);
    loop {
        let next = moved(usize::MAX, || copying.next(&node.store))
            .inspect_err(|error| node.note_damage(chunk, FoundBy::Read, error))?;
        let (part, payload) = match next {
            Part::ToSend(part, payload) => (part, payload),
            Part::NoMore(report) => return Ok(report),
        };
        node.budget.lock().copied(node.lease.now_ms(), payload.len() as u64);
        let done = part.done;
        let request = StorageRequest::InstallChunk {
            chain: state.id(),
            epoch,
            chunk,
            version: copying.version(),
            part,
        };
        let answer = node.ask(to, &request, payload).await;
        expect(answer, |response| {
            matches!(response, StorageResponse::Installed).then_some(())
        })?;
        if !done {
            give_way(node, state, epoch, chunk).await;
        }
    }
}

/// Pauses between two parts to let clients go first, unless a mutation waits for this chunk: then
/// the copy should end soon.
async fn give_way(node: &Node, state: &Chain, epoch: Epoch, chunk: ChunkId) {
    while !state.is_waited_for(chunk) && state.epoch() == epoch && !node.stopping.is_cancelled() {
        let Some(pause) = node.budget.lock().wait(node.lease.now_ms()) else {
            return;
        };
        tokio::time::sleep(pause.min(YIELD)).await;
    }
}

/// Reports the end of a resync to the metadata group until the chain is in a new epoch.
pub(crate) async fn report_done(node: &Arc<Node>, state: &Chain, to: StorageId, epoch: Epoch) {
    let chain = state.id();
    let request = MetaRequest::ResyncDone { chain, epoch, node: to };
    while state.epoch() == epoch && !node.stopping.is_cancelled() {
        match node.network.meta(&request, Duration::from_secs(1)).await {
            Ok(MetaResponse::ResyncDone) => node.refresh.notify_one(),
            Ok(MetaResponse::Failed(error)) | Err(error) => {
                tracing::info!(%chain, %epoch, %error, "the end of a resync is not recorded yet");
            }
            Ok(response) => tracing::warn!(%chain, ?response, "unexpected answer when reporting the end of a resync"),
        }
        tokio::time::sleep(REPORT_INTERVAL).await;
    }
}
