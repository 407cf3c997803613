//! Counts the authenticated watchers of this process, so that no client takes all their places.

use std::collections::HashMap;
use std::net::IpAddr;

use dfs_common::{NodeName, Role};

use crate::pacing::PeerKey;
use crate::shares::{CLIENT_DIVISOR, peer_key};

pub(super) struct Watchers {
    places: usize,
    taken: usize,
    /// The places that each client has taken.
    clients: HashMap<PeerKey, usize>,
}

impl Watchers {
    pub(super) fn new(places: usize) -> Self {
        Self {
            places,
            taken: 0,
            clients: HashMap::new(),
        }
    }

    /// Takes a place. Returns whether there was one for this watcher.
    pub(super) fn enter(&mut self, name: NodeName, address: IpAddr) -> bool {
        if self.taken >= self.places {
            return false;
        }
        if !matches!(name.role, Role::Meta | Role::Storage | Role::Keys) {
            // The cluster's own servers find a place, however many clients there are.
            let for_clients = self.places - self.places / 4;
            let client = peer_key(name, address);
            let own = self.clients.get(&client).copied().unwrap_or(0);
            if self.clients.values().sum::<usize>() >= for_clients || own >= for_clients / CLIENT_DIVISOR {
                return false;
            }
            self.clients.insert(client, own + 1);
        }
        self.taken += 1;
        true
    }

    /// Frees a place that [`Self::enter`] has given.
    pub(super) fn leave(&mut self, name: NodeName, address: IpAddr) {
        self.taken -= 1;
        let client = peer_key(name, address);
        if let Some(own @ 2..) = self.clients.remove(&client) {
            self.clients.insert(client, own - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_client_leaves_places_for_others_and_all_clients_for_servers() {
        let here = IpAddr::from([10, 0, 0, 1]);
        let mut watchers = Watchers::new(64);
        let mut fill = |name| (0..100).filter(|_| watchers.enter(name, here)).count();
        let client = |number| NodeName::new(Role::Client, number);
        assert_eq!([1, 2, 3, 4, 5].map(|number| fill(client(number))), [12, 12, 12, 12, 0]);
        assert_eq!(fill(NodeName::new(Role::Storage, 1)), 16);
        watchers.leave(client(1), here);
        assert!(!watchers.enter(client(2), here));
        assert!(watchers.enter(client(5), here));
    }
}
