//! Options, results and reports of the store.

use std::time::Duration;

use bytes::Bytes;
use dfs_common::wire::storage::BlockRun;
use dfs_common::{
    ChunkId, ChunkVersion, ClusterId, DataId, LiveSnapshots, SnapshotId, SnapshotSlot, StorageId, StoreId,
};

/// Size of a log segment. Large enough that the costs of headers, metadata syncs and file handles
/// are negligible; small enough that compacting one is a short step.
pub const SEGMENT_SIZE_BYTES: u32 = 64 << 20;

/// Request ids that a chunk remembers. More than any client has in flight to one chunk.
pub const REMEMBERED_REQUESTS: usize = 64;

/// What a store writes. It reads both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreFormat {
    /// What the release before can read.
    Previous,
    Current,
}

#[derive(Clone, Debug)]
pub struct StoreOptions {
    pub format: StoreFormat,
    pub cluster: ClusterId,
    pub node: StorageId,
    /// Id for a store that has to be created. It must be random, because the metadata group
    /// recognises an emptied disk by its new id.
    pub new_store: StoreId,
    /// Upper bound of the total size of the segments and the shards.
    pub capacity_bytes: u64,
    /// [`SEGMENT_SIZE_BYTES`], except in tests.
    pub segment_size_bytes: u32,
    /// Log bytes between two checkpoints, or more if those are large. They bound the time of a
    /// restart.
    pub checkpoint_interval_bytes: u64,
    /// When the index takes about this much, it moves to shards on disk. This also bounds the size
    /// of a checkpoint, and so the time of a start.
    pub index_memory_bytes: u64,
    /// A shard has up to twice this size.
    pub shard_bytes: u64,
    /// A start reads about this many segment headers, and trusts the checkpoint for the others.
    pub headers_read_max: u32,
    /// How long the store waits for a resource that has run out (descriptors, memory) before it
    /// stops.
    pub patience: Duration,
    /// After this long with hardly any writes, the store returns dead space to the disk.
    pub at_rest_after: Duration,
    /// A staged copy that gets no part for this long is dropped, because its sender is gone.
    pub copy_kept_for: Duration,
}

impl StoreOptions {
    #[must_use]
    pub const fn new(cluster: ClusterId, node: StorageId, capacity_bytes: u64) -> Self {
        Self {
            format: StoreFormat::Current,
            cluster,
            node,
            new_store: StoreId([0; 16]),
            capacity_bytes,
            segment_size_bytes: SEGMENT_SIZE_BYTES,
            checkpoint_interval_bytes: 1 << 30,
            index_memory_bytes: 768 << 20,
            shard_bytes: 48 << 20,
            headers_read_max: 1_024,
            patience: Duration::from_secs(5),
            at_rest_after: Duration::from_secs(10),
            copy_kept_for: Duration::from_mins(10),
        }
    }
}

/// What [`super::ChunkStore::open`] found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// Whether the index came from a checkpoint; otherwise it was rebuilt from the whole log.
    pub from_checkpoint: bool,
    pub segments: u64,
    /// Records replayed on top of the checkpoint.
    pub records: u64,
    pub chunks: u64,
    /// Bytes after the last whole record that were never acknowledged as durable.
    pub torn_tail_bytes: u64,
    /// Damaged files of the store itself that were rewritten, with nothing lost.
    pub rebuilt: Vec<String>,
    /// Damage to data that had been durable. The node lost something and needs a resync.
    pub rot: Vec<Rot>,
}

impl RecoveryReport {
    /// Whether something that may have been acknowledged is gone.
    #[must_use]
    pub fn needs_resync(&self) -> bool {
        !self.rot.is_empty()
    }
}

/// One damaged range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rot {
    /// File of the store.
    pub file: String,
    pub offset: u64,
    pub length_bytes: u64,
    /// Chunk that the data belongs to, if that is still readable.
    pub chunk: Option<ChunkId>,
    pub detail: String,
}

impl std::fmt::Display for Rot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.file.is_empty() {
            return f.write_str(&self.detail);
        }
        write!(f, "{} at {}: {}", self.file, self.offset, self.detail)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Space for all chunks. Near the end it shrinks by the gaps that compaction cannot close.
    pub total_bytes: u64,
    /// Live data with its framing.
    pub used_bytes: u64,
    /// Chunks that are not tombstones.
    pub chunks: u64,
}

/// Blocks of a chunk, in the form of `StorageResponse::Read`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChunkRead {
    pub version: ChunkVersion,
    /// In block order, holes left out.
    pub runs: Vec<BlockRun>,
    /// For each run first its seals, then its ciphertexts.
    pub payload: Bytes,
}

/// What one step of [`super::ChunkStore::maintain`] did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MaintainReport {
    pub checkpointed: bool,
    /// Segment that was emptied.
    pub compacted: Option<u64>,
    pub moved_bytes: u64,
    pub reclaimed_bytes: u64,
    /// A chunk that could not be moved because it is damaged.
    pub rotten: Option<ChunkId>,
    /// Another step has work to do.
    pub more: bool,
    /// The next step should not wait, because space is short.
    pub urgent: bool,
}

/// Whether a record may use the reserved segments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Urgency {
    /// Adds data: refused with `NoSpace` when only the reserve is left.
    Data,
    /// Frees space, or is needed to free it.
    Essential,
}

/// What the digest of a chunk covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DigestOf {
    /// Index, seal and length of every block: needs no reading of data.
    Seals,
    /// The ciphertexts too.
    Data,
}

/// Which versions of a chunk's blocks are meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    Present,
    AsOf(SnapshotId),
    /// Those of one mutation, also if only snapshots have them.
    WrittenBy(ChunkVersion),
    /// Every version of every block.
    All,
}

impl Selection {
    /// What a client's request means. `None`: its snapshot is gone.
    #[must_use]
    pub fn of(data: DataId, snapshot: Option<SnapshotSlot>, live: &LiveSnapshots) -> Option<Self> {
        snapshot.map_or(Some(Self::Present), |slot| live.of_data(data, slot).map(Self::AsOf))
    }
}

/// What the check of a segment's header has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HeaderCheck {
    Sound,
    /// The header was damaged, and is written again. The text is for people.
    Rebuilt(String),
}
