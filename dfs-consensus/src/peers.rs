//! Sends consensus messages to the other servers of a group, over the control lane.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use dfs_common::wire::Lane;
use dfs_common::wire::keys::{KeyRequest, KeyResponse};
use dfs_common::wire::members::Addresses;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::{ErrorCode, MetaId, NodeName, Result, Role, Whereabouts};
use dfs_net::{Endpoint, NetError, Peer};
use parking_lot::Mutex;
use tracing::error;

use super::network::{KIND_LINKS, LINKS_PROTOCOL, Transport};

#[derive(Debug, thiserror::Error)]
enum Fault {
    #[error("server {0} of this group is not in this server's configuration")]
    NotConfigured(MetaId),
    #[error("server {0} of this group has given an answer of another kind")]
    OtherAnswer(MetaId),
}

dfs_common::error_code!(Fault {
    NotConfigured => InvalidArgument,
    OtherAnswer => BadMessage,
});

/// The transport of metadata servers and of key servers. The endpoint's role says which group it
/// is.
#[derive(derive_more::Debug)]
#[debug("BetweenServers({})", endpoint.name())]
pub struct BetweenServers {
    endpoint: Endpoint,
    /// Where an administrator has moved a server.
    moved: Box<dyn Fn(MetaId) -> Option<SocketAddr> + Send + Sync>,
    places: Mutex<BTreeMap<MetaId, Whereabouts>>,
    refused_by: Mutex<BTreeSet<MetaId>>,
}

impl BetweenServers {
    pub fn new(
        endpoint: Endpoint,
        configured: &Addresses,
        moved: impl Fn(MetaId) -> Option<SocketAddr> + Send + Sync + 'static,
    ) -> Self {
        let places = configured.iter().map(|(&id, &address)| (id, Whereabouts::new(address)));
        Self {
            endpoint,
            moved: Box::new(moved),
            places: Mutex::new(places.collect()),
            refused_by: Mutex::default(),
        }
    }

    /// The server at the address where it was last reached, or to which it was moved.
    fn peer(&self, id: MetaId) -> Option<(Peer, SocketAddr)> {
        let moved = (self.moved)(id);
        let mut places = self.places.lock();
        let place = places.get_mut(&id)?;
        if let Some(moved) = moved {
            place.hear(moved);
        }
        let name = NodeName::new(self.endpoint.name().role, id.0);
        Some((self.endpoint.peer(name, place.address()), place.address()))
    }

    /// Records how a call to that server ended.
    fn note(&self, server: MetaId, at: SocketAddr, error: Option<&NetError>) {
        match error {
            None | Some(NetError::Remote(_)) => {
                self.refused_by.lock().remove(&server);
                return;
            }
            // Only the first refusal is logged: the others would be the same.
            Some(error @ NetError::Refused { .. }) if self.refused_by.lock().insert(server) => {
                error!(%error, "a server of this group refuses this one");
            }
            Some(_) => {}
        }
        let mut places = self.places.lock();
        // Several calls to one address may fail together. Only the first one switches to the next
        // address.
        if let Some(place) = places.get_mut(&server).filter(|place| place.address() == at) {
            place.failed();
        }
    }
}

#[async_trait]
impl Transport for BetweenServers {
    async fn send(&self, to: MetaId, kind: u8, body: Vec<u8>, deadline: Duration) -> Result<Vec<u8>> {
        let (peer, address) = self.peer(to).ok_or(Fault::NotConfigured(to))?;
        if kind == KIND_LINKS && peer.protocol() < Some(LINKS_PROTOCOL) {
            return Err(ErrorCode::Incompatible.into());
        }
        let answer = if self.endpoint.name().role == Role::Keys {
            let request = KeyRequest::Consensus { kind, body };
            let answer = peer.call(Lane::Control, &request, &[], deadline).await;
            answer.map(|(answer, _)| match answer {
                KeyResponse::Consensus { body } => Ok(body),
                KeyResponse::Failed(error) => Err(error),
                _ => Err(Fault::OtherAnswer(to).into()),
            })
        } else {
            let request = MetaRequest::Consensus { kind, body };
            let answer = peer.call(Lane::Control, &request, &[], deadline).await;
            answer.map(|(answer, _)| match answer {
                MetaResponse::Consensus { body } => Ok(body),
                MetaResponse::Failed(error) => Err(error),
                _ => Err(Fault::OtherAnswer(to).into()),
            })
        };
        self.note(to, address, answer.as_ref().err());
        answer?
    }

    async fn post(&self, to: MetaId, kind: u8, body: Vec<u8>, deadline: Duration) -> Result<()> {
        let (peer, address) = self.peer(to).ok_or(Fault::NotConfigured(to))?;
        let posted = peer.post(&MetaRequest::Consensus { kind, body }, deadline).await;
        self.note(to, address, posted.as_ref().err());
        Ok(posted?)
    }

    async fn death(&self, of: MetaId) {
        match self.peer(of) {
            Some((peer, _)) => peer.death(None).await,
            None => std::future::pending().await,
        }
    }

    fn round_trip(&self) -> Duration {
        let me = MetaId(self.endpoint.name().number);
        let others: Vec<_> = self.places.lock().keys().copied().filter(|&id| id != me).collect();
        others.into_iter().map(|id| self.distance(id)).max().unwrap_or_default()
    }

    fn distance(&self, to: MetaId) -> Duration {
        self.peer(to).map_or(Duration::ZERO, |(peer, _)| peer.distance())
    }

    fn farthest(&self) -> Option<dfs_common::timing::Link> {
        self.endpoint.farthest()
    }

    fn is_port_taken(&self) -> bool {
        self.endpoint.is_port_taken()
    }
}
