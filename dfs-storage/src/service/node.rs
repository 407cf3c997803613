//! The state that all parts of a storage server share.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::wire::Lane;
use dfs_common::wire::storage::{DamageOutcome, FoundBy, StorageRequest, StorageResponse};
use dfs_common::{
    ChainId, ChunkId, Error, ErrorCode, Incarnation, MemberState, Result, RoutingTable, SessionId, StorageId,
};
use parking_lot::{Mutex, RwLock};
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use super::aside::AsideSlot;
use super::budget::Budget;
use super::capabilities::Capabilities;
use super::chain::Chain;
use super::damage::DamageTable;
use super::lease::Lease;
use super::network::NodeNetwork;
use super::refusals::Refusals;
use super::scrub::Scrub;
use super::sessions::Sessions;
use super::signs::{Meter, Neighbours};
use super::syncer::Syncer;
use crate::member_store::Surroundings;
use crate::store::{ChunkStore, RecoveryReport};
use dfs_replica::within_ms;

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) id: StorageId,
    pub(crate) incarnation: Incarnation,
    pub(crate) advertised: SocketAddr,
    pub(crate) store: ChunkStore,
    pub(crate) network: NodeNetwork,
    pub(crate) syncer: Syncer,
    pub(crate) runtime: Handle,
    pub(crate) lease: Lease,
    pub(crate) chains: RwLock<BTreeMap<ChainId, Arc<Chain>>>,
    pub(crate) table: watch::Sender<Arc<RoutingTable>>,
    /// Notified when a request names an epoch that this node does not know yet.
    pub(crate) refresh: Notify,
    pub(crate) fault: Mutex<Option<String>>,
    /// Cancelled with the first fault.
    pub(crate) failed: CancellationToken,
    /// Nodes that should get no more data, according to the metadata group.
    pub(crate) full: RwLock<BTreeSet<StorageId>>,
    pub(crate) sessions: Sessions,
    pub(crate) capabilities: Capabilities,
    pub(crate) refusals: Refusals,
    /// Measures how quick the disk is.
    pub(crate) syncs: Arc<Meter>,
    pub(crate) writes: Meter,
    pub(crate) neighbours: Mutex<Neighbours>,
    /// Limits how fast this node copies to others.
    pub(crate) budget: Mutex<Budget>,
    /// Notified when the next heartbeat must be sent at once.
    pub(crate) beat_now: Notify,
    /// What is damaged on this disk.
    pub(crate) damage: DamageTable,
    pub(crate) scrub: Scrub,
    /// The condemned store that was set aside, if any.
    pub(crate) aside: AsideSlot,
    /// Cancelled when an administrator wants the store reopened although it has a fault.
    pub(crate) trusted: CancellationToken,
    pub(crate) stopping: CancellationToken,
    /// Locked while a routing table takes effect, so that tables are applied in order.
    pub(crate) configuring: Mutex<()>,
}

impl Node {
    pub(crate) fn routing(&self) -> Arc<RoutingTable> {
        self.table.borrow().clone()
    }

    pub(crate) fn has_lease(&self, now_ms: u64) -> bool {
        self.lease.is_good_at(now_ms) && self.fault.lock().is_none()
    }

    pub(crate) fn chain(&self, id: ChainId) -> Option<Arc<Chain>> {
        self.chains.read().get(&id).cloned()
    }

    /// Makes this node stop acknowledging for good. The next heartbeat reports the reason.
    pub(crate) fn set_fault(&self, reason: &str) {
        let mut fault = self.fault.lock();
        if fault.is_none() {
            tracing::error!(
                reason,
                "this node no longer acknowledges requests: check its disk, then restart it to rebuild from its peers"
            );
            *fault = Some(reason.to_owned());
            self.beat_now.notify_one();
            self.failed.cancel();
        }
    }

    /// The node's fault, if it has one.
    pub(crate) fn current_fault(&self) -> Option<String> {
        if let Some(reason) = self.store.fault() {
            self.set_fault(&reason);
        }
        self.fault.lock().clone()
    }

    /// Records a chunk whose stored bytes do not match their checksum, so that it is mended.
    /// Ignores all other errors.
    pub(crate) fn note_damage(&self, chunk: ChunkId, found_by: FoundBy, error: &Error) {
        if error.code == ErrorCode::Corrupt
            && self
                .damage
                .note(self.store.chain_of(chunk), chunk, found_by, error.detail.clone())
        {
            tracing::error!(%chunk, %error, "damaged on this disk");
        }
    }

    /// Sends a request to another member and waits as long as such a request may take.
    pub(crate) async fn ask(&self, to: StorageId, request: &StorageRequest, payload: Bytes) -> Result<StorageResponse> {
        let within = Duration::from_millis(within_ms(request));
        self.ask_within(to, request, payload, within).await
    }

    pub(crate) async fn ask_within(
        &self,
        to: StorageId,
        request: &StorageRequest,
        payload: Bytes,
        within: Duration,
    ) -> Result<StorageResponse> {
        let (table, payload) = (self.routing(), [payload]);
        let answer = self.network.storage(&table, to, Lane::Bulk, request, &payload, within);
        answer.await.map(|(response, _)| response)
    }

    /// Records the damage that was found when the store was opened.
    pub(crate) fn note_recovery(&self, report: &RecoveryReport) {
        for what in &report.rebuilt {
            tracing::error!(what, "damaged on this disk");
            self.damage
                .note_structure(FoundBy::Start, what.clone(), DamageOutcome::Rebuilt);
        }
        for rot in &report.rot {
            match rot.chunk {
                Some(chunk) => {
                    let chain = self.store.chain_of(chunk);
                    self.damage.note(chain, chunk, FoundBy::Start, rot.to_string());
                }
                None => self
                    .damage
                    .note_structure(FoundBy::Start, rot.to_string(), DamageOutcome::Open),
            }
        }
    }

    /// Whether this process serves in every chain that it belongs to, so that it has everything
    /// that the others have.
    pub(crate) fn serves_everywhere(&self) -> bool {
        let table = self.routing();
        table
            .nodes
            .get(&self.id)
            .is_some_and(|info| info.incarnation == self.incarnation && info.alive)
            && table
                .chains
                .values()
                .filter_map(|chain| chain.state_of(self.id))
                .all(|state| state == MemberState::Serving)
    }
}

impl Surroundings for Node {
    fn admits(&self, session: SessionId) -> bool {
        self.sessions.admits(session)
    }

    fn is_full(&self, member: StorageId) -> bool {
        self.full.read().contains(&member)
    }

    fn may_copy(&self) -> bool {
        self.budget.lock().may_copy(self.lease.now_ms())
    }
}
