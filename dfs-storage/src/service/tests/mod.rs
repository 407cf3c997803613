//! Three real storage servers over QUIC in one process, with a fake metadata service. These
//! tests are in the crate because they look at the state of nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use dfs_common::config::{CipherLibrary, ClusterConfig, MetaServer};
use dfs_common::units::{BLOCK_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::wire::Lane;
use dfs_common::wire::meta::{HeartbeatAnswer, LiveSessions, MetaRequest, MetaResponse};
use dfs_common::wire::storage::{
    BlockCondition, ChunkSummary, MutateRequest, Mutation, StorageRequest, StorageResponse,
};
use dfs_common::{
    BlockIndex, ChainId, ChainInfo, ChainMember, ChunkId, ChunkIndex, ChunkVersion, ClusterId, CutEpoch, DataId, Epoch,
    Error, ErrorCode, Level, MemberState, NodeInfo, NodeName, RequestId, Rest, Result, RetryClass, Role, RoutingTable,
    SequenceNumber, SessionId, StorageId, codec,
};
use dfs_crypto::certificate::CertificateAuthority;
use dfs_net::{Endpoint, Incoming, Outgoing, Peer, Service};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::service::{StopReason, StorageOptions, StorageServer};

mod batches;
mod chains;
mod liars;
mod refusals;
mod shards;

const CHAIN: ChainId = ChainId(1);

/// A storage node that has a certificate and is in no chain.
const OUTSIDER: u64 = 9;

/// Registers every node that sends a heartbeat. The test sets the states of the chain's members.
struct FakeMeta {
    table: watch::Sender<RoutingTable>,
    states: Mutex<BTreeMap<StorageId, MemberState>>,
    sessions: Mutex<LiveSessions>,
    /// Mark of the session list that each node last reported.
    marks: Mutex<BTreeMap<StorageId, u64>>,
}

impl FakeMeta {
    fn change(&self, change: impl FnOnce(&mut RoutingTable, &mut BTreeMap<StorageId, MemberState>)) {
        let mut states = self.states.lock();
        self.table.send_modify(|table| {
            change(table, &mut states);
            // The order is that of the real metadata group: a returning member stays behind those
            // that served without it. As their head it would begin a second history, in conflict
            // with mutations that they have not committed yet.
            let mut members = table.chain(CHAIN).map_or_else(Vec::new, |chain| chain.members.clone());
            for (&node, &state) in states.iter() {
                match members.iter_mut().find(|member| member.node == node) {
                    Some(member) => member.state = state,
                    None => members.push(ChainMember::new(node, state)),
                }
            }
            members.sort_by_key(|member| match member.state {
                MemberState::Serving => 0,
                MemberState::Syncing => 1,
                _ => 2,
            });
            table.version = table.version.next();
            let before = table.chain(CHAIN);
            let epoch = before.map_or(Epoch(0), |chain| chain.epoch).next();
            let complete: Vec<_> = before.map_or_else(Vec::new, |chain| chain.complete().collect());
            table.chains.insert(
                CHAIN,
                ChainInfo {
                    id: CHAIN,
                    epoch,
                    rest: Rest::default(),
                    settled: members
                        .iter()
                        .filter(|member| member.state == MemberState::Serving)
                        .nth(1)
                        .is_none_or(|second| complete.contains(&second.node)),
                    headed: Epoch(1),
                    revived: Epoch(1),
                    members,
                },
            );
        });
    }

    fn set(&self, node: u32, state: MemberState) {
        self.change(|_, states| {
            states.insert(StorageId(node), state);
        });
    }

    fn state(&self, node: u32) -> Option<MemberState> {
        self.states.lock().get(&StorageId(node)).copied()
    }
}

impl Service for FakeMeta {
    type Request = MetaRequest;

    async fn call(&self, request: Incoming<MetaRequest>) -> Result<Outgoing> {
        let response = match request.request {
            MetaRequest::Heartbeat(beat) => {
                let known = self
                    .table
                    .borrow()
                    .nodes
                    .get(&beat.node)
                    .is_some_and(|info| info.incarnation == beat.incarnation);
                if !known {
                    self.change(|table, states| {
                        let info = NodeInfo {
                            id: beat.node,
                            address: beat.address,
                            incarnation: beat.incarnation,
                            store: beat.store,
                            alive: true,
                            duty: dfs_common::Duty::Active,
                            is_retiring: false,
                            weight: 0,
                        };
                        // A node that starts for the first time is a founding member; later it must
                        // catch up.
                        let state = if table.nodes.insert(beat.node, info).is_none() {
                            MemberState::Serving
                        } else {
                            MemberState::Syncing
                        };
                        states.insert(beat.node, state);
                    });
                }
                let chain = self.table.borrow().chain(CHAIN).cloned();
                if chain.is_some_and(|chain| !chain.settled && beat.settled.contains(&(CHAIN, chain.epoch))) {
                    self.table.send_modify(|table| {
                        table.version = table.version.next();
                        if let Some(chain) = table.chains.get_mut(&CHAIN) {
                            chain.settled = true;
                        }
                    });
                }
                let sessions = self.sessions.lock().clone();
                self.marks.lock().insert(beat.node, beat.sessions);
                MetaResponse::Heartbeat(HeartbeatAnswer {
                    sessions: (sessions.mark() != beat.sessions).then_some(sessions),
                    lease: true,
                    stand_aside: false,
                    routing: None,
                    retire: Vec::new(),
                    full: BTreeSet::new(),
                    time: dfs_common::Timestamp::default(),
                    timing: dfs_common::Timing::default(),
                    own_key: None,
                })
            }
            MetaRequest::Routing { known, wait_ms } => {
                let mut table = self.table.subscribe();
                let wait = Duration::from_millis(u64::from(wait_ms));
                let newer = tokio::time::timeout(wait, table.wait_for(|table| table.version > known)).await;
                MetaResponse::Routing(
                    newer
                        .ok()
                        .and_then(|table| table.ok().map(|table| table.clone().into())),
                )
            }
            MetaRequest::ResyncDone { chain, epoch, node } => {
                let current = self.table.borrow().chain(chain).map(|chain| chain.epoch);
                if current == Some(epoch) {
                    self.set(node.0, MemberState::Serving);
                }
                MetaResponse::ResyncDone
            }
            other => return Err(Error::new(ErrorCode::NotSupported, format!("{other:?}"))),
        };
        Ok(Outgoing {
            header: codec::encode(&response)?,
            payload: Vec::new(),
        })
    }
}

struct Cluster {
    directory: tempfile::TempDir,
    config: ClusterConfig,
    meta: Arc<FakeMeta>,
    client: Endpoint,
    peers: Mutex<BTreeMap<StorageId, Peer>>,
    servers: BTreeMap<u32, (CancellationToken, tokio::task::JoinHandle<Result<StopReason>>)>,
    nodes: BTreeMap<u32, std::sync::Weak<crate::service::node::Node>>,
    meta_endpoint: Endpoint,
}

fn localhost() -> SocketAddr {
    "127.0.0.1:0".parse().unwrap()
}

fn credentials(ca: &CertificateAuthority, at: &Path, role: Role, number: u64) -> PathBuf {
    let name = NodeName::new(role, number);
    let path = at.join(name.to_string());
    ca.issue(name).unwrap().save(&path).unwrap();
    path
}

impl Cluster {
    async fn start() -> Self {
        Self::start_signing(false).await
    }

    async fn start_signing(sign_writes: bool) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let cluster = ClusterId([9; 16]);
        let ca = CertificateAuthority::generate(cluster).unwrap();
        let load = |path: PathBuf| dfs_crypto::certificate::Credentials::load(&path).unwrap();
        let at = directory.path();
        let meta_endpoint = Endpoint::bind(&load(credentials(&ca, at, Role::Meta, 1)), localhost())
            .await
            .unwrap();
        let meta = Arc::new(FakeMeta {
            table: watch::Sender::new(RoutingTable::default()),
            states: Mutex::new(BTreeMap::new()),
            sessions: Mutex::default(),
            marks: Mutex::default(),
        });
        tokio::spawn({
            let (endpoint, meta) = (meta_endpoint.clone(), Arc::clone(&meta));
            async move { endpoint.serve(meta, CancellationToken::new()).await }
        });
        let client = Endpoint::client(&load(credentials(&ca, at, Role::Client, 1)))
            .await
            .unwrap();
        for node in [1, 2, 3, OUTSIDER] {
            credentials(&ca, at, Role::Storage, node);
        }
        let config = ClusterConfig {
            cluster: cluster.to_string(),
            credentials: at.to_path_buf(),
            cipher_library: CipherLibrary::default(),
            node: None,
            meta: vec![MetaServer {
                id: 1,
                address: meta_endpoint.local_address(),
            }],
            keys: Vec::new(),
            follow_moves: false,
            names: [].into(),
            byzantine: false,
            confirm_reads: false,
            sign_writes,
        };
        let mut cluster = Self {
            directory,
            config,
            meta,
            client,
            peers: Mutex::new(BTreeMap::new()),
            servers: BTreeMap::new(),
            nodes: BTreeMap::new(),
            meta_endpoint,
        };
        for node in 1..=3 {
            cluster.start_node(node).await;
            cluster
                .until(|meta| meta.state(node) == Some(MemberState::Serving))
                .await;
        }
        cluster
    }

    async fn start_node(&mut self, node: u32) {
        let at = self.directory.path();
        let server = StorageServer::start(
            StorageOptions {
                config: self.config.clone(),
                credentials: at.join(format!("storage-{node}")),
                data: at.join(format!("data-{node}")),
                listen: localhost(),
                advertise: None,
                capacity_bytes: Some(1 << 30),
                condemned: None,
                ends_on_fault: false,
                scrub_bytes_per_s: None,
            },
            &CancellationToken::new(),
        )
        .await
        .unwrap();
        self.nodes.insert(node, Arc::downgrade(&server.running.node));
        let stop = CancellationToken::new();
        let run = tokio::spawn(server.run_until(stop.clone()));
        self.servers.insert(node, (stop, run));
    }

    /// Shuts the server down. The fake metadata service does not notice; the test sets the member's
    /// state.
    async fn stop_node(&mut self, node: u32) {
        let (stop, run) = self.servers.remove(&node).unwrap();
        stop.cancel();
        run.await.unwrap().unwrap();
    }

    async fn until(&self, done: impl Fn(&FakeMeta) -> bool) {
        let start = Instant::now();
        while !done(&self.meta) {
            assert!(
                start.elapsed() < Duration::from_secs(20),
                "{:?}",
                self.meta.states.lock()
            );
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    fn chain(&self) -> ChainInfo {
        self.meta.table.borrow().chain(CHAIN).unwrap().clone()
    }

    async fn call(
        &self,
        to: StorageId,
        request: &StorageRequest,
        payload: &[Bytes],
    ) -> Result<(StorageResponse, Bytes)> {
        let address = self.meta.table.borrow().address(to).unwrap();
        let peer = {
            let mut peers = self.peers.lock();
            match peers.get(&to) {
                Some(peer) if peer.address() == address => peer.clone(),
                _ => {
                    let peer = self.client.peer(to.into(), address);
                    peers.insert(to, peer.clone());
                    peer
                }
            }
        };
        peer.call(Lane::Bulk, request, payload, Duration::from_secs(2))
            .await
            .map_err(Error::from)
    }

    /// Sends a mutation as a client does: repeats the same request until the answer is final.
    async fn mutate(
        &self,
        sequence: u64,
        chunk: ChunkId,
        mutation: Mutation,
        value: u8,
        sync: bool,
    ) -> Result<ChunkVersion> {
        let payload = match &mutation {
            Mutation::Write { blocks, .. } => {
                Bytes::from(vec![value; *blocks as usize * (SEAL_SIZE_BYTES + BLOCK_SIZE_BYTES)])
            }
            _ => Bytes::new(),
        };
        let start = Instant::now();
        loop {
            let chain = self.chain();
            let request = StorageRequest::Mutate(MutateRequest {
                chain: CHAIN,
                epoch: chain.epoch,
                chunk,
                id: RequestId {
                    session: SessionId(1),
                    channel: 0,
                    sequence: SequenceNumber(sequence),
                },
                level: Level::Quorum,
                sync,
                uncut_since: None,
                cut: dfs_common::CutEpoch::NONE,
                mutation: mutation.clone(),
                volume: dfs_common::VolumeId::DEFAULT,
                warrant: None,
            });
            match self
                .call(chain.head().unwrap(), &request, std::slice::from_ref(&payload))
                .await
            {
                Ok((StorageResponse::Mutated { version }, _)) => return Ok(version),
                Ok(other) => panic!("{other:?}"),
                Err(error) if error.code == ErrorCode::ConditionFailed => return Err(error),
                Err(error) => assert!(start.elapsed() < Duration::from_secs(15), "{error}"),
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Reads at ONE, once the member has this version.
    async fn read(&self, from: StorageId, chunk: ChunkId, not_before: ChunkVersion) -> (ChunkVersion, Bytes) {
        let start = Instant::now();
        let request = StorageRequest::Read {
            chain: CHAIN,
            epoch: self.chain().epoch,
            chunk,
            first: BlockIndex(0),
            blocks: 8,
            level: Level::One,
            not_before,
            session: dfs_common::SessionId::SYSTEM,
            snapshot: None,
            only_digest: false,
        };
        loop {
            match self.call(from, &request, &[]).await {
                Ok((StorageResponse::Read { version, .. }, payload)) => return (version, payload),
                Err(error) if error.code == ErrorCode::Behind && start.elapsed() < Duration::from_secs(1) => {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
                other => panic!("{other:?}"),
            }
        }
    }

    /// Flips one bit in the `nth` block (from 0) that is filled with `value` in a node's log.
    fn rot(&self, node: u32, value: u8, nth: usize) {
        use std::os::unix::fs::FileExt;
        let at = self
            .directory
            .path()
            .join(format!("data-{node}/chunks/segment-00000000"));
        let bytes = std::fs::read(&at).unwrap();
        let mut from = 0;
        for _ in 0..=nth {
            let here = (from..bytes.len() - BLOCK_SIZE_BYTES)
                .find(|&at| bytes[at..at + BLOCK_SIZE_BYTES].iter().all(|&b| b == value));
            from = here.expect("a block of that value") + BLOCK_SIZE_BYTES;
        }
        let file = std::fs::OpenOptions::new().write(true).open(&at).unwrap();
        file.write_all_at(&[value ^ 4], from as u64 - 100).unwrap();
    }

    async fn try_read(&self, from: u32, chunk: ChunkId) -> Result<(StorageResponse, Bytes)> {
        let request = StorageRequest::Read {
            chain: CHAIN,
            epoch: self.chain().epoch,
            chunk,
            first: BlockIndex(0),
            blocks: 8,
            level: Level::One,
            not_before: ChunkVersion::NONE,
            session: dfs_common::SessionId::SYSTEM,
            snapshot: None,
            only_digest: false,
        };
        self.call(StorageId(from), &request, &[]).await
    }

    /// Reads until a read succeeds. No read may ever return anything but what was written.
    async fn until_mended(&self, node: u32, chunk: ChunkId, value: u8) {
        let start = Instant::now();
        loop {
            match self.try_read(node, chunk).await {
                Ok((_, payload)) => {
                    assert!(payload.iter().all(|&byte| byte == value));
                    return;
                }
                Err(error) => assert_eq!(error.code, ErrorCode::Corrupt, "{error}"),
            }
            assert!(
                start.elapsed() < Duration::from_secs(10),
                "storage-{node} is not mended"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn chunks(&self, of: u32) -> Vec<ChunkSummary> {
        let request = StorageRequest::ListChunks {
            chain: CHAIN,
            after: None,
            limit: 1000,
            deep: true,
        };
        match self.call(StorageId(of), &request, &[]).await.unwrap() {
            (StorageResponse::Chunks { chunks, .. }, _) => chunks,
            other => panic!("{other:?}"),
        }
    }
}

fn write(first: u32, blocks: u32, conditions: Vec<BlockCondition>) -> Mutation {
    Mutation::Write {
        first: BlockIndex(first),
        blocks,
        last_length_bytes: BLOCK_SIZE_BYTES as u32,
        conditions,
    }
}

fn chunk(data: u64) -> ChunkId {
    ChunkId::new(DataId::numbered(data), ChunkIndex(0))
}
