//! Why a member refuses a request. Each text names the object, the cause and the next step.

use std::fmt;

use dfs_common::{
    BlockIndex, ChainId, ChunkId, ChunkVersion, CutEpoch, DataId, Epoch, Error, Level, SessionId, StorageId,
};

#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error("chain {chain} is in epoch {current} at storage-{node}, the request in {asked}: refresh the routing table")]
    StaleEpoch {
        chain: ChainId,
        node: StorageId,
        current: Epoch,
        asked: Epoch,
    },
    #[error("storage-{node} is not {position} of chain {chain} in epoch {epoch}: refresh the routing table")]
    NotInPosition {
        node: StorageId,
        position: Position,
        chain: ChainId,
        epoch: Epoch,
    },
    #[error("storage-{node} acknowledges nothing: {fault}")]
    Faulty { node: StorageId, fault: String },
    #[error("chain {0} is still completing operations of its last configuration: try again")]
    Reconfiguring(ChainId),
    #[error("storage-{0} has no lease from the metadata group: refresh, or try another")]
    NoLease(StorageId),
    #[error("session {0} has ended or was not renewed in time, or this node has not heard of it: mount again")]
    SessionExpired(SessionId),

    #[error("chain {chain} has {serving} replica(s) in sync, and {level} needs {}: wait for the repair", .level.min_in_sync())]
    TooFewToWrite {
        chain: ChainId,
        serving: usize,
        level: Level,
    },
    #[error(
        "chain {chain} has {serving} replica(s) in sync, and a read at ALL needs {needed}: a missing one may have \
         writes that were acknowledged at ONE"
    )]
    TooFewToRead {
        chain: ChainId,
        serving: usize,
        needed: usize,
    },
    #[error(
        "storage-{node} has version {found} of chunk {chunk}, and this client has seen {seen}: read another replica"
    )]
    Behind {
        chunk: ChunkId,
        found: ChunkVersion,
        node: StorageId,
        seen: ChunkVersion,
    },
    #[error(
        "chain {chain} lost every replica that had what was acknowledged at {written} in epoch {since} before it was \
         synced, and has continued without it since epoch {goes_on}: write it again"
    )]
    UnsyncedLost {
        chain: ChainId,
        written: Level,
        since: Epoch,
        goes_on: Epoch,
    },

    #[error("chunk {0}: the file has been removed")]
    Removed(ChunkId),
    #[error("only the metadata group may mark a file as removed")]
    RemovalByClient,
    #[error("the snapshot has been removed")]
    SnapshotGone,
    #[error(
        "chunk {chunk} has seen truncation epoch {cut}, and the request comes from {asked}: read the file's \
         attributes again"
    )]
    StaleCut {
        chunk: ChunkId,
        cut: CutEpoch,
        asked: CutEpoch,
    },
    #[error("chunk {chunk} block {block} is at version {found}, not {expected}: read it again and merge")]
    BlockChanged {
        chunk: ChunkId,
        block: BlockIndex,
        found: ChunkVersion,
        expected: ChunkVersion,
    },
    #[error("chunk {chunk} was last cut at {found}, not at {expected}: compare again")]
    CutMeanwhile {
        chunk: ChunkId,
        found: ChunkVersion,
        expected: ChunkVersion,
    },

    #[error("storage-{member}, a member of chain {chain}, is full: remove files or add storage nodes")]
    MemberFull { member: StorageId, chain: ChainId },
    #[error("storage-{head}, head of chain {chain}, is full: remove files or add storage nodes")]
    HeadFull { head: StorageId, chain: ChainId },
    #[error(
        "chain {chain} has {pending} mutations ({bytes} bytes) in flight, {on_chunk} of them on chunk {chunk}: try again"
    )]
    TooManyMutations {
        chain: ChainId,
        pending: usize,
        bytes: usize,
        on_chunk: usize,
        chunk: ChunkId,
    },
    #[error("chain {chain} has {count} reads waiting")]
    TooManyReads { chain: ChainId, count: usize },
    #[error("chain {chain} has {count} syncs in progress")]
    TooManySyncs { chain: ChainId, count: usize },
    #[error("chain {chain} is already removing {count} ranges")]
    TooManyRanges { chain: ChainId, count: usize },
    #[error("chunk {0} is being written: try again")]
    ChunkBusy(ChunkId),
    #[error("chain {chain} is still replicating writes of data {data}: try again")]
    EndInFlight { data: DataId, chain: ChainId },
    #[error("chain {chain}: a write to these blocks was not committed for {waited_ms} ms")]
    ReadTimedOut { chain: ChainId, waited_ms: u64 },

    #[error("chunk {0} is not in sync here: copy it first")]
    NotInSync(ChunkId),
    #[error("chunk {chunk}: version {before}, which must come first, did not arrive")]
    OutOfOrder { chunk: ChunkId, before: ChunkVersion },
    #[error("the replicas of chunk {0} have different histories")]
    TwoHistories(ChunkId),
    #[error("chunk {0} is being written here: try again")]
    BeingWritten(ChunkId),
    #[error("chunk {chunk} is already newer here than {copied}")]
    CopyTooOld { chunk: ChunkId, copied: ChunkVersion },
    #[error("chunk {chunk}: a part of a copy at {copied} does not follow the part before it")]
    CopyNotBegun { chunk: ChunkId, copied: ChunkVersion },
}

dfs_common::error_code!(Refusal {
    StaleEpoch => StaleEpoch,
    NotInPosition => NotInChain,
    Faulty | TwoHistories => Poisoned,
    NoLease => LeaseLost,
    SessionExpired => SessionExpired,
    TooFewToWrite | TooFewToRead => TooFewReplicas,
    Behind => Behind,
    UnsyncedLost => UnsyncedLost,
    Removed | SnapshotGone => StaleInode,
    RemovalByClient => BadMessage,
    StaleCut => StaleCut,
    BlockChanged | CutMeanwhile => ConditionFailed,
    MemberFull | HeadFull => NoSpace,
    Reconfiguring | TooManyMutations | TooManyReads | TooManySyncs | TooManyRanges | ChunkBusy
    | EndInFlight => Overloaded,
    ReadTimedOut => Timeout,
    NotInSync => NeedsResync,
    OutOfOrder | BeingWritten | CopyTooOld | CopyNotBegun => OutOfOrder,
});

/// A position in a chain that a request relies on.
#[derive(Clone, Copy, Debug)]
pub(super) enum Position {
    Head,
    Serving,
    Syncing,
    /// Has every acknowledged write.
    Complete,
    SuccessorOf(StorageId),
    PredecessorOf(StorageId),
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Head => f.write_str("the head"),
            Self::Serving => f.write_str("a serving member"),
            Self::Syncing => f.write_str("a syncing member"),
            Self::Complete => f.write_str("certain to have every acknowledged write"),
            Self::SuccessorOf(node) => write!(f, "the successor of storage-{node}"),
            Self::PredecessorOf(node) => write!(f, "the predecessor of storage-{node}"),
        }
    }
}

/// The error for an evicted session.
pub fn session_expired(session: SessionId) -> Error {
    Refusal::SessionExpired(session).into()
}
