//! A simulated storage node and its members of chains.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dfs_common::{ChainId, ChunkId, Epoch, Incarnation, RoutingTable, SessionId, StorageId};
use dfs_disk::SimDisk;
use dfs_replica::{Member, Ticket, WaiterId};
use dfs_storage::Lease;
use dfs_storage::copying::Copying;
use dfs_storage::member_store::Surroundings;
use dfs_storage::store::ChunkStore;

use crate::messages::Waiting;
use crate::schedule::Kind;

/// A node's member of one chain, and its callers.
pub(crate) struct Part {
    pub(crate) member: Member,
    pub(crate) next_waiter: u64,
    pub(crate) waiting: BTreeMap<WaiterId, Waiting>,
}

/// A chunk that is being copied to a syncing member.
#[derive(Debug)]
pub(crate) struct Copy {
    pub(crate) node: usize,
    pub(crate) incarnation: u64,
    pub(crate) chain: ChainId,
    pub(crate) ticket: Ticket,
    pub(crate) to: StorageId,
    pub(crate) epoch: Epoch,
    pub(crate) chunk: ChunkId,
    pub(crate) copying: Option<Copying>,
}

/// A storage node: one disk, and at most one process at a time.
pub(crate) struct Node {
    pub(crate) id: StorageId,
    pub(crate) disk: SimDisk,
    pub(crate) store: Option<ChunkStore>,
    pub(crate) incarnation: u64,
    pub(crate) paused_until_ms: u64,
    pub(crate) slow: (u64, u64),
    /// Its monotonic clock: the world's time and its own time at the last change, and its speed in
    /// thousandths.
    pub(crate) clock: (u64, u64, u64),
    pub(crate) lease: Lease,
    pub(crate) fault: Option<String>,
    pub(crate) chains: BTreeMap<ChainId, Part>,
    pub(crate) table: Arc<RoutingTable>,
    pub(crate) full: BTreeSet<StorageId>,
    pub(crate) rotten: BTreeSet<ChunkId>,
    pub(crate) fetching: bool,
    /// Chains whose unsynced data was lost in a power cut, with the incarnation that had it in
    /// memory.
    pub(crate) lossy: BTreeMap<ChainId, u64>,
    /// Disk mishaps that have not happened yet, with the number of earlier ones.
    pub(crate) due: Vec<(Kind, u64)>,
    /// A sync of its disk will fail or has failed, so the node may condemn its store.
    pub(crate) sync_fails: bool,
    /// How often its condemned store had to be kept, because others did not have its data yet.
    pub(crate) waits: u32,
}

/// The incarnation that the group sees. It is unique over all nodes.
pub(crate) const fn incarnation_of(at: usize, incarnation: u64) -> Incarnation {
    Incarnation(at as u64 * 1_000_000 + incarnation)
}

impl Node {
    /// A node whose disk is empty and whose process has not been started.
    pub(crate) fn new(at: usize) -> Self {
        Self {
            id: StorageId(at as u32 + 1),
            disk: SimDisk::new(),
            store: None,
            incarnation: 0,
            paused_until_ms: 0,
            slow: (0, 0),
            clock: (0, 77 * (at as u64 + 1), 1_000),
            lease: Lease::new(),
            fault: None,
            chains: BTreeMap::new(),
            table: Arc::default(),
            full: BTreeSet::new(),
            rotten: BTreeSet::new(),
            fetching: false,
            lossy: BTreeMap::new(),
            sync_fails: false,
            waits: 0,
            due: Vec::new(),
        }
    }

    pub(crate) fn clock_ms(&self, now: u64) -> u64 {
        self.clock.1 + (now - self.clock.0) * self.clock.2 / 1_000
    }

    /// Puts its clock forward, and sets the clock's speed in thousandths.
    pub(crate) fn change_clock(&mut self, now: u64, jump_ms: u64, speed: u64) {
        self.clock = (now, self.clock_ms(now) + jump_ms, speed);
    }

    pub(crate) const fn is_up(&self) -> bool {
        self.store.is_some()
    }
}

impl Surroundings for Node {
    /// Sessions are not simulated.
    fn admits(&self, _: SessionId) -> bool {
        true
    }

    fn is_full(&self, member: StorageId) -> bool {
        self.full.contains(&member)
    }

    fn may_copy(&self) -> bool {
        true
    }
}
