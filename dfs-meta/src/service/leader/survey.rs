//! Decides from the servers' reports where each of them stands, and for which round trip leases
//! allow. Soft state of the leader; pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use dfs_common::location::{MachineReport, TWIN_SEPARATOR};
use dfs_common::timing::{Link, MOUNT_APART_MAX_MS, SERVERS_APART_MAX_MS};
use dfs_common::wire::meta::SLOW_LINKS_MAX;
use dfs_common::{NodeName, Role, RoutingTable, Timing};
use dfs_namespace::command::ClusterEvent;

use super::super::clock::Moment;

/// A link that nobody has reported again is forgotten after this time.
const LINK_KEPT_MS: u64 = 3_000;

/// The timing changes in such steps, so that it does not follow every measurement.
const STEP_MS: u32 = 50;

/// Leases are shortened after the round trips have been shorter for this long, and the wait for
/// them after the same time again. No lease lasts as long.
const SETTLED_MS: u64 = 10_000;

#[derive(Debug, Default)]
pub struct Survey {
    machines: BTreeMap<NodeName, (IpAddr, Arc<MachineReport>)>,
    /// A report is new, or the last decision is not in the routing table yet.
    is_open: bool,
    links: BTreeMap<NodeName, (Moment, Link)>,
    /// The timing, and since when it has been longer than needed.
    generous: Option<(Timing, Moment)>,
}

impl Survey {
    pub fn note_machine(&mut self, server: NodeName, address: IpAddr, report: &Arc<MachineReport>) {
        let is_known = |(at, known): &(IpAddr, Arc<MachineReport>)| *at == address && known == report;
        if report.is_within_limits() && !self.machines.get(&server).is_some_and(is_known) {
            self.machines.insert(server, (address, Arc::clone(report)));
            self.is_open = true;
        }
    }

    /// Drops the reports of machines whose certificates have ended.
    pub fn forget_replaced(&mut self, issues: &dfs_common::wire::members::Revoked) {
        self.machines
            .retain(|server, (_, report)| Some(&report.issue) >= issues.get(server));
    }

    /// Has the next call of [`Self::locations`] compare everything with the routing table again.
    pub const fn reopen(&mut self) {
        self.is_open = true;
    }

    pub fn note_link(&mut self, now: Moment, from: NodeName, link: Option<Link>) {
        self.links.extend(link.map(|link| (from, (now, link))));
    }

    pub(super) fn slow_links(&self) -> Vec<(NodeName, Link)> {
        let limit = |from: NodeName| match from.role {
            Role::Client | Role::Admin => MOUNT_APART_MAX_MS,
            Role::Meta | Role::Keys | Role::Storage => SERVERS_APART_MAX_MS,
        };
        let links = self.links.iter().map(|(&from, &(_, link))| (from, link));
        links
            .filter(|(from, link)| link.round_trip_ms > limit(*from))
            .take(SLOW_LINKS_MAX)
            .collect()
    }

    /// The locations that the routing table lacks. Machines that have only their host name, and the
    /// same one, are told apart by their addresses.
    pub fn locations(&mut self, routing: &RoutingTable) -> Vec<ClusterEvent> {
        if !self.is_open {
            return Vec::new();
        }
        let mut named: BTreeMap<&str, BTreeSet<IpAddr>> = BTreeMap::new();
        let silent = routing
            .nodes
            .values()
            .filter(|info| !self.machines.contains_key(&info.id.into()));
        let silent =
            silent.filter_map(|info| Some((&routing.locations.get(&info.id.into())?.machine, info.address.ip())));
        let heard = self
            .machines
            .values()
            .map(|(ip, report)| (&report.location.machine, *ip));
        for (machine, ip) in silent
            .chain(heard)
            .filter(|(_, ip)| !ip.is_loopback() && !ip.is_unspecified())
        {
            named
                .entry(machine.split(TWIN_SEPARATOR).next().unwrap_or_default())
                .or_default()
                .insert(ip);
        }
        let mut events = Vec::new();
        for (&server, (ip, report)) in &self.machines {
            let mut location = report.location.clone();
            if let Some((own, all)) = report.addresses.as_ref().zip(named.get(location.machine.as_str())) {
                let is_own = |other: &&IpAddr| *other == ip || own.contains(other);
                if let Some(first) = all
                    .iter()
                    .find(is_own)
                    .filter(|_| !all.iter().all(|other| is_own(&other)))
                {
                    location.machine = format!("{}{TWIN_SEPARATOR}{first}", location.machine);
                }
            }
            if routing.locations.get(&server) != Some(&location) {
                events.push(ClusterEvent::Located { server, location });
            }
        }
        self.is_open = !events.is_empty();
        events
    }

    /// Lengthens leases at once, and shortens them in two steps; see [`Timing`].
    pub fn timing(&mut self, now: Moment, from: Timing) -> Option<ClusterEvent> {
        self.links.retain(|_, (at, _)| now.since(*at) < LINK_KEPT_MS);
        let links = self.links.iter().filter(|(from, (_, link))| {
            [from.role, link.peer.role]
                .iter()
                .all(|role| matches!(role, Role::Meta | Role::Storage))
        });
        let longest = links
            .map(|(_, (_, link))| link.round_trip_ms.min(2 * SERVERS_APART_MAX_MS))
            .max();
        let needed = (longest.unwrap_or(0) * 5 / 4).next_multiple_of(STEP_MS);
        let to = if needed > from.granted_ms {
            Timing {
                granted_ms: needed,
                awaited_ms: needed.max(from.awaited_ms),
            }
        } else {
            Timing {
                granted_ms: needed,
                awaited_ms: from.granted_ms,
            }
        };
        self.generous.take_if(|(timing, _)| *timing != from || to == from);
        let is_due = needed > from.granted_ms || now.since(self.generous.get_or_insert((from, now)).1) >= SETTLED_MS;
        (is_due && to != from).then_some(ClusterEvent::Timed { from, to })
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{Location, MetaId, StorageId};

    use super::*;

    #[test]
    fn machines_with_one_name_are_told_apart_and_one_with_two_addresses_is_not() {
        let ip = |last| IpAddr::from([10, 0, 0, last]);
        let (mut survey, mut routing) = (Survey::default(), RoutingTable::default());
        let servers: [(_, _, &[u8]); 5] = [
            ("a", 1, &[1, 2]),
            ("a", 2, &[1, 2]),
            ("b", 3, &[3]),
            ("b", 4, &[4]),
            ("b", 4, &[4]),
        ];
        for (node, (machine, at, own)) in (1..).zip(servers) {
            let report = MachineReport {
                location: Location {
                    machine: machine.to_owned(),
                    ..Location::default()
                },
                addresses: Some(own.iter().copied().map(ip).collect()),
                ..MachineReport::default()
            };
            survey.note_machine(StorageId(node).into(), ip(at), &Arc::new(report));
        }
        let events = survey.locations(&routing);
        dfs_chain::apply(&mut routing, &events);
        let machines: Vec<_> = routing.locations.values().map(|it| it.machine.as_str()).collect();
        assert_eq!(machines, ["a", "a", "b@10.0.0.3", "b@10.0.0.4", "b@10.0.0.4"]);
        assert_eq!(survey.locations(&routing), []);
    }

    #[test]
    fn leases_grow_at_once_and_the_wait_for_them_shrinks_last() {
        let (mut survey, mut routing, mut changes) = (Survey::default(), RoutingTable::default(), Vec::new());
        for second in 0..60 {
            let (now, peer) = (Moment::from_ms(second * 1_000), MetaId(1).into());
            let link = |round_trip_ms| Some(Link { peer, round_trip_ms });
            survey.note_link(now, StorageId(1).into(), link(150).filter(|_| second < 20));
            survey.note_link(now, NodeName::new(Role::Client, 1), link(450));
            let events: Vec<_> = survey.timing(now, routing.timing).into_iter().collect();
            if dfs_chain::apply(&mut routing, &events) {
                changes.push((second, routing.timing.granted_ms, routing.timing.awaited_ms));
            }
        }
        assert_eq!(changes, [(0, 200, 200), (31, 0, 200), (42, 0, 0)]);
        assert_eq!(survey.slow_links(), []);
    }
}
