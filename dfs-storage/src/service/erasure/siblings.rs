//! Reads the shards of an erasure set from the nodes that serve them.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::erasure::ErasureSet;
use dfs_common::wire::Lane;
use dfs_common::wire::storage::{BlockRun, FoundBy, StorageRequest, StorageResponse};
use dfs_common::{BlockIndex, ChainId, ChunkId, Epoch, ErrorCode, Result, StorageId};
use dfs_metrics::Count;
use dfs_replica::Input;
use dfs_shard::ShardSource;

use crate::driver::{shard_change, shard_id};
use crate::service::blocking::blocking;
use crate::service::node::Node;

const DEADLINE: Duration = Duration::from_secs(10);

pub(super) fn head_of(node: &Node, chain: ChainId) -> Option<StorageId> {
    node.routing().chain(chain)?.head()
}

pub(super) async fn ask(node: &Node, to: StorageId, request: &StorageRequest) -> Result<(StorageResponse, Bytes)> {
    match node
        .network
        .storage(&node.routing(), to, Lane::Bulk, request, &[], DEADLINE)
        .await?
    {
        (StorageResponse::Failed(error), _) => Err(error),
        answer => Ok(answer),
    }
}

/// Has this node's serving member store a shard, or remove it.
pub(super) async fn change_own(
    node: &Arc<Node>,
    at: (ChainId, Epoch),
    chunk: ChunkId,
    payload: Option<Bytes>,
) -> Result<()> {
    let member = node.driver.chain_at(at.0, at.1).ok_or(ErrorCode::StaleEpoch)?;
    let request = shard_change(at, chunk, payload.as_ref());
    let input = |waiter| Input::of(request, node.id, waiter, payload.unwrap_or_default());
    node.ask_member(&member, DEADLINE, input).await.map(drop)
}

/// The shards of one chunk.
pub(super) struct Siblings<'a> {
    pub(super) node: &'a Node,
    pub(super) set: ErasureSet,
    pub(super) chunk: ChunkId,
    /// What the bytes from other nodes count as.
    pub(super) count: Count,
}

impl ShardSource for Siblings<'_> {
    fn is_served(&self, shard: usize) -> bool {
        head_of(self.node, self.set.chain(shard)).is_some()
    }

    async fn read(&self, shard: usize, blocks: Range<u32>) -> Result<(Vec<BlockRun>, Bytes)> {
        let (node, chain) = (self.node, self.set.chain(shard));
        let (chunk, first, blocks) = (
            shard_id(chain, self.chunk),
            BlockIndex(blocks.start),
            blocks.len() as u32,
        );
        let head = head_of(node, chain).ok_or(ErrorCode::TooFewReplicas)?;
        if head == node.id {
            let read = blocking(usize::MAX, || node.store.read(chunk, first, blocks));
            let read = read.inspect_err(|error| node.note_damage(chunk, FoundBy::Scrub, error))?;
            return Ok((read.runs, read.payload));
        }
        let request = StorageRequest::CopyBlocks {
            chain,
            chunk,
            first,
            blocks,
            written_by: None,
        };
        let (StorageResponse::Read { runs, .. }, payload) = ask(node, head, &request).await? else {
            return Err(ErrorCode::BadMessage.into());
        };
        self.count.add(payload.len() as u64);
        Ok((runs, payload))
    }
}
