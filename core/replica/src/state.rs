//! The state of one replica. The other modules are the operations on it, one subject each.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use dfs_common::wire::storage::{ForwardRequest, StorageResponse};
use dfs_common::wire::warrant::Warrant;
use dfs_common::{ChainId, ChainInfo, ChunkId, ChunkVersion, CutEpoch, Epoch, Error, Level, Rest, StorageId, VolumeId};

use super::effect::Effect;
use super::intake::Intake;
use super::pending::{ChunkQueue, Need};
use super::session::Resync;
use super::types::{Answer, Now, Sender, Ticket, WaiterId};

/// Bound on uncommitted mutations of one chain, and so on what a new configuration has to send
/// again.
pub const MAX_PENDING: usize = 4096;

/// Bound on the payload of uncommitted mutations, which one chain keeps in memory.
pub const MAX_PENDING_BYTES: usize = 64 << 20;

/// Pause between two rounds of forgetting tombstones. Messages sent before a removal are in flight
/// for a much shorter time.
const FORGET_EVERY_MS: u64 = 10_000;

/// This node's position in the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Outside,
    Serving {
        predecessor: Option<StorageId>,
        successor: Successor,
    },
    Syncing {
        predecessor: Option<StorageId>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Successor {
    Nobody,
    Serving(StorageId),
    Syncing(StorageId),
}

/// What an effect in flight is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Apply(ChunkId, ChunkVersion),
    SyncMutation(ChunkId, ChunkVersion),
    Forward(ChunkId, ChunkVersion),
    SyncJob(u64),
    ForwardSyncJob(u64),
    /// A part of a copy. The last part has the version at which the copy is complete.
    Install(WaiterId, ChunkId, Option<ChunkVersion>),
    DropForPredecessor(WaiterId, Vec<ChunkId>),
    FetchInventory,
    Copy(ChunkId),
    DropAtSuccessor,
    FlushSuccessor,
    FlushSecond,
    ReportStable,
    /// At a member, the predecessor's sync, which starts afterwards.
    Forget(Option<PredecessorSync>),
}

/// A forward that arrived before the mutation that it follows.
#[derive(Clone, Debug)]
pub(super) struct EarlyForward {
    pub(super) until_ms: u64,
    pub(super) waiter: WaiterId,
    pub(super) forward: ForwardRequest,
    pub(super) payload: Bytes,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct WaitingRead {
    pub(super) waiter: WaiterId,
    /// The mutation that must meet the need before the read goes on.
    pub(super) version: ChunkVersion,
    pub(super) need: Need,
    pub(super) until_ms: u64,
}

/// Who asked for a sync.
#[derive(Clone, Debug)]
pub(super) enum SyncOrigin {
    /// A client. Its answer needs the lease, and as many serving members as this level asks for.
    Client(WaiterId, StorageResponse, Level),
    Predecessor(WaiterId),
    /// This head, before it reports that the chain rests (`rest`).
    Rest,
    /// This head, to forget tombstones (`forget`).
    Forget,
}

#[derive(Clone, Debug)]
pub(super) struct SyncJob {
    pub(super) asker: SyncOrigin,
    /// How many members it reaches.
    pub(super) level: Level,
    /// Mutations that must be on enough members before the stores are synced.
    pub(super) first: BTreeSet<(ChunkId, ChunkVersion)>,
    /// Tombstones that the later members drop before they sync.
    pub(super) forget: Tombstones,
    pub(super) local: bool,
    pub(super) downstream: bool,
}

/// The removal of a range of chunks.
#[derive(Clone, Debug)]
pub(super) struct RangeJob {
    pub(super) waiter: WaiterId,
    pub(super) cut: CutEpoch,
    pub(super) volume: VolumeId,
    pub(super) warrant: Option<Arc<Warrant>>,
    pub(super) left: VecDeque<ChunkId>,
    pub(super) under_way: usize,
    pub(super) removed: u64,
}

/// What must happen before this head reports that the second member is complete (`settle`).
#[derive(Clone, Debug)]
pub(super) struct Settlement {
    /// Mutations that the successor may lack.
    pub(super) left: BTreeSet<(ChunkId, ChunkVersion)>,
    pub(super) flushing: bool,
}

/// Whether the chain rests, as far as this head has reported it (`rest`).
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RestState {
    /// The last state that this head reported in this epoch.
    pub(super) reported: Rest,
    pub(super) quiet_since_ms: u64,
    /// The sync after which this head may report that the chain rests.
    pub(super) flush: Option<u64>,
    /// The head has stopped serving, and writers wait until the chain rests.
    pub(super) is_urgent: bool,
}

impl RestState {
    pub(super) const fn begin(now: Now) -> Self {
        Self {
            reported: Rest(0),
            quiet_since_ms: now.ms,
            flush: None,
            is_urgent: false,
        }
    }
}

pub(super) type Tombstones = Vec<(ChunkId, ChunkVersion)>;

/// A sync that the predecessor asked for, and the tombstones to drop first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PredecessorSync {
    pub(super) sender: Sender,
    pub(super) level: Level,
    pub(super) forget: Tombstones,
}

/// The rounds in which this head forgets tombstones (`forget`).
#[derive(Clone, Debug)]
pub(super) struct TombstoneRounds {
    pub(super) next_ms: u64,
    pub(super) every_ms: u64,
    /// Tombstones that are on every member's disk, in this epoch.
    pub(super) durable: Tombstones,
    /// The sync in progress, and the tombstones that will be durable after it.
    pub(super) round: Option<(u64, Tombstones)>,
}

impl TombstoneRounds {
    const fn new(every_ms: u64) -> Self {
        Self {
            next_ms: 0,
            every_ms,
            durable: Vec::new(),
            round: None,
        }
    }

    pub(super) fn begin_anew(&mut self, now: Now) {
        *self = Self::new(self.every_ms);
        self.next_ms = now.ms.saturating_add(self.every_ms);
    }
}

/// Stable mutations that the predecessor does not know of yet. Bounded by what it has pending.
#[derive(Clone, Debug, Default)]
pub(super) struct UnreportedStable {
    pub(super) chunks: BTreeMap<ChunkId, ChunkVersion>,
    pub(super) mutations: usize,
    /// The notification in flight, and its content.
    pub(super) in_flight: Option<(Ticket, Vec<(ChunkId, ChunkVersion)>)>,
}

impl UnreportedStable {
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }
}

/// See the crate's documentation.
#[derive(Debug)]
pub struct ReplicaCore {
    pub(super) chain: ChainId,
    pub(super) node: StorageId,
    pub(super) config: Option<ChainInfo>,
    pub(super) role: Role,
    pub(super) queues: BTreeMap<ChunkId, ChunkQueue>,
    pub(super) pending_count: usize,
    pub(super) pending_bytes: usize,
    pub(super) under_way: BTreeMap<Ticket, Purpose>,
    /// Store operations of an earlier configuration that are still running. Until they have ended,
    /// no request is admitted.
    pub(super) orphans: BTreeSet<Ticket>,
    next_id: u64,
    pub(super) early: Vec<EarlyForward>,
    pub(super) reads: BTreeMap<ChunkId, Vec<WaitingRead>>,
    pub(super) syncs: BTreeMap<u64, SyncJob>,
    pub(super) ranges: BTreeMap<u64, RangeJob>,
    pub(super) session: Option<Resync>,
    pub(super) intake: Intake,
    pub(super) settling: Option<Settlement>,
    pub(super) resting: RestState,
    pub(super) forgetting: TombstoneRounds,
    pub(super) unreported: UnreportedStable,
    pub(super) fault: Option<String>,
    pub(super) effects: Vec<Effect>,
}

impl ReplicaCore {
    #[must_use]
    pub fn new(chain: ChainId, node: StorageId) -> Self {
        Self {
            chain,
            node,
            config: None,
            role: Role::Outside,
            queues: BTreeMap::new(),
            pending_count: 0,
            pending_bytes: 0,
            under_way: BTreeMap::new(),
            orphans: BTreeSet::new(),
            next_id: 1,
            early: Vec::new(),
            reads: BTreeMap::new(),
            syncs: BTreeMap::new(),
            ranges: BTreeMap::new(),
            session: None,
            intake: Intake::default(),
            settling: None,
            resting: RestState::default(),
            forgetting: TombstoneRounds::new(FORGET_EVERY_MS),
            unreported: UnreportedStable::default(),
            fault: None,
            effects: Vec::new(),
        }
    }

    /// Sets the time between two rounds of forgetting tombstones.
    #[must_use]
    pub fn forgetting_every(mut self, ms: u64) -> Self {
        self.forgetting = TombstoneRounds::new(ms);
        self
    }

    /// Epoch of the newest configuration received.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.config.as_ref().map_or(Epoch(0), |config| config.epoch)
    }

    /// Whether a mutation of this chunk has not reached all members yet.
    #[must_use]
    pub fn is_pending(&self, chunk: ChunkId) -> bool {
        self.queues.contains_key(&chunk)
    }

    /// Whether no mutation and no sync is pending.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.queues.is_empty() && self.syncs.is_empty()
    }

    pub(super) const fn is_head(&self) -> bool {
        matches!(self.role, Role::Serving { predecessor: None, .. })
    }

    pub(super) const fn successor(&self) -> Option<StorageId> {
        match self.role {
            Role::Serving {
                successor: Successor::Serving(node) | Successor::Syncing(node),
                ..
            } => Some(node),
            _ => None,
        }
    }

    pub(super) fn id(&mut self) -> u64 {
        let id = self.next_id;
        self.next_id += 1;
        id
    }

    pub(super) fn ticket(&mut self, purpose: Purpose) -> Ticket {
        let ticket = Ticket(self.id());
        self.under_way.insert(ticket, purpose);
        ticket
    }

    pub(super) fn answer(&mut self, waiter: WaiterId, answer: Result<Answer, Error>) {
        self.effects.push(Effect::Answer { waiter, answer });
    }

    pub(super) fn refuse(&mut self, waiter: WaiterId, error: impl Into<Error>) {
        self.answer(waiter, Err(error.into()));
    }
}
