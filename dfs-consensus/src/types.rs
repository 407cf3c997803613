//! Short names for openraft's generic types, and the types that dfs supplies to them.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Largest command. It keeps a log record, an append message and a snapshot part each below the
/// limit of a message header.
pub const MAX_COMMAND_SIZE_BYTES: usize = 512 << 10;

/// How far a follower's commit index may be ahead of what it has applied. The engine keeps all
/// entries between them in memory, and the log arrives faster than it is applied.
pub(super) const UNAPPLIED_MAX_BYTES: usize = 16 << 20;

/// The content of one log entry: the commands that waited together. Many commands share one entry,
/// one flush and one round of messages, because openraft waits for the flush of each entry before
/// it handles the next.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CommandBatch(pub(super) Vec<Bytes>);

/// The outcomes of a [`CommandBatch`], in its order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OutcomeBatch(pub(super) Vec<Vec<u8>>);

openraft::declare_raft_types!(
    pub(super) TypeConfig:
        D = CommandBatch,
        R = OutcomeBatch,
        NodeId = u64,
        Node = openraft::impls::EmptyNode,
        SnapshotData = tokio::fs::File,
);

pub(super) type LogId = openraft::LogId<u64>;
pub(super) type Vote = openraft::Vote<u64>;
pub(super) type Entry = openraft::Entry<TypeConfig>;
pub(super) type StorageError = openraft::StorageError<u64>;
pub(super) type StoredMembership = openraft::StoredMembership<u64, openraft::impls::EmptyNode>;
pub(super) type SnapshotMeta = openraft::SnapshotMeta<u64, openraft::impls::EmptyNode>;
pub(super) type Raft = openraft::Raft<TypeConfig>;

/// What the state machine stores for consensus beside its data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) applied: Option<LogId>,
    pub(super) membership: StoredMembership,
}

/// The size of the commands in these entries.
pub(crate) fn command_bytes(entries: &[Entry]) -> usize {
    let size = |entry: &Entry| match &entry.payload {
        openraft::EntryPayload::Normal(batch) => batch.0.iter().map(bytes::Bytes::len).sum(),
        _ => 0,
    };
    entries.iter().map(size).sum()
}
