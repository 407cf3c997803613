//! The state that all parts of a storage server share.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::wire::Lane;
use dfs_common::wire::storage::{DamageOutcome, FoundBy, StorageRequest, StorageResponse};
use dfs_common::{
    ChainId, ChunkId, Epoch, Error, ErrorCode, Incarnation, MemberState, Result, RoutingTable, StorageId,
};
use dfs_net::Urgency;
use dfs_replica::{Answer, Input, WaiterId};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot, watch};
use tokio_util::sync::CancellationToken;

use super::aside::AsideSlot;
use super::budget::Budget;
use super::capabilities::Capabilities;
use super::clock::Clock;
use super::damage::DamageTable;
use super::network::NodeNetwork;
use super::refusals::Refusals;
use super::request_error::RequestError;
use super::scrub::Scrub;
use super::signs::{Meter, Neighbours};
use super::syncer::Syncer;
use crate::driver::{self, Driver};
use crate::store::{ChunkStore, RecoveryReport};

/// A task that waits for a member's answer.
pub(crate) type Caller = oneshot::Sender<Result<Answer>>;

pub(crate) type Chain = driver::Chain<Caller>;

/// Makes the chain forget a caller that has timed out or was cancelled.
struct WaitGuard<'a>(&'a Chain, WaiterId);

impl Drop for WaitGuard<'_> {
    fn drop(&mut self) {
        self.0.abandon(self.1);
    }
}

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) id: StorageId,
    pub(crate) incarnation: Incarnation,
    pub(crate) advertised: Mutex<SocketAddr>,
    pub(crate) store: ChunkStore,
    pub(crate) network: NodeNetwork,
    pub(crate) syncer: Syncer,
    pub(crate) runtime: Handle,
    pub(crate) clock: Clock,
    pub(crate) driver: Driver<Caller>,
    /// Changes with the routing table, and again when the chains have their new configurations.
    pub(crate) reconfigured: watch::Sender<()>,
    /// Notified when a request names an epoch that this node does not know yet.
    pub(crate) refresh: Notify,
    /// Cancelled with the first fault.
    pub(crate) failed: CancellationToken,
    pub(crate) capabilities: Capabilities,
    pub(crate) refusals: Refusals,
    /// The chunks that the resync of a chain in one epoch may replace.
    pub(crate) outdated: Mutex<BTreeMap<(ChainId, Epoch), BTreeSet<ChunkId>>>,
    /// The chunks on which a reader has outvoted this node, until they are repaired.
    pub(crate) rechecked: Mutex<BTreeSet<ChunkId>>,
    /// Such a repair has up to a whole chunk in memory.
    pub(crate) repair_turn: tokio::sync::Mutex<()>,
    /// Measures how quick the disk is.
    pub(crate) syncs: Arc<Meter>,
    pub(crate) writes: Meter,
    pub(crate) neighbours: Mutex<Neighbours>,
    /// Limits how fast this node copies to others.
    pub(crate) budget: Mutex<Budget>,
    /// Notified when the next heartbeat must be sent at once.
    pub(crate) beat_now: Notify,
    /// Notified when a member may need ticks.
    pub(crate) stirred: Notify,
    /// What is damaged on this disk.
    pub(crate) damage: DamageTable,
    pub(crate) scrub: Scrub,
    /// The condemned store that was set aside, if any.
    pub(crate) aside: AsideSlot,
    /// Cancelled when an administrator wants the store reopened although it has a fault.
    pub(crate) trusted: CancellationToken,
    pub(crate) stopping: CancellationToken,
}

impl Node {
    pub(crate) fn routing(&self) -> Arc<RoutingTable> {
        self.driver.routing()
    }

    /// Sleeps for this long. Returns `false` at once when the server stops.
    pub(super) async fn is_running_after(&self, pause: Duration) -> bool {
        let sleep = tokio::time::sleep(pause);
        self.stopping.run_until_cancelled(sleep).await.is_some()
    }

    /// Whether the node may serve clients now.
    pub(crate) fn has_lease(&self) -> bool {
        self.driver.has_lease(self.clock.now_ms())
    }

    /// The node's fault, if it has one.
    pub(crate) fn current_fault(self: &Arc<Self>) -> Option<String> {
        self.driver.current_fault(self)
    }

    /// Passes a request to this node's member of a chain and waits for its answer.
    pub(crate) async fn ask_member<I: Into<Option<Input>>>(
        self: &Arc<Self>,
        chain: &Arc<Chain>,
        deadline: Duration,
        input: impl FnOnce(WaiterId) -> I,
    ) -> Result<Answer> {
        let (caller, mut answer) = oneshot::channel();
        let _waiting = WaitGuard(chain, self.driver.ask(self, chain, caller, input)?);
        if !chain.is_quiet() {
            self.stirred.notify_one();
        }
        if let Ok(answer) = answer.try_recv() {
            return answer;
        }
        match tokio::time::timeout(deadline, answer).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(RequestError::Replaced(chain.id()).into()),
            Err(_) => Err(RequestError::TimedOut {
                chain: chain.id(),
                deadline_ms: deadline.as_millis(),
            }
            .into()),
        }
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

    /// Sends a request to another member.
    pub(crate) async fn ask_within(
        &self,
        to: StorageId,
        request: &StorageRequest,
        payload: Bytes,
        within: Duration,
    ) -> Result<StorageResponse> {
        self.ask_with((to, Urgency::Awaited), request, payload, within).await
    }

    pub(crate) async fn ask_with(
        &self,
        (to, urgency): (StorageId, Urgency),
        request: &StorageRequest,
        payload: Bytes,
        within: Duration,
    ) -> Result<StorageResponse> {
        self.store.check_index()?;
        let (table, payload) = (self.routing(), [payload]);
        let answer = self
            .network
            .send(&table, to, (Lane::Bulk, urgency), request, &payload, within);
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
