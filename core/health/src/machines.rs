//! Findings about machines, racks and sites, and the network between them.

use std::collections::{BTreeMap, BTreeSet};

use dfs_chain::{DomainKind, Domains};
use dfs_common::level::REPLICATION_TARGET;
use dfs_common::location::TWIN_SEPARATOR;
use dfs_common::timing::{MOUNT_APART_MAX_MS, SERVERS_APART_MAX_MS};
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::{Duty, HealthCode, NodeName, Role};

use super::carried::silent_servers;
use super::findings::Findings;
use super::spare::{Loss, broken_link};

/// The servers that have reported one machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Machine {
    pub rack: Option<String>,
    pub site: Option<String>,
    pub servers: BTreeSet<NodeName>,
    pub silent: BTreeSet<NodeName>,
}

#[must_use]
pub fn machines(status: &ClusterStatus) -> BTreeMap<String, Machine> {
    let silent: BTreeSet<_> = silent_servers(status).map(|(name, _)| name).collect();
    let mut all: BTreeMap<String, Machine> = BTreeMap::new();
    for (&server, location) in &status.routing.locations {
        let machine = all.entry(location.machine.clone()).or_default();
        machine.rack = location.rack.clone().or(machine.rack.take());
        machine.site = location.site.clone().or(machine.site.take());
        machine.servers.insert(server);
        machine.silent.extend(silent.get(&server));
    }
    all
}

impl Findings {
    pub(super) fn machines(&mut self, status: &ClusterStatus) {
        let all = machines(status);
        for (name, machine) in &all {
            let is_locked_out = machine
                .servers
                .iter()
                .any(|server| status.locked_out.contains_key(server));
            if machine.silent == machine.servers && machine.servers.len() > 1 && !is_locked_out {
                let servers: Vec<_> = machine.servers.iter().map(ToString::to_string).collect();
                let mut nodes = status.routing.nodes.values();
                let remedy = match nodes.find(|info| machine.servers.contains(&info.id.into())) {
                    Some(info) if machine.servers.iter().all(|it| it.role == Role::Storage) && info.is_retiring => "wait until its chains have moved: dfs resync status. If nothing moves, three other machines need disks with room: dfs machine add".to_owned(),
                    Some(info) if info.duty == Duty::Maintenance => {
                        format!("start it, then: dfs machine maintenance {name} --end")
                    }
                    _ => format!("start it (without systemd, there: dfs machine start), or if it is lost: dfs machine replace {name}"),
                };
                self.add(
                    HealthCode::MachineDown,
                    name,
                    format!("no server on machine {name} answers ({})", servers.join(", ")),
                    remedy,
                );
            }
        }
        let shared: BTreeSet<_> = all
            .keys()
            .filter_map(|name| Some(name.split_once(TWIN_SEPARATOR)?.0))
            .collect();
        for name in shared {
            self.add(
                HealthCode::MachineNameShared,
                name,
                format!("several machines have the host name {name}, and are told apart by their addresses"),
                "give each its own host name, or set machine under [node] for each of its servers",
            );
        }
        self.spread(status, &all);
        for (from, link) in &status.slow_links {
            let (peer, ms) = (link.peer, link.round_trip_ms);
            let (detail, remedy) = if *link == broken_link(peer) {
                let detail = format!("{from} does not reach {peer}, so they could not elect a leader");
                (detail, "repair that link; check firewalls and routes")
            } else {
                let limit = match from.role {
                    Role::Client | Role::Admin => MOUNT_APART_MAX_MS,
                    _ => SERVERS_APART_MAX_MS,
                };
                let detail = format!("a round trip from {from} to {peer} takes {ms} ms, and dfs supports {limit}");
                (detail, "repair that link, or move one of them")
            };
            self.add(HealthCode::LinkSlow, &from.to_string(), detail, remedy);
        }
    }

    fn spread(&mut self, status: &ClusterStatus, all: &BTreeMap<String, Machine>) {
        let (routing, domains) = (&status.routing, Domains::of(&status.routing));
        let narrow: Vec<_> = dfs_chain::narrow_chains(routing)
            .into_iter()
            .map(|(_, kind)| kind)
            .collect();
        if let Some(kind) = narrow.iter().min() {
            self.add(
                HealthCode::ChainsNotSpread,
                "",
                format!("{} chains have two members in one {kind} or larger domain, although there are others", narrow.len()),
                "wait while they move (dfs resync status); if none does, give the other domains nodes that run and have room",
            );
        }
        let count = domains.count(DomainKind::Machine);
        let has_few = (1..REPLICATION_TARGET).contains(&count) && !routing.chains.is_empty();
        if has_few {
            let detail = match all.len() {
                1 => "the whole cluster is on one machine, and does not survive its loss".to_owned(),
                _ => format!("storage nodes are on {count} of the 3 machines that it takes to survive the loss of one"),
            };
            let remedy = if routing.nodes.values().all(|info| info.address.ip().is_loopback()) {
                "keep data that matters in a cluster of three machines; see: dfs bootstrap --help"
            } else {
                "add machines until there are three: dfs machine add"
            };
            self.add(HealthCode::FewMachines, "", detail, remedy);
        }
        for (name, machine) in all.iter().filter(|_| all.len() > 1) {
            // With enough machines, such chains move by themselves, and count as not spread.
            let of_chains = || has_few.then(|| Loss::of_chains(status, &machine.servers)).flatten();
            if let Some(loss) = Loss::of_groups(status, &machine.servers).or_else(of_chains) {
                let detail = format!("without machine {name}, {loss}");
                self.add(HealthCode::MachineEssential, name, detail, loss.remedy());
            }
        }
    }
}
