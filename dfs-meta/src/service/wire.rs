//! The service's side of the network: incoming requests, and calls to storage nodes.

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use dfs_common::config::{ClusterConfig, Pacing};
use dfs_common::wire::Lane;
use dfs_common::wire::meta::{MetaRequest, UpdateId};
use dfs_common::wire::observe::{About, SpanKind};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::wire::warrant::Deed;
use dfs_common::{Incarnation, NodeName, Result, StorageId, codec};
use dfs_crypto::Signer;
use dfs_metrics::{METADATA, Operation};
use dfs_net::{Endpoint, Incoming, Outgoing, Service, Weight};
use dfs_tasks::Span;

use super::access::certificates::Gate;
use super::audit::asker;
use super::cluster::metrics;
use super::cluster::speakers::Caller;
use super::dispatch;
use super::properties::properties;
use super::request_error::RequestError;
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
        let it = properties(request);
        Weight {
            class: it.class,
            session: None,
            indirect_cost: CHANGE_COST * it.changes as u32 + PAGE_COST * it.pages as u32,
            payload_bytes: size_of::<UpdateId>(),
            answer_bytes: it.pages.saturating_mul(PAGE_BYTES),
            waits: it.waits,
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
            let class = properties(&request.request).metric;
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
    match (&shared.byzantine, copies) {
        (Some(_), None) if !properties(request).is_for_one => {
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
