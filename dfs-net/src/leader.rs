//! Asks the leader of a group, for callers that ask rarely. It tries one server after the other,
//! and follows their hints. Mounts and storage nodes reach the metadata leader faster, with the
//! parts in [`crate::group`].

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use dfs_common::wire::Lane;
use dfs_common::wire::keys::KeyResponse;
use dfs_common::wire::members::Addresses;
use dfs_common::wire::meta::MetaResponse;
use dfs_common::{Error, ErrorCode, MetaId, NodeName, Result, RetryClass, Role};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::endpoint::Endpoint;
use crate::error::NetError;
use crate::group::{Server, Servers};

/// Time for each server in the first round. It doubles with each round, because a leader may itself
/// wait for another group.
const FIRST_ATTEMPT: Duration = Duration::from_secs(1);
const LONGEST_ATTEMPT: Duration = Duration::from_secs(8);

/// Pause after each round.
const PAUSE: Duration = Duration::from_millis(100);

/// A response that may be a failure, or may name another leader.
pub trait Redirect: DeserializeOwned + Send {
    /// `Ok`: the server does not lead, and may know which one does.
    ///
    /// # Errors
    /// The response itself, or the failure in it.
    fn hint(self) -> Result<Option<(MetaId, SocketAddr)>, Result<Self>>;
}

impl Redirect for MetaResponse {
    fn hint(self) -> Result<Option<(MetaId, SocketAddr)>, Result<Self>> {
        match self {
            Self::NotLeader { leader } => Ok(leader),
            Self::Failed(error) => Err(Err(error)),
            answer => Err(Ok(answer)),
        }
    }
}

impl Redirect for KeyResponse {
    fn hint(self) -> Result<Option<(MetaId, SocketAddr)>, Result<Self>> {
        match self {
            Self::NotLeader { leader } => Ok(leader),
            Self::Failed(error) => Err(Err(error)),
            answer => Err(Ok(answer)),
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{0} knows no leader of its group; a majority of those servers must run")]
struct NoLeader(NodeName);

dfs_common::error_code!(NoLeader => Unreachable);

/// The servers of one role.
#[derive(Debug)]
pub struct GroupLeader {
    endpoint: Endpoint,
    role: Role,
    servers: Mutex<Servers<()>>,
    /// The moves of key servers that `servers` knows.
    moved: Mutex<Addresses>,
    /// When all servers were last asked which of them have moved.
    pub(crate) asked_for_moves: Mutex<Option<Instant>>,
}

impl GroupLeader {
    /// `None`: there are no servers.
    pub fn new(endpoint: Endpoint, role: Role, servers: impl Iterator<Item = (MetaId, SocketAddr)>) -> Option<Self> {
        let servers = Servers::new(servers);
        (!servers.is_empty()).then(|| Self {
            endpoint,
            role,
            servers: Mutex::new(servers),
            moved: Mutex::default(),
            asked_for_moves: Mutex::default(),
        })
    }

    pub fn ids(&self) -> Vec<MetaId> {
        self.servers.lock().iter().map(|server| server.id).collect()
    }

    /// Records where the servers are now.
    pub fn hear(&self, addresses: &BTreeMap<MetaId, SocketAddr>) {
        self.servers.lock().hear(addresses);
    }

    /// Where each server is, as far as that is known.
    pub fn addresses(&self) -> Vec<(MetaId, SocketAddr)> {
        self.follow_moves();
        self.servers.lock().iter().map(Server::target).collect()
    }

    /// The same for one server.
    pub fn address(&self, id: MetaId) -> Option<SocketAddr> {
        let found = self.addresses().into_iter().find(|(other, _)| *other == id);
        found.map(|(_, address)| address)
    }

    /// Prefers the new address of a key server that has moved.
    fn follow_moves(&self) {
        if self.role != Role::Keys {
            return;
        }
        let mut moved = self.moved.lock();
        for (id, address) in self.endpoint.key_servers() {
            if moved.insert(id, address) != Some(address) {
                self.servers.lock().learn(id, address, |()| true);
            }
        }
    }

    /// Asks one server once, whether it leads or not. A failure in the response becomes an error.
    pub async fn ask_one<A: Redirect>(
        &self,
        id: MetaId,
        request: &(impl Serialize + Sync),
        time: Duration,
    ) -> Result<A> {
        let name = NodeName::new(self.role, id.0);
        let peer = self.endpoint.peer(name, self.address(id).ok_or(NoLeader(name))?);
        let answer = peer.call(Lane::Control, request, &[], time).await;
        let (answer, _): (A, _) = answer.inspect_err(|_| {
            let mut servers = self.servers.lock();
            servers
                .iter_mut()
                .filter(|server| server.id == id)
                .for_each(Server::failed);
        })?;
        answer
            .hint()
            .map_or_else(|answer| answer, |_| Err(NoLeader(name).into()))
    }

    /// One call to the server at this position.
    pub(crate) async fn call_at<A: Redirect>(
        &self,
        at: usize,
        request: &(impl Serialize + Sync),
        payload: &[bytes::Bytes],
        time: Duration,
    ) -> Result<A> {
        let (id, address) = self.servers.lock().get(at).ok_or(ErrorCode::Unreachable)?.target();
        let peer = self.endpoint.peer(NodeName::new(self.role, id.0), address);
        let answer = peer.call(Lane::Control, request, payload, time).await;
        let (answer, _) = answer.inspect_err(|error| {
            // Several calls may fail together. Only the first one switches to the next address.
            let server = &mut self.servers.lock()[at];
            if server.target().1 == address && !matches!(error, NetError::Remote(_)) {
                server.failed();
            }
        })?;
        Ok(answer)
    }

    /// Sends `request` until the leader answers. It may arrive several times.
    ///
    /// # Errors
    /// A final one from the leader, or the refusal of this certificate by all servers. Otherwise
    /// the most telling one before the deadline.
    pub async fn ask<A: Redirect>(&self, request: &(impl Serialize + Sync), deadline: Instant) -> Result<A> {
        let count = self.servers.lock().len();
        let mut attempt = FIRST_ATTEMPT;
        let (mut from_server, mut refusal): (Option<Error>, Option<Error>) = (None, None);
        loop {
            self.follow_moves();
            let mut refusals = 0;
            for _ in 0..count {
                let (at, (id, address)) = {
                    let servers = self.servers.lock();
                    (servers.guess(), servers[servers.guess()].target())
                };
                let name = NodeName::new(self.role, id.0);
                let time = attempt.min(deadline.saturating_duration_since(Instant::now()));
                let peer = self.endpoint.peer(name, address);
                let answer = peer.call::<_, A>(Lane::Control, request, &[], time).await;
                let (hint, error) = match answer.map(|(answer, _)| answer.hint()) {
                    Ok(Err(Ok(answer))) => return Ok(answer),
                    Ok(Err(Err(error))) if error.retry_class() == RetryClass::Fatal => return Err(error),
                    Ok(Err(Err(error))) => (None, from_server.insert(error).clone()),
                    Ok(Ok(hint)) => (hint, from_server.get_or_insert_with(|| NoLeader(name).into()).clone()),
                    Err(error) => {
                        self.servers.lock()[at].failed();
                        if matches!(error, NetError::Refused { .. }) {
                            (refusal, refusals) = (Some(error.clone().into()), refusals + 1);
                        }
                        (None, from_server.clone().unwrap_or_else(|| error.into()))
                    }
                };
                self.move_on(at, hint);
                if refusals == count || Instant::now() + PAUSE >= deadline {
                    return Err(refusal.unwrap_or(error));
                }
            }
            attempt = (attempt * 2).min(LONGEST_ATTEMPT);
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn move_on(&self, from: usize, hint: Option<(MetaId, SocketAddr)>) {
        let mut servers = self.servers.lock();
        match hint.and_then(|(id, address)| servers.learn(id, address, |()| true)) {
            Some(leader) => servers.prefer(leader),
            None => servers.rotate(from, |()| true),
        }
    }
}
