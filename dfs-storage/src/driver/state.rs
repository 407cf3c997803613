//! What one process of a storage node knows, and when it may serve.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use dfs_common::{ChainId, ChunkId, Error, ErrorCode, Incarnation, RoutingTable, StorageId};
use parking_lot::{Mutex, RwLock};

use super::chain::Chain;
use super::lease::Lease;
use super::sessions::Sessions;
use super::shell::Shell;
use crate::store::ChunkStore;

/// The driver of one process. `C` is its shell's [`Shell::Caller`].
#[derive(Debug)]
pub struct Driver<C> {
    pub(super) id: StorageId,
    pub(super) incarnation: Incarnation,
    pub(super) store: ChunkStore,
    pub(crate) lease: Lease,
    pub(crate) sessions: Sessions,
    pub(super) chains: RwLock<BTreeMap<ChainId, Arc<Chain<C>>>>,
    pub(super) table: RwLock<Arc<RoutingTable>>,
    /// Locked while a routing table takes effect, so that tables are applied in order.
    pub(super) configuring: Mutex<()>,
    /// Nodes that should get no more data, according to the metadata group.
    pub(super) full: RwLock<BTreeSet<StorageId>>,
    /// When the last heartbeat was sent that a leader answered or, if there was none, when this
    /// process began.
    pub(super) answered_ms: AtomicU64,
    fault: Mutex<Option<String>>,
}

impl<C> Driver<C> {
    /// A process that starts at `now_ms`, without a lease and without a role in any chain.
    #[must_use]
    pub fn new(id: StorageId, incarnation: Incarnation, store: ChunkStore, now_ms: u64) -> Self {
        Self {
            id,
            incarnation,
            store,
            lease: Lease::default(),
            sessions: Sessions::default(),
            chains: RwLock::default(),
            table: RwLock::default(),
            configuring: Mutex::new(()),
            full: RwLock::default(),
            answered_ms: AtomicU64::new(now_ms),
            fault: Mutex::new(None),
        }
    }

    pub const fn store(&self) -> &ChunkStore {
        &self.store
    }

    pub fn routing(&self) -> Arc<RoutingTable> {
        Arc::clone(&self.table.read())
    }

    pub fn chain(&self, id: ChainId) -> Option<Arc<Chain<C>>> {
        self.chains.read().get(&id).cloned()
    }

    /// Every chain that this process has been a member of.
    pub fn chains(&self) -> Vec<Arc<Chain<C>>> {
        self.chains.read().values().cloned().collect()
    }

    /// Whether the node may serve clients.
    pub fn has_lease(&self, now_ms: u64) -> bool {
        self.lease.is_good_at(now_ms) && !self.has_fault()
    }

    /// Whether a fault has been noticed. Unlike [`Self::current_fault`], it does not ask the store.
    pub fn has_fault(&self) -> bool {
        self.fault.lock().is_some()
    }

    /// The node's fault, if it has one.
    pub fn current_fault(&self, shell: &impl Shell) -> Option<String> {
        if let Some(reason) = self.store.fault() {
            self.set_fault(shell, &reason);
        }
        self.fault.lock().clone()
    }

    /// Makes this node stop acknowledging for good. The next heartbeat reports the reason.
    pub(crate) fn set_fault(&self, shell: &impl Shell, reason: &str) {
        let mut fault = self.fault.lock();
        if fault.is_none() {
            tracing::error!(
                reason,
                "this node no longer acknowledges requests: check its disk, then restart it to rebuild from its peers"
            );
            *fault = Some(reason.to_owned());
            shell.beat_now();
            shell.failed(reason);
        }
    }
}

/// Passes on a failed read if it shows damage. Other errors say nothing about the stored bytes.
pub(super) fn note_damage(shell: &impl Shell, chunk: ChunkId, error: &Error) {
    if error.code == ErrorCode::Corrupt {
        shell.damaged(chunk, error);
    }
}
