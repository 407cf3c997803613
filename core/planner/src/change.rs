//! Compares a plan with the running cluster.

use std::collections::{BTreeMap, BTreeSet};

use dfs_chain::{Move, SPARE_AFTER_MS, plan_moves};
use dfs_common::level::{QUORUM, REPLICATION_TARGET, majority};
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::{Level, RoutingTable, StorageId};
use serde::Serialize;

use crate::availability::{Availability, Domain, k_of_n, unavailability};
use crate::copies::{Copies, Disks};
use crate::figures::{Hours, Share};
use crate::live::machine_of;
use crate::plan::availability_needed;
use crate::repair::Repair;

/// What a cluster is to achieve, and what is assumed about its machines.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Goal {
    pub target: Availability,
    /// How often machines and processes stop, and how soon they come back with their data.
    pub nodes: Repair,
    /// The share of all failures that hit a whole machine.
    pub beta: Share,
    /// Mean time to the loss of one disk.
    pub disk_mttf: Hours,
    /// Time to copy the data of one storage node to another.
    pub refill: Hours,
}

/// What may be expected of the cluster as it is, when all its nodes are there.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Forecast {
    pub metadata: Availability,
    /// The chain that is down most often.
    pub chain: Availability,
    /// Whether another node takes the place of any storage node that stays away.
    pub has_spare: bool,
    /// Different sets of three storage nodes that have all copies of something.
    pub copysets: usize,
    /// Probability that something is lost if three storage nodes lose their disks at once.
    pub lost_with_three: f64,
    /// Probability that something is lost within a year.
    pub lost_in_a_year: f64,
    /// How the disks are taken to fail.
    pub disks: Disks,
}

/// One way in which the cluster falls short of the goal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, schemars::JsonSchema)]
pub struct Change {
    pub why: String,
    /// What to do, with the command if there is one.
    pub how: String,
}

/// How many of these are on each machine.
fn by_machine<'a>(machines: impl Iterator<Item = &'a str>) -> BTreeMap<&'a str, usize> {
    let mut counts = BTreeMap::new();
    for machine in machines {
        *counts.entry(machine).or_default() += 1;
    }
    counts
}

/// The cluster's machines.
struct Machines {
    meta: Vec<String>,
    storage: BTreeMap<StorageId, String>,
}

impl Machines {
    fn of(status: &ClusterStatus) -> Self {
        let storage = status.storage.iter();
        Self {
            meta: status
                .meta
                .iter()
                .map(|(&id, server)| machine_of(status, (id.into(), server.address)))
                .collect(),
            storage: storage
                .map(|(&id, node)| (id, machine_of(status, (id.into(), node.address))))
                .collect(),
        }
    }

    fn storage(&self, node: StorageId) -> &str {
        self.storage.get(&node).map_or("", String::as_str)
    }
}

impl Goal {
    fn availability(&self, machines: &BTreeMap<&str, usize>, needed: usize, node: Availability) -> Availability {
        let domains = machines.values().map(|&nodes| Domain::new(nodes, node, self.beta));
        unavailability(&domains.collect::<Vec<_>>(), needed)
    }

    /// Storage nodes as a chain sees them while there is a spare node: the chain is complete again
    /// long before the machine is repaired.
    fn member_with_spare(&self) -> Repair {
        let replaced = SPARE_AFTER_MS as f64 / 3.6e6 + self.refill.get();
        let replaced = Hours::new(replaced).filter(|&time| time < self.nodes.mttr);
        Repair {
            mttr: replaced.unwrap_or(self.nodes.mttr),
            ..self.nodes
        }
    }

    #[must_use]
    pub fn forecast(&self, status: &ClusterStatus) -> Forecast {
        let machines = Machines::of(status);
        let has_spare = has_spare(&status.routing);
        let member = if has_spare {
            self.member_with_spare()
        } else {
            self.nodes
        };
        let chains = status.routing.replicated().map(|chain| {
            let members = chain.members.iter().map(|member| machines.storage(member.node));
            self.availability(&by_machine(members), QUORUM, member.node())
        });
        let copies = Copies::of(&status.routing);
        // Without a spare node, somebody must first repair the machine.
        let until_refilled = if has_spare {
            member.mttr.get()
        } else {
            member.mttr.get() + self.refill.get()
        };
        let disks = Disks {
            mttf: self.disk_mttf,
            mttr: Hours::new(until_refilled).unwrap_or(self.refill),
            beta: self.beta,
        };
        Forecast {
            metadata: self.availability(
                &by_machine(machines.meta.iter().map(String::as_str)),
                majority(status.meta.len()),
                self.nodes.node(),
            ),
            chain: chains.fold(Availability::from_down(0.0), |worst, chain| {
                if chain.meets(worst) { worst } else { chain }
            }),
            has_spare,
            copysets: copies.count(),
            lost_with_three: copies.lost_with_three(),
            lost_in_a_year: copies.lost_in_a_year(disks, |node| machines.storage(node).to_owned()),
            disks,
        }
    }
}

/// Whether the group would replace any storage node that stays away, according to `plan_moves`.
fn has_spare(routing: &RoutingTable) -> bool {
    let is_replaced = |node: StorageId| {
        let mut without = routing.clone();
        if let Some(info) = without.nodes.get_mut(&node) {
            info.alive = false;
        }
        let moves = plan_moves(&without, &[node].into(), &BTreeSet::new());
        let is_in = |chain| routing.chain(chain).is_some_and(|chain| chain.state_of(node).is_some());
        moves
            .iter()
            .any(|planned| matches!(planned, Move::Join { chain, .. } if is_in(*chain)))
    };
    !routing.nodes.is_empty() && routing.nodes.keys().all(|&node| is_replaced(node))
}

/// How long a repair may take, so that `needed` of `count` nodes are up as often as the target
/// wants.
fn repair_within(goal: &Goal, needed: usize, count: usize) -> Option<Hours> {
    let node = availability_needed(needed, count, goal.target);
    Hours::new(goal.nodes.mttf.get() * node.down() / (1.0 - node.down()))
}

/// Servers that are missing, or that share a machine.
fn placement(status: &ClusterStatus, goal: &Goal, forecast: &Forecast) -> Vec<Change> {
    let machines = Machines::of(status);
    let mut changes = Vec::new();
    let mut change = |why: String, how: String| changes.push(Change { why, how });
    let away = status.meta.values().filter(|server| !server.alive).count()
        + status.storage.values().filter(|node| !node.alive).count();
    let thin = status.routing.chains.values();
    let thin = thin.filter(|chain| chain.serving().count() < chain.id.copies()).count();
    if away + thin > 0 {
        change(
            format!(
                "servers that are away: {away}; chains with fewer than {REPLICATION_TARGET} replicas in sync: {thin}"
            ),
            "dfs health detail names them and what to do".to_owned(),
        );
    }
    let servers = status.meta.len();
    let may_fail = servers.saturating_sub(majority(servers));
    if let Some((machine, count)) = fullest(machines.meta.iter().map(String::as_str))
        && (count > may_fail || count > 1 && !forecast.metadata.meets(goal.target))
    {
        let consequence = if count > may_fail {
            "without it, everything stops"
        } else {
            "they can fail together"
        };
        change(
            format!("{count} of {servers} metadata servers are on {machine}: {consequence}"),
            "give each a machine of its own: dfs meta replace DIRECTORY NAME HOST:PORT".to_owned(),
        );
    }
    let shared = status.routing.replicated().filter(|chain| {
        let members = chain.members.iter().map(|member| machines.storage(member.node));
        fullest(members).is_some_and(|(_, count)| count > REPLICATION_TARGET - QUORUM)
    });
    let shared = shared.count();
    if shared > 0 {
        change(
            format!("{shared} chains have two or more replicas on one machine: without it, their writes wait"),
            "dfs node add DIRECTORY ID=HOST:PORT on other machines, then dfs node drain NAME".to_owned(),
        );
    }
    changes
}

/// What to change so that the cluster meets the goal. Empty if it does.
#[must_use]
pub fn changes(status: &ClusterStatus, goal: &Goal) -> Vec<Change> {
    let forecast = goal.forecast(status);
    let mut changes = placement(status, goal, &forecast);
    let mut change = |why: String, how: String| changes.push(Change { why, how });
    let with_spare = k_of_n(QUORUM, REPLICATION_TARGET, goal.member_with_spare().node());
    if !forecast.has_spare {
        change(
            "no storage node can take the place of another that stays away".to_owned(),
            format!(
                "dfs node add DIRECTORY ID=HOST:PORT: on machines of their own, each chain then accepts writes \
                 {with_spare} of the time"
            ),
        );
    }
    if status.routing.write_floor.unwrap_or(Level::One) == Level::One {
        change(
            "files with the write level ONE lose their last writes with one node".to_owned(),
            "dfs policy floor --write QUORUM".to_owned(),
        );
    }
    let servers = status.meta.len();
    let alone = k_of_n(majority(servers), servers, goal.nodes.node());
    let groups = [
        ("the metadata group", alone, majority(servers), servers),
        ("each chain", with_spare, QUORUM, REPLICATION_TARGET),
    ];
    for (what, best, needed, count) in groups {
        if !best.meets(goal.target) {
            let within = repair_within(goal, needed, count);
            change(
                format!("even on machines of their own, {what} would be up {best} of the time"),
                within.map_or_else(String::new, |time| format!("repair a machine within {time}, or "))
                    + "use machines that fail less often",
            );
        }
    }
    changes
}

/// The machine with the most of these, and how many it has.
fn fullest<'a>(machines: impl Iterator<Item = &'a str>) -> Option<(&'a str, usize)> {
    by_machine(machines).into_iter().max_by_key(|&(_, count)| count)
}
