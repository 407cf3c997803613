//! Decides which metadata server to ask next. Pure.
//!
//! Invariant: for a while after a server has failed, hints to it are ignored. So followers that
//! still believe in a dead leader cause no timeouts.

#![deny(clippy::disallowed_types)]

use std::collections::BTreeMap;
use std::net::SocketAddr;

use dfs_common::MetaId;
use dfs_net::group::{Server, Servers};

/// How long hints to a server that failed are ignored.
const SUSPECT_MS: u64 = 600;

/// The pause between two rounds without a leader. An election takes half a second or more.
const NO_LEADER_PAUSE_MS: u64 = 25;

#[derive(Debug, Default)]
struct Doubt {
    /// It did not answer. Hints to it are ignored until this time.
    suspect_until_ms: u64,
    /// It answered that it does not lead. If another server names it as the leader at another
    /// address before this time, the machine that answered has been replaced.
    denied_until_ms: u64,
}

#[derive(Debug)]
pub(crate) struct LeaderSearch {
    servers: Servers<Doubt>,
    /// The address in the last hint to each server.
    hinted: BTreeMap<MetaId, SocketAddr>,
}

impl LeaderSearch {
    pub(crate) fn new(servers: impl IntoIterator<Item = (MetaId, SocketAddr)>) -> Self {
        let by_id: BTreeMap<_, _> = servers.into_iter().collect();
        Self {
            servers: Servers::new(by_id),
            hinted: BTreeMap::new(),
        }
    }

    /// The addresses of the servers in the configuration.
    pub(crate) const fn configured(&self) -> &BTreeMap<MetaId, SocketAddr> {
        self.servers.configured()
    }

    pub(crate) fn forget_configured(&mut self) {
        self.servers.forget_configured();
    }

    /// Records where the group's servers are, according to its routing table.
    pub(crate) fn hear(&mut self, meta: &BTreeMap<MetaId, SocketAddr>) {
        self.servers.hear(meta);
    }

    /// Handles a hint that a server leads at this address. If the server has just failed where it
    /// was expected, or what answers there does not lead, the new address is tried.
    pub(crate) fn learn(&mut self, id: MetaId, address: SocketAddr, now_ms: u64) {
        // With two dead addresses, the first hint comes long after the failure.
        let is_news = self.hinted.insert(id, address) != Some(address);
        let doubted = |doubt: &Doubt| {
            doubt.suspect_until_ms.max(doubt.denied_until_ms) > now_ms || (is_news && doubt.suspect_until_ms > 0)
        };
        self.servers.learn(id, address, doubted);
    }

    pub(crate) fn current(&self) -> Option<(MetaId, SocketAddr)> {
        self.servers.get(self.servers.guess()).map(Server::target)
    }

    /// Records that `asked` is not the leader. Returns the pause before the next attempt, in
    /// milliseconds.
    pub(crate) fn not_leader(&mut self, asked: MetaId, hint: Option<(MetaId, SocketAddr)>, now_ms: u64) -> u64 {
        if let Some(server) = self.servers.iter_mut().find(|server| server.id == asked) {
            server.doubt.denied_until_ms = now_ms + SUSPECT_MS;
        }
        if let Some((id, address)) = hint {
            self.learn(id, address, now_ms);
        }
        if self.current().is_none_or(|(id, _)| id != asked) {
            return 0;
        }
        let hinted = hint
            .filter(|(id, _)| *id != asked)
            .and_then(|(id, _)| self.servers.position(id))
            .filter(|&at| self.servers[at].doubt.suspect_until_ms <= now_ms);
        if let Some(at) = hinted {
            self.servers.prefer(at);
            return 0;
        }
        self.rotate(now_ms);
        NO_LEADER_PAUSE_MS
    }

    /// The servers to ask while `first` does not answer.
    pub(crate) fn others(&self, first: MetaId) -> Vec<(MetaId, SocketAddr)> {
        let at = self.servers.position(first).unwrap_or(0);
        let after = self.servers.iter().cycle().skip(at + 1).take(self.servers.len());
        let others = after.filter(|server| server.id != first);
        others.map(Server::target).collect()
    }

    /// Records that a server other than the one asked is the leader.
    pub(crate) fn leads(&mut self, leader: MetaId) {
        if let Some(at) = self.servers.position(leader) {
            self.servers.prefer(at);
            self.servers[at].doubt.suspect_until_ms = 0;
        }
    }

    /// Records that `asked` did not answer. Returns the pause before the next attempt, in
    /// milliseconds.
    pub(crate) fn failed(&mut self, asked: MetaId, now_ms: u64) -> u64 {
        if let Some(server) = self.servers.iter_mut().find(|server| server.id == asked) {
            server.failed();
            server.doubt.suspect_until_ms = now_ms + SUSPECT_MS;
        }
        if self.current().is_some_and(|(id, _)| id == asked) {
            self.rotate(now_ms);
        }
        if self.servers.iter().all(|server| server.doubt.suspect_until_ms > now_ms) {
            NO_LEADER_PAUSE_MS
        } else {
            0
        }
    }

    fn rotate(&mut self, now_ms: u64) {
        let from = self.servers.guess();
        self.servers.rotate(from, |doubt| doubt.suspect_until_ms <= now_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    fn three() -> LeaderSearch {
        LeaderSearch::new((1..=3_u16).map(|n| (MetaId(u64::from(n)), address(n))))
    }

    #[test]
    fn one_right_address_is_enough_however_slowly_the_others_fail() {
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let mut search = LeaderSearch::new((1..=3).map(|id| (MetaId(id.into()), at(id))));
        search.failed(MetaId(1), 1_000);
        search.failed(MetaId(2), 2_000);
        search.not_leader(MetaId(3), Some((MetaId(1), at(9))), 2_001);
        assert_eq!(search.current(), Some((MetaId(1), at(9))));
    }

    #[test]
    fn hints_are_followed() {
        let mut search = three();
        assert_eq!(search.not_leader(MetaId(1), Some((MetaId(3), address(3))), 0), 0);
        assert_eq!(search.current(), Some((MetaId(3), address(3))));
    }

    #[test]
    fn a_dead_leader_is_not_asked_again_on_a_hint() {
        let mut search = three();
        search.failed(MetaId(1), 1000);
        assert_eq!(search.current().map(|server| server.0), Some(MetaId(2)));
        assert!(search.not_leader(MetaId(2), Some((MetaId(1), address(1))), 1010) > 0);
        assert_eq!(search.current().map(|server| server.0), Some(MetaId(3)));
        assert!(search.not_leader(MetaId(3), Some((MetaId(1), address(1))), 1030) > 0);
        assert_eq!(search.current().map(|server| server.0), Some(MetaId(2)));
        search.not_leader(MetaId(2), Some((MetaId(1), address(1))), 1000 + SUSPECT_MS);
        assert_eq!(search.current().map(|server| server.0), Some(MetaId(1)));
    }

    #[test]
    fn a_server_that_moved_is_found_through_the_others() {
        let mut search = three();
        search.failed(MetaId(1), 1000);
        assert_eq!(search.not_leader(MetaId(2), Some((MetaId(1), address(9))), 1010), 0);
        assert_eq!(
            search.current(),
            Some((MetaId(1), address(9))),
            "another address, another try"
        );
        // Both addresses are tried in turn.
        search.failed(MetaId(1), 2000);
        assert_eq!(search.not_leader(MetaId(2), Some((MetaId(1), address(9))), 2010), 0);
        assert_eq!(search.current(), Some((MetaId(1), address(9))));
        search.learn(MetaId(7), address(7), 2010);
        assert_eq!(search.others(MetaId(1)).len(), 2, "a server that is not configured");
        search.learn(MetaId(3), address(8), 2010);
        assert_eq!(
            search.others(MetaId(1))[1],
            (MetaId(3), address(3)),
            "nothing speaks against where it is"
        );
    }

    #[test]
    fn a_replaced_machine_that_answers_hides_nobody() {
        let mut search = three();
        // It does not lead, but the other machine with its name does.
        assert!(search.not_leader(MetaId(1), None, 1000) > 0);
        assert_eq!(search.not_leader(MetaId(2), Some((MetaId(1), address(9))), 1010), 0);
        assert_eq!(search.current(), Some((MetaId(1), address(9))));
        // A server that was not asked is not looked for at another address.
        assert_eq!(search.not_leader(MetaId(1), Some((MetaId(3), address(8))), 5000), 0);
        assert_eq!(search.current(), Some((MetaId(3), address(3))));
    }

    #[test]
    fn others_are_asked_in_turn_and_believed() {
        let mut search = three();
        let numbers = |others: Vec<(MetaId, SocketAddr)>| others.into_iter().map(|(id, _)| id.0).collect::<Vec<_>>();
        assert_eq!(numbers(search.others(MetaId(2))), [3, 1]);
        assert_eq!(numbers(search.others(MetaId(3))), [1, 2]);
        search.failed(MetaId(3), 1000);
        search.leads(MetaId(3));
        assert_eq!(search.current(), Some((MetaId(3), address(3))));
        search.leads(MetaId(9));
        assert_eq!(search.current(), Some((MetaId(3), address(3))), "nobody knows that one");
    }

    #[test]
    fn late_news_about_another_server_changes_nothing() {
        let mut search = three();
        search.failed(MetaId(2), 0);
        assert_eq!(search.current().map(|server| server.0), Some(MetaId(1)));
        assert_eq!(search.not_leader(MetaId(3), None, 0), 0);
        assert_eq!(search.current().map(|server| server.0), Some(MetaId(1)));
    }
}
