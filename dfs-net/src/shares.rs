//! Limits how much of a server's resources one peer may hold, so that no peer locks out the others.
//!
//! A peer is a certificate at an IP address: a machine with its mounts. A client's request needs
//! room both in the client's own share and in the total for all clients. The own share is taken
//! first, so a greedy client waits only for itself.
//!
//! Each server of the cluster has a share twice as large as the total for all clients. A storage
//! node forwards what clients write through it, plus what another node has forwarded to it, which
//! is at most as much again. So forwarding never waits for room, and nodes that forward to each
//! other in a ring cannot deadlock.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use dfs_common::config::Pacing;
use dfs_common::confined::ConfinedHost;
use dfs_common::{NodeName, Role, SessionId, UserId};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::pacing::{Class, Pacer, PeerKey, Queues};

/// When more peers than this are remembered, those that are gone are removed.
const PEERS_KEPT: usize = 1_024;

/// One client's share is the total for all clients divided by this.
pub(crate) const CLIENT_DIVISOR: usize = 4;

/// The most that one kind of request may take.
#[derive(Clone, Copy, Debug, Default)]
pub struct Weight {
    /// Size of the largest payload that the request may have. A larger one is refused before it is
    /// read.
    pub payload_bytes: usize,
    /// Size of the largest response, if that is more than a few hundred bytes.
    pub answer_bytes: usize,
    /// The request waits for an event and uses no resources in the meantime.
    pub waits: bool,
    pub class: Class,
    /// The session for which it reads or writes, if servers pass such work on to each other.
    pub session: Option<SessionId>,
    /// Estimated processor time that the request takes outside its own task: on other threads and
    /// at other servers. The server itself accounts for the task and for the bytes.
    pub indirect_cost: Duration,
}

impl Weight {
    /// The bound that the request counts against while it is served.
    pub(crate) const fn resource(&self) -> Resource {
        if self.waits {
            Resource::Waits
        } else {
            Resource::Requests
        }
    }
}

/// A limited resource.
#[derive(Clone, Copy)]
pub(crate) enum Resource {
    Connections,
    Requests,
    /// Requests that wait for an event.
    Waits,
    /// KiB of requests in memory.
    Memory,
    /// KiB of responses that have not been sent yet.
    Answers,
}

impl Resource {
    const ALL: [Self; 5] = [
        Self::Connections,
        Self::Requests,
        Self::Waits,
        Self::Memory,
        Self::Answers,
    ];

    /// The total for all clients.
    const fn of_all_clients(self) -> usize {
        match self {
            Self::Connections => 4_096,
            Self::Requests => 8_192,
            Self::Waits => 16_384,
            Self::Memory => 128 << 10,
            Self::Answers => 256 << 10,
        }
    }
}

struct Bounds([Semaphore; Resource::ALL.len()]);

impl Bounds {
    fn new(size: impl Fn(Resource) -> usize) -> Self {
        Self(Resource::ALL.map(|of| Semaphore::new(size(of))))
    }

    const fn get(&self, of: Resource) -> &Semaphore {
        &self.0[of as usize]
    }
}

/// The share of one peer.
pub(crate) struct Share {
    own: Bounds,
    /// The total for all clients, if this peer is a client.
    all: Option<Arc<Bounds>>,
    pub(crate) queues: Queues,
}

/// Resources in use. Dropping this value releases them.
pub(crate) struct Permits<'a> {
    _own: SemaphorePermit<'a>,
    _all: Option<SemaphorePermit<'a>>,
}

impl Share {
    /// Waits until this much is available. A request for more than a client's share takes the whole
    /// share.
    pub(crate) async fn take(&self, of: Resource, count: usize) -> Option<Permits<'_>> {
        let count = u32::try_from(count.min(of.of_all_clients() / CLIENT_DIVISOR)).ok()?;
        let own = self.own.get(of).acquire_many(count).await.ok()?;
        let all = match &self.all {
            Some(all) => Some(all.get(of).acquire_many(count).await.ok()?),
            None => None,
        };
        Some(Permits { _own: own, _all: all })
    }

    /// Takes one unit if it is available now.
    pub(crate) fn try_take(&self, of: Resource) -> Option<Permits<'_>> {
        let own = self.own.get(of).try_acquire().ok()?;
        let all = match &self.all {
            Some(all) => Some(all.get(of).try_acquire().ok()?),
            None => None,
        };
        Some(Permits { _own: own, _all: all })
    }
}

/// Hosts may have the same certificate, so each address counts as a peer. A user is one peer on all
/// machines, and so are all hosts that are confined to one volume.
pub(crate) fn peer_key(name: NodeName, address: IpAddr) -> PeerKey {
    let name = ConfinedHost::of(name).map_or(name, |host| host.tenant().into());
    match UserId::of(name) {
        Some(_) => (name, Ipv4Addr::UNSPECIFIED.into()),
        None => (name, address),
    }
}

/// The shares of all peers of one process.
pub(crate) struct Shares {
    clients: Arc<Bounds>,
    peers: Mutex<HashMap<PeerKey, Weak<Share>>>,
    pacer: Arc<Pacer>,
}

impl Shares {
    pub(crate) fn new(pacing: Pacing) -> Self {
        Self {
            clients: Arc::new(Bounds::new(Resource::of_all_clients)),
            peers: Mutex::default(),
            pacer: Arc::new(Pacer::new(pacing)),
        }
    }

    /// The share of a peer. It exists for as long as someone holds a reference to it.
    pub(crate) fn of(&self, name: NodeName, address: IpAddr) -> Arc<Share> {
        let (name, address) = peer_key(name, address);
        let mut peers = self.peers.lock();
        if let Some(share) = peers.get(&(name, address)).and_then(Weak::upgrade) {
            return share;
        }
        if peers.len() >= PEERS_KEPT {
            peers.retain(|_, share| share.strong_count() > 0);
        }
        let queues = Queues::new(Arc::clone(&self.pacer), (name, address));
        let share = Arc::new(match name.role {
            Role::Client => Share {
                own: Bounds::new(|of| of.of_all_clients() / CLIENT_DIVISOR),
                all: Some(Arc::clone(&self.clients)),
                queues,
            },
            Role::Meta | Role::Storage | Role::Admin | Role::Keys => Share {
                own: Bounds::new(|of| 2 * of.of_all_clients()),
                all: None,
                queues,
            },
        });
        peers.insert((name, address), Arc::downgrade(&share));
        share
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    #[tokio::test]
    async fn who_takes_all_he_can_leaves_room_for_others() {
        let shares = Shares::new(Pacing::On);
        let greedy = shares.of(NodeName::new(Role::Client, 1), HERE);
        let mut held = Vec::new();
        while let Ok(more) = timeout(Duration::from_millis(20), greedy.take(Resource::Memory, 4 << 10)).await {
            held.push(more);
        }
        assert_eq!(held.len(), 8, "of 4 MiB each");
        let again = shares.of(NodeName::new(Role::Client, 1), HERE);
        assert!(
            again.try_take(Resource::Memory).is_none(),
            "another connection of the same client gets no more"
        );
        let other = shares.of(NodeName::new(Role::Client, 2), HERE);
        assert!(other.take(Resource::Memory, 32 << 10).await.is_some());
        held.pop();
        assert!(again.try_take(Resource::Memory).is_some());
    }

    #[tokio::test]
    async fn clients_together_leave_the_servers_theirs() {
        let shares = Shares::new(Pacing::On);
        let clients: Vec<_> = (0..8)
            .map(|number| shares.of(NodeName::new(Role::Client, number), HERE))
            .collect();
        let mut held = Vec::new();
        for client in &clients {
            while let Some(more) = client.try_take(Resource::Requests) {
                held.push(more);
            }
        }
        assert_eq!(held.len(), Resource::Requests.of_all_clients());
        let server = shares.of(NodeName::new(Role::Storage, 1), HERE);
        assert!(server.try_take(Resource::Requests).is_some());
    }
}
