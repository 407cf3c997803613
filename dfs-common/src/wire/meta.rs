//! Messages of the metadata service.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::audit::{AuditAnswer, AuditRequest};
pub use super::awaited::{AwaitedAnswer, AwaitedLock, MAX_BEHIND, WaitId};
use super::callback::{CallbackDone, CallbackRequest, FileUse};
pub use super::change::{ChangeAnswer, ChangeRequest, HeldChange, InodeVersion, Premise, Shown};
use super::feed::{EventPage, EventQuery, Feeds};
use super::health::{HealthEvents, HealthRequest};
pub use super::hold::Reservation;
use super::hold::{HeldDirectory, HoldRequest, InodeRequest, Reserved};
pub use super::keep_alive::{KEEP_ALIVE_MS, KeepAlive, KeepAliveAnswer, Notices, PANIC_BYTES_MAX, Panics};
use super::keys::{KeyServerAnswer, KeyServerRequest};
use super::lease::{LeaseKind, LeasedAnswer, LeasedRequest, RecallQuestion, Recalls, WriteGrant, WriteLeaseRequest};
pub use super::live_sessions::LiveSessions;
use super::machines::ServerAddresses;
use super::members::{Addresses, Revoked};
use super::namespace::{NamespaceAnswer, NamespaceChange, NamespaceRead};
use super::observe;
pub use super::once::{Once, UpdateId};
use super::routing::RoutingUpdate;
use super::snapshots::{Paused, SnapshotAnswer, SnapshotQuery};
pub use super::status::*;
use super::trash::TrashEntry;
pub use super::update::{AllowanceRequest, NodeAction, Update};
use super::usage::{Unread, UsagePage};
use crate::access::{Capability, UserId};
use crate::chain::{Rest, RoutingTable};
use crate::conflict::{ConflictEntry, ConflictId, Divergence, Verdict};
use crate::errno::Scarce;
use crate::error::Error;
use crate::id::{
    ChainId, ChunkId, DataId, Epoch, Hold, HoldEpoch, Incarnation, InodeId, MetaId, NodeName, RoutingVersion,
    SessionId, StorageId, StoreId,
};
use crate::id_map::MappedHost;
use crate::location::MachineReport;
pub use crate::timing::{HEARD_WITHIN_MS, LEADER_CONFIRMED_MS, NODE_LEASE_MS, SELF_FENCE_MS};
use crate::timing::{Link, Timing};

use crate::name::ValidName;
use crate::principal::Principals;
use crate::time::Timestamp;
use crate::token::{TokenId, TokenInfo};
use crate::trash::TrashId;
use crate::volume::{Account, Quota, VolumeId, VolumeInfo};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetaRequest {
    // Clients.
    Update(Once<Update>),
    /// Ends the session, with its open handles, dedupe records and orphans.
    CloseSession {
        session: SessionId,
    },
    /// Sent every [`KEEP_ALIVE_MS`]. Renews the session and reports which files it has open.
    KeepAlive(KeepAlive),
    Change(ChangeRequest),
    /// Changes of one session, in order. Each is independent: a failure does not undo the others.
    Changes(Vec<HeldChange>),
    /// Requests a range of inode numbers, so that the session can show changes to their callers
    /// before it sends them. Also returns the session's present hold epoch. `known` is the end of
    /// the last range that the session received (0: none). If the group has assigned a newer range
    /// since, it returns that one, so a late duplicate of this request is harmless.
    Reserve {
        session: SessionId,
        known: InodeId,
    },
    /// Ends the hold epoch: the session holds nothing any more.
    Release(Hold),
    AllowInodes(InodeRequest),
    /// A capability for the files that the session is going to create under its holds.
    ReservedCapability(Hold),
    /// Reads that belong to one user action, answered in order from one state.
    Read {
        session: SessionId,
        reads: Vec<NamespaceRead>,
    },

    // All processes.
    /// The routing table, if newer than `known`. Waits up to `wait_ms` for a newer one.
    Routing {
        known: RoutingVersion,
        wait_ms: u32,
    },
    Status,
    /// What this server, leader or not, found damaged on its disk when it started, and how it
    /// handled that.
    Damage,

    // Storage nodes.
    Heartbeat(Heartbeat),
    /// The predecessor has finished copying to a syncing member in this epoch.
    ResyncDone {
        chain: ChainId,
        epoch: Epoch,
        node: StorageId,
    },

    /// A returning member has data that its chain does not have. The predecessor asks what to do
    /// with it before it overwrites the member's copy.
    Diverged(Divergence),
    /// The action that a [`Verdict`] required is complete: the file has changed, or the conflict's
    /// other version is safe.
    Reconciled {
        chain: ChainId,
        /// The member that had the data.
        node: StorageId,
        chunk: ChunkId,
        conflict: Option<ConflictId>,
        /// End of the recovered data, relative to the start of the chunk. The file is at least this
        /// long.
        end_bytes: u32,
    },

    // Clients and administrators.
    /// Conflicts after `after`, ordered by file.
    Conflicts {
        after: Option<(InodeId, ConflictId)>,
        limit: u32,
        /// Whether to look up the files' paths. That reads every directory entry.
        paths: bool,
    },

    // Between metadata servers: an opaque message of the consensus engine.
    Consensus {
        kind: u8,
        #[serde(with = "crate::codec::in_bulk")]
        body: Vec<u8>,
    },

    // Clients.
    /// Renews a session's leases and holds. Waits for a recall.
    Recalls(RecallQuestion),
    Leased(LeasedRequest),
    WriteLease(WriteLeaseRequest),
    /// Asks for a lock that a call waits for, and fails with `Deadlock` if the wait would never
    /// end.
    AwaitedLock(AwaitedLock),
    /// The sessions of all mounts.
    Sessions,
    Hold(HoldRequest),
    /// Asks whether other sessions run programs from a file. `run` reports this session's own.
    Running {
        session: SessionId,
        inode: InodeId,
        run: Option<Run>,
    },
    /// Who has leases on the inode at this path, which begins at `top`. Recalls none of them.
    Leases {
        top: InodeId,
        path: Vec<ValidName>,
    },
    /// What was removed below the directory `top` and is in the trash after `after`. Users see only
    /// what they own or have removed.
    Trash {
        session: SessionId,
        top: InodeId,
        after: Option<TrashId>,
        limit: u32,
    },
    /// A capability for the data of a file, for storage nodes.
    Capability {
        session: SessionId,
        inode: InodeId,
    },
    /// All tokens; a user sees those that it has given or holds.
    Tokens,
    /// The public keys with which anybody can verify tokens, as a JSON Web Key Set.
    TokenKeys,
    Volumes,
    Principals,
    Audit(AuditRequest),
    Health(HealthRequest),
    /// Which inode points to each of these data ids, at most [`crate::units::DATA_OWNERS_MAX`].
    DataOwners(Vec<DataId>),
    Keys(KeyServerRequest),
    Revoked,
    /// The accounts after `after` that have limits or files in the volume.
    Quotas {
        volume: VolumeId,
        after: Option<Account>,
    },
    /// A caller with this uid opens a file for reading, in a volume whose opens are recorded.
    Opens {
        session: SessionId,
        inode: InodeId,
        uid: u32,
    },
    /// Every server answers, leader or not.
    Observe(observe::Question),
    Report {
        session: SessionId,
        report: Box<observe::MountReport>,
    },
    /// Answered when the other mounts have carried it out, or their leases are over.
    CallBack(CallbackRequest),
    CallbackDone(CallbackDone),
    /// The addresses of the key servers that were moved or replaced.
    KeyServers,
    /// The same for both groups, with host names.
    MovedServers,
    /// Events of files, waiting this long for a new record. It needs no session, because a reader
    /// that stops must delay nobody.
    FileEvents {
        query: EventQuery,
        token: Option<String>,
        wait_ms: u32,
    },
    Feeds,
    /// Adds up some of these directories, the last one first.
    Usage {
        unread: Vec<Unread>,
        token: Option<String>,
    },
    Snapshots(SnapshotQuery),
    Paused(Paused),
    Transaction(super::transaction::TransactionRequest),
    Gateway(super::gateway::GatewayRequest),
    /// Hosts and administrators.
    Outvoted(super::byzantine::Outvoted),
    /// Between metadata servers in Byzantine mode: background work that the sender suggests.
    Chore(#[serde(with = "crate::codec::in_bulk")] Vec<u8>),
    Upgrade(super::upgrade::UpgradeRequest),
    /// The last change that a mount had acknowledged and then lost. From protocol 37 on.
    Lost {
        ago_ms: u64,
        what: String,
    },
    /// A creation was refused, so the rest of the reservation with this end may have chunks.
    Abandon {
        session: SessionId,
        end: InodeId,
    },
    /// Storage nodes: which bytes of the chunk no cut after this epoch has touched.
    Uncut {
        chunk: ChunkId,
        known: crate::CutEpoch,
    },
    /// Hosts and administrators.
    Removals,
    Inline(SessionId, super::inline::InlineRequest),
    List(super::listing::ListRequest),
    /// Hosts and administrators.
    Visit(Box<super::visit::Visit>),
    /// Hosts and administrators.
    Tier(super::tiering::TierRequest),
}

/// Programs that a session runs from one file: since the start with this number, or until the end
/// of the last of them. Later starts have higher numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    pub number: u64,
    pub is_over: bool,
}

/// A session, for administrators.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionStatus {
    pub session: SessionId,
    /// Host and mount point.
    pub label: String,
    /// The name in the client's certificate. `None`: the present leader has not heard from it yet.
    pub client: Option<NodeName>,
    pub opened_at: Timestamp,
    /// Time since the leader last heard from it.
    pub silent_ms: u64,
    pub open_files: u64,
    /// Files in which it has locks.
    pub locked_files: u64,
    /// Inodes that it may cache.
    pub cached_inodes: u64,
}

/// A response, or the reason why there is none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetaResponse {
    SessionOpened {
        session: SessionId,
        lease_ms: u32,
        /// See [`KeepAliveAnswer::time`].
        time: Timestamp,
        /// Where the mount begins: the directory of its token, or the root.
        root: InodeId,
        /// `None`: the mount shows uids and gids as they are.
        host: Option<Box<MappedHost>>,
        notices: Notices,
    },
    SessionClosed,
    KeepAlive(KeepAliveAnswer),
    Change(ChangeAnswer),
    /// One result for each change in the request.
    Changes(Vec<Result<NamespaceChange, Error>>),
    Reserved(Box<Reserved>),
    /// The epoch that has begun.
    Released(HoldEpoch),
    Read(Vec<Result<NamespaceAnswer, Error>>),
    /// `None`: nothing newer.
    Routing(Option<RoutingUpdate>),
    Status(Box<ClusterStatus>),
    Heartbeat(HeartbeatAnswer),
    ResyncDone,
    Verdict(Verdict),
    Reconciled,
    Conflicts {
        conflicts: Vec<ConflictEntry>,
        end: bool,
    },
    Administered,
    Damage(Vec<MetaDamage>),
    Consensus {
        #[serde(with = "crate::codec::in_bulk")]
        body: Vec<u8>,
    },
    NotLeader {
        leader: Option<(MetaId, SocketAddr)>,
    },
    Failed(Error),
    /// Sent instead of a heartbeat's answer to a node that reported a fault: an administrator wants
    /// it to open this store again.
    ReopenStore {
        store: StoreId,
    },
    Recalls(Recalls),
    Leased(LeasedAnswer),
    /// The grant of the write leases that the session asked for. `None`: it wanted none, or has to
    /// begin another run first.
    WriteLease(Option<WriteGrant>),
    /// A lock that conflicts with the awaited one.
    AwaitedLock(AwaitedAnswer),
    Sessions(Vec<SessionStatus>),
    /// `None`: other sessions use the directory, or it has state that a holder cannot know from its
    /// names and attributes.
    Held(Option<Box<HeldDirectory>>),
    Running(bool),
    /// `None`: there is nothing at that path.
    Leases(Option<Vec<(SessionId, LeaseKind)>>),
    Trash {
        entries: Vec<TrashEntry>,
        /// The entry after which to continue. `None`: there are no more.
        next: Option<TrashId>,
    },
    Capability(Capability),
    TokenIssued(String),
    Tokens(Vec<TokenInfo>),
    TokenKeys(String),
    Allowed(u64),
    Volumes(Vec<VolumeInfo>),
    Principals(Principals),
    UserAdded(UserId),
    Audit(AuditAnswer),
    HealthEvents(HealthEvents),
    DataOwners(Vec<Option<InodeId>>),
    Keys(KeyServerAnswer),
    Revoked(Revoked),
    /// An empty list ends it.
    Quotas(Vec<(Account, Quota)>),
    /// The token is recorded, and the key service signs it.
    TokenRecorded(TokenId),
    Observed(observe::Answer),
    /// Whether any of the mounts that were called has the file open.
    CalledBack(FileUse),
    KeyServers(Addresses),
    MovedServers(ServerAddresses),
    FileEvents(EventPage),
    Feeds(Feeds),
    Usage(UsagePage),
    Snapshots(SnapshotAnswer),
    /// For a clone: its own capability, and those for its bases.
    Capabilities(Vec<Capability>),
    Base(crate::clone::BaseId, super::clones::BaseAge),
    Transaction(super::transaction::TransactionAnswer),
    Gateway(super::gateway::GatewayAnswer),
    Upgrade(super::upgrade::UpgradeStatus),
    Uncut(crate::Uncut),
    Removals(Vec<super::removal::Removal>),
    Inline(super::inline::InlineAnswer),
    List(super::listing::ListAnswer),
    Imported(super::import::ImportOutcome),
    Tier(super::tiering::TierAnswer),
}

impl MetaResponse {
    /// What this response has of a routing table; see [`RoutingUpdate::changed`].
    #[must_use]
    pub fn routing(&self) -> Option<&RoutingTable> {
        let update = match self {
            Self::Routing(table) => table.as_ref(),
            Self::KeepAlive(answer) => answer.routing.as_ref(),
            Self::Heartbeat(answer) => answer.routing.as_ref(),
            _ => None,
        };
        update.map(RoutingUpdate::changed)
    }
}

/// Time after which a session expires without renewal.
pub const SESSION_LEASE_MS: u64 = 60_000;

/// Interval at which a storage node renews its lease.
pub const HEARTBEAT_MS: u64 = 100;

/// Number of inode numbers in one reservation. Those that a session does not use are lost, which is
/// harmless with 2^64 of them.
pub const RESERVED_INODES: u64 = 4_096;

/// The most changes that a mount has made and the group has not answered.
pub const UNREPORTED_MAX: u64 = 768;

/// Most changes in one [`MetaRequest::Changes`].
pub const MAX_CHANGES_TOGETHER: usize = 64;

/// Most changes of one session that may be in flight. Bounds the dedupe table.
pub const MAX_CHANGES_IN_FLIGHT: u64 = 1_024;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    pub node: StorageId,
    pub incarnation: Incarnation,
    pub store: StoreId,
    pub address: SocketAddr,
    pub routing: RoutingVersion,
    pub total_bytes: u64,
    pub used_bytes: u64,
    /// Set when the store had an I/O error and must be rebuilt. The reason, for people.
    pub fault: Option<String>,
    /// Resyncs that this node is sending.
    pub resyncs: Vec<ResyncProgress>,
    /// Chains that have this node as their head and whose second member has caught up in this
    /// epoch, unless the node's routing table already shows them as settled.
    pub settled: Vec<(ChainId, Epoch)>,
    /// Chains that have this node as their head and have come to rest or left rest, unless the
    /// node's routing table already shows it.
    pub rests: Vec<(ChainId, Epoch, Rest)>,
    /// Chains that the node has stopped serving in this epoch, as it was asked to, and in which it
    /// has no operation in flight.
    pub retired: Vec<(ChainId, Epoch)>,
    pub signs: Signs,
    /// [`LiveSessions::mark`] of the sessions that the node knows.
    pub sessions: u64,
    /// Addresses of the metadata servers in the node's configuration.
    pub configured: BTreeMap<MetaId, SocketAddr>,
}

/// What a storage node reports about itself and its neighbours. It reveals failures that a missing
/// heartbeat would not.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signs {
    /// Age, when this was sent, of the last heartbeat that a leader answered. A node that sends but
    /// cannot receive counts as away.
    pub unanswered_ms: u32,
    /// The node was asked to stand aside and has given up its lease.
    pub stands_aside: bool,
    /// Neighbours that do not answer, and for how long.
    pub unheard: Vec<Unheard>,
    pub syncs: Pace,
    pub writes: Pace,
    pub damage: DamageCount,
    /// The resource that its disk calls have just run out of.
    pub short: Option<Scarce>,
    /// Another program uses its port for TCP, so other processes notice its death late.
    pub port_taken: bool,
    /// `None`: no panics.
    pub panics: Option<Panics>,
    pub machine: Option<Arc<MachineReport>>,
    /// The server that is farthest away, unless all are near.
    pub farthest: Option<Link>,
}

/// Damage that a metadata server found, and how it was handled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetaDamage {
    pub at: Timestamp,
    pub what: String,
}

/// A neighbour that does not answer. The reporting node has kept asking, and received the last
/// answer `ms` ago.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unheard {
    pub node: StorageId,
    /// The process that was asked. A report about an earlier process says nothing about the present
    /// one.
    pub process: Incarnation,
    pub ms: u32,
}

/// Recent speed of a disk for one kind of operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pace {
    /// `None`: too few operations to tell.
    pub median_us: Option<u32>,
    /// Age of the oldest operation still in progress.
    pub running_us: u32,
    /// Operations finished since the process started, modulo 2^32. Shows whether the other figures
    /// are new.
    pub done: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeartbeatAnswer {
    /// `false` if the group knows a newer incarnation of the node, or if the leader cannot confirm
    /// its leadership. The node then gets no lease.
    pub lease: bool,
    /// The node must leave its chains for a while. It gives up its lease at once and confirms that
    /// in its next heartbeat.
    pub stand_aside: bool,
    pub routing: Option<RoutingUpdate>,
    /// How long the lease lasts.
    pub timing: Timing,
    /// Chains that the node must stop serving for good in this epoch, because it is about to leave
    /// them.
    pub retire: Vec<(ChainId, Epoch)>,
    /// Nodes that should get no more data. A head refuses writes that a member after it could not
    /// store.
    pub full: BTreeSet<StorageId>,
    /// Set if the node does not have the present list.
    pub sessions: Option<LiveSessions>,
    /// The group's time, by which certificates expire.
    pub time: Timestamp,
    /// In Byzantine mode, the key with which this server alone tags capabilities.
    pub own_key: Option<crate::AccessKey>,
}

impl Update {
    /// A new request. To repeat it, send the result again.
    #[must_use]
    pub fn once(self) -> MetaRequest {
        let id = UpdateId::fresh();
        MetaRequest::Update(Once { id, what: self })
    }
}
