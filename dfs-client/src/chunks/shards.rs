//! The six shards of one chunk, as a client reaches them.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::erasure::ErasureSet;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::Lane;
use dfs_common::wire::storage::{BlockRun, Mutation, StorageRequest};
use dfs_common::{BlockIndex, ChunkId, ChunkIndex, CutEpoch, ErrorCode, InodeId, Level, Result, SessionId, VolumeId};
use dfs_shard::{BLOCK_BYTES, ShardSink, ShardSource};
use tokio::time::Instant;

use super::members::Target;
use super::{Chunks, Durability, ReadRequest, StoredData};

/// After this time without an answer, decoding is quicker. A dead node leaves its chains sooner.
const READ_PATIENCE: Duration = Duration::from_secs(4);
const RECHECK_DEADLINE: Duration = Duration::from_millis(500);

#[derive(Debug, thiserror::Error)]
#[error("chain {0} has no serving member")]
pub(crate) struct Stopped(pub(crate) dfs_common::ChainId);

dfs_common::error_code!(Stopped => TooFewReplicas);

pub(crate) struct ChunkShards<'a> {
    chunks: &'a Chunks,
    set: ErasureSet,
    inode: InodeId,
    chunk: ChunkId,
    session: SessionId,
    deadline: Instant,
}

impl Chunks {
    pub(crate) async fn shards(
        &self,
        (stored, index): (StoredData, ChunkIndex),
        session: SessionId,
        deadline: Instant,
    ) -> Result<ChunkShards<'_>> {
        let routing = self.routing.with_table(stored.layout.table, deadline).await?;
        let table = routing.tables.get(&stored.layout.table);
        let first = table.and_then(|table| stored.layout.chain_of(table, index.of_shard(0))?.shard());
        Ok(ChunkShards {
            chunks: self,
            set: first.ok_or(ErrorCode::Corrupt)?.0,
            inode: stored.inode,
            chunk: ChunkId::new(stored.data, index),
            session,
            deadline,
        })
    }
}

impl ChunkShards<'_> {
    const fn id(&self, shard: usize) -> ChunkId {
        ChunkId::new(self.chunk.data, self.chunk.index.of_shard(shard))
    }

    /// Ends when the shard's chain has no serving member.
    async fn stopped(&self, shard: usize) {
        let (mut updates, chain) = (self.chunks.routing.subscribe(), self.set.chain(shard));
        let has_stopped = updates.wait_for(|table| table.chain(chain).is_none_or(|it| it.head().is_none()));
        if has_stopped.await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// A shard chain has no other member to turn to, so nothing waits for one that has stopped.
    async fn while_served<T>(&self, shard: usize, request: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            biased;
            answer = request => answer,
            () = self.stopped(shard) => Err(Stopped(self.set.chain(shard)).into()),
        }
    }

    /// Tells a node that its shard was wrong or missing. It checks that for itself.
    pub(crate) async fn report_damage(&self, shard: usize) {
        let (table, chain, chunk) = (self.chunks.routing.current(), self.set.chain(shard), self.id(shard));
        let head = table.chain(chain).and_then(dfs_common::ChainInfo::head);
        if let Some(member) = head.and_then(|head| Some((head, table.address(head)?))) {
            tracing::warn!(inode = self.inode.0, %chunk, "storage-{}: its shard is damaged, and was decoded", member.0);
            let request = StorageRequest::Recheck { chain, chunk };
            drop(
                self.chunks
                    .network
                    .storage(member, Lane::Control, &request, &[], RECHECK_DEADLINE)
                    .await,
            );
        }
    }
}

impl ShardSource for ChunkShards<'_> {
    fn is_served(&self, shard: usize) -> bool {
        let table = self.chunks.routing.current();
        table.chain(self.set.chain(shard)).is_some_and(|it| it.head().is_some())
    }

    /// It needs no confirmation by a second member: a shard has no holes, and only one version.
    async fn read(&self, shard: usize, blocks: Range<u32>) -> Result<(Vec<BlockRun>, Bytes)> {
        let (place, blocks) = (
            (self.inode, self.id(shard)),
            (BlockIndex(blocks.start), blocks.len() as u32),
        );
        let request = ReadRequest {
            snapshot: None,
            ..ReadRequest::new(self.set.chain(shard), place, blocks, (self.session, Level::Quorum))
        };
        let deadline = self.deadline.min(Instant::now() + READ_PATIENCE);
        let read = self
            .chunks
            .read_once(Target::Head, Level::Quorum, request, &[], deadline);
        let found = self.while_served(shard, Box::pin(read)).await?;
        Ok((found.runs, found.payload))
    }
}

impl ShardSink for ChunkShards<'_> {
    async fn write(&self, shard: usize, payload: Bytes) -> Result<()> {
        let mutation = Mutation::Write {
            first: BlockIndex(0),
            blocks: (payload.len() / BLOCK_BYTES) as u32,
            last_length_bytes: BLOCK_SIZE_BYTES as u32,
            conditions: Vec::new(),
        };
        // No snapshot pins a shard, so the volume does not matter.
        let written = self.chunks.mutate(
            self.set.chain(shard),
            (self.inode, self.id(shard)),
            (self.session, CutEpoch::NONE, VolumeId::DEFAULT),
            (Level::All, Durability::Now),
            &mutation,
            payload,
            self.deadline,
        );
        self.while_served(shard, Box::pin(written)).await.map(drop)
    }
}
