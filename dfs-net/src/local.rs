//! This process as a party to connections: its socket, its identity, and its QUIC configurations.
//! Connections in both directions need them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use dfs_common::wire::members::Addresses;
use dfs_common::wire::{ALPN, Introduction, Protocols};
use dfs_common::{ClusterId, Incarnation, NodeName, Role};
use dfs_crypto::Credentials;
use dfs_crypto::tls::{self, Guests};
use parking_lot::Mutex;
use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{ClientConfig, ServerConfig};

use crate::error::NetError;
use crate::initials::FilteredSocket;
use crate::liveness::greeting::WatchSecret;
use crate::outlets::Outlets;
use crate::refusals::Refusals;
use crate::runtime::InlineRuntime;
use crate::transport;
use crate::validity::Validator;

pub(crate) struct Local {
    pub(crate) quic: quinn::Endpoint,
    pub(crate) socket: Arc<FilteredSocket>,
    pub(crate) outlets: Outlets,
    pub(crate) cluster: ClusterId,
    pub(crate) name: NodeName,
    pub(crate) protocols: Mutex<Protocols>,
    /// Unique to each endpoint.
    pub(crate) incarnation: Incarnation,
    pub(crate) address: SocketAddr,
    pub(crate) watch_secret: Arc<WatchSecret>,
    pub(crate) valid: Validator,
    /// Key servers that have moved, as the metadata group has told this process.
    pub(crate) key_servers: Mutex<Addresses>,
    /// The host names of servers.
    pub(crate) names: Mutex<BTreeMap<NodeName, String>>,
    pub(crate) refusals: Refusals,
    /// The servers that have called the certificate of this endpoint revoked or replaced.
    pub(crate) expelled_by: Mutex<BTreeSet<NodeName>>,
    pub(crate) presented: Mutex<TlsIdentity>,
}

/// The credentials that new connections use.
pub(crate) struct TlsIdentity {
    pub(crate) credentials: Credentials,
    client: Arc<QuicClientConfig>,
    server: Arc<QuicServerConfig>,
}

impl TlsIdentity {
    pub(crate) fn new(credentials: &Credentials) -> Result<Self, NetError> {
        let guests = match credentials.name().role {
            Role::Keys => Guests::Welcome,
            _ => Guests::Refused,
        };
        let server = tls::server_config(credentials, ALPN, guests).map_err(NetError::credentials)?;
        let client = tls::client_config(credentials, ALPN).map_err(NetError::credentials)?;
        Ok(Self {
            credentials: credentials.clone(),
            client: Arc::new(QuicClientConfig::try_from(client).map_err(NetError::credentials)?),
            server: Arc::new(QuicServerConfig::try_from(server).map_err(NetError::credentials)?),
        })
    }
}

impl Local {
    pub(crate) async fn bind(
        protocols: Protocols,
        credentials: &Credentials,
        listen: SocketAddr,
        incarnation: Incarnation,
    ) -> Result<Self, NetError> {
        let presented = Mutex::new(TlsIdentity::new(credentials)?);
        let socket = transport::socket(listen).await?;
        let fail = |error: std::io::Error| NetError::Bind {
            address: listen,
            reason: error.into(),
        };
        // Nothing is accepted before `accept_connections`: a process that only sends requests must
        // not collect handshakes of strangers.
        let (runtime, socket) = InlineRuntime::with_socket(socket).map_err(fail)?;
        let socket = Arc::new(FilteredSocket::new(socket));
        let config = transport::endpoint_config();
        let sieved = Arc::clone(&socket) as _;
        let quic = quinn::Endpoint::new_with_abstract_socket(config, None, sieved, runtime).map_err(fail)?;
        let address = quic.local_addr().map_err(fail)?;
        let workers = tokio::runtime::Handle::current().metrics().num_workers();
        let spreads = workers > 1 && matches!(credentials.name().role, Role::Client | Role::Admin);
        Ok(Self {
            quic,
            socket,
            outlets: Outlets::new(listen.ip(), if spreads { workers } else { 0 }),
            cluster: credentials.cluster(),
            name: credentials.name(),
            protocols: Mutex::new(protocols),
            incarnation,
            address,
            watch_secret: Arc::new(WatchSecret::draw()?),
            valid: Validator::default(),
            key_servers: Mutex::default(),
            names: Mutex::default(),
            refusals: Refusals::default(),
            expelled_by: Mutex::default(),
            presented,
        })
    }

    pub(crate) fn introduction(&self, to: NodeName) -> Introduction {
        Introduction {
            process: self.incarnation,
            watch_key: self.watch_secret.key_of(to),
        }
    }

    pub(crate) fn client_config(&self, toward: SocketAddr) -> ClientConfig {
        let mut config = ClientConfig::new(Arc::clone(&self.presented.lock().client) as _);
        config.transport_config(transport::toward(toward));
        config
    }

    /// Starts to answer handshakes. Earlier ones are dropped, and the other side tries again.
    pub(crate) fn accept_connections(&self) {
        let config = ServerConfig::with_crypto(Arc::clone(&self.presented.lock().server) as _);
        self.quic.set_server_config(Some(config));
    }

    pub(crate) fn server_config(&self, toward: SocketAddr) -> ServerConfig {
        let mut config = ServerConfig::with_crypto(Arc::clone(&self.presented.lock().server) as _);
        config.transport_config(transport::toward(toward));
        config
    }
}
