//! Stands at the address of a real metadata server, with its credentials, and changes what passes.
//!
//! The real server listens elsewhere and takes part in consensus as usual. The relay asks it in the
//! name of each caller.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::{Capability, CertificateIssue, NodeName, Result, UserId, codec};
use dfs_crypto::CertificateAuthority;
use dfs_net::{Endpoint, Incoming, Outgoing, Peer, Service};
use tokio::sync::Mutex;

use super::lies::Lie;

pub(super) struct Relay {
    pub(super) authority: CertificateAuthority,
    pub(super) real: (NodeName, SocketAddr),
    pub(super) lies: Mutex<Vec<Lie>>,
    /// How often each was told.
    pub(super) told: Mutex<BTreeMap<Lie, u64>>,
    /// The last one that the real server has made for a user.
    pub(super) capability: Mutex<Option<(NodeName, Capability)>>,
    pub(super) callers: Mutex<BTreeMap<NodeName, (Endpoint, Peer)>>,
}

impl Relay {
    pub(super) async fn count(&self, lie: Lie) {
        *self.told.lock().await.entry(lie).or_default() += 1;
    }

    /// An endpoint with this name, and its way to the real server.
    pub(super) async fn caller(&self, name: NodeName, issue: CertificateIssue) -> (Endpoint, Peer) {
        let mut callers = self.callers.lock().await;
        if let Some(known) = callers.get(&name) {
            return known.clone();
        }
        let endpoint = Endpoint::client(&self.authority.issue_again(name, issue).unwrap())
            .await
            .unwrap();
        let peer = endpoint.peer(self.real.0, self.real.1);
        callers.entry(name).or_insert((endpoint, peer)).clone()
    }

    async fn pass_on(&self, incoming: Incoming<MetaRequest>, lies: &[Lie]) -> Result<MetaResponse> {
        let Incoming {
            peer,
            lane,
            request,
            payload,
            deadline,
            ..
        } = incoming;
        let (_, real) = self.caller(peer.name, peer.issue).await;
        let (truth, _): (MetaResponse, _) = real.call(lane, &request, &[payload], deadline).await?;
        if let (MetaResponse::Capability(capability), Some(_)) = (&truth, UserId::of(peer.name)) {
            *self.capability.lock().await = Some((peer.name, *capability));
        }
        let mut answer = truth;
        for &lie in lies {
            if lie.bend(&request, &mut answer) {
                self.count(lie).await;
            }
        }
        Ok(answer)
    }
}

impl Service for Relay {
    type Request = MetaRequest;

    fn weight(_: &MetaRequest) -> dfs_net::Weight {
        dfs_net::Weight {
            payload_bytes: 16,
            class: dfs_net::Class::Upkeep,
            ..dfs_net::Weight::default()
        }
    }

    async fn call(&self, incoming: Incoming<MetaRequest>) -> Result<Outgoing> {
        let lies = self.lies.lock().await.clone();
        let told = self.told.lock().await.clone();
        // Several lies may fit one request. Each gets its turn.
        let inventions = lies
            .iter()
            .filter_map(|&lie| Some((lie, lie.invent(&incoming.request)?)));
        let answer = match inventions.min_by_key(|(lie, _)| told.get(lie)) {
            Some((lie, invented)) => {
                self.count(lie).await;
                invented
            }
            None => self.pass_on(incoming, &lies).await?,
        };
        Ok(Outgoing {
            header: codec::encode(&answer)?,
            payload: Vec::new(),
        })
    }
}
