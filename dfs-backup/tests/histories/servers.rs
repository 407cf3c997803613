//! A cluster in memory: the real metadata service and real clients, on the runtime's paused clock.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use dfs_backup::Cluster;
use dfs_client::{AdminClient, Client, ClientOptions, Reply, Transport};
use dfs_common::config::ClusterConfig;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::wire::tiering::TierChange;
use dfs_common::{ClusterId, ErrorCode, Incarnation, MetaId, NodeName, Result, Role, StorageId, StoreId};
use dfs_crypto::certificate::{CertificateAuthority, Credentials};
use dfs_crypto::{Keyring, RootKey};
use dfs_meta::service::{SoloService, StorageCaller};
use dfs_namespace::command::{ClusterEvent, CommandKind};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::storage::Storage;

const ADMIN: NodeName = NodeName::new(Role::Admin, 1);
const DEADLINE: Duration = Duration::from_secs(20);

pub struct Servers {
    id: ClusterId,
    service: SoloService,
    pub storage: Mutex<Storage>,
}

struct ToNodes(Weak<Servers>);

#[async_trait]
impl StorageCaller for ToNodes {
    async fn call(
        &self,
        _: StorageId,
        _: SocketAddr,
        request: &StorageRequest,
        _: Duration,
    ) -> Result<StorageResponse> {
        Ok(self.0.upgrade().ok_or(ErrorCode::Unreachable)?.answer(request, &[])?.0)
    }

    async fn death(&self, _: StorageId, _: SocketAddr, _: Incarnation) {
        std::future::pending::<()>().await;
    }
}

/// Each request takes a millisecond, so that a process can be killed between any two.
struct Wire {
    servers: Arc<Servers>,
    is_dead: AtomicBool,
}

impl Wire {
    async fn travel(&self) {
        sleep(Duration::from_millis(1)).await;
        if self.is_dead.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
    }
}

impl Transport for Wire {
    fn meta<'a>(&'a self, _: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        Box::pin(async move {
            self.travel().await;
            let (servers, request) = (Arc::clone(&self.servers), request.clone());
            // A server finishes a request although its caller has gone.
            let answer = tokio::spawn(async move { servers.service.answer(ADMIN, request, DEADLINE).await });
            Ok(answer.await.unwrap())
        })
    }

    fn storage<'a>(
        &'a self,
        _: StorageId,
        request: &'a StorageRequest,
        payload: &'a [Bytes],
    ) -> Reply<'a, (StorageResponse, Bytes)> {
        Box::pin(async move {
            self.travel().await;
            self.servers.answer(request, payload)
        })
    }
}

/// A program with a session.
pub struct Process {
    pub cluster: Arc<Cluster>,
    wire: Arc<Wire>,
}

impl Process {
    /// It sends nothing more, and its session ends.
    pub async fn kill(self) {
        self.wire.is_dead.store(true, Ordering::Relaxed);
        let (session, admin) = (self.cluster.client.session(), self.wire.servers.admin().1);
        drop(self);
        admin.evict_session(session).await.unwrap();
    }
}

impl Servers {
    /// With more than three storage nodes, those are of class ssd, and the others of hdd.
    pub fn start(number: u8, nodes: u16) -> Arc<Self> {
        let id = ClusterId([number; 16]);
        let servers = Arc::new_cyclic(|servers| Self {
            id,
            service: SoloService::start(id, Arc::new(ToNodes(servers.clone())), Duration::ZERO).unwrap(),
            storage: Mutex::default(),
        });
        let up = |node: u16| ClusterEvent::NodeUp {
            node: StorageId(node.into()),
            incarnation: Incarnation(1),
            store: StoreId::default(),
            address: ([127, 0, 0, 1], node).into(),
        };
        let submit = |kind| servers.service.submit(kind).unwrap();
        submit(CommandKind::BeginWith(dfs_common::wire::PROTOCOL_VERSION));
        submit(CommandKind::Cluster((1..=3).map(up).collect()));
        if nodes > 3 {
            submit(CommandKind::Cluster((4..=nodes).map(up).collect()));
            for node in 1..=u32::from(nodes) {
                let class = if node <= 3 { "ssd" } else { "hdd" }.parse().unwrap();
                submit(CommandKind::Tier(TierChange::SetClass(StorageId(node), class)));
            }
        }
        let routing = servers.service.state().routing();
        let chains = routing.chains.values();
        let settled = chains.map(|it| ClusterEvent::Settled {
            chain: it.id,
            epoch: it.epoch,
        });
        submit(CommandKind::Cluster(settled.collect()));
        servers
    }

    fn answer(&self, request: &StorageRequest, payload: &[Bytes]) -> Result<(StorageResponse, Bytes)> {
        self.storage
            .lock()
            .answer(&self.service.state().live_snapshots(), request, payload)
    }

    fn config(&self) -> ClusterConfig {
        let server = (NodeName::new(Role::Meta, 1), "127.0.0.1:1".parse().unwrap());
        ClusterConfig::new(self.id, [server])
    }

    fn admin(self: &Arc<Self>) -> (Arc<Wire>, AdminClient) {
        let wire = Arc::new(Wire {
            servers: Arc::clone(self),
            is_dead: AtomicBool::new(false),
        });
        let admin = AdminClient::connect_over(&self.config(), Arc::clone(&wire) as _, DEADLINE);
        (wire, admin.unwrap())
    }

    pub async fn connect(self: &Arc<Self>) -> Process {
        static CREDENTIALS: OnceLock<Credentials> = OnceLock::new();
        let issue = || CertificateAuthority::generate(self.id).unwrap().issue(ADMIN).unwrap();
        let (ring, (wire, admin)) = (Keyring::from(&RootKey::from_bytes([3; 32])), self.admin());
        let mut options = ClientOptions::new(self.config(), CREDENTIALS.get_or_init(issue).clone(), ring, "test");
        options.keeps_both = false;
        let client = Client::connect_over(options, Arc::clone(&wire) as _).await.unwrap();
        let cluster = Arc::new(Cluster { client, admin });
        Process { cluster, wire }
    }
}
