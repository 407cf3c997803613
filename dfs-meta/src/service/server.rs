//! Starts and stops a metadata server.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_common::config::{CipherLibrary, ClusterConfig};
use dfs_common::wire::PROTOCOL_VERSION;
use dfs_common::wire::byzantine::MEMBERS;
use dfs_common::wire::meta::MetaDamage;
use dfs_common::{ClusterId, MetaId, NodeName, Role};
use dfs_crypto::{Credentials, MetaKey, RecordSealer, Signer};
use dfs_metrics::Readings;
use dfs_net::{BoxFuture, Endpoint, GroupLeader};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{error, info, warn};

use super::access::key_reports::KeyReports;
use super::assembly::{Parts, assemble};
use super::byzantine::Byzantine;
use super::checkpoint::checkpoint;
use super::clock::Clock;
use super::cluster::metrics;
use super::damage::Damage;
use super::data_directory::DataDirectory;
use super::error::{StartError, Stopped};
use super::observed::MetaMachine;
use super::owner::Nodes;
use super::sealing::{Names, Sealer};
use super::shared::{AppliedState, LongReads};

use super::audit::witness::Witness;
use super::shared::Shared;
use super::tasks::history::KeepHistory;
use super::wire::{Requests, ToStorage};
use crate::store::{SledStore, WriteBack};
use dfs_consensus::clocks::Clocks;
use dfs_consensus::room::Room;
use dfs_consensus::{
    BetweenServers, ByzantineConsensus, Consensus, ConsensusError, Mode, RaftConsensus, RaftOptions, RequiredIssues,
    ServiceReport, StateMachine, reset_for_rebuild,
};
use dfs_namespace::store::StoreError;

/// The applied state. A commit returns when it is in memory; sled receives it a moment later.
type MetaStore = WriteBack<SledStore>;

/// Options of a metadata server.
#[derive(Clone, Debug)]
pub struct MetaOptions {
    /// Members of the group.
    pub config: ClusterConfig,
    /// Directory with this server's certificate, key and `meta.key`.
    pub credentials: PathBuf,
    /// Data directory.
    pub data: PathBuf,
    /// Local address to bind.
    pub listen: SocketAddr,
    /// Most entries between two snapshots; `None` for the default.
    pub snapshot_every: Option<u64>,
}

/// File in the credentials' directory with the key that seals metadata at rest.
pub(super) const META_KEY_FILE: &str = "meta.key";

/// How often the engine is started. Before each further attempt, the state or log that it could not
/// use is removed.
const START_ATTEMPTS: usize = 3;

/// A snapshot contains the whole state. With fewer commands between two snapshots, the server would
/// write little else.
const MIN_SNAPSHOT_EVERY: u64 = 100;

/// sled's own threads release its files a moment after it is dropped.
const SLED_RELEASE: Duration = Duration::from_millis(300);

/// How often a server checks whether its consensus engine has stopped.
const WATCH_EVERY: Duration = Duration::from_millis(500);

/// How often a server measures its disk.
const LOOK_AT_ROOM_EVERY: Duration = Duration::from_millis(250);

/// Time that requests and tasks have to end at shutdown.
const STOP_WAIT: Duration = Duration::from_secs(3);

/// A running metadata server.
#[derive(Debug)]
pub struct MetaServer {
    me: MetaId,
    endpoint: Endpoint,
    store: Arc<MetaStore>,
    shared: Arc<Shared>,
    room: Arc<Room>,
    tasks: TaskTracker,
    stop: CancellationToken,
    // Last, so that no other process can lock the directory before everything in it is closed.
    data: Arc<DataDirectory>,
}

impl MetaServer {
    /// Opens the data directory, joins the group and serves.
    ///
    /// # Errors
    /// One line that names the fault in the directory, the credentials or the port.
    pub fn start(options: MetaOptions) -> BoxFuture<'static, dfs_common::Result<Self>> {
        Box::pin(async { Ok(start(options).await?) })
    }

    /// The address on which it listens.
    #[must_use]
    pub fn local_address(&self) -> SocketAddr {
        self.endpoint.local_address()
    }

    /// Whether this server leads and has applied every acknowledged command.
    #[must_use]
    pub fn leads(&self) -> bool {
        self.shared.leads()
    }

    /// Reads what this server knows about itself and its cluster, until it is closed.
    pub fn readings(&self) -> impl Fn(&mut Readings) + Send + Sync + use<> {
        let shared = Arc::downgrade(&self.shared);
        move |readings| {
            if let Some(shared) = shared.upgrade() {
                metrics::read(&shared, readings);
            }
        }
    }

    /// Serves until `shutdown`, then closes everything in order.
    ///
    /// # Errors
    /// If the server stopped by itself because its disk or its state failed.
    pub async fn run_until(self, shutdown: CancellationToken) -> dfs_common::Result<()> {
        let failed = async {
            let mut is_finalized = false;
            loop {
                is_finalized = is_finalized || self.follow_finalizing().await;
                dfs_tasks::beat::pause(WATCH_EVERY).await;
                if let Some(why) = self.shared.consensus.status().stopped {
                    return why;
                }
            }
        };
        let failure = tokio::select! {
            () = shutdown.cancelled() => None,
            why = failed => Some(why),
        };
        if let Some(why) = &failure {
            error!(why, "the metadata server stops");
        }
        let stopping_since = Instant::now();
        let is_written = self.close().await;
        if is_written && failure.is_none() {
            checkpoint(Arc::clone(&self.store), Arc::clone(&self.data), stopping_since).await;
        }
        info!(me = %self.me, "the metadata server is closed");
        failure.map_or(Ok(()), |why| Err(Stopped { me: self.me, why }.into()))
    }

    /// Shuts out the release before, if the cluster has this program's protocol.
    async fn follow_finalizing(&self) -> bool {
        if !self.shared.state.protocol().is_ok_and(|it| it >= PROTOCOL_VERSION) {
            return false;
        }
        self.endpoint.require_protocol(PROTOCOL_VERSION);
        self.store.below().finalize();
        let data = Arc::clone(&self.data);
        // A disk that fails is noticed by the log.
        matches!(dfs_tasks::spawn_blocking(move || data.finalize()).await, Ok(Ok(())))
    }

    /// Returns whether the applied state is written out.
    async fn close(&self) -> bool {
        self.room.close();
        self.stop.cancel();
        self.tasks.close();
        if tokio::time::timeout(STOP_WAIT, self.tasks.wait()).await.is_err() {
            warn!("requests were still under way at shutdown");
        }
        self.shared.consensus.shutdown().await;
        self.endpoint.close().await;
        let store = Arc::clone(&self.store);
        // The log already makes commands durable. This makes the next start quick.
        let written = dfs_tasks::spawn_blocking(move || {
            store.drain()?;
            store.below().flush()?;
            store.below().digest()
        })
        .await;
        match &written {
            Ok(Ok(written)) => info!(digest = %written.digest, "the applied state is written out"),
            Ok(Err(e)) => warn!(error = %e, "the applied state was not written out; it is rebuilt at the next start"),
            Err(e) => warn!(error = %e, "writing out the applied state was cut off"),
        }
        matches!(written, Ok(Ok(_)))
    }
}

async fn start(options: MetaOptions) -> Result<MetaServer, StartError> {
    let credentials = Credentials::load(&options.credentials).map_err(|e| StartError::Credentials(e.into()))?;
    let me = identify(&options, &credentials)?;
    let cluster = credentials.cluster();
    let members = members_with(me, &options.config)?;
    let key = MetaKey::load(&options.credentials.join(META_KEY_FILE)).map_err(|e| StartError::Credentials(e.into()))?;
    let data = DataDirectory::open(&options.data, cluster, NodeName::from(me))?;
    let endpoint = Endpoint::bind(&credentials, options.listen)
        .await
        .map_err(|e| StartError::Network(e.into()))?;
    dfs_net::keep_renewed(&endpoint, &options.credentials, options.config.key_addresses());

    endpoint.hear_names(&options.config.names);
    let room = Arc::new(Room::open(&options.data));
    let clocks: Arc<Mutex<Clocks>> = Arc::default();
    let base = Base {
        cluster,
        me,
        report: first_report(&options.config, &credentials),
        members,
        key,
        cipher_library: options.config.cipher_library,
        clock: Arc::new(Clock::new(Arc::clone(&clocks))),
        clocks,
        room: Arc::clone(&room),
        endpoint,
        snapshot_every: options.snapshot_every,
        damage: Mutex::default(),
        mode: mode_of(&options.config),
        credentials: credentials.clone(),
    };
    let engine = base.open_engine(&data).await?;
    let witness = Witness::open(&credentials, data.checkpoints()).map_err(StartError::Credentials)?;
    let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
    let shared = assemble(
        Parts {
            cluster,
            me,
            clock: Arc::clone(&base.clock),
            consensus: engine.consensus,
            byzantine: engine.byzantine,
            routes: Arc::clone(&engine.machine.routes),
            state: engine.state,
            long_reads: LongReads::OnOtherThreads,
            routing: engine.machine.routing(),
            storage: Arc::new(ToStorage::new(&base.endpoint, &options.config).map_err(StartError::Credentials)?),
            damage: base.damage(&data),
            witness: Some(Arc::new(witness)),
            key_reports: KeyReports::new(&options.config),
            credentials: Some(options.credentials.clone()),
        },
        Nodes::Supervised,
        &tasks,
        &stop,
    );
    let service = Arc::new(Requests {
        pacing: options.config.pacing(),
        gate: super::access::certificates::Gate::new(base.endpoint.clone()),
        shared: Arc::clone(&shared),
    });
    let (serving, until) = (base.endpoint.clone(), stop.clone());
    tasks.spawn(dfs_tasks::erased(async move { serving.serve(service, until).await }));
    let watching = watch_room(Arc::clone(&room));
    tasks.spawn(dfs_tasks::erased(stop.clone().run_until_cancelled_owned(watching)));
    let founding = super::cluster::upgrade::finalize_if_new(Arc::clone(&shared));
    tasks.spawn(dfs_tasks::erased(stop.clone().run_until_cancelled_owned(founding)));
    let (endpoint, file) = (base.endpoint.clone(), data.history());
    let history = KeepHistory { endpoint, file }.run(Arc::clone(&shared), stop.clone());
    super::tasks::spawn(&tasks, "history", history);
    info!(%me, address = %base.endpoint.local_address(), "the metadata server is up");
    Ok(MetaServer {
        me,
        endpoint: base.endpoint,
        store: engine.store,
        shared,
        room,
        tasks,
        stop,
        data: Arc::new(data),
    })
}

fn members_with(me: MetaId, config: &ClusterConfig) -> Result<BTreeMap<MetaId, SocketAddr>, StartError> {
    let members: BTreeMap<MetaId, SocketAddr> = config.meta_addresses().collect();
    if !members.contains_key(&me) {
        return Err(StartError::NotMember(me));
    }
    if config.byzantine && members.len() != MEMBERS {
        return Err(StartError::NotFour(members.len()));
    }
    Ok(members)
}

pub(super) const fn mode_of(config: &ClusterConfig) -> Mode {
    if config.byzantine { Mode::Byzantine } else { Mode::Raft }
}

fn first_report(config: &ClusterConfig, credentials: &Credentials) -> ServiceReport {
    ServiceReport {
        // Nobody has to be told of old addresses in a file that corrects itself.
        configured: config.meta_addresses().filter(|_| !config.follow_moves).collect(),
        machine: Some(dfs_net::machine::report(config.node.as_ref(), credentials.issue())),
        ..ServiceReport::default()
    }
}

/// Measures the free space on the disk at regular intervals.
async fn watch_room(room: Arc<Room>) {
    loop {
        dfs_tasks::beat::pause(LOOK_AT_ROOM_EVERY).await;
        let room = Arc::clone(&room);
        let _ = dfs_tasks::spawn_blocking(move || room.look()).await;
    }
}

/// The server's id according to its credentials, if they fit the configuration.
fn identify(options: &MetaOptions, credentials: &Credentials) -> Result<MetaId, StartError> {
    let name = credentials.name();
    if name.role != Role::Meta {
        return Err(StartError::OtherRole(name));
    }
    let cluster = options.config.cluster_id().map_err(StartError::Config)?;
    if credentials.cluster() != cluster {
        return Err(StartError::OtherCluster {
            found: credentials.cluster(),
            cluster,
        });
    }
    if let Some(node) = &options.config.node {
        let wanted = node.node_name().map_err(StartError::Config)?;
        if wanted != name {
            return Err(StartError::OtherNode { name, wanted });
        }
    }
    Ok(MetaId(name.number))
}

/// What opening the engine needs.
struct Base {
    cluster: ClusterId,
    me: MetaId,
    report: ServiceReport,
    members: BTreeMap<MetaId, SocketAddr>,
    key: MetaKey,
    cipher_library: CipherLibrary,
    clock: Arc<Clock>,
    clocks: Arc<Mutex<Clocks>>,
    room: Arc<Room>,
    endpoint: Endpoint,
    snapshot_every: Option<u64>,
    damage: Mutex<Vec<MetaDamage>>,
    mode: Mode,
    credentials: Credentials,
}

struct Engine {
    store: Arc<MetaStore>,
    state: Arc<AppliedState>,
    machine: Arc<MetaMachine>,
    consensus: Arc<dyn Consensus>,
    byzantine: Option<Arc<Byzantine>>,
}

impl Base {
    /// Opens the state and the log. The state can always be rebuilt from the log and snapshots, so
    /// deleting it cures any fault in it.
    async fn open_engine(&self, data: &DataDirectory) -> Result<Engine, StartError> {
        let mut attempt = 1;
        loop {
            let mut options = RaftOptions::new(
                self.cluster,
                self.me,
                self.members.keys().copied().collect(),
                data.consensus(self.mode),
                Arc::new(Sealer(self.sealer()?)),
                Arc::clone(&self.room),
            );
            // A conversion replaces Raft's files.
            if self.mode == Mode::Raft && !data.consensus(Mode::Byzantine).exists() {
                options.open_ahead();
            }
            let (store, state) = self.open_state(data).await?;
            let service_report = Arc::new(Mutex::new(self.report.clone()));
            let machine = Arc::new(MetaMachine::new(
                Arc::clone(&state),
                Arc::clone(&self.clock),
                (self.mode, self.members.clone()),
                RequiredIssues::open(data.replaced(), self.endpoint.clone(), Arc::clone(&service_report))
                    .map_err(StartError::io("read", &data.replaced()))?,
            ));
            let routing = machine.routing();
            let moved = move |id| routing.borrow().moved.get(&id).map(|place| place.address);
            let transport = Arc::new(BetweenServers::new(self.endpoint.clone(), &self.members, moved));
            options.clocks = Arc::clone(&self.clocks);
            options.service_report = service_report;
            if let Some(every) = self.snapshot_every {
                options.snapshot_every = every.max(MIN_SNAPSHOT_EVERY);
                options.keep_behind_snapshot = options.keep_behind_snapshot.min(options.snapshot_every);
            }
            super::conversion::convert(data, self.mode, &options, (&state, &*machine))?;
            let failure = match self
                .start_consensus(options, transport, Arc::clone(&machine) as _)
                .await
            {
                Ok((consensus, byzantine)) => {
                    return Ok(Engine {
                        store,
                        state,
                        machine,
                        consensus,
                        byzantine,
                    });
                }
                Err(e) => e,
            };
            let curable = failure.wants_empty_state() || failure.wants_rebuild();
            if !curable || attempt == START_ATTEMPTS {
                return Err(StartError::Consensus(failure));
            }
            attempt += 1;
            if failure.wants_rebuild() {
                warn!(error = %failure, "the log is put aside; this server fetches everything from the others");
                self.note(format!("{failure}: put aside, and fetched from the others"));
                reset_for_rebuild(&data.consensus(self.mode)).map_err(StartError::Consensus)?;
            } else {
                warn!(error = %failure, "the applied state is deleted and rebuilt");
            }
            drop((store, state, machine));
            tokio::time::sleep(SLED_RELEASE).await;
            data.drop_state()?;
        }
    }

    async fn start_consensus(
        &self,
        options: RaftOptions,
        transport: Arc<BetweenServers>,
        machine: Arc<dyn StateMachine>,
    ) -> Result<(Arc<dyn Consensus>, Option<Arc<Byzantine>>), ConsensusError> {
        let servers = self.members.iter().map(|(&id, &address)| (id, address));
        let group = GroupLeader::new(self.endpoint.clone(), Role::Meta, servers);
        let Some(group) = group.filter(|_| self.mode == Mode::Byzantine) else {
            return Ok((RaftConsensus::start(options, transport, machine).await?, None));
        };
        let signer = Signer::new(&self.credentials).map_err(|error| ConsensusError::Stopped(error.into()))?;
        // Ed25519 signs deterministically, and this signature is never shown.
        let private = signer.sign(b"dfs key of capabilities");
        let engine = ByzantineConsensus::start(options, self.credentials.clone(), transport, machine).await?;
        let byzantine = Byzantine::new(Arc::clone(&engine) as _, Arc::new(group), &private, *self.key.seed());
        Ok((engine, Some(Arc::new(byzantine))))
    }

    fn damage(&self, data: &DataDirectory) -> Damage {
        Damage {
            at_start: self.damage.lock().clone(),
            snapshots: Some(data.consensus(self.mode).join("snapshots")),
        }
    }

    fn note(&self, what: String) {
        let at = self.clock.command_time();
        self.damage.lock().push(MetaDamage { at, what });
    }

    async fn open_state(&self, data: &DataDirectory) -> Result<(Arc<MetaStore>, Arc<AppliedState>), StartError> {
        match self.try_state(data).await {
            Ok(state) => Ok(state),
            Err(e) => {
                warn!(error = %e, "the applied state does not open; it is deleted and rebuilt from log and snapshots");
                self.note(format!("{e}: deleted, and rebuilt from log and snapshots"));
                tokio::time::sleep(SLED_RELEASE).await;
                data.drop_state()?;
                self.try_state(data).await
            }
        }
    }

    async fn try_state(&self, data: &DataDirectory) -> Result<(Arc<MetaStore>, Arc<AppliedState>), StartError> {
        let (directory, cluster) = (data.state(), self.cluster);
        let (sealer, hasher) = (Sealer(self.sealer()?), Names(self.key.name_hasher()));
        let room = Arc::clone(&self.room);
        let opening = move || -> Result<_, StoreError> {
            let store = Arc::new(WriteBack::new(SledStore::open(&directory, sealer)?, room)?);
            let state = AppliedState::open(Arc::clone(&store) as _, hasher, cluster)?;
            Ok((store, Arc::new(state)))
        };
        match dfs_tasks::spawn_blocking(opening).await {
            Ok(opened) => opened.map_err(|e| StartError::State(e.into())),
            Err(e) => Err(StartError::CutOff(e)),
        }
    }

    fn sealer(&self) -> Result<RecordSealer, StartError> {
        self.key
            .sealer(self.cipher_library)
            .map_err(|e| StartError::Credentials(e.into()))
    }
}
