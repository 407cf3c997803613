//! Applies cluster events to the routing table.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::erasure::{FIRST_SHARD_CHAIN, SHARDS};
use dfs_common::layout::FIRST_TABLE;
use dfs_common::level::REPLICATION_TARGET;
use dfs_common::{
    ChainId, ChainInfo, ChainMember, ChainTable, ChainTableId, Duty, Epoch, MemberState, NodeInfo, Rest, Role,
    RoutingTable, Scheme, StorageId, StoreId, Tier,
};

use super::event::ChainEvent;
use super::next::next_chain;
use super::plan::plan_chains;
use super::shards::needs_shard;
use super::turns::give_way;
use crate::event::ClusterEvent;

/// Applies a batch of events to the table. Returns whether anything changed; if so, the table's
/// version has risen by one.
pub fn apply(routing: &mut RoutingTable, events: &[ClusterEvent]) -> bool {
    let mut changed = false;
    let (mut moves, mut moving) = (Vec::new(), BTreeSet::new());
    let mut reports: BTreeMap<ChainId, Vec<ChainEvent>> = BTreeMap::new();
    for event in events {
        let (chain, report) = match *event {
            ClusterEvent::Resynced { chain, epoch, node } => (chain, ChainEvent::Resynced { node, epoch }),
            ClusterEvent::Settled { chain, epoch } => (chain, ChainEvent::Settled { epoch }),
            ClusterEvent::Rest { chain, epoch, rest } => (chain, ChainEvent::Rest { epoch, rest }),
            ClusterEvent::Join { chain, epoch, node } => {
                let there = |info: &NodeInfo| info.alive && info.duty == Duty::Active;
                if !routing.nodes.get(&node).is_some_and(there) {
                    continue;
                }
                (chain, ChainEvent::Join { node, epoch })
            }
            ClusterEvent::Leave { chain, epoch, node } => (chain, ChainEvent::Leave { node, epoch }),
            ClusterEvent::Renew { chain, epoch } => (chain, ChainEvent::Renew { epoch }),
            ClusterEvent::Rotate { chain, epoch } => (chain, ChainEvent::Rotate { epoch }),
            ClusterEvent::GiveWay { .. } => continue,
            ClusterEvent::NodeUp { node, .. } | ClusterEvent::NodeDown { node, .. } => {
                moving.insert(node);
                let (touched, event) = register(routing, event, &moves);
                changed |= touched;
                moves.extend(event);
                continue;
            }
            _ => {
                changed |= note(routing, event);
                continue;
            }
        };
        reports.entry(chain).or_default().push(report);
    }
    if !moves.is_empty() || !reports.is_empty() {
        for chain in routing.chains.values_mut() {
            let mut events = reports.remove(&chain.id).unwrap_or_default();
            if events.is_empty() && !chain.members.iter().any(|member| moving.contains(&member.node)) {
                continue;
            }
            events.extend(&moves);
            if let Some(next) = next_chain(chain, &events) {
                *chain = next;
                changed = true;
            }
        }
    }
    // These come last, so that they outdate no other event of the batch.
    for event in events {
        if let ClusterEvent::GiveWay { chain, epoch } = *event
            && let Some(next) = routing.chain(chain).filter(|it| it.epoch == epoch).and_then(give_way)
        {
            routing.chains.insert(chain, next);
            changed = true;
        }
    }
    changed |= create_first_table(routing);
    if changed {
        routing.version = routing.version.next();
    }
    changed
}

/// Chains whose only complete copy is on this node's disk, after `moves`. While there are any, the
/// node is not accepted with another disk.
fn last_copies(routing: &RoutingTable, node: StorageId, moves: &[ChainEvent]) -> Vec<ChainId> {
    let mut events = moves.to_vec();
    events.push(ChainEvent::Lost(node));
    let waits_for_it = |chain: &&ChainInfo| {
        if chain.id.is_shard() {
            return needs_shard(routing, chain, node);
        }
        let after = next_chain(chain, &events);
        after.as_ref().unwrap_or(chain).state_of(node) == Some(MemberState::LastServer)
    };
    routing
        .chains
        .values()
        .filter(waits_for_it)
        .map(|chain| chain.id)
        .collect()
}

/// The reason why a node with this store is not accepted: the chains whose only complete copy is on
/// the store that the table has for the node.
#[must_use]
pub fn refused(routing: &RoutingTable, node: StorageId, store: StoreId) -> Vec<ChainId> {
    match routing.nodes.get(&node) {
        Some(known) if known.store != store => last_copies(routing, node, &[]),
        _ => Vec::new(),
    }
}

/// Updates the node's own row. Returns whether the row changed, and the resulting event for its
/// chains. `moves` are the earlier events of the batch.
fn register(routing: &mut RoutingTable, event: &ClusterEvent, moves: &[ChainEvent]) -> (bool, Option<ChainEvent>) {
    match *event {
        ClusterEvent::NodeUp {
            node,
            incarnation,
            store,
            address,
        } => {
            let known = routing.nodes.get(&node);
            if known.map(|info| info.incarnation) > Some(incarnation) {
                // A late report of an earlier process.
                return (false, None);
            }
            if let Some(known) = known
                && known.store != store
                && !last_copies(routing, node, moves).is_empty()
            {
                // The node is not accepted, but its old process is certainly gone.
                let known = ClusterEvent::NodeDown {
                    node,
                    incarnation: known.incarnation,
                };
                return register(routing, &known, moves);
            }
            let now = NodeInfo {
                id: node,
                address,
                incarnation,
                store,
                alive: true,
                duty: known.map_or(Duty::Active, |info| info.duty),
                weight: known.map_or(0, |info| info.weight),
                is_retiring: known.is_some_and(|info| info.is_retiring),
            };
            let before = routing.nodes.insert(node, now.clone());
            match before {
                None => (true, Some(ChainEvent::Up(node))),
                Some(before) if before == now => (false, None),
                Some(before) if before.store != store => (true, Some(ChainEvent::Lost(node))),
                Some(before) if before.incarnation != incarnation => (true, Some(ChainEvent::Restarted(node))),
                Some(before) if !before.alive => (true, Some(ChainEvent::Up(node))),
                Some(_) => (true, None),
            }
        }
        ClusterEvent::NodeDown { node, incarnation } => match routing.nodes.get_mut(&node) {
            // A late report about a process that has been replaced does not concern the present
            // one.
            Some(info) if info.incarnation == incarnation && info.alive => {
                info.alive = false;
                (true, Some(ChainEvent::Down(node)))
            }
            _ => (false, None),
        },
        _ => (false, None),
    }
}

/// Applies an event that changes no existing chain. Returns whether the table changed.
fn note(routing: &mut RoutingTable, event: &ClusterEvent) -> bool {
    match *event {
        ClusterEvent::Located { server, ref location } => {
            routing.locations.insert(server, location.clone()).as_ref() != Some(location)
        }
        ClusterEvent::Weighted { node, weight } => {
            let info = routing.nodes.get_mut(&node);
            info.is_some_and(|info| std::mem::replace(&mut info.weight, weight) != weight)
        }
        ClusterEvent::Timed { from, to } if from == routing.timing => std::mem::replace(&mut routing.timing, to) != to,
        ClusterEvent::NewTable { after, ref chains } if after == routing.default_table => {
            let is_sound = !chains.is_empty() && chains.iter().flatten().all(|node| routing.nodes.contains_key(node));
            if is_sound {
                let plan = chains.iter().map(|members| members.to_vec()).collect();
                add_table(routing, (next_table(routing), Tier::default()), plan);
            }
            is_sound
        }
        ClusterEvent::NewTierTable {
            tier,
            after,
            ref chains,
        } if after == routing.table_for(tier) && tier != Tier::default() => {
            let (members, set) = match tier.scheme {
                Scheme::Replicas => (REPLICATION_TARGET, 1),
                Scheme::Coded => (1, SHARDS),
            };
            let is_sound = !chains.is_empty()
                && chains.len().is_multiple_of(set)
                && chains.iter().all(|chain| chain.len() == members)
                && chains.iter().flatten().all(|node| routing.nodes.contains_key(node));
            if is_sound {
                add_table(routing, (next_table(routing), tier), chains.clone());
            }
            is_sound
        }
        _ => false,
    }
}

/// Creates the first table as soon as there are enough nodes for complete chains. With more nodes
/// there is a choice, which the leader makes by their locations. Logs up to format 17 have none.
fn create_first_table(routing: &mut RoutingTable) -> bool {
    let is_located = || routing.locations.keys().any(|server| server.role == Role::Storage);
    if routing.default_table.is_some() || (routing.nodes.len() > REPLICATION_TARGET && is_located()) {
        return false;
    }
    let nodes: Vec<StorageId> = routing.nodes.keys().copied().collect();
    let plan = plan_chains(&nodes, REPLICATION_TARGET);
    if plan.is_empty() {
        return false;
    }
    add_table(routing, (FIRST_TABLE, Tier::default()), plan);
    true
}

fn next_table(routing: &RoutingTable) -> ChainTableId {
    ChainTableId(routing.tables.keys().next_back().unwrap_or(&FIRST_TABLE).0 + 1)
}

fn add_table(routing: &mut RoutingTable, (table, tier): (ChainTableId, Tier), plan: Vec<Vec<StorageId>>) {
    let (last, lowest) = match tier.scheme {
        Scheme::Replicas => (routing.replicated().next_back(), 1),
        Scheme::Coded => (routing.shard_chains().next_back(), FIRST_SHARD_CHAIN.0),
    };
    let first = last.map_or(lowest, |chain| chain.id.0 + 1);
    let mut chains = Vec::with_capacity(plan.len());
    for (number, members) in (first..).zip(plan) {
        let id = ChainId(number);
        let is_alive = |node: &StorageId| routing.nodes.get(node).is_some_and(|info| info.alive);
        // There is no data to lose yet. If all nodes went down in the same batch, any of them may
        // bring the chain up.
        let away = if members.iter().any(is_alive) {
            MemberState::Offline
        } else {
            MemberState::LastServer
        };
        let state = |node: &StorageId| if is_alive(node) { MemberState::Serving } else { away };
        let mut members: Vec<ChainMember> = members
            .into_iter()
            .map(|node| ChainMember::new(node, state(&node)))
            .collect();
        members.sort_by_key(|member| member.state != MemberState::Serving);
        routing.chains.insert(
            id,
            ChainInfo {
                id,
                epoch: Epoch(1),
                settled: true,
                rest: Rest::default(),
                headed: Epoch(1),
                revived: Epoch(1),
                members,
            },
        );
        chains.push(id);
    }
    routing.tables.insert(table, ChainTable { id: table, chains });
    if tier == Tier::default() {
        routing.default_table = Some(table);
    } else {
        routing.classes.tables.insert(table, tier);
    }
}
