//! Typed calls to servers. A thin layer that chooses the peer and the lane, and turns a failure in
//! the answer into an error.
//!
//! [`Transport`] is the seam for tests: a cluster in memory, on the clock of the test's runtime.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::config::ClusterConfig;
use dfs_common::wire::Lane;
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Notices};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{Capability, Error, ErrorCode, MetaId, Result, Role, StorageId, codec};
use dfs_crypto::Credentials;
use dfs_net::{BootInstant, BoxFuture, Endpoint, GroupLeader, Urgency};
use tokio::time::Instant;

/// The answer of a [`Transport`].
pub type Reply<'a, T> = BoxFuture<'a, Result<T>>;

/// Delivers the requests of one mount to servers that are not processes. If a reply never comes,
/// the caller times out. If the caller drops a reply, the request may still have taken effect, as
/// on a network.
pub trait Transport: Send + Sync + 'static {
    fn meta<'a>(&'a self, server: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse>;

    fn storage<'a>(
        &'a self,
        node: StorageId,
        request: &'a StorageRequest,
        payload: &'a [Bytes],
    ) -> Reply<'a, (StorageResponse, Bytes)>;

    /// How long the mount's machine was suspended in total, as the test defines it. Leases run out
    /// during that time, and timers stand still.
    fn asleep(&self) -> Duration {
        Duration::ZERO
    }
}

#[derive(Clone)]
enum Link {
    Quic(Endpoint),
    Memory(Arc<dyn Transport>),
}

#[derive(Clone)]
pub(crate) struct ClientNetwork {
    link: Link,
    started: (BootInstant, Instant),
}

impl ClientNetwork {
    pub(crate) fn new(endpoint: Endpoint) -> Self {
        Self {
            link: Link::Quic(endpoint),
            started: now(),
        }
    }

    pub(crate) fn over(transport: Arc<dyn Transport>) -> Self {
        Self {
            link: Link::Memory(transport),
            started: now(),
        }
    }

    /// Milliseconds on the clock of leases, which continues while the machine is suspended.
    pub(crate) fn lease_now_ms(&self) -> u64 {
        let since = match &self.link {
            Link::Quic(_) => self.started.0.elapsed(),
            Link::Memory(transport) => self.started.1.elapsed() + transport.asleep(),
        };
        since.as_millis() as u64
    }

    pub(crate) fn meta<'a>(
        &'a self,
        server: (MetaId, SocketAddr),
        request: &'a MetaRequest,
        deadline: Duration,
    ) -> Reply<'a, MetaResponse> {
        Box::pin(async move {
            let response = match &self.link {
                Link::Quic(endpoint) => endpoint
                    .peer(server.0.into(), server.1)
                    .call::<_, MetaResponse>(Lane::Control, request, &[], deadline)
                    .await
                    .map(|(response, _)| response)
                    .map_err(Error::from)?,
                Link::Memory(transport) => within(deadline, transport.meta(server.0, request)).await?,
            };
            match response {
                MetaResponse::Failed(error) => Err(error),
                other => Ok(other),
            }
        })
    }

    pub(crate) fn storage<'a>(
        &'a self,
        node: (StorageId, SocketAddr),
        lane: Lane,
        request: &'a StorageRequest,
        payload: &'a [Bytes],
        deadline: Duration,
    ) -> Reply<'a, (StorageResponse, Bytes)> {
        self.storage_with(node, (lane, Urgency::Awaited), (&[], request), payload, deadline)
    }

    pub(crate) fn storage_with<'a>(
        &'a self,
        node: (StorageId, SocketAddr),
        how: (Lane, Urgency),
        (shown, request): (&'a [Capability], &'a StorageRequest),
        payload: &'a [Bytes],
        deadline: Duration,
    ) -> Reply<'a, (StorageResponse, Bytes)> {
        Box::pin(async move {
            let (response, bytes) = match &self.link {
                Link::Quic(endpoint) => {
                    let (peer, begun) = (endpoint.peer(node.0.into(), node.1), Instant::now());
                    let answer = if shown.is_empty() {
                        peer.call_storage(how, request, payload, deadline).await
                    } else {
                        peer.call_showing(how.0, (&codec::encode(shown)?, request), payload, deadline)
                            .await
                    };
                    let read = answer.as_ref().ok().map(|(_, bytes)| bytes);
                    note_traffic(node.0, request, (payload, read), begun.elapsed());
                    answer.map_err(Error::from)?
                }
                Link::Memory(transport) => within(deadline, transport.storage(node.0, request, payload)).await?,
            };
            match response {
                StorageResponse::Failed(error) => Err(error),
                other => Ok((other, bytes)),
            }
        })
    }

    /// A [`Transport`] has no field for them.
    pub(crate) const fn carries_capabilities(&self) -> bool {
        matches!(self.link, Link::Quic(_))
    }

    pub(crate) fn credentials(&self) -> Option<Credentials> {
        match &self.link {
            Link::Quic(endpoint) => Some(endpoint.credentials()),
            Link::Memory(_) => None,
        }
    }

    pub(crate) fn keep_renewed(
        &self,
        directory: &std::path::Path,
        servers: impl Iterator<Item = (MetaId, SocketAddr)>,
    ) {
        if let Link::Quic(endpoint) = &self.link {
            dfs_net::keep_renewed(endpoint, directory, servers);
        }
    }

    pub(crate) fn hear_names(&self, table: &dfs_common::RoutingTable) {
        if let Link::Quic(endpoint) = &self.link {
            endpoint.hear_reported_names(table);
        }
    }

    /// Takes note of revoked certificates, and of key servers that have moved.
    pub(crate) fn hear(&self, notices: &Notices) {
        if let Link::Quic(endpoint) = &self.link {
            endpoint.refuse(&notices.revoked);
            endpoint.hear_key_servers(&notices.key_servers);
        }
    }

    /// `None`: there are no such servers.
    pub(crate) fn group(&self, role: Role, servers: impl Iterator<Item = (MetaId, SocketAddr)>) -> Option<GroupLeader> {
        match &self.link {
            Link::Quic(endpoint) => GroupLeader::new(endpoint.clone(), role, servers),
            Link::Memory(_) => None,
        }
    }

    /// The server that is farthest away, unless all are near.
    pub(crate) fn farthest(&self) -> Option<dfs_common::timing::Link> {
        match &self.link {
            Link::Quic(endpoint) => endpoint.farthest(),
            Link::Memory(_) => None,
        }
    }

    /// The round trip to a metadata server. Zero if it is near.
    pub(crate) fn distance(&self, (id, address): (MetaId, SocketAddr)) -> Duration {
        match &self.link {
            Link::Quic(endpoint) => endpoint.peer(id.into(), address).distance(),
            Link::Memory(_) => Duration::ZERO,
        }
    }

    pub(crate) fn is_connected(&self, node: (impl Into<dfs_common::NodeName>, SocketAddr)) -> bool {
        match &self.link {
            Link::Quic(endpoint) => endpoint.peer(node.0.into(), node.1).is_connected(),
            Link::Memory(_) => true,
        }
    }

    pub(crate) async fn close(&self) {
        match &self.link {
            Link::Quic(endpoint) => endpoint.close().await,
            Link::Memory(_) => {}
        }
    }
}

/// Counts a request for `dfs top`. `read` is the payload of its answer, if it has got one.
fn note_traffic(
    node: StorageId,
    request: &StorageRequest,
    (written, read): (&[Bytes], Option<&Bytes>),
    took: Duration,
) {
    let chain = match request {
        StorageRequest::Mutate(request) => request.chain,
        StorageRequest::Read { chain, .. } | StorageRequest::Sync { chain, .. } => *chain,
        _ => return,
    };
    let tally = dfs_common::wire::observe::Tally {
        count: 1,
        errors: read.is_none().into(),
        read_bytes: read.map_or(0, Bytes::len) as u64,
        written_bytes: written.iter().map(Bytes::len).sum::<usize>() as u64,
        waited_ns: took.as_nanos() as u64,
    };
    dfs_tasks::activity::note_traffic((chain, node), tally);
}

/// An endpoint for a client. It resolves the host names in `config` that have no address yet.
pub(crate) fn bind<'a>(
    config: &'a mut ClusterConfig,
    credentials: &'a Credentials,
    listen: Option<SocketAddr>,
) -> BoxFuture<'a, Result<Endpoint>> {
    Box::pin(async move {
        if config.servers().any(|(_, at)| at.address.ip().is_unspecified()) {
            let mut resolved = config.clone();
            let resolving = dfs_tasks::spawn_blocking(move || {
                dfs_net::names::resolve_all(&mut resolved);
                resolved
            });
            *config = resolving.await.map_err(|_| ErrorCode::Internal)?;
        }
        let listen = listen.unwrap_or_else(|| local_address(config.servers().map(|(_, at)| at.address)));
        let endpoint = Endpoint::bind(credentials, listen).await?;
        endpoint.hear_names(&config.names);
        Ok(endpoint)
    })
}

/// Any free port; on loopback if all servers are there, so that the port is not needlessly
/// reachable from outside.
fn local_address(servers: impl IntoIterator<Item = SocketAddr>) -> SocketAddr {
    let servers: Vec<_> = servers.into_iter().collect();
    let all = |fits: fn(IpAddr) -> bool| servers.iter().all(|server| fits(server.ip()));
    let ip = if all(|ip| ip.is_loopback() && ip.is_ipv4()) {
        IpAddr::V4(Ipv4Addr::LOCALHOST)
    } else if all(|ip| ip == Ipv6Addr::LOCALHOST) {
        IpAddr::V6(Ipv6Addr::LOCALHOST)
    } else if all(|ip| ip.is_ipv4()) {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED)
    } else {
        IpAddr::V6(Ipv6Addr::UNSPECIFIED)
    };
    SocketAddr::new(ip, 0)
}

fn now() -> (BootInstant, Instant) {
    (BootInstant::now(), Instant::now())
}

#[derive(Debug, thiserror::Error)]
#[error("no answer within {} ms", .0.as_millis())]
struct NoAnswer(Duration);

dfs_common::error_code!(NoAnswer => Timeout);

async fn within<T>(deadline: Duration, reply: Reply<'_, T>) -> Result<T> {
    tokio::time::timeout(deadline, reply)
        .await
        .unwrap_or_else(|_| Err(NoAnswer(deadline).into()))
}
