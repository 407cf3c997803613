//! Starts and stops a key server.

use std::net::SocketAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::config::{ClusterConfig, NodeSection};
use dfs_common::format::Format;
use dfs_common::wire::keys::LogMark;
use dfs_common::{Cause, ClusterId, MetaId, NodeName, Result, Role};
use dfs_consensus::room::Room;
use dfs_consensus::{BetweenServers, Consensus, RaftConsensus, RaftOptions, RequiredIssues, reset_for_rebuild};
use dfs_crypto::{CertificateAuthority, Credentials, Keyring, Recipient};
use dfs_disk::directory::{LockedDirectory, Unusable};
use dfs_net::{BootInstant, CancellationToken, Endpoint, GroupLeader};
use dfs_tasks::keep;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tracing::{info, warn};

use crate::backup;
use crate::backup::known::Backups;
use crate::error::KeyError;
use crate::logins::Logins;
use crate::machine::{HashSeal, Machine};
use crate::masters::Masters;
use crate::metadata::Metadata;
use crate::report;
use crate::reporter::Reporter;
use crate::service::KeyService;
use crate::wrapper::Wrapper;
use crate::{ended, fill, lost, retire, upkeep};

/// Covers everything in the data directory. To change that, append an upgrade
/// (docs/internals/compatibility.md).
const FORMAT: Format<'_> = Format {
    oldest: 1,
    // 2 and 3 add commands and rows, which an older program must not meet.
    upgrades: &[&[], &[]],
};

/// The log is short, since keys change rarely.
const SEGMENT_BYTES: u64 = 2 << 20;

/// A Raft snapshot has every volume, so a large vault waits until the log is as large.
const SNAPSHOT_WORTH: u64 = 200;

/// How often the server measures its disk, and checks whether consensus has stopped.
const WATCH_EVERY: Duration = Duration::from_secs(1);

/// A running key server.
#[derive(Debug)]
pub struct KeyServer {
    name: NodeName,
    endpoint: Endpoint,
    engine: Arc<RaftConsensus>,
    room: Arc<Room>,
    stop: CancellationToken,
    // Last, so that no other process can lock the directory before everything in it is closed.
    _data: LockedDirectory,
}

impl KeyServer {
    /// Opens the data directory, joins the group and serves. Its wrapper need not work.
    ///
    /// # Errors
    /// One line that names the fault in the directory, the credentials or the port.
    pub fn start<'a>(
        config: &'a ClusterConfig,
        node: &'a NodeSection,
        listen: SocketAddr,
    ) -> Pin<Box<dyn Future<Output = Result<Self>> + 'a>> {
        // Boxed, so that the server's tasks are compiled in this crate, which is optimised.
        Box::pin(Self::open(config, node, listen))
    }

    async fn open(config: &ClusterConfig, node: &NodeSection, listen: SocketAddr) -> Result<Self> {
        let credentials = Credentials::load(&config.credentials)?;
        let (cluster, name) = (credentials.cluster(), credentials.name());
        let me = MetaId(name.number);
        if name.role != Role::Keys || config.key_addresses().all(|(id, _)| id != me) {
            return Err(KeyError::NotMember(name).into());
        }
        let data = lock(&node.data, cluster, name)?;
        let endpoint = Endpoint::bind(&credentials, listen).await?;
        endpoint.hear_names(&config.names);
        dfs_net::keep_renewed(&endpoint, &config.credentials, config.key_addresses());
        let peers = GroupLeader::new(endpoint.clone(), Role::Keys, config.key_addresses());
        let peers = Arc::new(peers.ok_or(KeyError::NotMember(name))?);
        let metadata = GroupLeader::new(endpoint.clone(), Role::Meta, config.meta_addresses());
        let wrapper = Wrapper::new(node.wrapper.as_ref(), &config.credentials, &node.data)?;
        let masters = Masters::open((cluster, name), node.data.join("masters"), wrapper, &config.credentials)?;
        let (machine, room) = (Arc::new(Machine::default()), Arc::new(Room::open_small(&node.data)));

        let (service_report, replaced) = (Arc::default(), node.data.join("replaced.json"));
        let reporter = Reporter {
            config: config.clone(),
            machine: dfs_net::machine::report(Some(node), credentials.issue()),
            replaced: RequiredIssues::open(replaced.clone(), endpoint.clone(), Arc::clone(&service_report))
                .map_err(KeyError::file(replaced))?,
            service_report,
            committed: Arc::new(Mutex::new(LogMark::UNKNOWN)),
            room: Arc::clone(&room),
            validity: Mutex::default(),
            leading: Mutex::default(),
        };
        let engine = start_engine(&endpoint, &node.data.join("raft"), &reporter, &machine).await?;
        let service = Arc::new(KeyService {
            cluster,
            me,
            consensus: engine.clone(),
            vault: machine.vault.subscribe(),
            masters,
            recipient: Recipient::generate()?,
            peers,
            metadata: Metadata {
                group: Arc::new(metadata.ok_or(KeyError::NotMember(name))?),
                is_byzantine: config.byzantine,
            },
            ring: Keyring::of_member(config)?,
            progress: Mutex::default(),
            candidate: Mutex::default(),
            endpoint: endpoint.clone(),
            signer: dfs_crypto::token::Signer::of(&CertificateAuthority::load(&config.credentials)?)?,
            authority: CertificateAuthority::load(&config.credentials)?,
            attempts: Mutex::default(),
            started: BootInstant::now(),
            hashing: Arc::new(Semaphore::new(1)),
            reporter,
            backups: Backups::new(config.credentials.clone()),
            logins: Logins::default(),
            turn: tokio::sync::Mutex::default(),
            fetches: Mutex::default(),
            lost: Mutex::default(),
        });
        let stop = CancellationToken::new();
        let (serving, until) = (endpoint.clone(), stop.clone());
        start_task("requests", &service, &stop, move |service| {
            let (serving, until) = (serving.clone(), until.clone());
            async move { serving.serve(service, until).await }
        });
        start_upkeep(&service, &stop);
        info!(%name, address = %endpoint.local_address(), "the key server is up");
        Ok(Self {
            name,
            endpoint,
            engine,
            room,
            stop,
            _data: data,
        })
    }

    /// Tells whether this server follows a leader and may vote.
    pub fn readiness(&self) -> impl Fn() -> bool + Send + Sync + use<> {
        let engine = Arc::downgrade(&self.engine);
        move || {
            let status = engine.upgrade().map(|engine| engine.status());
            status.is_some_and(|status| status.leadership.leader.is_some() && !status.joining)
        }
    }

    /// Serves until `shutdown`.
    ///
    /// # Errors
    /// If the server stopped by itself because its disk failed.
    pub async fn run_until(self, shutdown: CancellationToken) -> Result<()> {
        let failed = async {
            loop {
                dfs_tasks::beat::pause(WATCH_EVERY).await;
                let room = Arc::clone(&self.room);
                let _ = dfs_tasks::spawn_blocking(move || room.look()).await;
                if let Some(why) = self.engine.status().stopped {
                    return why;
                }
            }
        };
        let failure = shutdown.run_until_cancelled(failed).await;
        self.room.close();
        self.stop.cancel();
        self.engine.shutdown().await;
        self.endpoint.close().await;
        failure.map_or(Ok(()), |why| Err(KeyError::Stopped(self.name, why).into()))
    }
}

async fn start_engine(
    endpoint: &Endpoint,
    directory: &Path,
    reporter: &Reporter,
    machine: &Arc<Machine>,
) -> Result<Arc<RaftConsensus>> {
    let (cluster, me) = (endpoint.credentials().cluster(), MetaId(endpoint.name().number));
    let (_, members) = reporter.addresses();
    let start = || {
        let (ids, room) = (members.keys().copied().collect(), Arc::clone(&reporter.room));
        let mut options = RaftOptions::new(cluster, me, ids, directory.to_owned(), Arc::new(HashSeal), room);
        options.segment_size_bytes = SEGMENT_BYTES;
        (options.snapshot_worth, options.keep_behind_snapshot) = (SNAPSHOT_WORTH, SNAPSHOT_WORTH);
        options.service_report = Arc::clone(&reporter.service_report);
        options.committed = Arc::clone(&reporter.committed);
        let heard = endpoint.clone();
        let transport = BetweenServers::new(endpoint.clone(), &members, move |id| {
            heard.key_servers().get(&id).copied()
        });
        RaftConsensus::start(options, Arc::new(transport), machine.clone())
    };
    match start().await {
        Err(error) if error.wants_rebuild() => {
            warn!(%error, "the log is put aside; this server fetches everything from the others");
            reset_for_rebuild(directory)?;
            Ok(start().await?)
        }
        engine => Ok(engine?),
    }
}

fn start_task<F: Future<Output = ()> + Send + 'static>(
    name: &'static str,
    service: &Arc<KeyService>,
    stop: &CancellationToken,
    work: impl Fn(Arc<KeyService>) -> F + Send + 'static,
) {
    let (service, until) = (Arc::clone(service), stop.clone());
    keep(name, stop.clone(), move || {
        let running = until.clone().run_until_cancelled_owned(work(Arc::clone(&service)));
        async move {
            running.await;
        }
    });
}

fn lock(path: &Path, cluster: ClusterId, name: NodeName) -> Result<LockedDirectory, KeyError> {
    let failed = |cause: Cause| KeyError::File(path.into(), cause);
    LockedDirectory::open(FORMAT, path, cluster, name).map_err(|why| match why {
        Unusable::InUse { pid } => KeyError::InUse(path.into(), pid),
        Unusable::Foreign { cluster, node } => KeyError::Foreign(path.into(), node, cluster),
        Unusable::Create(e) | Unusable::Lock(e) | Unusable::ReadNodeFile(e) | Unusable::WriteNodeFile(e) => {
            failed(e.into())
        }
        Unusable::DamagedNodeFile(error) => failed(Cause::context("node.json is damaged", error)),
        Unusable::Format(error) => failed(error.into()),
    })
}

fn start_upkeep(service: &Arc<KeyService>, stop: &CancellationToken) {
    start_task("master", service, stop, upkeep::keep_master);
    start_task("access", service, stop, upkeep::keep_access);
    start_task("report", service, stop, report::run);
    start_task("backup", service, stop, backup::run);
    start_task("lost", service, stop, lost::run);
    start_task("ended", service, stop, ended::run);
    start_task("fill", service, stop, fill::run);
    start_task("retire", service, stop, retire::run);
}
