//! The requests that reach the owner of the leader's soft state.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::wire::meta::{Heartbeat, KeepAlive, KeepAliveAnswer, MetaResponse};
use dfs_common::{ChainId, Epoch, Incarnation, InodeId, NodeName, Result, SessionId, StorageId};
use tokio::sync::oneshot;

use super::leader::{AwaitedReports, Bystanders, Revision, SessionReport, SoftStatus, Turn};

/// Requests that may wait for the owner. It answers each within microseconds, so a full queue means
/// that the owner is stuck.
pub(super) const QUEUE_MAX: usize = 4096;

/// The answer to [`Ask::Purgeable`]. An inode that is in neither list is open.
#[derive(Debug)]
pub(super) struct Purgeable {
    pub(super) ready: Vec<InodeId>,
    /// Inodes that wait for reports of sessions or for heartbeats of storage nodes.
    pub(super) undecided: BTreeSet<InodeId>,
    /// Silent sessions that can have opened only what this leader has told them about.
    pub(super) silent: BTreeSet<SessionId>,
}

/// Requests to the owner. If the owner drops the reply channel, the caller gets `NotLeader`.
#[derive(Debug)]
pub(super) enum Ask {
    Heartbeat(Box<Heartbeat>, oneshot::Sender<MetaResponse>),
    /// An administrator trusts the store that this node has condemned.
    Trust(StorageId, oneshot::Sender<Result<()>>),
    /// The kernel of the node's machine reports that this process is dead.
    Died {
        node: StorageId,
        incarnation: Incarnation,
        reply: oneshot::Sender<()>,
    },
    ResyncDone {
        from: StorageId,
        chain: ChainId,
        epoch: Epoch,
        node: StorageId,
        reply: oneshot::Sender<Result<()>>,
    },
    /// Whether a client may open another session.
    MayOpen(NodeName, oneshot::Sender<Result<()>>),
    KeepAlive(NodeName, KeepAlive, oneshot::Sender<Result<KeepAliveAnswer>>),
    SessionOpened(NodeName, SessionId, oneshot::Sender<()>),
    SessionsEnded(Vec<SessionId>, oneshot::Sender<()>),
    ExpiredSessions(oneshot::Sender<Vec<SessionId>>),
    Sessions(oneshot::Sender<BTreeMap<SessionId, SessionReport>>),
    /// Which of these unlinked inodes can be purged: no live session can have them open, and no
    /// storage node serves an ended session that had.
    Purgeable(Vec<InodeId>, Bystanders, oneshot::Sender<Purgeable>),
    /// For each of these files, the sessions that may have it open.
    Openers(Vec<InodeId>, oneshot::Sender<Vec<Vec<SessionId>>>),
    /// The sessions that have yet to report what they had open at the first call, which passes
    /// `None`.
    Reports(Option<Turn>, oneshot::Sender<AwaitedReports>),
    /// Whether every storage node knows all sessions that had ended at the first call. The first
    /// call passes `None`; its answer contains the revision for the following calls.
    Fenced(Option<Revision>, oneshot::Sender<(Revision, bool)>),
    /// Like `Fenced`, for the whole list of that time: each node that may serve clients, and
    /// whether it has confirmed that list.
    Listed(Option<Revision>, oneshot::Sender<(Revision, Vec<(StorageId, bool)>)>),
    Status(oneshot::Sender<SoftStatus>),
}
