//! A node's own part of an erasure set: lists its shards, and stores those that it has rebuilt.

use bytes::Bytes;
use dfs_common::erasure::SHARDS;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::storage::{BlockRun, ChunkMemory, MutateRequest, Mutation, StorageRequest};
use dfs_common::{
    BlockIndex, ChainId, ChunkId, ChunkVersion, CutEpoch, Epoch, ErrorCode, Level, MemberState, RequestId, Result,
    SessionId, VolumeId,
};
use dfs_shard::{BLOCK_BYTES, Listing};

use super::state::Driver;

/// Shards in one listing.
const LISTED_MAX: usize = 4_096;

/// Where a shard of this chunk is stored.
pub fn shard_id(chain: ChainId, chunk: ChunkId) -> ChunkId {
    ChunkId::new(
        chunk.data,
        chunk.index.of_shard(chain.shard().map_or(0, |(_, shard)| shard)),
    )
}

/// The chunk of a file to which a stored shard belongs.
pub const fn coded_id(shard: ChunkId) -> ChunkId {
    ChunkId::new(shard.data, shard.index.coded_chunk())
}

pub const fn whole_run(payload: &Bytes, version: ChunkVersion) -> BlockRun {
    BlockRun {
        first: BlockIndex(0),
        blocks: (payload.len() / BLOCK_BYTES) as u32,
        last_length_bytes: BLOCK_SIZE_BYTES as u32,
        version,
    }
}

/// What a serving member asks of itself to store a shard, or to remove it.
pub fn shard_change((chain, epoch): (ChainId, Epoch), chunk: ChunkId, payload: Option<&Bytes>) -> StorageRequest {
    let Some(payload) = payload else {
        return StorageRequest::RemoveRange {
            chain,
            epoch,
            data_ids: vec![chunk.data],
            from: dfs_common::ChunkIndex(0),
            cut: CutEpoch::GONE,
            session: SessionId::SYSTEM,
            volume: VolumeId::DEFAULT,
            warrant: None,
        };
    };
    let run = whole_run(payload, ChunkVersion::NONE);
    StorageRequest::Mutate(MutateRequest {
        chain,
        epoch,
        chunk: shard_id(chain, chunk),
        id: RequestId::SYSTEM,
        level: Level::Quorum,
        sync: true,
        uncut_since: None,
        cut: CutEpoch::NONE,
        mutation: Mutation::Write {
            first: run.first,
            blocks: run.blocks,
            last_length_bytes: run.last_length_bytes,
            conditions: Vec::new(),
        },
        volume: VolumeId::DEFAULT,
        warrant: None,
    })
}

impl<C> Driver<C> {
    /// One page of the shards that are whole here, as far as the index knows.
    pub fn list_shards(&self, chain: ChainId, after: Option<ChunkId>) -> Listing {
        let after = after.map(|chunk| ChunkId::new(chunk.data, chunk.index.of_shard(SHARDS - 1)));
        let listed = self.store.list(chain, after, LISTED_MAX);
        let is_whole = |&chunk: &ChunkId| self.store.state(chunk).is_some_and(|state| !state.runs.is_empty());
        Listing {
            chunks: listed.iter().map(|it| it.0).filter(is_whole).map(coded_id).collect(),
            more_after: listed.get(LISTED_MAX - 1).map(|it| coded_id(it.0)),
        }
    }

    /// The same for another node of the set, which must be able to rely on it.
    pub fn list_served_shards(&self, chain: ChainId, after: Option<ChunkId>, now_ms: u64) -> Result<Listing> {
        let listing = self.list_shards(chain, after);
        // Checked last: a member that has left may have deleted shards meanwhile.
        let state = self.routing().chain(chain).and_then(|it| it.state_of(self.id));
        if !self.has_lease(now_ms) || state != Some(MemberState::Serving) {
            return Err(ErrorCode::TooFewReplicas.into());
        }
        Ok(listing)
    }

    /// Stores a shard in a chain without a head, in which this node waits. No mutation and no
    /// resync can reach the chain then, and no table takes effect meanwhile.
    pub fn install_shard(&self, (chain, epoch): (ChainId, Epoch), chunk: ChunkId, payload: &Bytes) -> Result<()> {
        let _in_order = self.configuring.lock();
        let table = self.routing();
        let waits = table.chain(chain).is_some_and(|info| {
            info.epoch == epoch && info.head().is_none() && info.state_of(self.id) == Some(MemberState::Waiting)
        });
        if !waits {
            return Err(ErrorCode::StaleEpoch.into());
        }
        // The epoch has no head, so nobody else gives out this version.
        let (chunk, version) = (shard_id(chain, chunk), ChunkVersion { epoch, counter: 1 });
        self.store.install_begin(chain, chunk)?;
        self.store
            .install_part(chunk, None, &[whole_run(payload, version)], payload)?;
        Ok(self
            .store
            .install_finish(chain, chunk, version, &ChunkMemory::default())?)
    }
}
