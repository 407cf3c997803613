//! A simulated storage node: a disk, a clock, and the driver of its present process.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use dfs_common::{ChainId, ChunkId, Incarnation, StorageId};
use dfs_disk::SimDisk;
use dfs_storage::driver::{Chain, Driver};
use dfs_storage::store::ChunkStore;

use crate::messages::Waiting;
use crate::schedule::Kind;

/// A storage node: one disk, and at most one process at a time.
pub(crate) struct Node {
    pub(crate) id: StorageId,
    pub(crate) disk: SimDisk,
    /// `None` while the node is down.
    pub(crate) driver: Option<Rc<Driver<Waiting>>>,
    pub(crate) incarnation: u64,
    pub(crate) paused_until_ms: u64,
    pub(crate) slow: (u64, u64),
    /// Its monotonic clock: the world's time and its own time at the last change, and its speed in
    /// thousandths.
    pub(crate) clock: (u64, u64, u64),
    /// Its present process has noticed a fault or, while it is down, its last one had.
    pub(crate) has_failed: bool,
    pub(crate) rotten: BTreeSet<ChunkId>,
    pub(crate) fetching: bool,
    /// Chains whose unsynced data was lost in a power cut, with the incarnation that had it in
    /// memory.
    pub(crate) lossy: BTreeMap<ChainId, u64>,
    /// Disk mishaps that have not happened yet, with the number of earlier ones.
    pub(crate) due: Vec<(Kind, u64)>,
    /// A sync of its disk will fail or has failed, so the node may condemn its store.
    pub(crate) sync_fails: bool,
    /// Its disk may have lost or changed data unnoticed.
    pub(crate) is_spoiled: bool,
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
            driver: None,
            incarnation: 0,
            paused_until_ms: 0,
            slow: (0, 0),
            clock: (0, 77 * (at as u64 + 1), 1_000),
            has_failed: false,
            rotten: BTreeSet::new(),
            fetching: false,
            lossy: BTreeMap::new(),
            sync_fails: false,
            is_spoiled: false,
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
        self.driver.is_some()
    }

    pub(crate) fn store(&self) -> Option<&ChunkStore> {
        self.driver.as_deref().map(Driver::store)
    }

    pub(crate) fn chain(&self, id: ChainId) -> Option<Arc<Chain<Waiting>>> {
        self.driver.as_ref()?.chain(id)
    }
}
