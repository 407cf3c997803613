//! The handle with which a process sends and answers requests.

use std::collections::{BTreeMap, HashMap};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::timing::Link;
use dfs_common::wire::Protocols;
use dfs_common::wire::members::{Addresses, Revoked};
use dfs_common::{CertificateIssue, Incarnation, NodeName, Timestamp};
use dfs_crypto::{Credentials, PeerIdentity};
use parking_lot::Mutex;
use quinn::VarInt;
use tokio_util::sync::CancellationToken;

use crate::boxed::BoxFuture;
use crate::connect::Destination;
use crate::error::NetError;
use crate::liveness::{self, WatchState};
use crate::local::{Local, TlsIdentity};
use crate::peer::{Peer, PeerInner};
use crate::server::{self, Service};

/// Most peers that are kept when no handle refers to them. A cluster has fewer servers than this.
const PEERS_KEPT: usize = 4_096;

/// How long `close` waits for the peers to be notified.
const CLOSE_WAIT: Duration = Duration::from_millis(200);

/// Sends and receives for one process. Cheap to clone; all clones share its sockets.
#[derive(Clone, Debug)]
pub struct Endpoint {
    inner: Arc<EndpointInner>,
}

#[derive(derive_more::Debug)]
#[debug("Endpoint({} at {})", local.name, local.address)]
struct EndpointInner {
    local: Arc<Local>,
    watched: Arc<WatchState>,
    /// Peers keep their connections even when no handle refers to them, because a handshake costs
    /// more than any request.
    peers: Mutex<HashMap<(NodeName, SocketAddr), Arc<PeerInner>>>,
}

impl Endpoint {
    /// Binds `listen` (port 0 picks a free one) with the identity of `credentials` and a random
    /// incarnation.
    ///
    /// # Errors
    /// `Bind` when the port is taken or the address does not belong to this host. `Credentials`
    /// when they do not form a valid TLS identity.
    pub async fn bind(credentials: &Credentials, listen: SocketAddr) -> Result<Self, NetError> {
        Self::bind_as(credentials, listen, draw_incarnation()?).await
    }

    /// Like `bind`, for a process that has its own incarnation number. No other process of the same
    /// name may ever have had it.
    ///
    /// # Errors
    /// As `bind`.
    pub async fn bind_as(
        credentials: &Credentials,
        listen: SocketAddr,
        incarnation: Incarnation,
    ) -> Result<Self, NetError> {
        Self::bind_speaking(Protocols::OURS, credentials, listen, incarnation).await
    }

    /// Like `bind_as`, but pretends to be a version of dfs with other protocols.
    #[doc(hidden)]
    pub fn bind_speaking(
        protocols: Protocols,
        credentials: &Credentials,
        listen: SocketAddr,
        incarnation: Incarnation,
    ) -> BoxFuture<'_, Result<Self, NetError>> {
        Box::pin(async move {
            let local = Arc::new(Local::bind(protocols, credentials, listen, incarnation).await?);
            let inner = EndpointInner {
                watched: Arc::new(WatchState::new(Arc::clone(&local.watch_secret))),
                local,
                peers: Mutex::new(HashMap::new()),
            };
            Ok(Self { inner: Arc::new(inner) })
        })
    }

    /// An endpoint that only sends requests: any free port, on all addresses.
    pub async fn client(credentials: &Credentials) -> Result<Self, NetError> {
        Self::bind(credentials, SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0))).await
    }

    #[must_use]
    pub fn local_address(&self) -> SocketAddr {
        self.inner.local.address
    }

    #[must_use]
    pub fn name(&self) -> NodeName {
        self.inner.local.name
    }

    /// Distinguishes this process from earlier and later ones of the same name.
    #[must_use]
    pub fn incarnation(&self) -> Incarnation {
        self.inner.local.incarnation
    }

    /// Whether another program uses this process's port for TCP. Other processes then notice its
    /// death late.
    #[must_use]
    pub fn is_port_taken(&self) -> bool {
        self.inner.watched.is_port_taken()
    }

    /// From now on, rejects every machine that presents a lower issue of the certificate of `name`,
    /// whichever side connects, and closes its connections. An issue below the one already required
    /// has no effect.
    pub fn require(&self, name: NodeName, issue: CertificateIssue) {
        if !self.inner.local.valid.raise(name, issue) {
            return;
        }
        let peers = self.inner.peers.lock();
        for (_, peer) in peers.iter().filter(|((of, _), _)| *of == name) {
            peer.close("its certificate is no longer valid");
        }
    }

    /// From now on, makes no connection with a program that speaks only earlier protocols.
    pub fn require_protocol(&self, oldest: u32) {
        let mut protocols = self.inner.local.protocols.lock();
        protocols.oldest = oldest.clamp(protocols.oldest, protocols.newest);
    }

    /// [`Self::require`] for each of these.
    pub fn refuse(&self, revoked: &Revoked) {
        for (&name, &issue) in revoked {
            self.require(name, issue);
        }
    }

    /// Why the server of this name, or else a stranger at its address, was refused just now.
    #[must_use]
    pub fn refusal_of(&self, name: NodeName, address: SocketAddr) -> Option<String> {
        self.inner.local.refusals.of(name, address)
    }

    /// Takes the addresses of the key servers that have moved. Every call to them tries those.
    pub fn hear_key_servers(&self, moved: &Addresses) {
        self.inner.local.key_servers.lock().clone_from(moved);
    }

    #[must_use]
    pub fn key_servers(&self) -> Addresses {
        self.inner.local.key_servers.lock().clone()
    }

    /// Takes the host names of servers. One is resolved when its server cannot be reached.
    pub fn hear_names(&self, names: &BTreeMap<NodeName, String>) {
        self.inner.local.names.lock().clone_from(names);
    }

    /// Takes the names that metadata and key servers have reported. A replaced server's is another.
    pub fn hear_reported_names(&self, table: &dfs_common::RoutingTable) {
        self.inner.local.names.lock().extend(table.host_names());
    }

    /// The peer with the longest round trip, among those that were called lately. `None`: all are
    /// near.
    #[must_use]
    pub fn farthest(&self) -> Option<Link> {
        let (now, peers) = (tokio::time::Instant::now(), self.inner.peers.lock());
        let links = peers.iter().map(|(&(peer, _), inner)| Link {
            peer,
            round_trip_ms: inner.steady_distance(now).as_millis() as u32,
        });
        links
            .filter(|link| link.round_trip_ms > 0)
            .max_by_key(|link| link.round_trip_ms)
    }

    /// Takes the time of the metadata group, by which the certificates of peers expire.
    pub fn hear_time(&self, time: Timestamp) {
        self.inner.local.valid.hear_time(time);
    }

    /// `None`: it was not heard lately.
    #[must_use]
    pub fn group_time(&self) -> Option<Timestamp> {
        self.inner.local.valid.time()
    }

    /// # Errors
    /// The reason, if this certificate has become invalid since its connection was made.
    pub fn accepts(&self, peer: &PeerIdentity) -> Result<(), String> {
        self.inner.local.valid.check(peer).map_err(|rejection| rejection.text)
    }

    /// How many servers have called the certificate of this endpoint revoked or replaced.
    #[must_use]
    pub fn expulsions(&self) -> usize {
        self.inner.local.expelled_by.lock().len()
    }

    #[must_use]
    pub fn credentials(&self) -> Credentials {
        self.inner.local.presented.lock().credentials.clone()
    }

    /// Uses later credentials of the same member. Requests in flight finish on their connections,
    /// which end after them.
    pub(crate) fn present(&self, credentials: &Credentials) -> Result<(), NetError> {
        *self.inner.local.presented.lock() = TlsIdentity::new(credentials)?;
        self.inner.peers.lock().values().for_each(|peer| peer.retire());
        Ok(())
    }

    /// A way to this endpoint that does not keep its socket open.
    pub(crate) fn downgrade(&self) -> impl Fn() -> Option<Self> + Send + use<> {
        let weak = Arc::downgrade(&self.inner);
        move || weak.upgrade().map(|inner| Self { inner })
    }

    /// A handle on another process. It connects when it is first used. All handles on one peer
    /// share its connections.
    #[must_use]
    pub fn peer(&self, name: NodeName, address: SocketAddr) -> Peer {
        let mut peers = self.inner.peers.lock();
        if let Some(known) = peers.get(&(name, address)).cloned() {
            return Peer { inner: known };
        }
        if peers.len() >= PEERS_KEPT {
            peers.retain(|_, peer| Arc::strong_count(peer) > 1);
        }
        let there = Destination::new(&self.inner.local, name, address);
        let peer = Arc::new(PeerInner::new(there, self.inner.local.name));
        peers.insert((name, address), Arc::clone(&peer));
        Peer { inner: peer }
    }

    /// Answers requests with `service` until `shutdown` is cancelled.
    pub async fn serve<S: Service>(&self, service: Arc<S>, shutdown: CancellationToken) {
        let watched = Arc::clone(&self.inner.watched);
        dfs_tasks::spawn(liveness::attend(watched, self.inner.local.address, shutdown.clone()));
        server::serve(Arc::clone(&self.inner.local), service, shutdown).await;
    }

    /// Notifies the peers and closes the sockets.
    pub fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // A process that stays to finish work on its disk must not answer probes of its
            // liveness, or its peers would wait for it.
            self.inner.local.quic.set_server_config(None);
            let mut all = self.inner.local.outlets.take();
            all.push(self.inner.local.quic.clone());
            for quic in &all {
                quic.close(VarInt::from_u32(0), b"closing");
            }
            let until = tokio::time::Instant::now() + CLOSE_WAIT;
            for quic in &all {
                let _ = tokio::time::timeout_at(until, quic.wait_idle()).await;
            }
        })
    }
}

fn draw_incarnation() -> Result<Incarnation, NetError> {
    let mut bytes = [0; 8];
    getrandom::fill(&mut bytes).map_err(NetError::no_randomness)?;
    Ok(Incarnation(u64::from_le_bytes(bytes)))
}
