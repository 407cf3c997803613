//! Tests of the service with an engine that orders commands at once. Everything but consensus and
//! the network is real.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use dfs_common::wire::meta::{
    ChangeRequest, Heartbeat, HeartbeatAnswer, KeepAlive, LiveSessions, MetaRequest, MetaResponse, NODE_LEASE_MS, Signs,
};
use dfs_common::wire::namespace::{
    Caller, NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead, NewKey, WrappedKey, WriteCommit,
};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{
    ChainId, ChunkIndex, ClusterId, DataId, Epoch, ErrorCode, Incarnation, InodeId, MetaId, NodeName, Role,
    RoutingTable, RoutingVersion, SequenceNumber, SessionId, StorageId, StoreId, ValidName,
};
use parking_lot::Mutex;

use super::audit::asker;
use super::dispatch;
use super::owner::Nodes;
use super::shared::{LongReads, Shared, StorageCaller};
use super::solo::{Setup, SoloEngine, SoloService, leading};
use dfs_consensus::Leadership;

mod audit;
mod caching;
mod greed;
mod inline;
mod leading;
mod sessions;
mod updates;

/// Storage nodes that count the removals of each file and know where files end. They answer the
/// first request of each chain with `StaleEpoch`.
#[derive(Default)]
struct Chains {
    removed: Mutex<BTreeMap<(u32, u64), usize>>,
    /// Where each file ends, according to the only chain that has data.
    ends: Mutex<BTreeMap<DataId, (ChunkIndex, u32)>>,
    asked: Mutex<BTreeSet<(ChainId, DataId)>>,
    /// This chain serves nobody.
    away: Mutex<Option<ChainId>>,
}

impl Chains {
    fn file_end(&self, chain: ChainId, data: DataId) -> StorageResponse {
        if *self.away.lock() == Some(chain) {
            return StorageResponse::Failed(ErrorCode::LeaseLost.into());
        }
        if self.asked.lock().insert((chain, data)) {
            return StorageResponse::Failed(ErrorCode::StaleEpoch.into());
        }
        let end = self.ends.lock().get(&data).copied();
        StorageResponse::FileEnd(end.filter(|_| chain == ChainId(2)))
    }
}

#[async_trait]
impl StorageCaller for Chains {
    async fn call(
        &self,
        _: StorageId,
        _: SocketAddr,
        request: &StorageRequest,
        _: Duration,
    ) -> dfs_common::Result<StorageResponse> {
        if let StorageRequest::FileEnd { chain, data, .. } = request {
            return Ok(self.file_end(*chain, *data));
        }
        let StorageRequest::RemoveRange { chain, data_ids, .. } = request else {
            return Err(ErrorCode::BadMessage.into());
        };
        let mut removed = self.removed.lock();
        let mut again = true;
        for data in data_ids {
            let count = removed.entry((chain.0, data.number)).or_default();
            *count += 1;
            again &= *count == 1;
        }
        Ok(if again {
            StorageResponse::Failed(ErrorCode::StaleEpoch.into())
        } else {
            StorageResponse::RangeRemoved { chunks: 1 }
        })
    }

    async fn death(&self, _: StorageId, _: SocketAddr, _: Incarnation) {
        std::future::pending::<()>().await;
    }
}

struct World {
    shared: Arc<Shared>,
    engine: Arc<SoloEngine>,
    service: SoloService,
    chains: Arc<Chains>,
    /// The mark of the session list that each storage node has.
    marks: Mutex<BTreeMap<u32, u64>>,
    /// Storage nodes ignore the session lists that they are sent.
    deaf: Mutex<bool>,
}

const CLIENT: NodeName = NodeName::new(Role::Client, 7);
const LONG: Duration = Duration::from_secs(20);

impl World {
    fn start() -> Self {
        let chains = Arc::new(Chains::default());
        let member = |id| (MetaId(id), SocketAddr::from(([127, 0, 0, 1], 9000 + id as u16)));
        let service = SoloService::with(Setup {
            cluster: ClusterId([3; 16]),
            members: (1..=3).map(member).collect(),
            storage: Arc::clone(&chains) as _,
            commit_time: Duration::ZERO,
            nodes: Nodes::Supervised,
            long_reads: LongReads::OnOtherThreads,
        });
        let service = service.unwrap();
        Self {
            shared: Arc::clone(&service.shared),
            engine: Arc::clone(&service.engine),
            service,
            chains,
            marks: Mutex::default(),
            deaf: Mutex::default(),
        }
    }

    async fn stop(self) {
        let tasks = self.service.tasks.clone();
        drop(self);
        tokio::time::timeout(Duration::from_secs(2), tasks.wait())
            .await
            .unwrap();
    }

    async fn call(&self, peer: NodeName, request: MetaRequest) -> MetaResponse {
        self.service.answer(peer, request, LONG).await
    }

    fn table(&self) -> Arc<RoutingTable> {
        Arc::clone(&self.shared.routing.borrow())
    }

    async fn beat(&self, node: u32, incarnation: u64) -> HeartbeatAnswer {
        let request = MetaRequest::Heartbeat(Heartbeat {
            configured: std::collections::BTreeMap::new(),
            sessions: self.marks.lock().get(&node).copied().unwrap_or(0),
            node: StorageId(node),
            incarnation: Incarnation(incarnation),
            store: StoreId::default(),
            address: SocketAddr::from(([127, 0, 0, 1], 8000 + node as u16)),
            routing: self.table().version,
            total_bytes: 3000,
            used_bytes: 300,
            fault: None,
            resyncs: Vec::new(),
            retired: Vec::new(),
            signs: Signs::default(),
            settled: Vec::new(),
            rests: Vec::new(),
        });
        match self.call(StorageId(node).into(), request).await {
            MetaResponse::Heartbeat(answer) => {
                if let Some(list) = &answer.sessions
                    && !*self.deaf.lock()
                {
                    self.marks.lock().insert(node, list.mark());
                }
                answer
            }
            other => panic!("{other:?}"),
        }
    }

    /// Waits until three nodes have leases.
    async fn storage(&self) {
        for _ in 0..100 {
            let mut leases = 0;
            for node in 1..=3 {
                leases += u32::from(self.beat(node, 1).await.lease);
            }
            if leases == 3 && self.table().default_table.is_some() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        panic!("no leases");
    }

    async fn beat_all(&self) {
        for node in 1..=3 {
            self.beat(node, 1).await;
        }
    }

    async fn session(&self) -> SessionId {
        let request = dfs_common::wire::meta::Update::OpenSession {
            label: "test".into(),
            token: None,
        }
        .once();
        match self.call(CLIENT, request).await {
            MetaResponse::SessionOpened { session, .. } => session,
            other => panic!("{other:?}"),
        }
    }

    async fn change(&self, session: SessionId, sequence: u64, op: NamespaceOp) -> NamespaceChange {
        let request = MetaRequest::Change(ChangeRequest {
            session,
            sequence: SequenceNumber(sequence),
            answered_below: SequenceNumber(sequence),
            caller: Caller { uid: 0, gid: 0 },
            op,
            hold: None,
            shown: None,
        });
        match self.call(CLIENT, request).await {
            MetaResponse::Change(answer) => answer.outcome.unwrap(),
            other => panic!("{other:?}"),
        }
    }

    async fn create(&self, session: SessionId, sequence: u64, file: &str) -> InodeId {
        match self.change(session, sequence, create_op(file)).await {
            NamespaceChange::Entry { attributes, .. } => attributes.inode,
            other => panic!("{other:?}"),
        }
    }

    /// Files that a session created and wrote without reporting their lengths, before it ended.
    async fn left_growing(&self, count: u64) -> Vec<InodeId> {
        let session = self.session().await;
        let known = InodeId(0);
        let epoch = match self.call(CLIENT, MetaRequest::Reserve { session, known }).await {
            MetaResponse::Reserved(reserved) => reserved.reservation.epoch,
            other => panic!("{other:?}"),
        };
        let mut inodes = Vec::new();
        for number in 0..count {
            let mut request = ChangeRequest {
                session,
                sequence: SequenceNumber(2 * number + 1),
                answered_below: SequenceNumber(2 * number + 1),
                caller: Caller { uid: 0, gid: 0 },
                op: create_op(&format!("growing-{number}")),
                hold: Some(epoch),
                shown: None,
            };
            let inode = match self.call(CLIENT, MetaRequest::Change(request.clone())).await {
                MetaResponse::Change(answer) => match answer.outcome.unwrap() {
                    NamespaceChange::Entry { attributes, .. } => attributes.inode,
                    other => panic!("{other:?}"),
                },
                other => panic!("{other:?}"),
            };
            request.sequence = request.sequence.next();
            request.op = NamespaceOp::CommitWrite {
                inode,
                commit: WriteCommit {
                    sparse: false,
                    extend_to_bytes: Some(1_000),
                    mtime: None,
                    clear_suid: false,
                    growing: true,
                    cut: dfs_common::CutEpoch::NONE,
                    closes: false,
                },
            };
            self.call(CLIENT, MetaRequest::Change(request)).await;
            inodes.push(inode);
        }
        self.call(CLIENT, MetaRequest::CloseSession { session }).await;
        inodes
    }

    async fn length(&self, session: SessionId, inode: InodeId, time: Duration) -> Result<u64, dfs_common::Error> {
        let reads = vec![NamespaceRead::GetAttributes { inode }];
        let request = MetaRequest::Read { session, reads };
        match dispatch::answer(&self.shared, CLIENT, request, time).await {
            MetaResponse::Read(mut answers) => match answers.remove(0)? {
                NamespaceAnswer::Attributes(attributes) => Ok(attributes.length_bytes),
                other => panic!("{other:?}"),
            },
            MetaResponse::Failed(error) => Err(error),
            other => panic!("{other:?}"),
        }
    }

    async fn report(&self, session: SessionId, report: u64, all: bool, opened: &[InodeId], closed: &[InodeId]) -> bool {
        self.report_as((CLIENT, session), report, all, opened, closed).await
    }

    async fn report_as(
        &self,
        (peer, session): (NodeName, SessionId),
        report: u64,
        all: bool,
        opened: &[InodeId],
        closed: &[InodeId],
    ) -> bool {
        let request = MetaRequest::KeepAlive(KeepAlive {
            panics: None,
            configured: std::collections::BTreeMap::new(),
            session,
            routing: self.table().version,
            all,
            opened: opened.to_vec(),
            closed: closed.to_vec(),
            report,
            clock: dfs_net::wall_clock(),
            keys: dfs_common::KeyRevision(0),
            farthest: None,
        });
        match self.call(peer, request).await {
            MetaResponse::KeepAlive(answer) => answer.send_all,
            other => panic!("{other:?}"),
        }
    }
}

fn create_op(file: &str) -> NamespaceOp {
    NamespaceOp::Create {
        parent: InodeId::ROOT,
        name: name(file),
        mode: 0o644.into(),
        exclusive: true,
        key: NewKey {
            wrapped: WrappedKey {
                kek_version: 1,
                bytes: vec![7; 60],
            },
            ..NewKey::default()
        },
    }
}

fn name(text: &str) -> ValidName {
    ValidName::new(text.as_bytes().to_vec()).unwrap()
}
