//! The I/O of a resync: sends the chunks that the replica core chooses, in parts with a deadline
//! each.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::{ChainId, ChunkId, ChunkVersion, Epoch, Result, StorageId};
use dfs_replica::CopyReport;

use super::blocking::moved;
use super::node::{Chain, Node};
use super::reconcile::Pass;
use crate::driver::{ChunkCopy, CopyStep, Driver, ResyncReport, part_stored};

/// How often a paused copy checks whether a mutation waits for its chunk.
const YIELD: Duration = Duration::from_millis(5);

/// Saves what only the returning member has, before anything there is overwritten or dropped.
pub(crate) async fn reconcile(
    node: &Arc<Node>,
    (chain, epoch): (ChainId, Epoch),
    member: StorageId,
    chunks: &[(ChunkId, ChunkVersion)],
) -> Result<()> {
    // Every member that has a shard has the same bytes.
    if chain.is_shard() {
        return Ok(());
    }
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
pub(crate) async fn copy_chunk(node: &Arc<Node>, state: &Chain, copy: &mut ChunkCopy) -> Result<CopyReport> {
    let _under_way = UnderWay::new(node);
    loop {
        match moved(usize::MAX, || node.driver.next_part(node, state, copy))? {
            CopyStep::Done(report) => return Ok(report),
            CopyStep::Send {
                request,
                payload,
                within_ms,
                is_last,
            } => {
                node.budget.lock().copied(node.clock.now_ms(), payload.len() as u64);
                let within = Duration::from_millis(within_ms);
                part_stored(node.ask_within(copy.to, &request, payload, within).await)?;
                if !is_last {
                    give_way(node, state, copy.epoch, copy.chunk).await;
                }
            }
        }
    }
}

/// Pauses between two parts to let clients go first, unless a mutation waits for this chunk: then
/// the copy should end soon.
async fn give_way(node: &Node, state: &Chain, epoch: Epoch, chunk: ChunkId) {
    while !state.is_waited_for(chunk) && state.epoch() == epoch && !node.stopping.is_cancelled() {
        let Some(pause) = node.budget.lock().wait(node.clock.now_ms()) else {
            return;
        };
        tokio::time::sleep(pause.min(YIELD)).await;
    }
}

/// Reports the end of a resync to the metadata group until the chain is in a new epoch.
pub(crate) async fn report_done(node: &Arc<Node>, state: &Chain, report: ResyncReport) {
    let (chain, ResyncReport { to, epoch, every_ms }) = (state.id(), report);
    let request = MetaRequest::ResyncDone { chain, epoch, node: to };
    while Driver::is_report_due(node, state, report) {
        match node.network.meta(&request, Duration::from_secs(1)).await {
            Ok(MetaResponse::ResyncDone) => node.refresh.notify_one(),
            Ok(MetaResponse::Failed(error)) | Err(error) => {
                tracing::info!(%chain, %epoch, %error, "the end of a resync is not recorded yet");
            }
            Ok(response) => tracing::warn!(%chain, ?response, "unexpected answer when reporting the end of a resync"),
        }
        tokio::time::sleep(Duration::from_millis(every_ms)).await;
    }
}
