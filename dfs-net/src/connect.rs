//! Establishes one connection: handshake, identity, `Hello`.

use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use dfs_common::wire::{Hello, Introduction, Lane};
use dfs_common::{Cause, NodeName, codec};
use dfs_crypto::certificate::{PeerIdentity, dns_name};
use dfs_crypto::identity_of;
use quinn::{Connection, ConnectionError, VarInt};
use rustls::pki_types::CertificateDer;
use tokio::time::{Instant, timeout};

use crate::distance::Distance;
use crate::error::NetError;
use crate::local::Local;
use crate::names::Whereabouts;
use crate::rejection::Rejection;
use crate::transport::SERVER_WINDOW_BYTES;

/// A handshake is abandoned and retried if the peer's first answer takes longer than this. The rest
/// gets as long again, and three times as long as that answer took.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(600);

/// Upper bound for the size of a `Hello`, with a generous margin.
pub(crate) const HELLO_MAX_BYTES: usize = 256;

/// How to reach another process: the name in its certificate, and its address.
#[derive(Clone)]
pub(crate) struct Destination {
    /// Weak, so that a handle on a peer does not keep the socket open.
    pub(crate) local: Weak<Local>,
    pub(crate) name: NodeName,
    at: Arc<Whereabouts>,
    /// Its host name does not count.
    is_pinned: bool,
    pub(crate) distance: Arc<Distance>,
}

/// An established connection and the identity of its peer.
#[derive(Clone, Debug)]
pub(crate) struct Channel {
    pub(crate) connection: Connection,
    pub(crate) address: SocketAddr,
    pub(crate) identity: PeerIdentity,
    pub(crate) met: Introduction,
    /// Protocol version of every message on this connection.
    pub(crate) protocol: u32,
}

impl Destination {
    pub(crate) fn new(local: &Arc<Local>, name: NodeName, address: SocketAddr) -> Self {
        Self {
            local: Arc::downgrade(local),
            name,
            at: Whereabouts::new(address),
            is_pinned: false,
            distance: Arc::default(),
        }
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.at.address()
    }

    /// The peer at this address only. That nobody listens elsewhere says nothing about a process.
    pub(crate) fn pinned(&self, address: SocketAddr) -> Self {
        Self {
            at: Whereabouts::new(address),
            is_pinned: true,
            ..self.clone()
        }
    }

    /// Called when it was not reached: its host name may have another address by now.
    pub(crate) fn look_again(&self) {
        let Some(local) = self.local.upgrade().filter(|_| !self.is_pinned) else {
            return;
        };
        let host = local.names.lock().get(&self.name).cloned();
        match host {
            Some(host) => self.at.failed((self.name, host), local.address.ip()),
            None => self.at.forget_name(),
        }
    }

    pub(crate) fn unreachable(&self, reason: impl Into<Cause>) -> NetError {
        NetError::Unreachable {
            peer: self.name,
            address: self.address(),
            reason: reason.into(),
        }
    }

    fn refused(&self, reason: impl Into<Cause>) -> NetError {
        NetError::Refused {
            peer: self.name,
            address: self.address(),
            reason: reason.into(),
        }
    }

    /// Closes the connection if the peer's certificate has become invalid in the meantime.
    pub(crate) fn still_accepts(&self, standing: Channel) -> Result<Channel, NetError> {
        let required = self.local.upgrade().map(|local| local.valid.clone());
        match required.map_or(Ok(()), |required| required.check(&standing.identity)) {
            Ok(()) => Ok(standing),
            Err(reason) => {
                reason.close(&standing.connection);
                Err(self.refused(reason))
            }
        }
    }

    /// Finds out which process is there now. Costs a handshake.
    pub(crate) async fn meet(&self) -> Result<(Introduction, SocketAddr), NetError> {
        let standing = self.connect(Lane::Control).await?;
        standing.connection.close(VarInt::from_u32(0), b"met");
        Ok((standing.met, standing.address))
    }

    pub(crate) async fn connect(&self, lane: Lane) -> Result<Channel, NetError> {
        self.try_connect(lane).await.inspect_err(|_| self.look_again())
    }

    pub(crate) fn classify(&self, error: ConnectionError) -> NetError {
        let Some(rejection) = Rejection::of(&error) else {
            return self.unreachable(error);
        };
        if let Some(local) = self.local.upgrade().filter(|_| rejection.is_permanent()) {
            local.expelled_by.lock().insert(self.name);
        }
        self.refused(rejection.with_source(error))
    }

    async fn try_connect(&self, lane: Lane) -> Result<Channel, NetError> {
        let local = self
            .local
            .upgrade()
            .ok_or_else(|| self.unreachable("this process closed its endpoint"))?;
        let (address, began) = (self.address(), Instant::now());
        if let Some(host) = local
            .names
            .lock()
            .get(&self.name)
            .filter(|_| address.ip().is_unspecified())
        {
            return Err(self.unreachable(format!("its name {host} does not resolve")));
        }
        let outlet = (lane == Lane::Bulk).then(|| local.outlets.choose()).flatten();
        let mut connecting = outlet
            .as_ref()
            .unwrap_or(&local.quic)
            .connect_with(local.client_config(address), address, &dns_name(self.name))
            .map_err(|error| self.unreachable(error))?;
        let silent = |_| self.unreachable("no answer to the handshake");
        let first = timeout(CONNECT_TIMEOUT, connecting.handshake_data())
            .await
            .map_err(silent)?;
        first.map_err(|error| self.classify(error))?;
        let took = began.elapsed();
        self.distance.note(Instant::now(), took);
        let rest = self.complete(&local, (connecting, address), lane);
        timeout(CONNECT_TIMEOUT + 3 * took, rest).await.map_err(silent)?
    }

    async fn complete(
        &self,
        local: &Local,
        (connecting, address): (quinn::Connecting, SocketAddr),
        lane: Lane,
    ) -> Result<Channel, NetError> {
        let classify = |error| self.classify(error);
        let connection = connecting.await.map_err(classify)?;
        let identity = peer_certificate(&connection).and_then(|certificate| identity_of(&certificate).ok());
        let identity = match identity {
            Some(identity) if identity.cluster == local.cluster && identity.name == self.name => identity,
            Some(identity) => {
                Rejection::other("not who was called").close(&connection);
                return Err(self.refused(format!(
                    "its certificate is of {} in cluster {}",
                    identity.name, identity.cluster
                )));
            }
            None => {
                Rejection::other("no dfs certificate").close(&connection);
                return Err(self.refused("its certificate is not a dfs certificate"));
            }
        };
        local.socket.met(address.ip());
        let protocols = *local.protocols.lock();
        let hello = codec::encode(&(
            Hello {
                protocols,
                cluster: local.cluster,
            },
            lane,
        ))?;
        let answer = async {
            let (mut send, mut recv) = connection.open_bi().await.map_err(classify)?;
            send.write_all(&hello).await.map_err(|error| self.unreachable(error))?;
            let _ = send.finish();
            recv.read_to_end(HELLO_MAX_BYTES)
                .await
                .map_err(|error| self.unreachable(error))
        };
        let answer: Result<Vec<u8>, NetError> = answer.await;
        let answer = match (answer, connection.close_reason()) {
            (Ok(answer), _) => answer,
            // The reason for closing the connection says more than the error of the stream.
            (Err(_), Some(reason)) => return Err(classify(reason)),
            (Err(error), None) => return Err(error),
        };
        let (hello, met): (Hello, Introduction) = codec::decode(&answer)?;
        let protocol = hello.protocols.common(protocols);
        let Some(protocol) = protocol.filter(|_| hello.cluster == local.cluster) else {
            Rejection::other("another protocol or cluster").close(&connection);
            return Err(self.refused(format!(
                "it speaks {} for cluster {}, this is {} for cluster {}",
                hello.protocols, hello.cluster, protocols, local.cluster
            )));
        };
        // A caller reads its responses as they arrive, so its receive window need not be small.
        connection.set_receive_window(VarInt::from_u32(SERVER_WINDOW_BYTES));
        Ok(Channel {
            connection,
            address,
            identity,
            met,
            protocol,
        })
    }
}

pub(crate) fn peer_certificate(connection: &Connection) -> Option<CertificateDer<'static>> {
    let chain = connection
        .peer_identity()?
        .downcast::<Vec<CertificateDer<'static>>>()
        .ok()?;
    chain.first().cloned()
}
