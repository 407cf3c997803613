//! The cluster in memory, with three nodes, for clients that reach it through the real network.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_client::{Client, ClientOptions};
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Once, Update};
use dfs_common::wire::storage::{StorageRequest, StorageResponse, WriteAnswer};
use dfs_common::*;
use dfs_crypto::CertificateAuthority;
use dfs_net::{Endpoint, Incoming, Outgoing, Service};
use parking_lot::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::cluster::{CLUSTER, Cluster, Servers};
use super::filter::{Counts, Filter};
use super::storage::Chunk;
use super::tenant::Tenant;

pub struct ServedCluster {
    pub servers: Arc<Cluster>,
    pub filter: Arc<Mutex<Filter>>,
    address: std::net::SocketAddr,
    authority: CertificateAuthority,
    clients: u64,
    _stop: DropGuard,
}

struct Meta {
    cluster: Arc<Cluster>,
    filter: Arc<Mutex<Filter>>,
}

struct Storage {
    me: StorageId,
    cluster: Arc<Cluster>,
    filter: Arc<Mutex<Filter>>,
}

impl ServedCluster {
    pub async fn start() -> Self {
        let (authority, stop) = (
            CertificateAuthority::generate(CLUSTER).unwrap(),
            CancellationToken::new(),
        );
        let bind = async |name: NodeName| {
            Endpoint::bind(&authority.issue(name).unwrap(), ([127, 0, 0, 1], 0).into())
                .await
                .unwrap()
        };
        let mut nodes = Vec::new();
        for me in (1..=3).map(StorageId) {
            nodes.push((me, bind(me.into()).await));
        }
        let addresses = nodes.iter().map(|(_, endpoint)| endpoint.local_address()).collect();
        let (servers, filter) = (Cluster::start_at(addresses, 1, Servers::NEW, false), Arc::default());
        for (me, endpoint) in nodes {
            let (cluster, filter, stop) = (Arc::clone(&servers), Arc::clone(&filter), stop.clone());
            tokio::spawn(async move { endpoint.serve(Arc::new(Storage { me, cluster, filter }), stop).await });
        }
        let (endpoint, until) = (bind(MetaId(1).into()).await, stop.clone());
        let address = endpoint.local_address();
        let meta = Arc::new(Meta {
            cluster: Arc::clone(&servers),
            filter: Arc::clone(&filter),
        });
        tokio::spawn(async move { endpoint.serve(meta, until).await });
        let served = Self {
            servers,
            filter,
            address,
            authority,
            clients: 0,
            _stop: stop.drop_guard(),
        };
        served.wait_until_whole().await;
        served
    }

    pub fn options(&mut self) -> ClientOptions {
        self.clients += 1;
        let mut options = super::run::options(format!("test-{}", self.clients));
        options.config.meta[0].address = self.address;
        options.credentials = self.authority.issue(NodeName::new(Role::Client, self.clients)).unwrap();
        options
    }

    pub async fn client(&mut self) -> Client {
        let mut options = self.options();
        options.deadline = Duration::from_secs(10);
        Client::connect(options).await.unwrap()
    }

    /// The tenant must have been set up.
    pub async fn client_of(&mut self, tenant: Tenant) -> Client {
        let mut options = self.options();
        options.credentials = self.authority.issue(tenant.name()).unwrap();
        Client::connect(options).await.unwrap()
    }

    async fn wait_until_whole(&self) {
        while !self.servers.is_whole() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Restarts the head of a chain, so that every chain gets new epochs.
    pub async fn bump_epochs(&self) {
        self.wait_until_whole().await;
        let head = self
            .servers
            .state
            .routing()
            .chains
            .values()
            .find_map(ChainInfo::head)
            .unwrap();
        self.servers.note_down(&[head]);
        self.servers.note_up(head);
    }

    pub fn counts(&self) -> Counts {
        self.filter.lock().counts
    }

    pub fn chunk(&self, id: ChunkId) -> Chunk {
        self.servers
            .inner()
            .chains
            .values()
            .find_map(|chain| chain.chunks.get(&id).cloned())
            .unwrap()
    }

    pub fn put_chunk(&self, chain: ChainId, id: ChunkId, chunk: Chunk) {
        self.servers
            .inner()
            .chains
            .entry(chain)
            .or_default()
            .chunks
            .insert(id, chunk);
    }
}

fn answer<T: serde::Serialize>(value: &T, payload: Vec<Bytes>) -> Result<Outgoing> {
    Ok(Outgoing {
        header: codec::encode(value)?,
        payload,
    })
}

impl Service for Meta {
    type Request = MetaRequest;

    async fn call(&self, incoming: Incoming<MetaRequest>) -> Result<Outgoing> {
        let response = match incoming.request {
            MetaRequest::Conflicts { after, limit, paths } => {
                let gate = self.filter.lock().next_conflicts.take();
                if let Some(gate) = gate {
                    gate.reached.notify_one();
                    gate.open.notified().await;
                }
                self.filter.lock().list_conflicts(after, limit as usize, paths)
            }
            MetaRequest::Update(Once {
                what:
                    Update::ResolveConflict {
                        inode,
                        conflict,
                        how,
                        by,
                    },
                ..
            }) => {
                for chain in self.cluster.inner().chains.values_mut() {
                    chain.chunks.retain(|chunk, _| chunk.data != conflict.keeper());
                }
                self.filter.lock().record_resolution(inode, conflict, how, by)
            }
            MetaRequest::Reserve { .. } => MetaResponse::Failed(ErrorCode::NotSupported.into()),
            MetaRequest::WriteLease(_) if self.filter.lock().refuses_write_leases => {
                MetaResponse::Failed(ErrorCode::NotSupported.into())
            }
            request => {
                self.filter.lock().note(&request);
                let mut response = self
                    .cluster
                    .service
                    .answer(incoming.peer.name, request, incoming.deadline)
                    .await;
                self.filter.lock().filter(&mut response);
                response
            }
        };
        answer(&response, Vec::new())
    }
}

impl Service for Storage {
    type Request = StorageRequest;

    async fn call(&self, request: Incoming<StorageRequest>) -> Result<Outgoing> {
        if self.filter.lock().dead.contains(&self.me) {
            tokio::time::sleep(Duration::from_mins(1)).await;
        }
        if !request.capability.is_empty() {
            let shown: Vec<Capability> = codec::decode(&request.capability).unwrap();
            self.filter.lock().shown_epochs.extend(shown.iter().map(|it| it.epoch));
        }
        let mut payload = request.payload;
        let StorageRequest::Writes(writes) = request.request else {
            let (response, payload) = self.respond(request.request, payload).await?;
            return answer(&response, payload);
        };
        let mut answers = Vec::new();
        for write in writes {
            let part = payload.split_to(write.payload_bytes as usize);
            answers.push(match self.respond(write.write.into(), part).await?.0 {
                StorageResponse::Failed(error) => Err(error),
                response => Ok(WriteAnswer::of(&response).unwrap()),
            });
        }
        answer(&StorageResponse::Writes(answers), Vec::new())
    }
}

impl Storage {
    async fn respond(&self, request: StorageRequest, payload: Bytes) -> Result<(StorageResponse, Vec<Bytes>)> {
        let is_read = matches!(request, StorageRequest::Read { .. });
        let mut is_lost = false;
        if let StorageRequest::Mutate(mutate) = &request {
            let is_repeat = self.cluster.inner().chains[&mutate.chain].remembers(mutate);
            let mut filter = self.filter.lock();
            filter.counts.mutations += 1;
            filter.counts.synced_mutations += u64::from(mutate.sync);
            filter.counts.repeats += u64::from(is_repeat);
            if let Some(error) = filter.refuse.clone() {
                return Ok((StorageResponse::Failed(error), Vec::new()));
            }
            is_lost = filter.lose_answers > 0;
            filter.lose_answers -= u32::from(is_lost);
        }
        let outcome = self.cluster.storage(self.me, request, vec![payload]).await;
        match &outcome {
            Ok((StorageResponse::Read { .. }, _)) => self.filter.lock().counts.reads += 1,
            Ok((StorageResponse::Synced, _)) => self.filter.lock().counts.syncs += 1,
            Err(error) if error.code == ErrorCode::ConditionFailed => self.filter.lock().counts.condition_failures += 1,
            _ => {}
        }
        while is_read && self.filter.lock().hold_reads {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        match outcome {
            _ if is_lost => Err(ErrorCode::Timeout.into()),
            Ok((response, payload)) => Ok((response, vec![payload])),
            Err(error) => Ok((StorageResponse::Failed(error), Vec::new())),
        }
    }
}
