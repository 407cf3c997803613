//! The metadata service as one server in memory, for tests and simulations. Only consensus, the
//! disk and the network are replaced.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::{ClusterId, ErrorCode, InodeId, MetaId, NodeName, Result, codec};
use dfs_consensus::{Consensus, ConsensusError, ConsensusStatus, Leadership, RequiredIssues, StateMachine};
use dfs_namespace::NameHash;
use dfs_namespace::command::{Command, CommandKind, Outcome};
use dfs_namespace::state::State;
use dfs_namespace::store::{MemoryStore, Store};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::access::key_reports::KeyReports;
use super::assembly::{Parts, assemble};
use super::audit::asker;
use super::clock::Clock;
use super::dispatch;
use super::observed::MetaMachine;
use super::owner::Nodes;
use super::shared::{AppliedState, LongReads, Shared, StorageCaller};

const ME: MetaId = MetaId(1);

/// Without a secret key, so that every run stores names in the same order. As with a real key, two
/// clusters order them differently.
pub(super) struct PlainHash(pub(super) ClusterId);

impl NameHash for PlainHash {
    fn hash(&self, parent: InodeId, name: &[u8]) -> [u8; 16] {
        let mut hash = [0; 16];
        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.0.0).update(&parent.0.to_le_bytes()).update(name);
        hasher.finalize_xof().fill(&mut hash);
        hash
    }
}

/// Orders commands with a lock.
pub(super) struct SoloEngine {
    pub(super) machine: Arc<dyn StateMachine>,
    pub(super) leadership: watch::Sender<Leadership>,
    pub(super) confirmed: AtomicBool,
    /// The next command is applied when this is notified, and nobody gets its outcome. Later ones
    /// wait for it.
    pub(super) late: Mutex<Option<Arc<Notify>>>,
    lacks_room: AtomicBool,
    commit_time: Duration,
    index: Arc<Mutex<u64>>,
    /// Held by a command until it is applied.
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl SoloEngine {
    fn order(machine: &dyn StateMachine, index: &Mutex<u64>, command: &[u8]) -> Result<Vec<u8>, ConsensusError> {
        let mut index = index.lock();
        *index += 1;
        let outcomes = machine.apply(&[command], &index.to_le_bytes());
        Ok(outcomes.map_err(ConsensusError::Machine)?.remove(0))
    }

    fn check_leads(&self) -> Result<(), ConsensusError> {
        match *self.leadership.borrow() {
            Leadership { is_self: true, .. } => Ok(()),
            Leadership { leader, .. } => Err(ConsensusError::NotLeader { leader }),
        }
    }
}

#[async_trait]
impl Consensus for SoloEngine {
    async fn propose(&self, command: Vec<u8>, _: Duration) -> Result<Vec<u8>, ConsensusError> {
        if !self.commit_time.is_zero() {
            tokio::time::sleep(self.commit_time).await;
        }
        self.check_leads()?;
        let turn = Arc::clone(&self.turn).lock_owned().await;
        let late = self.late.lock().take();
        if let Some(late) = late {
            let (machine, index) = (Arc::clone(&self.machine), Arc::clone(&self.index));
            dfs_tasks::spawn(async move {
                let _turn = turn;
                late.notified().await;
                let _ = Self::order(machine.as_ref(), &index, &command);
            });
            return std::future::pending().await;
        }
        Self::order(self.machine.as_ref(), &self.index, &command)
    }

    async fn read_barrier(&self) -> Result<(), ConsensusError> {
        Ok(())
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }

    fn confirmed_within(&self, _: Duration) -> bool {
        self.confirmed.load(Ordering::Relaxed)
    }

    async fn handle(&self, _: MetaId, _: u8, _: &[u8]) -> Result<Vec<u8>> {
        Err(ErrorCode::NotSupported.into())
    }

    fn status(&self) -> ConsensusStatus {
        ConsensusStatus {
            leadership: *self.leadership.borrow(),
            ..ConsensusStatus::default()
        }
    }

    fn lacks_room(&self) -> bool {
        self.lacks_room.load(Ordering::Relaxed)
    }

    async fn shutdown(&self) {}
}

pub(super) const fn leading(term: u64) -> Leadership {
    Leadership {
        leader: Some(ME),
        term,
        is_self: true,
    }
}

/// What differs between the users of this module.
pub(super) struct Setup {
    pub(super) cluster: ClusterId,
    pub(super) members: BTreeMap<MetaId, SocketAddr>,
    pub(super) storage: Arc<dyn StorageCaller>,
    pub(super) commit_time: Duration,
    pub(super) nodes: Nodes,
    pub(super) long_reads: LongReads,
}

/// See the module. Its leases follow the clock of the runtime in which it was started.
#[derive(derive_more::Debug)]
#[debug("SoloService {{ .. }}")]
pub struct SoloService {
    pub(super) shared: Arc<Shared>,
    pub(super) engine: Arc<SoloEngine>,
    pub(super) tasks: TaskTracker,
    pub(super) shutdown: CancellationToken,
}

impl Drop for SoloService {
    fn drop(&mut self) {
        self.shutdown.cancel();
        self.tasks.close();
    }
}

impl SoloService {
    /// Storage nodes send it no heartbeats: the caller submits what happens to them. Each command
    /// takes `commit_time`.
    pub fn start(cluster: ClusterId, storage: Arc<dyn StorageCaller>, commit_time: Duration) -> Result<Self> {
        Self::with(Setup {
            cluster,
            members: BTreeMap::new(),
            storage,
            commit_time,
            nodes: Nodes::Scripted,
            long_reads: LongReads::InPlace,
        })
    }

    pub(super) fn with(setup: Setup) -> Result<Self> {
        let clock = Clock::simulated(tokio::time::Instant::now());
        let date = clock.command_time();
        let clock = Arc::new(clock.started_at(date));
        let state = Arc::new(AppliedState::open(
            Arc::new(MemoryStore::default()),
            PlainHash(setup.cluster),
            setup.cluster,
        )?);
        let machine = MetaMachine::new(
            Arc::clone(&state),
            Arc::clone(&clock),
            (dfs_consensus::Mode::Raft, setup.members),
            RequiredIssues::default(),
        );
        let (routing, routes) = (machine.routing(), Arc::clone(&machine.routes));
        let engine = Arc::new(SoloEngine {
            machine: Arc::new(machine),
            leadership: watch::Sender::new(leading(1)),
            confirmed: AtomicBool::new(true),
            late: Mutex::default(),
            lacks_room: AtomicBool::new(false),
            commit_time: setup.commit_time,
            index: Arc::default(),
            turn: Arc::default(),
        });
        let (tasks, shutdown) = (TaskTracker::new(), CancellationToken::new());
        let parts = Parts {
            cluster: setup.cluster,
            me: ME,
            clock,
            consensus: Arc::clone(&engine) as _,
            state,
            long_reads: setup.long_reads,
            routing,
            storage: setup.storage,
            damage: super::damage::Damage::default(),
            witness: None,
            routes,
            byzantine: None,
            credentials: None,
            key_reports: KeyReports::default(),
        };
        Ok(Self {
            shared: assemble(parts, setup.nodes, &tasks, &shutdown),
            engine,
            tasks,
            shutdown,
        })
    }

    pub async fn answer(&self, peer: NodeName, request: MetaRequest, time: Duration) -> MetaResponse {
        asker::answering(peer, dispatch::answer(&self.shared, peer, request, time)).await
    }

    /// Applies a command at once, whether this server leads or not.
    pub fn submit(&self, kind: CommandKind) -> Result<Outcome> {
        let time = self.shared.clock.command_time();
        let command = codec::encode(&Command { time, kind })?;
        codec::decode(&SoloEngine::order(
            self.engine.machine.as_ref(),
            &self.engine.index,
            &command,
        )?)
    }

    #[must_use]
    pub fn state(&self) -> &Arc<State<Arc<dyn Store>>> {
        &self.shared.state
    }

    /// From now on the server finds its disk nearly full.
    pub fn fill_disk(&self) {
        self.engine.lacks_room.store(true, Ordering::Relaxed);
    }

    /// Ends the term. What the leader has in memory is lost.
    pub fn depose(&self) {
        self.engine
            .leadership
            .send_modify(|now| (now.leader, now.is_self) = (None, false));
    }

    /// Begins the next term.
    pub fn elect(&self) {
        self.engine.leadership.send_modify(|now| *now = leading(now.term + 1));
    }
}

impl super::clock::Stopwatch for tokio::time::Instant {
    fn elapsed(&self) -> std::time::Duration {
        Self::elapsed(self)
    }
}
