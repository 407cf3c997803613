//! Where the shards of erasure-coded data lie (docs/internals/tiering.md). `core/shard` computes
//! their bytes.
//!
//! A *shard chain* is a chain that aims for one member. Six with consecutive numbers are an
//! *erasure set*, which keeps the six shards of a chunk. Each shard is an ordinary chunk.

use crate::chain::{ChainCondition, ChainInfo, MemberState, RoutingTable};
use crate::id::{ChainId, ChunkIndex};
use crate::level::{Level, REPLICATION_TARGET};

pub const DATA_SHARDS: usize = 4;
pub const PARITY_SHARDS: usize = 2;
pub const SHARDS: usize = DATA_SHARDS + PARITY_SHARDS;

/// Shorter files stay replicated, since six chunks of whole blocks would save little.
pub const CODED_MIN_BYTES: u64 = 64 << 10;

/// Replicated chains are numbered far below this. So a number alone tells the kind of a chain.
pub const FIRST_SHARD_CHAIN: ChainId = ChainId(1_000_000);

/// The six chains that keep the shards of a chunk, named by the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ErasureSet(ChainId);

impl ErasureSet {
    pub const fn chain(self, shard: usize) -> ChainId {
        ChainId(self.0.0.saturating_add(shard as u32))
    }

    pub fn chains(self) -> [ChainId; SHARDS] {
        std::array::from_fn(|shard| self.chain(shard))
    }

    pub fn infos(self, routing: &RoutingTable) -> impl Iterator<Item = &ChainInfo> {
        self.chains().into_iter().filter_map(|chain| routing.chain(chain))
    }

    /// The shards that can be read now.
    pub fn serving(self, routing: &RoutingTable) -> usize {
        self.infos(routing).filter(|chain| chain.head().is_some()).count()
    }

    /// The shards that are whole on some disk, even if that is away.
    pub fn kept(self, routing: &RoutingTable) -> usize {
        let is_whole = |state| matches!(state, MemberState::Serving | MemberState::LastServer);
        let is_kept = |chain: &&ChainInfo| chain.members.iter().any(|member| is_whole(member.state));
        self.infos(routing).filter(is_kept).count()
    }
}

impl ChainId {
    /// For a shard chain: its set, and which of the six shards it keeps.
    pub const fn shard(self) -> Option<(ErasureSet, usize)> {
        match self.0.checked_sub(FIRST_SHARD_CHAIN.0) {
            Some(number) => {
                let shard = number % SHARDS as u32;
                Some((ErasureSet(Self(self.0 - shard)), shard as usize))
            }
            None => None,
        }
    }

    pub const fn is_shard(self) -> bool {
        self.shard().is_some()
    }

    /// The number of members that the chain aims for.
    pub const fn copies(self) -> usize {
        if self.is_shard() { 1 } else { REPLICATION_TARGET }
    }

    /// [`Level::min_in_sync`] for this chain.
    pub fn min_in_sync(self, level: Level) -> usize {
        level.min_in_sync().min(self.copies())
    }

    /// [`Level::min_for_read`] for this chain.
    pub fn min_for_read(self, level: Level) -> usize {
        level.min_for_read().min(self.copies())
    }
}

impl ChunkIndex {
    /// The index under which a shard of this chunk is stored. The six differ, so that a node can
    /// take over one shard before it has deleted another.
    #[must_use]
    pub const fn of_shard(self, shard: usize) -> Self {
        Self(self.0.saturating_mul(SHARDS as u32).saturating_add(shard as u32))
    }

    /// The chunk of the file to which this stored shard belongs.
    #[must_use]
    pub const fn coded_chunk(self) -> Self {
        Self(self.0 / SHARDS as u32)
    }
}

impl RoutingTable {
    /// The chains that keep replicas.
    pub fn replicated(&self) -> impl DoubleEndedIterator<Item = &ChainInfo> + Clone {
        self.chains.range(..FIRST_SHARD_CHAIN).map(|(_, chain)| chain)
    }

    pub fn shard_chains(&self) -> impl DoubleEndedIterator<Item = &ChainInfo> + Clone {
        self.chains.range(FIRST_SHARD_CHAIN..).map(|(_, chain)| chain)
    }

    /// Like [`ChainInfo::condition`], but a shard chain has failed only with its set.
    pub fn condition(&self, chain: &ChainInfo) -> ChainCondition {
        match (chain.condition(), chain.id.shard()) {
            (ChainCondition::Failed, Some((set, _))) if set.serving(self) >= DATA_SHARDS => ChainCondition::Degraded,
            (condition, _) => condition,
        }
    }

    pub fn erasure_sets(&self) -> impl Iterator<Item = ErasureSet> + Clone {
        self.shard_chains().step_by(SHARDS).map(|chain| ErasureSet(chain.id))
    }
}
