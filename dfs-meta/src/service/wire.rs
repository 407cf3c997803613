//! The service's side of the network: incoming requests, and calls to storage nodes.

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use dfs_common::config::{ClusterConfig, Pacing};
use dfs_common::wire::Lane;
use dfs_common::wire::audit::AuditRequest;
use dfs_common::wire::gateway::GatewayRequest;
use dfs_common::wire::lease::LeasedRequest;
use dfs_common::wire::meta::{MetaRequest, Once, Update, UpdateId};
use dfs_common::wire::namespace::NamespaceOp;
use dfs_common::wire::observe::{About, SpanKind};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::wire::warrant::Deed;
use dfs_common::{Incarnation, NodeName, Result, StorageId, codec};
use dfs_consensus::ByzantineConsensus;
use dfs_crypto::Signer;
use dfs_metrics::{METADATA, Operation};
use dfs_net::{Class, Endpoint, Incoming, Outgoing, Service, Weight};
use dfs_tasks::Span;

use super::access::certificates::Gate;
use super::request_error::RequestError;

use super::audit::asker;
use super::cluster::metrics;
use super::cluster::speakers::Caller;
use super::dispatch;
use super::shared::{Shared, StorageCaller};

/// Typical size of a directory page with names and attributes.
const PAGE_BYTES: usize = 256 << 10;

/// Estimated processor time for reading such a page.
const PAGE_COST: Duration = Duration::from_micros(100);

/// Estimated processor time for logging and applying a change.
const CHANGE_COST: Duration = Duration::from_micros(50);

/// Answers requests and encodes the answers.
#[derive(Debug)]
pub(super) struct Requests {
    pub(super) shared: Arc<Shared>,
    pub(super) pacing: Pacing,
    pub(super) gate: Gate,
}

impl Service for Requests {
    type Request = MetaRequest;

    fn weight(request: &MetaRequest) -> Weight {
        let directories = match request {
            MetaRequest::Read { reads, .. } | MetaRequest::Leased(LeasedRequest::Read { reads, .. }) => {
                reads.iter().filter(|read| read.is_long()).count()
            }
            MetaRequest::Conflicts { .. }
            | MetaRequest::Trash { .. }
            | MetaRequest::DataOwners(_)
            | MetaRequest::Hold(_)
            | MetaRequest::FileEvents { .. }
            | MetaRequest::Usage { .. }
            | MetaRequest::Snapshots(_)
            | MetaRequest::Audit(_) => 1,
            _ => 0,
        };
        let (class, changes) = match request {
            // A mount must report these before it can give up a hold, and has little time for that.
            // So they do not wait behind its own questions.
            MetaRequest::Changes(changes) => (Class::Bulk, changes.len()),
            MetaRequest::Release(_) => (Class::Bulk, 1),
            MetaRequest::Change(change) if matches!(change.op, NamespaceOp::ReturnHolds { .. }) => (Class::Bulk, 1),
            MetaRequest::Change(_)
            | MetaRequest::Leased(LeasedRequest::Change(_))
            | MetaRequest::Hold(_)
            | MetaRequest::Reserve { .. }
            | MetaRequest::Abandon { .. }
            | MetaRequest::AllowInodes(_) => (Class::Short, 1),
            // Here clients ask every server themselves. Their votes would count as a light client,
            // for whose sake a mount is delayed.
            MetaRequest::Consensus { kind, .. } if ByzantineConsensus::sends(*kind) => (Class::Upkeep, 0),
            // Programs cause any number of these, and renewals of leases must not wait for them.
            MetaRequest::WriteLease(request) if !request.wanted.is_empty() => (Class::Short, 0),
            MetaRequest::Read { .. }
            | MetaRequest::Leased(_)
            | MetaRequest::CallBack(_)
            | MetaRequest::Capability { .. }
            | MetaRequest::ReservedCapability(_)
            | MetaRequest::Update(Once {
                what: Update::Allow(_), ..
            })
            | MetaRequest::Opens { .. }
            | MetaRequest::FileEvents { .. }
            | MetaRequest::Usage { .. }
            | MetaRequest::Snapshots(_)
            | MetaRequest::Report { .. }
            | MetaRequest::Lost { .. }
            | MetaRequest::Transaction(_)
            | MetaRequest::Gateway(GatewayRequest::Identify(_))
            | MetaRequest::Consensus { .. } => (Class::Short, 0),
            _ => (Class::Upkeep, 0),
        };
        Weight {
            class,
            session: None,
            indirect_cost: CHANGE_COST * changes as u32 + PAGE_COST * directories as u32,
            payload_bytes: size_of::<UpdateId>(),
            answer_bytes: directories.saturating_mul(PAGE_BYTES),
            waits: matches!(
                request,
                MetaRequest::Routing { .. }
                    | MetaRequest::Recalls(_)
                    | MetaRequest::Transaction(_)
                    | MetaRequest::FileEvents { wait_ms: 1.., .. }
            ),
        }
    }

    fn pacing(&self) -> Pacing {
        self.pacing
    }

    fn call(&self, request: Incoming<MetaRequest>) -> impl Future<Output = Result<Outgoing>> + Send {
        let shared = Arc::clone(&self.shared);
        let admitted = self.gate.admit(&shared, &request.peer);
        async move {
            admitted?;
            let peer = request.peer.name;
            let copies = <[u8; 16]>::try_from(&request.payload[..]).ok().map(UpdateId);
            check_mode(&shared, &request.request, copies)?;
            if matches!(request.request, MetaRequest::Heartbeat(_) | MetaRequest::KeepAlive(_)) && shared.leads() {
                shared.expiring.lock().note(&request.peer, shared.clock.command_time());
            }
            let caller = match &request.request {
                MetaRequest::Heartbeat(_) | MetaRequest::Keys(_) => Some(Caller::Server(peer)),
                MetaRequest::KeepAlive(message) => Some(Caller::Session(message.session)),
                _ => None,
            };
            let class = metrics::class(&request.request);
            let about = About {
                peer: Some(peer),
                ..About::default()
            };
            let span = Span::child(SpanKind::Serve, class.map_or("wait", Operation::name), about);
            let timed = class.map(|class| METADATA.begin_within(class, request.deadline).of(span.trace()));
            let answer = dispatch::answer(&shared, peer, request.request, request.deadline);
            let answer = span
                .around(asker::among_copies(copies, asker::answering(peer, answer)))
                .await;
            let error = metrics::error(&answer);
            if let Some(caller) = caller.filter(|_| error.is_none() && shared.leads()) {
                let now = tokio::time::Instant::now();
                shared.speakers.lock().hear(now, caller, request.protocol);
            }
            if let Some(timed) = timed {
                timed.end(error.map(|error| error.code));
            }
            span.end(error);
            Ok(Outgoing {
                header: codec::encode_within::<{ dfs_common::units::MAX_ANSWER_SIZE_BYTES }, _>(&answer)?,
                payload: Vec::new(),
            })
        }
    }
}

/// A process that asks one server where it must ask four would wait in vain, or believe a liar.
fn check_mode(shared: &Shared, request: &MetaRequest, copies: Option<UpdateId>) -> Result<()> {
    let is_for_one = matches!(
        request,
        MetaRequest::Consensus { .. }
            | MetaRequest::Chore(_)
            | MetaRequest::Damage
            | MetaRequest::Observe(_)
            | MetaRequest::Audit(AuditRequest::Sign { .. })
    );
    match (&shared.byzantine, copies) {
        (Some(_), None) if !is_for_one => {
            Err(RequestError::OtherMode("in Byzantine mode", "set `byzantine = true`").into())
        }
        (None, Some(_)) => Err(RequestError::OtherMode("not in Byzantine mode", "remove `byzantine`").into()),
        _ => Ok(()),
    }
}

/// Calls storage nodes over the control lane.
#[derive(Debug)]
pub(super) struct ToStorage {
    endpoint: Endpoint,
    /// `None`: removals are not signed.
    signer: Option<Signer>,
}

impl ToStorage {
    pub(super) fn new(endpoint: &Endpoint, config: &ClusterConfig) -> Result<Self> {
        let signer = Signer::new(&endpoint.credentials())?;
        Ok(Self {
            endpoint: endpoint.clone(),
            signer: config.signs_writes().then_some(signer),
        })
    }
}

#[async_trait]
impl StorageCaller for ToStorage {
    async fn call(
        &self,
        node: StorageId,
        address: SocketAddr,
        request: &StorageRequest,
        deadline: Duration,
    ) -> Result<StorageResponse> {
        let peer = self.endpoint.peer(node.into(), address);
        let mut request = request.clone();
        if let (
            Some(signer),
            StorageRequest::RemoveRange {
                data_ids,
                from,
                cut,
                warrant,
                ..
            },
        ) = (&self.signer, &mut request)
        {
            *warrant = Some(signer.warrant(Deed::of_range(data_ids, *from, *cut)?));
        }
        let (answer, _) = peer.call(Lane::Control, &request, &[], deadline).await?;
        Ok(answer)
    }

    fn refusal_of(&self, server: NodeName, address: SocketAddr) -> Option<String> {
        self.endpoint.refusal_of(server, address)
    }

    fn protocol_of(&self, server: NodeName, address: SocketAddr) -> Option<u32> {
        self.endpoint.peer(server, address).protocol()
    }

    async fn death(&self, node: StorageId, address: SocketAddr, incarnation: Incarnation) {
        let peer = self.endpoint.peer(node.into(), address);
        peer.death(Some(incarnation)).await;
    }
}
