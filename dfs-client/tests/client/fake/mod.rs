//! A cluster that clients reach through the real network crate: the real metadata service in
//! memory, and three storage nodes that share one copy of the chunks. The nodes keep the promises
//! on which a client relies (epochs, conditions, exactly-once, no write below quorum), and can be
//! made to misbehave.

#![allow(
    dead_code,
    unreachable_pub,
    reason = "a module of tests: not every one uses every fault"
)]

mod group;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_client::{Client, ClientOptions};
use dfs_common::chain::{ChainInfo, ChainMember, ChainTable, MemberState, NodeInfo, RoutingTable};
use dfs_common::config::{CipherLibrary, ClusterConfig, MetaServer};
use dfs_common::conflict::ConflictEntry;
use dfs_common::wire::namespace::*;
use dfs_common::wire::storage::WriteAnswer;
use dfs_common::wire::storage::*;
use dfs_common::*;
use dfs_crypto::certificate::CertificateAuthority;
use dfs_crypto::{Keyring, RootKey};
use dfs_meta::service::SoloService;
use dfs_net::{Endpoint, Incoming, Outgoing, Service};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

const SEAL: usize = dfs_common::units::SEAL_SIZE_BYTES;
const BLOCK: usize = dfs_common::units::BLOCK_SIZE_BYTES;

#[derive(Clone)]
pub struct Block {
    version: ChunkVersion,
    seal: Vec<u8>,
    data: Vec<u8>,
}

#[derive(Clone, Default)]
pub struct Chunk {
    version: ChunkVersion,
    blocks: BTreeMap<u32, Block>,
}

#[derive(Default)]
pub struct World {
    pub chunks: HashMap<ChunkId, Chunk>,
    pub remembered: HashMap<RequestId, Result<ChunkVersion>>,
    /// What each session has reported as open.
    pub opened: BTreeMap<SessionId, BTreeSet<InodeId>>,
    /// These answers replace the true ones about their inodes.
    pub lies: BTreeMap<InodeId, Result<Attributes>>,
    /// Mounts then write without them.
    pub refuses_write_leases: bool,
    pub conflicts: BTreeMap<(InodeId, ConflictId), ConflictEntry>,
    /// If set, every mutation of chunks fails with this error.
    pub refuse: Option<Error>,
    /// This many mutations take effect and are then answered with a timeout.
    pub lose_answers: u32,
    /// Nodes that never answer.
    pub dead: BTreeSet<StorageId>,
    /// While this is set, reads of chunks are processed but not answered.
    pub hold_reads: bool,
    /// The next request for conflicts waits here until the test lets it go on.
    pub next_conflicts: Option<Arc<Gate>>,
    pub counts: Counts,
}

/// Stops a request until a test has done something.
#[derive(Default)]
pub struct Gate {
    pub reached: Notify,
    pub open: Notify,
}

#[derive(Clone, Copy, Default, Debug, PartialEq, Eq)]
pub struct Counts {
    pub mutations: u64,
    pub synced_mutations: u64,
    pub syncs: u64,
    pub reads: u64,
    pub commits: u64,
    pub changes: u64,
    pub repeats: u64,
    pub condition_failures: u64,
    pub stale: u64,
}

pub struct Cluster {
    pub world: Arc<Mutex<World>>,
    pub routing: Arc<watch::Sender<RoutingTable>>,
    pub service: Arc<SoloService>,
    config: ClusterConfig,
    authority: CertificateAuthority,
    stop: CancellationToken,
    clients: u64,
}

struct Storage {
    me: StorageId,
    world: Arc<Mutex<World>>,
    routing: Arc<watch::Sender<RoutingTable>>,
}

fn loopback() -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, 0))
}

pub const CHUNK_SIZE: u32 = 64 << 10;

impl Drop for Cluster {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

impl Cluster {
    pub async fn start() -> Self {
        let cluster = ClusterId([7; 16]);
        let authority = CertificateAuthority::generate(cluster).unwrap();
        let stop = CancellationToken::new();
        let world = Arc::new(Mutex::new(World::default()));
        let mut table = RoutingTable {
            version: RoutingVersion(1),
            default_table: Some(ChainTableId(1)),
            ..RoutingTable::default()
        };
        let routing = Arc::new(watch::Sender::new(RoutingTable::default()));
        for n in 1..=3 {
            let me = StorageId(n);
            let endpoint = Endpoint::bind(&authority.issue(me.into()).unwrap(), loopback())
                .await
                .unwrap();
            let info = NodeInfo {
                id: me,
                address: endpoint.local_address(),
                incarnation: Incarnation(1),
                store: StoreId::default(),
                alive: true,
                duty: dfs_common::Duty::Active,
                is_retiring: false,
                weight: 0,
            };
            table.nodes.insert(me, info);
            let service = Arc::new(Storage {
                me,
                world: Arc::clone(&world),
                routing: Arc::clone(&routing),
            });
            let stop = stop.clone();
            tokio::spawn(async move { endpoint.serve(service, stop).await });
        }
        for chain in 1..=3_u32 {
            let members = (0..3)
                .map(|i| ChainMember::new(StorageId((chain + i) % 3 + 1), MemberState::Serving))
                .collect();
            let info = ChainInfo {
                id: ChainId(chain),
                epoch: Epoch(1),
                settled: true,
                rest: dfs_common::Rest::default(),
                headed: Epoch(1),
                revived: Epoch(1),
                members,
            };
            table.chains.insert(ChainId(chain), info);
        }
        let chains = table.chains.keys().copied().collect();
        let id = ChainTableId(1);
        table.tables.insert(id, ChainTable { id, chains });
        routing.send_replace(table);
        let credentials = authority.issue(MetaId(1).into()).unwrap();
        let endpoint = Endpoint::bind(&credentials, loopback()).await.unwrap();
        let address = endpoint.local_address();
        let meta = Arc::new(group::Meta::start(cluster, &world, &routing));
        let service = Arc::clone(&meta.service);
        let served = stop.clone();
        tokio::spawn(async move { endpoint.serve(meta, served).await });
        let config = ClusterConfig {
            cluster: cluster.to_string(),
            credentials: "unused".into(),
            cipher_library: CipherLibrary::default(),
            node: None,
            meta: vec![MetaServer { id: 1, address }],
            keys: Vec::new(),
            follow_moves: false,
            names: [].into(),
            byzantine: false,
            confirm_reads: false,
            sign_writes: false,
        };
        tokio::time::sleep(Duration::from_millis(20)).await;
        Self {
            world,
            routing,
            service,
            config,
            authority,
            stop,
            clients: 0,
        }
    }

    pub fn options(&mut self, root: &Arc<std::path::PathBuf>) -> ClientOptions {
        self.clients += 1;
        let credentials = self.authority.issue(NodeName::new(Role::Client, self.clients)).unwrap();
        let root = load_root(root);
        ClientOptions::new(
            self.config.clone(),
            credentials,
            Keyring::from(&root),
            format!("test-{}", self.clients),
        )
    }

    pub async fn client(&mut self, root: &Arc<std::path::PathBuf>) -> Client {
        let mut options = self.options(root);
        options.deadline = Duration::from_secs(10);
        Client::connect(options).await.unwrap()
    }

    /// Reconfigures every chain: members rotate, and the epoch rises.
    pub fn bump_epochs(&self) {
        self.routing.send_modify(|table| {
            table.version = table.version.next();
            for chain in table.chains.values_mut() {
                chain.epoch = chain.epoch.next();
                chain.members.rotate_left(1);
            }
        });
    }

    /// Leaves this many members of every chain in sync.
    pub fn keep_serving(&self, keep: usize) {
        self.routing.send_modify(|table| {
            table.version = table.version.next();
            for chain in table.chains.values_mut() {
                chain.epoch = chain.epoch.next();
                for (at, member) in chain.members.iter_mut().enumerate() {
                    member.state = if at < keep {
                        MemberState::Serving
                    } else {
                        MemberState::Offline
                    };
                }
            }
        });
    }

    pub fn counts(&self) -> Counts {
        self.world.lock().counts
    }
}

fn load_root(path: &Arc<std::path::PathBuf>) -> RootKey {
    if path.exists() {
        return RootKey::load(path).unwrap();
    }
    let key = RootKey::generate().unwrap();
    key.save(path).unwrap();
    key
}

fn answer<T: serde::Serialize>(value: &T, payload: Vec<Bytes>) -> Result<Outgoing> {
    Ok(Outgoing {
        header: codec::encode(value)?,
        payload,
    })
}

impl Service for Storage {
    type Request = StorageRequest;

    async fn call(&self, request: Incoming<StorageRequest>) -> Result<Outgoing> {
        if self.world.lock().dead.contains(&self.me) {
            tokio::time::sleep(Duration::from_mins(1)).await;
        }
        let mut payload = request.payload;
        let StorageRequest::Writes(writes) = request.request else {
            let (response, payload) = self.respond(request.request, &payload).await?;
            return answer(&response, payload);
        };
        let mut answers = Vec::new();
        for write in writes {
            let part = payload.split_to(write.payload_bytes as usize);
            answers.push(match self.respond(write.write.into(), &part).await?.0 {
                StorageResponse::Failed(error) => Err(error),
                response => Ok(WriteAnswer::of(&response).unwrap()),
            });
        }
        answer(&StorageResponse::Writes(answers), Vec::new())
    }
}

impl Storage {
    async fn respond(&self, header: StorageRequest, payload: &[u8]) -> Result<(StorageResponse, Vec<Bytes>)> {
        let (chain, epoch) = match &header {
            StorageRequest::Mutate(mutate) => (mutate.chain, mutate.epoch),
            StorageRequest::Read { chain, epoch, .. }
            | StorageRequest::Sync { chain, epoch, .. }
            | StorageRequest::RemoveRange { chain, epoch, .. }
            | StorageRequest::FileEnd { chain, epoch, .. }
            | StorageRequest::FileRuns { chain, epoch, .. } => (*chain, *epoch),
            _ => return Err(Error::from(ErrorCode::NotSupported)),
        };
        let info = self.routing.borrow().chain(chain).cloned();
        let is_read = matches!(header, StorageRequest::Read { .. });
        let refused = match &info {
            None => Some(ErrorCode::NotInChain),
            Some(info) if info.epoch != epoch => Some(ErrorCode::StaleEpoch),
            Some(info) if is_read && !info.serving().any(|node| node == self.me) => Some(ErrorCode::NotInChain),
            Some(info) if !is_read && info.head() != Some(self.me) => Some(ErrorCode::NotInChain),
            Some(info) if !is_read && info.serving().count() < 2 => Some(ErrorCode::TooFewReplicas),
            Some(_) => None,
        };
        let outcome = {
            let mut world = self.world.lock();
            if let Some(code) = refused {
                world.counts.stale += 1;
                return Ok((StorageResponse::Failed(code.into()), Vec::new()));
            }
            world.storage(header, payload)
        };
        while is_read && self.world.lock().hold_reads {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        match outcome {
            Err(error) if error.code != ErrorCode::Timeout => Ok((StorageResponse::Failed(error), Vec::new())),
            outcome => outcome,
        }
    }
}

impl World {
    /// Saves the present blocks as the other version of a conflict.
    pub fn keep_aside(&mut self, conflict: &Conflict) {
        let chunk = conflict.divergence.chunk;
        let source = &self.chunks[&chunk];
        let mut kept = Chunk {
            version: source.version,
            ..Chunk::default()
        };
        for &(first, count) in &conflict.divergence.blocks {
            for (&index, block) in source.blocks.range(first.0..first.0 + count) {
                kept.blocks.insert(index, block.clone());
            }
        }
        self.chunks
            .insert(ChunkId::new(conflict.id.keeper(), chunk.index), kept);
    }

    fn storage(&mut self, request: StorageRequest, payload: &[u8]) -> Result<(StorageResponse, Vec<Bytes>)> {
        match request {
            StorageRequest::Mutate(mutate) => {
                self.counts.mutations += 1;
                self.counts.synced_mutations += u64::from(mutate.sync);
                if let Some(error) = &self.refuse {
                    return Err(error.clone());
                }
                let outcome = if let Some(known) = self.remembered.get(&mutate.id) {
                    self.counts.repeats += 1;
                    known.clone()
                } else {
                    let outcome = self.mutate(&mutate, payload);
                    self.remembered.insert(mutate.id, outcome.clone());
                    outcome
                };
                if self.lose_answers > 0 {
                    self.lose_answers -= 1;
                    return Err(ErrorCode::Timeout.into());
                }
                let version = outcome?;
                Ok((StorageResponse::Mutated { version }, Vec::new()))
            }
            StorageRequest::Read {
                chunk, first, blocks, ..
            } => {
                self.counts.reads += 1;
                let mut runs: Vec<BlockRun> = Vec::new();
                let mut parts = Vec::new();
                let empty = Chunk::default();
                let chunk = self.chunks.get(&chunk).unwrap_or(&empty);
                for (&index, block) in chunk.blocks.range(first.0..first.0 + blocks) {
                    runs.push(BlockRun {
                        first: BlockIndex(index),
                        blocks: 1,
                        last_length_bytes: block.data.len() as u32,
                        version: block.version,
                    });
                    parts.push(Bytes::from(block.seal.clone()));
                    parts.push(Bytes::from(block.data.clone()));
                }
                let version = chunk.version;
                Ok((StorageResponse::Read { version, runs }, parts))
            }
            StorageRequest::Sync { .. } => {
                self.counts.syncs += 1;
                Ok((StorageResponse::Synced, Vec::new()))
            }
            // All chains share one copy, so each answers for all.
            StorageRequest::FileEnd { data, from, .. } => {
                let ends = self.chunks.iter().filter_map(|(id, chunk)| {
                    let (&last, block) = chunk.blocks.last_key_value()?;
                    let end = last * BLOCK as u32 + block.data.len() as u32;
                    (id.data == data && id.index >= from).then_some((id.index, end))
                });
                Ok((StorageResponse::FileEnd(ends.max()), Vec::new()))
            }
            StorageRequest::FileRuns { data, from, wanted, .. } => {
                let mut all: Vec<_> = self.chunks.iter().filter(|(id, _)| id.data == data).collect();
                all.sort_by_key(|(id, _)| id.index);
                let blocks = all.iter().flat_map(|(id, chunk)| {
                    let blocks = chunk.blocks.keys().map(|&block| (id.index, BlockIndex(block)));
                    blocks.filter(|place| *place >= from)
                });
                let mut found = FileRuns::default();
                for (chunk, first) in blocks {
                    let run = FileRun {
                        chunk,
                        first,
                        blocks: 1,
                    };
                    if !found.add(wanted, run) {
                        break;
                    }
                }
                Ok((StorageResponse::FileRuns(found), Vec::new()))
            }
            StorageRequest::RemoveRange { data_ids, from, .. } => {
                let before = self.chunks.len();
                self.chunks
                    .retain(|chunk, _| !data_ids.contains(&chunk.data) || chunk.index < from);
                let chunks = (before - self.chunks.len()) as u64;
                Ok((StorageResponse::RangeRemoved { chunks }, Vec::new()))
            }
            _ => Err(ErrorCode::NotSupported.into()),
        }
    }

    fn mutate(&mut self, mutate: &MutateRequest, payload: &[u8]) -> Result<ChunkVersion> {
        let chunk = self.chunks.entry(mutate.chunk).or_default();
        let version = chunk.version.successor(mutate.epoch);
        match &mutate.mutation {
            Mutation::Write {
                first,
                blocks,
                last_length_bytes,
                conditions,
            } => {
                for condition in conditions {
                    let found = chunk.blocks.get(&condition.block.0).map(|block| block.version);
                    if found.unwrap_or(ChunkVersion::NONE) != condition.version {
                        self.counts.condition_failures += 1;
                        return Err(ErrorCode::ConditionFailed.into());
                    }
                }
                let count = *blocks as usize;
                let size = (count - 1) * BLOCK + *last_length_bytes as usize;
                assert_eq!(payload.len(), count * SEAL + size, "payload and header disagree");
                let (seals, data) = payload.split_at(count * SEAL);
                for i in 0..count {
                    let block = Block {
                        version,
                        seal: seals[i * SEAL..(i + 1) * SEAL].to_vec(),
                        data: data[i * BLOCK..((i + 1) * BLOCK).min(size)].to_vec(),
                    };
                    chunk.blocks.insert(first.0 + i as u32, block);
                }
            }
            Mutation::Punch { first, blocks } => {
                chunk
                    .blocks
                    .retain(|block, _| !(first.0..first.0 + blocks).contains(block));
            }
            Mutation::Remove => chunk.blocks.clear(),
        }
        chunk.version = version;
        Ok(version)
    }
}
