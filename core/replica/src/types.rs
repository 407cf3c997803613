//! The interface between a replica and its shell: inputs, answers, and the replica's view of the
//! clock and the store. `effect` has the other direction.

use std::sync::Arc;

use bytes::Bytes;
use dfs_common::wire::storage::{FileRuns, ForwardRequest, InstallPart, MutateRequest, RunsWanted, StorageResponse};
use dfs_common::wire::warrant::Warrant;
use dfs_common::{
    BlockIndex, ChainId, ChainInfo, ChunkId, ChunkIndex, ChunkVersion, CutEpoch, DataId, Epoch, Error, HybridClock,
    Level, LiveSnapshots, RequestId, SessionId, SnapshotSlot, StorageId, Timestamp, VolumeId,
};

/// Identifies a caller that waits for an answer. Only the shell knows which caller it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WaiterId(pub u64);

/// Matches an effect with the input that reports its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// Conditions at the moment of a step.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    /// A monotonic clock.
    pub ms: u64,
    /// Wall-clock time, for display, and to order the writes of heads that do not know of each
    /// other.
    pub wall: Timestamp,
    /// Whether this node holds a valid lease from the metadata group. Without one, no client's
    /// request succeeds.
    pub lease: bool,
    /// Whether this node's disk has failed, no matter which chain noticed it. From then on, every
    /// chain on this node refuses all requests.
    pub faulty: bool,
}

/// What a replica can look up in its store: the index only, no data.
pub trait StoreView {
    fn version(&self, chunk: ChunkId) -> ChunkVersion;
    fn trimmed(&self, chunk: ChunkId) -> ChunkVersion;
    fn cut(&self, chunk: ChunkId) -> CutEpoch;
    /// Whether the chunk is a tombstone, which has no data but still remembers versions and
    /// requests.
    fn is_removed(&self, chunk: ChunkId) -> bool;
    fn stamp(&self, chunk: ChunkId) -> HybridClock;
    fn block_version(&self, chunk: ChunkId, block: BlockIndex) -> ChunkVersion;
    fn remembered(&self, chunk: ChunkId, id: RequestId) -> Option<ChunkVersion>;
    /// The last chunk of the file, at or after `from`, that has data, and the offset in bytes at
    /// which its data ends.
    fn file_end(&self, chain: ChainId, data: DataId, from: ChunkIndex) -> Option<(ChunkIndex, u32)>;
    /// `None`: the query names a snapshot that is gone.
    fn file_runs(&self, chain: ChainId, query: RunsQuery) -> Option<FileRuns>;
    /// Tombstones included.
    fn chunks_of(&self, chain: ChainId, data: DataId, from: ChunkIndex) -> Vec<ChunkId>;
    /// The next chunks of the chain with their versions, in order, tombstones included.
    fn list(&self, chain: ChainId, after: Option<ChunkId>, limit: usize) -> Vec<(ChunkId, ChunkVersion)>;
    /// Tombstones of removed files in this chain, at most `limit`.
    fn gone(&self, chain: ChainId, limit: usize) -> Vec<(ChunkId, ChunkVersion)>;
    /// Whether a write of this many bytes leaves the reserve for repair and removal untouched.
    fn has_room(&self, bytes: u64) -> bool;

    /// Whether the session is alive, as far as this node has heard from the metadata group.
    fn admits(&self, session: SessionId) -> bool;

    /// Whether another member has reported that it should get no more data.
    fn is_full(&self, member: StorageId) -> bool;

    /// Whether the copy of another chunk to a successor may start now. Mutations of a chunk wait
    /// until its copy has ended. The store's owner controls how fast a copy proceeds
    /// ([`ReplicaCore::is_waited_for`](super::ReplicaCore::is_waited_for)).
    fn may_copy(&self) -> bool {
        true
    }
    /// The snapshots that this node has heard of.
    fn snapshots(&self) -> Arc<LiveSnapshots> {
        Arc::default()
    }
}

#[derive(Clone, Debug)]
pub enum Input {
    /// The chain's configuration, from the metadata group. The shell takes it only from a routing
    /// table that knows the current start of this process.
    Configure(ChainInfo),
    /// Time passed.
    Tick,

    // Requests.
    Mutate {
        waiter: WaiterId,
        request: MutateRequest,
        payload: Bytes,
    },
    /// Before the data is read.
    AdmitRead {
        epoch: Epoch,
        waiter: WaiterId,
        read: ReadAsk,
    },
    /// After the data was read. `version` is the chunk's version at that moment.
    ReadDone {
        epoch: Epoch,
        waiter: WaiterId,
        read: ReadAsk,
        version: ChunkVersion,
    },
    Sync {
        epoch: Epoch,
        waiter: WaiterId,
        level: Level,
        /// The first epoch and the lowest level of the acknowledgements that this sync must cover.
        since: (Epoch, Level),
        session: SessionId,
    },
    RemoveRange {
        epoch: Epoch,
        waiter: WaiterId,
        data_ids: Vec<DataId>,
        from: ChunkIndex,
        cut: CutEpoch,
        session: SessionId,
        volume: VolumeId,
        warrant: Option<Arc<Warrant>>,
    },
    FileEnd {
        epoch: Epoch,
        waiter: WaiterId,
        data: DataId,
        from: ChunkIndex,
    },
    FileRuns {
        epoch: Epoch,
        waiter: WaiterId,
        query: RunsQuery,
    },
    /// A request from another member of the chain.
    Neighbour {
        sender: Sender,
        request: NeighbourRequest,
    },

    // Results of effects.
    Applied {
        ticket: Ticket,
        result: Result<(), Error>,
    },
    Synced {
        ticket: Ticket,
        result: Result<(), Error>,
    },
    /// The result of a `Forward`: whether every member after the successor has the mutation too.
    Forwarded {
        ticket: Ticket,
        result: Result<bool, Error>,
    },
    /// The result of a `ForwardSync` or a `Stable`.
    ForwardDone {
        ticket: Ticket,
        result: Result<(), Error>,
    },
    InstallDone {
        ticket: Ticket,
        result: Result<(), Error>,
    },
    InventoryFetched {
        ticket: Ticket,
        result: Result<(Vec<(ChunkId, ChunkVersion)>, bool), Error>,
    },
    Copied {
        ticket: Ticket,
        result: Result<CopyReport, Error>,
    },
    Forgotten {
        ticket: Ticket,
        result: Result<(), Error>,
    },
    ChunksDropped {
        ticket: Ticket,
        result: Result<(), Error>,
    },
}

/// The member that sent a request, and its epoch then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sender {
    pub node: StorageId,
    pub epoch: Epoch,
    /// Waits for the answer.
    pub waiter: WaiterId,
}

/// What a member asks of its neighbour in the chain.
#[derive(Clone, Debug)]
pub enum NeighbourRequest {
    Forward {
        request: ForwardRequest,
        payload: Bytes,
    },
    Sync {
        level: Level,
        /// Tombstones to drop before the sync.
        forget: Vec<(ChunkId, ChunkVersion)>,
    },
    /// From the successor; all others are from the predecessor.
    Stable {
        chunks: Vec<(ChunkId, ChunkVersion)>,
    },
    Inventory {
        after: Option<ChunkId>,
        limit: u32,
    },
    Install {
        chunk: ChunkId,
        version: ChunkVersion,
        part: InstallPart,
        payload: Bytes,
    },
    Drop {
        chunks: Vec<ChunkId>,
    },
}

/// What a client wants to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadAsk {
    pub chunk: ChunkId,
    pub first: BlockIndex,
    pub blocks: u32,
    pub level: Level,
    /// For ONE: the newest version of the chunk that this client has seen.
    pub not_before: ChunkVersion,
    pub session: SessionId,
    pub snapshot: Option<SnapshotSlot>,
}

/// Which blocks of a file a client asks about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunsQuery {
    pub data: DataId,
    pub from: (ChunkIndex, BlockIndex),
    pub wanted: RunsWanted,
    pub snapshot: Option<SnapshotSlot>,
}

/// A chunk that was copied to a syncing member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopyReport {
    pub version: ChunkVersion,
    pub size_bytes: u64,
}

/// The answer to a waiter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// After `AdmitRead`, the shell may read the data; after `ReadDone`, it may return what it
    /// read.
    Proceed,
    Response(StorageResponse),
}
