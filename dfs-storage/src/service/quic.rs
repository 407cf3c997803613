//! Connects the node to the real network: sends its requests and serves those of others over QUIC.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::config::Pacing;
use dfs_common::units::{BLOCK_SIZE_BYTES, MAX_PAYLOAD_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::wire::Lane;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::observe::{About, SpanKind};
use dfs_common::wire::storage::{Mutation, StorageRequest, StorageResponse, Write};
use dfs_common::{Error, NodeName, Result, codec};
use dfs_metrics::{CHAIN, Operation};
use dfs_net::{Class, Endpoint, Incoming, Outgoing, Peer, Service, Urgency, Weight, transfer_cost};
use dfs_tasks::Span;
use parking_lot::Mutex;

use super::network::{AnswerFuture, Transport};
use super::node::Node;
use super::{batch, handler, metrics};

/// Size allowed for an answer that lists chunks or runs of blocks.
const LIST_BYTES: usize = 256 << 10;

/// Reads and writes above this size count as bulk data.
const SHORT_MAX_BYTES: usize = 96 << 10;

/// Estimated processor time for passing a write or a sync down its chain, apart from the bytes.
const FORWARD_COST: Duration = Duration::from_micros(100);

/// The same for each write of a batch.
const BATCHED_COST: Duration = Duration::from_micros(40);

#[derive(derive_more::Debug)]
#[debug("QuicTransport {{ .. }}")]
pub(crate) struct QuicTransport {
    endpoint: Endpoint,
    /// Held here because a connection closes when its last peer handle is dropped. One per name,
    /// since an old address is useless.
    peers: Mutex<BTreeMap<NodeName, Peer>>,
}

impl QuicTransport {
    pub(crate) const fn new(endpoint: Endpoint) -> Self {
        Self {
            endpoint,
            peers: Mutex::new(BTreeMap::new()),
        }
    }

    fn peer(&self, name: NodeName, address: SocketAddr) -> Peer {
        let mut peers = self.peers.lock();
        match peers.get(&name) {
            Some(peer) if peer.address() == address => peer.clone(),
            _ => {
                let peer = self.endpoint.peer(name, address);
                peers.insert(name, peer.clone());
                peer
            }
        }
    }
}

impl Transport for QuicTransport {
    fn storage<'a>(
        &'a self,
        to: NodeName,
        address: SocketAddr,
        how: (Lane, Urgency),
        request: &'a StorageRequest,
        payload: &'a [Bytes],
        deadline: Duration,
    ) -> AnswerFuture<'a, (StorageResponse, Bytes)> {
        Box::pin(async move {
            let peer = self.peer(to, address);
            peer.call_storage(how, request, payload, deadline)
                .await
                .map_err(Error::from)
        })
    }

    fn meta<'a>(
        &'a self,
        to: NodeName,
        address: SocketAddr,
        request: &'a MetaRequest,
        deadline: Duration,
    ) -> AnswerFuture<'a, MetaResponse> {
        Box::pin(async move {
            let peer = self.peer(to, address);
            let (response, _) = peer
                .call::<_, MetaResponse>(Lane::Control, request, &[], deadline)
                .await?;
            Ok(response)
        })
    }

    fn group(&self, config: &dfs_common::config::ClusterConfig) -> Option<dfs_net::GroupLeader> {
        dfs_net::GroupLeader::new(self.endpoint.clone(), dfs_common::Role::Meta, config.meta_addresses())
    }

    fn hear(&self, response: &MetaResponse) {
        if let Some(table) = response.routing() {
            self.endpoint.hear_reported_names(table);
        }
        // Before the node takes the lease in it.
        if let MetaResponse::Heartbeat(answer) = response {
            self.endpoint.hear_time(answer.time);
            if let Some(list) = &answer.sessions {
                self.endpoint.refuse(&list.revoked);
                self.endpoint.hear_key_servers(&list.key_servers);
            }
        }
    }

    fn is_barred(&self, address: SocketAddr) -> dfs_net::BoxFuture<'_, bool> {
        Box::pin(dfs_net::bars_new_connections(address))
    }

    fn farthest(&self) -> Option<dfs_common::timing::Link> {
        self.endpoint.farthest()
    }

    fn distance(&self, to: NodeName, address: SocketAddr) -> Duration {
        self.endpoint.peer(to, address).distance()
    }

    fn is_port_taken(&self) -> bool {
        self.endpoint.is_port_taken()
    }
}

pub(crate) struct StorageService {
    pub(crate) node: Arc<Node>,
    pub(crate) pacing: Pacing,
}

/// Upper bound of the payload that comes with a mutation.
const fn payload_bytes(mutation: &Mutation) -> usize {
    match mutation {
        Mutation::Write { blocks, .. } => (*blocks as usize).saturating_mul(BLOCK_SIZE_BYTES + SEAL_SIZE_BYTES),
        Mutation::Punch { .. } | Mutation::Remove => 0,
    }
}

impl Service for StorageService {
    type Request = StorageRequest;

    fn weight(request: &StorageRequest) -> Weight {
        let answer_bytes = match request {
            StorageRequest::Read { blocks, .. } | StorageRequest::CopyBlocks { blocks, .. } => {
                (*blocks as usize).saturating_mul(BLOCK_SIZE_BYTES + SEAL_SIZE_BYTES)
            }
            StorageRequest::Inventory { .. }
            | StorageRequest::ListChunks { .. }
            | StorageRequest::FileRuns { .. }
            | StorageRequest::SnapshotSpace
            | StorageRequest::Recheck { .. }
            | StorageRequest::Written(_)
            | StorageRequest::ChunkState { .. } => LIST_BYTES,
            _ => 0,
        };
        let payload_bytes = match request {
            StorageRequest::Mutate(request) => payload_bytes(&request.mutation),
            StorageRequest::Forward(forward) => payload_bytes(&forward.request.mutation),
            StorageRequest::InstallChunk { .. } => MAX_PAYLOAD_SIZE_BYTES,
            StorageRequest::Writes(writes) => writes.iter().map(|write| write.payload_bytes as usize).sum(),
            _ => 0,
        };
        let bytes = payload_bytes.max(answer_bytes).min(MAX_PAYLOAD_SIZE_BYTES);
        let by_size = if bytes > SHORT_MAX_BYTES {
            Class::Bulk
        } else {
            Class::Short
        };
        // Two more members receive what a client writes.
        let forwarding = FORWARD_COST + transfer_cost(2 * bytes);
        let (class, session, indirect_cost) = match request {
            StorageRequest::Mutate(request) => (by_size, Some(request.id.session), forwarding),
            StorageRequest::Sync { .. } => (by_size, None, forwarding),
            StorageRequest::Read { session, .. } => (by_size, Some(*session), transfer_cost(bytes)),
            StorageRequest::Forward(forward) if !forward.request.id.is_system() => {
                (by_size, Some(forward.request.id.session), Duration::ZERO)
            }
            StorageRequest::Writes(writes) => match writes
                .iter()
                .map(|it| &it.write)
                .min_by_key(|it| matches!(it, Write::Forward(_)))
            {
                Some(Write::Mutate(first)) => (
                    by_size,
                    Some(first.id.session),
                    forwarding + BATCHED_COST * writes.len() as u32,
                ),
                Some(Write::Forward(first)) => (by_size, Some(first.request.id.session), Duration::ZERO),
                None => (by_size, None, Duration::ZERO),
            },
            _ => (Class::Upkeep, None, Duration::ZERO),
        };
        Weight {
            class,
            session,
            indirect_cost,
            payload_bytes,
            answer_bytes,
            waits: false,
        }
    }

    fn pacing(&self) -> Pacing {
        self.pacing
    }

    async fn call(&self, incoming: Incoming<StorageRequest>) -> Result<Outgoing> {
        let (peer, deadline) = (incoming.peer.name, incoming.deadline);
        if !incoming.capability.is_empty() {
            // Without a valid one, the request itself is refused.
            let shown: Vec<_> = codec::decode(&incoming.capability)?;
            if let Err(error) = handler::present(&self.node, peer, shown) {
                self.node.refusals.note(peer, &error);
            }
        }
        let answer = |request, payload| self.answer(peer, request, payload, deadline);
        let (response, payload) = match incoming.request {
            StorageRequest::Writes(writes) => (batch::answer(writes, incoming.payload, answer).await?, Bytes::new()),
            request => answer(request, incoming.payload).await?,
        };
        Ok(Outgoing {
            header: codec::encode(&response)?,
            payload: vec![payload],
        })
    }
}

impl StorageService {
    /// Answers one request, and measures it.
    async fn answer(
        &self,
        peer: NodeName,
        header: StorageRequest,
        payload: Bytes,
        deadline: Duration,
    ) -> Result<(StorageResponse, Bytes)> {
        // The time of every request that a client waits for, here or at the member before this one,
        // shows whether copying slows clients down.
        let felt = matches!(
            header,
            StorageRequest::Mutate(_)
                | StorageRequest::Read { .. }
                | StorageRequest::Sync { .. }
                | StorageRequest::Forward(_)
                | StorageRequest::ForwardSync { .. }
        );
        let start = std::time::Instant::now();
        let class = metrics::class(&header);
        let about = About {
            peer: Some(peer),
            chain: dfs_replica::target(&header).map(|(chain, _)| chain),
            ..About::default()
        };
        let span = Span::child(SpanKind::Serve, class.name(), about);
        let timed = CHAIN.begin_within(class, deadline).of(span.trace());
        let answer = span
            .around(handler::handle(&self.node, peer, header, payload, deadline))
            .await;
        timed.end(answer.as_ref().err().map(|error| error.code));
        span.end(answer.as_ref().err());
        if felt && answer.is_ok() {
            let took_us = u32::try_from(start.elapsed().as_micros()).unwrap_or(u32::MAX);
            self.node.budget.lock().answered(took_us);
        }
        answer
    }
}
