//! Plans larger tables for a cluster that has grown. Only new files use them, so no data moves.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::level::REPLICATION_TARGET;
use dfs_common::{Duty, NodeInfo, NodeName, Role, RoutingTable, StorageId};

use super::domains::{Domains, Place, Spread, spread};
use super::event::ClusterEvent;
use super::plan::SplitMix;

/// Fewest chains for each node. A node is then in 30 to 60, so one more or less changes its share
/// by about 3 %, and as many other nodes share its repair.
const CHAINS_A_NODE: usize = 10;

/// The members of so many chains fit one command.
const TABLE_MAX: usize = 1 << 14;

/// The weight of each node. One that has none yet counts like the average.
pub(super) fn weights(routing: &RoutingTable) -> BTreeMap<StorageId, f64> {
    let known = routing
        .nodes
        .values()
        .map(|info| info.weight as f64)
        .filter(|&weight| weight > 0.0);
    let average = (known.clone().sum::<f64>() / known.count() as f64).max(1.0);
    let weight = |info: &NodeInfo| if info.weight == 0 { average } else { info.weight as f64 };
    routing.nodes.values().map(|info| (info.id, weight(info))).collect()
}

/// The nodes that can be given chains. If nodes report their locations, this one must have.
pub(super) fn willing(routing: &RoutingTable) -> impl Iterator<Item = StorageId> + '_ {
    let are_located = routing.locations.keys().any(|server| server.role == Role::Storage);
    let is_willing = move |info: &&NodeInfo| {
        let is_placed = !are_located || routing.locations.contains_key(&NodeName::from(info.id));
        info.alive && info.duty == Duty::Active && is_placed
    };
    routing.nodes.values().filter(is_willing).map(|info| info.id)
}

/// A new table, if the present one has too few chains for the nodes. While a domain that it would
/// need is away, the present one stays.
#[must_use]
pub fn plan_growth(routing: &RoutingTable) -> Option<ClusterEvent> {
    let nodes: Vec<_> = willing(routing).collect();
    let present = routing.default_table.and_then(|id| routing.tables.get(&id));
    let wanted = (nodes.len() * CHAINS_A_NODE).next_power_of_two().min(TABLE_MAX);
    let is_enough = |count: usize| count >= wanted || nodes.len() == REPLICATION_TARGET;
    if nodes.len() < REPLICATION_TARGET || present.is_some_and(|table| is_enough(table.chains.len())) {
        return None;
    }
    let domains = Domains::of(routing);
    if present.is_some() && reach(&domains, &nodes) != domains.possible() {
        return None;
    }
    Some(ClusterEvent::NewTable {
        after: routing.default_table,
        chains: plan_table(routing, wanted),
    })
}

/// The widest spread that chains of these nodes can have.
fn reach(domains: &Domains, nodes: &[StorageId]) -> Spread {
    Spread(std::array::from_fn(|kind| {
        let ids: BTreeSet<_> = nodes.iter().map(|&node| domains.place(node)[kind]).collect();
        ids.len().min(REPLICATION_TARGET)
    }))
}

/// The members of `count` chains, head first. Each is spread as far as possible, and each node is
/// in as many as its weight says. Nodes take turns, in a random order within each round, so that
/// they share chains with many others.
#[must_use]
pub fn plan_table(routing: &RoutingTable, count: usize) -> Vec<[StorageId; REPLICATION_TARGET]> {
    let (domains, weights) = (Domains::of(routing), weights(routing));
    let nodes: Vec<_> = willing(routing).collect();
    let (widest, mut random) = (reach(&domains, &nodes), SplitMix(count as u64));
    // The bits of positive numbers sort like the numbers.
    let mut turn = |node: StorageId, chains: u32| {
        let chance = f64::from(random.next() as u32) / f64::from(u32::MAX);
        (
            ((f64::from(chains) + chance) / weights[&node]).to_bits(),
            node,
            domains.place(node),
            chains,
        )
    };
    let mut queue: BTreeSet<_> = nodes.iter().map(|&node| turn(node, 0)).collect();
    let mut headed: BTreeMap<StorageId, i64> = BTreeMap::new();
    let mut chains = Vec::with_capacity(count);
    while chains.len() < count && nodes.len() >= REPLICATION_TARGET {
        let mut members: Vec<(u64, StorageId, Place, u32)> = Vec::new();
        for size in 1..=REPLICATION_TARGET {
            let (taken, wanted) = (members.iter().map(|member| member.2), widest.at_most(Spread([size; 3])));
            let fitting = queue
                .iter()
                .find(|next| spread(taken.clone().chain([next.2])).reaches(wanted));
            let next = fitting.or(queue.first()).copied();
            members.extend(next.filter(|next| queue.remove(next)));
        }
        queue.extend(members.iter().map(|&(_, node, _, chains)| turn(node, chains + 1)));
        // Each node heads a third of its chains.
        members.sort_by_key(|member| headed.get(&member.1).copied().unwrap_or(0));
        for (position, member) in members.iter().enumerate() {
            *headed.entry(member.1).or_default() += if position == 0 { 2 } else { -1 };
        }
        chains.push(std::array::from_fn(|position| members[position].1));
    }
    chains
}
