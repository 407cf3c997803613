//! The server side: accepts connections, takes the peer's identity from its certificate, and runs
//! one task per request.

use std::future::Future;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use dfs_common::config::Pacing;
use dfs_common::units::MAX_PAYLOAD_SIZE_BYTES;
use dfs_common::wire::members::{GuestRequest, GuestResponse};
use dfs_common::wire::observe::{About, SpanKind};
use dfs_common::wire::{Hello, Lane};
use dfs_common::{Error, ErrorCode, NodeName, Role, Trace, codec};
use dfs_crypto::{PeerIdentity, identity_of};
use dfs_metrics::Count;
use dfs_tasks::{Span, inline, trace};
use quinn::{Connection, ConnectionError, RecvStream, SendStream, VarInt};
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use crate::boxed::BoxFuture;
use crate::connect::{HELLO_MAX_BYTES, peer_certificate};
use crate::frame::{self, FrameError, Prefix};
use crate::guests::{self, Guests};
use crate::handshakes::{Handshake, Handshakes, Reputation};
use crate::line;
use crate::local::Local;
use crate::pacing::{Class, REQUEST_COST, transfer_cost};
use crate::rejection::Rejection;
use crate::shares::{Permits, Resource, Share, Shares, Weight};
use crate::transport::SERVER_WINDOW_BYTES;

/// When a client has more connections and requests than this on the server, its next request first
/// yields to other tasks. Otherwise hundreds of its requests would run before a single one of
/// another client.
const AT_ONCE_MAX: usize = 16;
/// Least memory that a request takes, including its task.
const REQUEST_KIB_MIN: usize = 8;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// A request or a response that makes no progress for this long is abandoned, so that one slow or
/// hostile caller cannot hold on to shared resources.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);

/// A request as received.
#[derive(Debug)]
pub struct Incoming<R> {
    /// Identity from the verified certificate.
    pub peer: PeerIdentity,
    pub lane: Lane,
    /// Protocol version of the request and of its response.
    pub protocol: u32,
    pub request: R,
    pub payload: Bytes,
    /// What the caller shows with the request. Usually empty.
    pub capability: Bytes,
    /// Time that the caller allows for the request, counted from now.
    pub deadline: Duration,
}

/// The peer of a connection, with the connection's lane and protocol version.
#[derive(Clone, Copy)]
struct Caller {
    peer: PeerIdentity,
    lane: Lane,
    protocol: u32,
}

/// A connection without a caller is that of a guest.
type Established = (Connection, Option<Caller>);

/// A response.
#[derive(Debug, Default)]
pub struct Outgoing {
    /// Encoded with `dfs_common::codec`.
    pub header: Vec<u8>,
    pub payload: Vec<Bytes>,
}

impl Outgoing {
    fn payload_bytes(&self) -> usize {
        self.payload.iter().map(Bytes::len).sum()
    }
}

/// The requests that a process serves. The future is dropped when the caller gives up or its
/// deadline expires.
pub trait Service: Send + Sync + 'static {
    type Request: DeserializeOwned + Send;

    /// The resources that this request may take. The server reserves them before the work begins,
    /// so that no peer exceeds its share.
    fn weight(_request: &Self::Request) -> Weight {
        Weight {
            payload_bytes: MAX_PAYLOAD_SIZE_BYTES,
            ..Weight::default()
        }
    }

    /// Whether heavy clients are delayed for the sake of light ones.
    fn pacing(&self) -> Pacing {
        Pacing::On
    }

    fn call(&self, request: Incoming<Self::Request>) -> impl Future<Output = Result<Outgoing, Error>> + Send;

    /// Answers a caller without a certificate. Only key servers have such callers.
    fn call_as_guest(&self, _from: IpAddr, _request: GuestRequest) -> impl Future<Output = GuestResponse> + Send {
        async { GuestResponse::Failed(ErrorCode::Unauthorized.into()) }
    }
}

pub(crate) async fn serve<S: Service>(endpoint: Arc<Local>, service: Arc<S>, shutdown: CancellationToken) {
    let handshakes = Handshakes::default();
    let shares = Arc::new(Shares::new(service.pacing()));
    let guests = Arc::new(Guests::new());
    endpoint.accept_connections();
    loop {
        let incoming = tokio::select! {
            () = shutdown.cancelled() => return,
            incoming = endpoint.quic.accept() => incoming,
        };
        let Some(incoming) = incoming else { return };
        let address = incoming.remote_address().ip();
        let standing = if !incoming.remote_address_validated() {
            Reputation::Unproven
        } else if endpoint.socket.has_met(address) {
            Reputation::Known
        } else {
            Reputation::Stranger
        };
        let Some(handshake) = handshakes.begin(address, standing) else {
            if standing == Reputation::Unproven {
                // Fails only for callers that have already come back with a token.
                let _ = incoming.retry();
            } else {
                incoming.ignore();
            }
            continue;
        };
        let (endpoint, service, shutdown) = (Arc::clone(&endpoint), Arc::clone(&service), shutdown.clone());
        let (shares, guests) = (Arc::clone(&shares), Arc::clone(&guests));
        inline::spawn(async move {
            tokio::select! {
                () = shutdown.cancelled() => {}
                () = connection(&endpoint, &service, (incoming, handshake), (&shares, &guests)) => {}
            }
        });
    }
}

async fn connection<S: Service>(
    endpoint: &Local,
    service: &Arc<S>,
    (incoming, handshake): (quinn::Incoming, Handshake),
    (shares, guests): (&Shares, &Guests),
) {
    let address = incoming.remote_address();
    let mut name = None;
    let established = timeout(HANDSHAKE_TIMEOUT, establish(endpoint, incoming, &mut name)).await;
    drop(handshake);
    let (connection, caller) = match established {
        Ok(Ok((connection, Some(caller)))) => (connection, caller),
        Ok(Ok((connection, None))) => {
            if let Some(_place) = guests.place(address.ip()) {
                Box::pin(guests::attend(&connection, |request| {
                    service.call_as_guest(address.ip(), request)
                }))
                .await;
            }
            return;
        }
        Ok(Err(reason)) => {
            if let Some(reason) = reason {
                Count::RefusedConnections.add(1);
                warn!(%address, "refused a connection: {reason}");
                endpoint
                    .refusals
                    .note(address, crate::refusals::Refusal { name, reason });
            }
            return;
        }
        Err(_) => {
            debug!(%address, "a handshake was not finished in time");
            return;
        }
    };
    let peer = caller.peer;
    let share = shares.of(peer.name, address.ip());
    let Some(_place) = share.try_take(Resource::Connections) else {
        let reason = format!("{} has too many connections from {}", peer.name, address.ip());
        Count::RefusedConnections.add(1);
        warn!(%address, "refused a connection: {reason}");
        Rejection::other(reason).close(&connection);
        return;
    };
    if peer.name.role != Role::Client {
        connection.set_receive_window(VarInt::from_u32(SERVER_WINDOW_BYTES));
    }
    debug!(%address, peer = %peer.name, lane = ?caller.lane, protocol = caller.protocol, "connected");
    let serve = async {
        while let Ok((send, recv)) = connection.accept_bi().await {
            let (service, held) = (Arc::clone(service), Arc::clone(&share));
            inline::spawn(async move { request(&*service, caller, (send, recv), &held).await });
            // Each connection and each request of this client holds a reference to the share,
            // including waiting requests.
            if caller.peer.name.role == Role::Client && Arc::strong_count(&share) > AT_ONCE_MAX {
                // Lets other tasks that are ready run before this client's next request.
                tokio::task::yield_now().await;
            }
        }
    };
    let posted = async {
        if peer.name.role != Role::Meta || endpoint.name.role != Role::Meta {
            return std::future::pending().await;
        }
        let Caller { lane, protocol, .. } = caller;
        let call = |request, deadline| {
            service.call(Incoming {
                peer,
                lane,
                protocol,
                request,
                payload: Bytes::new(),
                capability: Bytes::new(),
                deadline,
            })
        };
        Box::pin(line::attend(&connection, call)).await;
    };
    tokio::select! {
        () = serve => {}
        () = posted => {}
        reason = endpoint.valid.refused(&peer) => {
            warn!(%address, "ended a connection: {reason}");
            reason.close(&connection);
        }
    }
}

/// Does the handshake, and checks the identity and the `Hello`. `Err(Some(reason))` is a refusal
/// that is worth a log line, `Err(None)` a connection that merely ended. `name` gets the caller's,
/// once that is proven.
fn establish<'a>(
    endpoint: &'a Local,
    incoming: quinn::Incoming,
    name: &'a mut Option<NodeName>,
) -> BoxFuture<'a, Result<Established, Option<String>>> {
    Box::pin(async move {
        let certificates = |error: ConnectionError| {
            Rejection::of(&error).map(|reason| format!("its certificate is not accepted here, or it does not accept ours ({reason}); both must be of this cluster's CA"))
        };
        let config = Arc::new(endpoint.server_config(incoming.remote_address()));
        let connection = incoming
            .accept_with(config)
            .map_err(certificates)?
            .await
            .map_err(certificates)?;
        let reject = |rejection: Rejection| {
            rejection.close(&connection);
            Some(rejection.text)
        };
        let refuse = |reason: String| reject(Rejection::other(reason));
        let Some(certificate) = peer_certificate(&connection) else {
            return Ok((connection, None));
        };
        let identity = identity_of(&certificate).map_err(|error| refuse(error.to_string()))?;
        if identity.cluster != endpoint.cluster {
            return Err(refuse(format!(
                "its certificate is of cluster {}, this is {}",
                identity.cluster, endpoint.cluster
            )));
        }
        *name = Some(identity.name);
        endpoint.valid.check(&identity).map_err(reject)?;
        endpoint.socket.met(connection.remote_address().ip());
        let (mut send, mut recv) = connection.accept_bi().await.map_err(certificates)?;
        let hello = recv
            .read_to_end(HELLO_MAX_BYTES)
            .await
            .map_err(|error| refuse(format!("no greeting: {error}")))?;
        let (hello, lane): (Hello, Lane) =
            codec::decode(&hello).map_err(|error| refuse(format!("no greeting: {error}")))?;
        let protocols = *endpoint.protocols.lock();
        let Some(protocol) = hello.protocols.common(protocols) else {
            let reason = format!(
                "{} speaks {}, {} speaks {}: upgrade the older one",
                identity.name, hello.protocols, endpoint.name, protocols
            );
            return Err(refuse(reason));
        };
        let hello = Hello {
            protocols,
            cluster: endpoint.cluster,
        };
        let answer = codec::encode(&(hello, endpoint.introduction(identity.name))).map_err(|_| None)?;
        send.write_all(&answer).await.map_err(|_| None)?;
        let _ = send.finish();
        let caller = Caller {
            peer: identity,
            lane,
            protocol,
        };
        Ok((connection, Some(caller)))
    })
}

/// A request whose payload has not been read yet.
struct Head<'a, R> {
    prefix: Prefix,
    trace: Trace,
    capability: Bytes,
    request: R,
    weight: Weight,
    memory: Permits<'a>,
}

/// Reads a request up to its payload. `Err(None)`: the caller has abandoned it or is too slow.
async fn read_head<'a, S: Service>(
    recv: &mut RecvStream,
    peer: PeerIdentity,
    share: &'a Share,
) -> Result<Head<'a, S::Request>, Option<Error>> {
    let refuse = |error| match error {
        FrameError::TooBig { .. } | FrameError::Capability(_) => {
            warn!(peer = %peer.name, "refused a request: {error}");
            Some(Error::from(Refusal::Frame(error)))
        }
        _ => None,
    };
    let start = async { Ok((frame::read_prefix(recv).await?, frame::read_origin(recv).await?)) };
    let (prefix, (trace, capability)) = timeout(TRANSFER_TIMEOUT, start).await.or(Err(None))?.map_err(refuse)?;
    let memory = share.take(Resource::Memory, prefix.size_bytes() / 1024 + REQUEST_KIB_MIN);
    let memory = timeout(prefix.deadline(), memory).await.ok().flatten();
    let memory = memory.ok_or_else(|| Error::from(Refusal::Late(prefix.deadline())))?;
    let header = timeout(TRANSFER_TIMEOUT, frame::read_header(recv, prefix)).await;
    let request = codec::decode(&header.or(Err(None))?.map_err(refuse)?)?;
    let weight = S::weight(&request);
    if prefix.payload > weight.payload_bytes {
        let (bytes, limit) = (prefix.payload, weight.payload_bytes);
        return Err(Some(Refusal::Payload { bytes, limit }.into()));
    }
    Ok(Head {
        prefix,
        trace,
        capability,
        request,
        weight,
        memory,
    })
}

/// A shorter wait in the queue explains no slow request.
const QUEUE_SPAN_MIN: Duration = Duration::from_millis(1);

async fn request<S: Service>(
    service: &S,
    Caller { peer, lane, protocol }: Caller,
    (mut send, mut recv): (SendStream, RecvStream),
    share: &Share,
) {
    // Malformed and abandoned requests wait for their turn too. Otherwise a client could send any
    // number of them (the "rapid reset" of CVE-2023-44487).
    let Head {
        prefix,
        trace,
        capability,
        request,
        weight,
        memory,
    } = match read_head::<S>(&mut recv, peer, share).await {
        Ok(head) => head,
        Err(refusal) => {
            let unread_bytes = if refusal.is_some() { MAX_PAYLOAD_SIZE_BYTES } else { 0 };
            share
                .queues
                .admit(Class::Bulk, None, REQUEST_COST + transfer_cost(unread_bytes))
                .await;
            if let Some(refusal) = refusal {
                answer(&mut send, Err(refusal)).await;
            }
            return;
        }
    };
    let begun = Instant::now();
    let cost = REQUEST_COST + transfer_cost(prefix.size_bytes()) + weight.indirect_cost;
    share.queues.admit(weight.class, weight.session, cost).await;
    let queued = begun.elapsed();
    if trace.sampled || queued >= QUEUE_SPAN_MIN {
        Span::under(Some(trace), SpanKind::Step, "queue", About::default()).end_as(begun, queued);
    }
    let deadline = prefix.deadline().saturating_sub(queued);
    let given_up = send.stopped();
    let work = async {
        let payload = timeout(TRANSFER_TIMEOUT, frame::read_payload(&mut recv, prefix)).await;
        let payload = payload.ok()?.ok()?;
        let place = share.take(weight.resource(), 1).await?;
        let room = share.take(Resource::Answers, weight.answer_bytes / 1024 + 1).await?;
        let incoming = Incoming {
            peer,
            lane,
            protocol,
            request,
            payload,
            capability,
            deadline,
        };
        let call = pin!(service.call(incoming));
        let result = timeout(deadline, share.queues.measure(weight.class, call)).await;
        let late = |_| Err(Refusal::Late(prefix.deadline()).into());
        debug!(peer = %peer.name, took_us = begun.elapsed().as_micros(), "answered a request");
        Some((result.unwrap_or_else(late), (memory, place, room)))
    };
    let done = tokio::select! {
        // A request that was abandoned while it waited must not begin.
        biased;
        _ = given_up => None,
        done = trace::serve_for(peer.name, trace, work) => done,
    };
    // The resources are released when the response has been sent.
    if let Some((result, _held)) = done {
        if let Ok(outgoing) = &result {
            share.queues.charge(
                weight.class,
                transfer_cost(outgoing.header.len() + outgoing.payload_bytes()),
            );
        }
        answer(&mut send, result).await;
    }
}

/// Why a request gets no answer from its service.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error(transparent)]
    Frame(FrameError),
    #[error("the payload has {bytes} B, and this request may have at most {limit} B")]
    Payload { bytes: usize, limit: usize },
    #[error("not done within {} ms", .0.as_millis())]
    Late(Duration),
    #[error("an answer of {header} + {payload} B is over the limits")]
    Answer { header: usize, payload: usize },
}

dfs_common::error_code!(Refusal {
    Frame | Payload => BadMessage,
    Late => Timeout,
    Answer => Internal,
});

async fn answer(send: &mut SendStream, result: Result<Outgoing, Error>) {
    let result = result.and_then(|outgoing| {
        let (header, payload) = (outgoing.header.len(), outgoing.payload_bytes());
        if !frame::is_within_limits(header, payload) {
            return Err(Refusal::Answer { header, payload }.into());
        }
        Ok(outgoing)
    });
    let (status, header, payload) = match result {
        Ok(Outgoing { header, payload }) => (0, header, payload),
        Err(error) => (1, codec::encode(&error).unwrap_or_default(), Vec::new()),
    };
    // The caller may be gone; then no one needs the response.
    let written = timeout(TRANSFER_TIMEOUT, frame::write(send, status, &[], &header, &payload)).await;
    if matches!(written, Ok(Ok(()))) {
        let _ = send.finish();
    } else {
        // If the stream were only dropped, the caller would see a response that ends early.
        let _ = send.reset(VarInt::from_u32(0));
    }
}
