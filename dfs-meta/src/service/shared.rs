//! What all requests and background tasks of this server share.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use dfs_chain::Usage;
use dfs_common::wire::byzantine::OutvotedReport;
use dfs_common::wire::meta::{MetaResponse, Notices, UpdateId};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{
    AccessEpoch, ClusterId, Error, Incarnation, MetaId, NodeName, Result, RoutingTable, StorageId, codec,
};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};

use super::access::expiring::ExpiringNames;
use super::access::key_reports::KeyReports;
use super::ask::Ask;
use super::audit::asker;
use super::audit::denials::Denials;
use super::audit::opens::Opens;
use super::audit::witness::Witness;
use super::byzantine::Byzantine;
use super::clock::Clock;
use super::cluster::reports::Reports;
use super::grants::deadlocks::Waits;
use super::grants::leases::TermLeases;
use super::grants::lock_queue::LockQueue;
use super::grants::silences::Silences;
use super::request_error::RequestError;
use dfs_consensus::Consensus;
use dfs_namespace::command::{Command, CommandKind, Outcome};
use dfs_namespace::state::State;
use dfs_namespace::store::Store;

/// In Byzantine mode, the command of a request waits this long for two other servers.
const ENDORSED_WITHIN: Duration = Duration::from_millis(150);

/// The applied state, whichever store is below. Its methods may block on a read from the disk.
pub(super) type AppliedState = State<Arc<dyn Store>>;

/// Where the reads run that may take long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LongReads {
    OnOtherThreads,
    /// Other threads would make a simulation depend on the operating system.
    InPlace,
}

/// Calls to storage nodes.
#[async_trait]
pub trait StorageCaller: Send + Sync + 'static {
    async fn call(
        &self,
        node: StorageId,
        address: SocketAddr,
        request: &StorageRequest,
        deadline: Duration,
    ) -> Result<StorageResponse>;

    /// Why this server has just refused a connection of that one.
    fn refusal_of(&self, _server: NodeName, _address: SocketAddr) -> Option<String> {
        None
    }

    /// The protocol of this server's connection to that one, if it has one.
    fn protocol_of(&self, _server: NodeName, _address: SocketAddr) -> Option<u32> {
        None
    }

    /// Returns when that process is certainly dead. Usually it never returns.
    async fn death(&self, node: StorageId, address: SocketAddr, incarnation: Incarnation);
}

pub(super) struct Shared {
    pub(super) cluster: ClusterId,
    pub(super) me: MetaId,
    pub(super) clock: Arc<Clock>,
    pub(super) consensus: Arc<dyn Consensus>,
    pub(super) state: Arc<AppliedState>,
    pub(super) long_reads: LongReads,
    /// The routing table as last applied here, with the addresses of the metadata servers.
    pub(super) routing: watch::Receiver<Arc<RoutingTable>>,
    pub(super) usage: watch::Receiver<Usage>,
    pub(super) routes: Arc<super::cluster::routes::Routes>,
    /// Where this server has `meta.key`.
    pub(super) credentials: Option<std::path::PathBuf>,
    pub(super) caching: TermLeases,
    /// One pause at a time.
    pub(super) snapshot_turn: tokio::sync::Mutex<()>,
    pub(super) silences: Silences,
    pub(super) denials: Denials,
    pub(super) opens: Opens,
    pub(super) reports: Mutex<Reports>,
    pub(super) speakers: Mutex<super::cluster::speakers::Speakers>,
    /// The server of each role that was last allowed to restart, and when.
    pub(super) turns: Mutex<BTreeMap<dfs_common::Role, (NodeName, tokio::time::Instant)>>,
    pub(super) expiring: Mutex<ExpiringNames>,
    /// As of that access epoch. Every keep-alive needs them.
    pub(super) notices: Mutex<Option<(AccessEpoch, Notices)>>,
    /// `None`: this server has no key, in tests.
    pub(super) witness: Option<Arc<Witness>>,
    pub(super) key_reports: Mutex<KeyReports>,
    pub(super) lock_waits: Mutex<Waits>,
    pub(super) lock_queue: Mutex<LockQueue>,
    pub(super) owner: mpsc::Sender<Ask>,
    pub(super) storage: Arc<dyn StorageCaller>,
    pub(super) damage: super::damage::Damage,
    pub(super) transactions: Mutex<super::grants::transactions::Transactions>,
    pub(super) locks_freed: tokio::sync::Notify,
    pub(super) gateways: Mutex<super::access::buckets::Gateways>,
    /// `None`: Raft orders the commands.
    pub(super) byzantine: Option<Arc<Byzantine>>,
    pub(super) purges: Mutex<super::purges::Purges>,
    /// The last revision of the keys that a key server has waited for, and since when.
    pub(super) key_announced: Mutex<(dfs_common::KeyRevision, u64)>,
    /// Somebody waits for the room of removed files.
    pub(super) purge_now: tokio::sync::Notify,
    /// What mounts have reported as lost, and until when it is shown.
    pub(super) losses: Mutex<BTreeMap<NodeName, (u64, String)>>,
    /// What this leader found at its last look, for metrics.
    pub(super) findings: Mutex<Option<Vec<dfs_health::Finding>>>,
    /// The last report about each storage node that a reader has outvoted.
    pub(super) outvoted: Mutex<BTreeMap<StorageId, OutvotedReport>>,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared").field("me", &self.me).finish_non_exhaustive()
    }
}

impl Shared {
    pub(super) fn leads(&self) -> bool {
        self.consensus.leadership().borrow().is_self
    }

    /// The group's time, in seconds since 1970.
    pub(super) fn now_s(&self) -> u64 {
        u64::try_from(self.clock.command_time().nanos / 1_000_000_000).unwrap_or(0)
    }

    /// Until the upgrade is finalized, refuses with the code that a server of protocol 36 gives.
    pub(super) fn check_inline_files(&self) -> Result<()> {
        if self.state.protocol()? < 37 {
            return Err(RequestError::EarlyInline.into());
        }
        Ok(())
    }

    /// The same for requests that need the indexes, which finalizing the upgrade builds.
    pub(super) fn check_indexes(&self) -> Result<()> {
        if !self.state.has_indexes()? {
            return Err(RequestError::NoIndexes.into());
        }
        Ok(())
    }

    /// Refuses a request that takes room while the disk is nearly full. It must happen before the
    /// proposal: a committed command cannot be refused.
    pub(super) fn check_room(&self) -> Result<()> {
        if self.consensus.lacks_room() {
            return Err(RequestError::DiskFull(self.me).into());
        }
        Ok(())
    }

    pub(super) fn notices(&self) -> Result<Notices> {
        let (_, _, epoch, _) = self.state.sessions_version();
        let mut known = self.notices.lock();
        if let Some((_, notices)) = known.as_ref().filter(|(of, _)| *of == epoch) {
            return Ok(notices.clone());
        }
        let notices = self.state.notices()?;
        *known = Some((epoch, notices.clone()));
        Ok(notices)
    }

    /// Proposes a command and returns its outcome.
    pub(super) async fn propose(&self, kind: CommandKind, deadline: Duration) -> Result<Outcome> {
        let command = Command {
            time: self.clock.command_time(),
            kind: asker::signed(kind),
        };
        let until = tokio::time::Instant::now() + deadline;
        let mut left = deadline;
        loop {
            let outcome = match &self.byzantine {
                None => self.consensus.propose(codec::encode(&command)?, left).await?,
                // The block has the time. A client asks again if the servers have come to different
                // commands.
                Some(byzantine) => {
                    let patience = if asker::asker().is_some() {
                        ENDORSED_WITHIN
                    } else {
                        left
                    };
                    byzantine
                        .engine
                        .endorse(codec::encode(&command.kind)?, patience, left)
                        .await?
                }
            };
            let outcome = codec::decode(&outcome)?;
            if outcome == Outcome::Frozen {
                return Err(RequestError::Frozen.into());
            }
            if !matches!(outcome, Outcome::Paused) {
                return Ok(outcome);
            }
            left = until.duration_since(tokio::time::Instant::now());
        }
    }

    /// In Byzantine mode, waits until the commands that this server has given up are applied or
    /// void.
    pub(super) async fn settle(&self) {
        if let Some(byzantine) = &self.byzantine {
            byzantine.engine.settle().await;
        }
    }

    /// A secret for the command of a request.
    pub(super) fn secret(&self, request: UpdateId) -> Result<[u8; 32]> {
        match &self.byzantine {
            Some(byzantine) => Ok(byzantine.secret(request)),
            None => Ok(dfs_crypto::key::fresh_secret()?),
        }
    }

    /// Proposes an administrator's command, which is done or refused with a reason.
    pub(super) async fn administer(&self, command: CommandKind, time: Duration) -> Result<MetaResponse> {
        match self.propose(command, time).await? {
            Outcome::Administered(done) => done.map(|()| MetaResponse::Administered),
            other => Err(unexpected(&other)),
        }
    }

    /// Makes rows and records describe events from here on. It must precede the first session.
    pub(super) async fn begin_events(&self, time: Duration) -> Result<()> {
        if !self.state.has_events()? {
            self.administer(CommandKind::BeginEvents, time).await?;
        }
        Ok(())
    }

    /// Sends a request to the owner of the leader's soft state. Returns `NotLeader` if this server
    /// does not lead.
    pub(super) async fn ask<T>(&self, ask: impl FnOnce(oneshot::Sender<T>) -> Ask) -> Result<T> {
        let (reply, answer) = oneshot::channel();
        self.owner.try_send(ask(reply)).map_err(|e| match e {
            mpsc::error::TrySendError::Full(_) => RequestError::TooManyWait.into(),
            mpsc::error::TrySendError::Closed(_) => not_leader(),
        })?;
        answer.await.map_err(|_| not_leader())
    }

    /// Runs a read that may block on the disk, on a thread that may block.
    pub(super) async fn blocking<T: Send + 'static, E: Into<Error>>(
        &self,
        what: impl FnOnce(&AppliedState) -> Result<T, E> + Send + 'static,
    ) -> Result<T> {
        if self.long_reads == LongReads::InPlace {
            return what(&self.state).map_err(Into::into);
        }
        let state = Arc::clone(&self.state);
        dfs_tasks::spawn_blocking(move || what(&state).map_err(Into::into))
            .await
            .map_err(RequestError::CutOff)?
    }
}

pub(super) fn not_leader() -> Error {
    RequestError::NotLeader.into()
}

pub(super) fn unexpected(outcome: &Outcome) -> Error {
    RequestError::OtherOutcome(outcome).into()
}

impl Shared {
    /// Succeeds if a quorum has confirmed this leader so lately that no other can have been
    /// elected. Between far servers no answer is that fresh, so the quorum is asked.
    pub(super) async fn confirm_leadership(&self) -> Result<()> {
        let is_far = self.routing.borrow().timing.granted_ms > 0;
        let within = Duration::from_millis(dfs_common::timing::LEADER_CONFIRMED_MS);
        if self.consensus.confirmed_within(within) || (is_far && self.consensus.read_barrier().await.is_ok()) {
            return Ok(());
        }
        Err(super::request_error::RequestError::Unconfirmed.into())
    }
}
