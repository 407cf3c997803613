//! The real metadata service, behind a filter that lets tests count requests and falsify answers.
//!
//! The filter withholds holds and caching leases, so that every call reaches it. It makes chunks
//! small, and answers for the routing table and for conflicts, which tests set up themselves.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use dfs_common::conflict::ConflictEntry;
use dfs_common::wire::lease::{LeasedAnswer, LeasedRequest};
use dfs_common::wire::meta::{ChangeAnswer, MetaRequest, MetaResponse, Once, Update};
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceChange, NamespaceOp};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{
    ClusterId, ConflictId, ConflictState, Error, ErrorCode, Incarnation, InodeId, Resolution, Result, RoutingTable,
    StorageId, StoreId, Timestamp,
};
use dfs_meta::service::{SoloService, StorageCaller};
use dfs_namespace::command::{ClusterEvent, CommandKind};
use dfs_net::{Incoming, Outgoing, Service};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{CHUNK_SIZE, World, answer};

pub struct Meta {
    pub service: Arc<SoloService>,
    world: Arc<Mutex<World>>,
    routing: Arc<watch::Sender<RoutingTable>>,
}

struct ToNodes(Arc<Mutex<World>>);

#[async_trait]
impl StorageCaller for ToNodes {
    async fn call(
        &self,
        _: StorageId,
        _: SocketAddr,
        request: &StorageRequest,
        _: Duration,
    ) -> Result<StorageResponse> {
        Ok(self.0.lock().storage(request.clone(), &[])?.0)
    }

    async fn death(&self, _: StorageId, _: SocketAddr, _: Incarnation) {
        std::future::pending::<()>().await;
    }
}

impl Meta {
    pub fn start(cluster: ClusterId, world: &Arc<Mutex<World>>, routing: &Arc<watch::Sender<RoutingTable>>) -> Self {
        let service = SoloService::start(cluster, Arc::new(ToNodes(Arc::clone(world))), Duration::ZERO).unwrap();
        let table = routing.borrow().clone();
        let nodes = table.nodes.values().map(|info| ClusterEvent::NodeUp {
            node: info.id,
            incarnation: info.incarnation,
            store: StoreId::default(),
            address: info.address,
        });
        service.submit(CommandKind::Cluster(nodes.collect())).unwrap();
        Self {
            service: Arc::new(service),
            world: Arc::clone(world),
            routing: Arc::clone(routing),
        }
    }
}

impl Service for Meta {
    type Request = MetaRequest;

    async fn call(&self, incoming: Incoming<MetaRequest>) -> Result<Outgoing> {
        let response = match incoming.request {
            MetaRequest::Routing { known, wait_ms } => {
                let mut updates = self.routing.subscribe();
                let wait = Duration::from_millis(u64::from(wait_ms));
                let newer = tokio::time::timeout(wait, updates.wait_for(|table| table.version > known));
                let table = newer.await.ok().and_then(|found| found.ok().map(|table| table.clone()));
                MetaResponse::Routing(table.map(Into::into))
            }
            MetaRequest::Conflicts { after, limit, paths } => {
                let gate = self.world.lock().next_conflicts.take();
                if let Some(gate) = gate {
                    gate.reached.notify_one();
                    gate.open.notified().await;
                }
                self.world.lock().list_conflicts(after, limit as usize, paths)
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
            }) => self.world.lock().record_resolution(inode, conflict, how, by),
            MetaRequest::Reserve { .. } => MetaResponse::Failed(ErrorCode::NotSupported.into()),
            MetaRequest::WriteLease(_) if self.world.lock().refuses_write_leases => {
                MetaResponse::Failed(ErrorCode::NotSupported.into())
            }
            request => {
                self.world.lock().note(&request);
                let mut response = self
                    .service
                    .answer(incoming.peer.name, request, incoming.deadline)
                    .await;
                self.world.lock().filter(&mut response);
                response
            }
        };
        answer(&response, Vec::new())
    }
}

fn shrink_chunks(attributes: &mut Attributes) {
    if let Some(file) = &mut attributes.file {
        file.layout.chunk_size_bytes = CHUNK_SIZE;
    }
}

fn filter_change(answer: &mut ChangeAnswer) {
    answer.parents.iter_mut().for_each(shrink_chunks);
    if let Ok(NamespaceChange::Entry { attributes, .. } | NamespaceChange::CutBegun { attributes, .. }) =
        &mut answer.outcome
    {
        shrink_chunks(attributes);
    }
}

impl World {
    fn note(&mut self, request: &MetaRequest) {
        match request {
            MetaRequest::Change(change) | MetaRequest::Leased(LeasedRequest::Change(change)) => {
                self.counts.changes += 1;
                self.counts.commits +=
                    u64::from(matches!(change.op, NamespaceOp::CommitWrite { .. }) && !change.op.is_announcement());
            }
            MetaRequest::KeepAlive(report) => {
                let known = self.opened.entry(report.session).or_default();
                if report.all {
                    *known = BTreeSet::new();
                }
                known.extend(&report.opened);
                known.retain(|inode| !report.closed.contains(inode));
            }
            _ => {}
        }
    }

    fn filter(&self, response: &mut MetaResponse) {
        match response {
            MetaResponse::KeepAlive(answer) => answer.routing = None,
            MetaResponse::WriteLease(Some(grant)) => grant.present.iter_mut().for_each(shrink_chunks),
            MetaResponse::Change(answer) => filter_change(answer),
            MetaResponse::Read(answers) => self.filter_reads(answers),
            MetaResponse::Leased(LeasedAnswer::Change { answer, grant, .. }) => {
                *grant = None;
                filter_change(answer);
            }
            MetaResponse::Leased(LeasedAnswer::Read { answers, grant }) => {
                *grant = None;
                self.filter_reads(answers);
            }
            _ => {}
        }
    }

    fn filter_reads(&self, answers: &mut [Result<NamespaceAnswer>]) {
        for answer in answers {
            let Ok(NamespaceAnswer::Attributes(attributes)) = answer else {
                continue;
            };
            shrink_chunks(attributes);
            if let Some(lie) = self.lies.get(&attributes.inode) {
                *answer = lie.clone().map(NamespaceAnswer::Attributes);
            }
        }
    }

    fn list_conflicts(&self, after: Option<(InodeId, ConflictId)>, limit: usize, paths: bool) -> MetaResponse {
        let mut later = self.conflicts.iter().filter(|(key, _)| Some(**key) > after);
        let shown = |(_, entry): (_, &ConflictEntry)| ConflictEntry {
            path: entry.path.clone().filter(|_| paths),
            ..entry.clone()
        };
        let conflicts = later.by_ref().take(limit).map(shown).collect();
        let end = later.next().is_none();
        MetaResponse::Conflicts { conflicts, end }
    }

    fn record_resolution(&mut self, inode: InodeId, id: ConflictId, how: Resolution, by: String) -> MetaResponse {
        let Some(entry) = self.conflicts.get_mut(&(inode, id)) else {
            return MetaResponse::Failed(ErrorCode::NotFound.into());
        };
        if entry.conflict.state.is_resolved() {
            return MetaResponse::Failed(Error::new(ErrorCode::InvalidArgument, "it is resolved already"));
        }
        let at = Timestamp::default();
        entry.conflict.state = ConflictState::Resolved { at, how, by };
        self.chunks.retain(|chunk, _| chunk.data != id.keeper());
        MetaResponse::Administered
    }
}
