//! Actions that an administrator requests for a node. They are checked against the table, so that
//! no single command loses data.

use dfs_common::erasure::DATA_SHARDS;
use dfs_common::level::REPLICATION_TARGET;
use dfs_common::wire::meta::NodeAction;
use dfs_common::{ChainId, Duty, ErrorCode, MemberState, NodeName, Reason, Result, RoutingTable, StorageId};

use super::event::ChainEvent;
use super::members::is_in_sync;
use super::next::next_chain;
use super::shards::needs_shard;
use super::tiers::{Shortage, shortage_without};
use super::way_out::{WayOut, way_out};

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{0} is not in the cluster; see: dfs status")]
    Unknown(NodeName),
    #[error(
        "{0} is draining and needs no maintenance mode: wait until it is in no chain, or cancel the drain first: dfs node \
         undrain {0}"
    )]
    Drains(NodeName),
    #[error(
        "{0} has the only complete copy of {chains}: bring the other members back and wait until they are in sync (dfs health \
         detail), then drain it",
        chains = listed(.1)
    )]
    DrainsOnlyCopy(NodeName, Vec<ChainId>),
    #[error(
        "without {name} there are {others} storage nodes, and every chain needs {REPLICATION_TARGET}: add one first (dfs \
         node add)"
    )]
    TooFewOthers { name: NodeName, others: usize },
    #[error("without {0}, {1}")]
    TooFewForTier(NodeName, Shortage),
    #[error(
        "{0} has the only complete copy of {chains}: bring it back, or if it is gone for good, give up the data that only it \
         has: dfs node accept-data-loss {0}",
        chains = listed(.1)
    )]
    HasOnlyCopy(NodeName, Vec<ChainId>),
    #[error(
        "{0} has one of the last complete copies of {chains}: bring it back, or if it is gone for good: dfs node \
         accept-data-loss {0}",
        chains = listed(.1)
    )]
    HasLastCopy(NodeName, Vec<ChainId>),
    #[error(
        "{0} is still in {chains}: dfs node drain {0}, wait until it is in none (dfs node show {0}), then remove it",
        chains = listed(.1)
    )]
    InChains(NodeName, Vec<ChainId>),
    #[error("{0} is no longer in any chain, but it is running: stop it first, or it will join again at once")]
    Runs(NodeName),
    #[error("no chain waits for {name}: chain {chain} comes back when {out}")]
    ComesBack {
        name: NodeName,
        chain: ChainId,
        out: WayOut,
    },
    #[error("no chain waits for {0}: there is nothing to give up")]
    NothingToGiveUp(NodeName),
}

impl Reason for Refusal {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Unknown(_) => ErrorCode::NotFound,
            _ => ErrorCode::Busy,
        }
    }
}

/// Carries out `action`. Returns whether the table changed; if so, its version has risen.
///
/// # Errors
/// The reason for the refusal, and what to do instead.
pub fn administer(routing: &mut RoutingTable, node: StorageId, action: NodeAction) -> Result<bool> {
    let name = NodeName::from(node);
    let Some(info) = routing.nodes.get(&node) else {
        return Err(Refusal::Unknown(name).into());
    };
    let before = info.duty;
    let changed = match action {
        NodeAction::Drain => {
            check_drain(routing, node)?;
            before != Duty::Draining
        }
        NodeAction::Retire => !info.is_retiring,
        NodeAction::Undrain => before == Duty::Draining,
        NodeAction::BeginMaintenance if before == Duty::Draining => {
            return Err(Refusal::Drains(name).into());
        }
        NodeAction::BeginMaintenance => before != Duty::Maintenance,
        NodeAction::EndMaintenance => before == Duty::Maintenance,
        NodeAction::Remove => {
            check_remove(routing, node)?;
            routing.nodes.remove(&node);
            routing.locations.remove(&name);
            routing.classes.nodes.remove(&node);
            routing.version = routing.version.next();
            return Ok(true);
        }
        // The leader tells the node; the table does not record it.
        NodeAction::Trust => return Ok(false),
        NodeAction::AcceptDataLoss => {
            accept_data_loss(routing, node)?;
            routing.version = routing.version.next();
            return Ok(true);
        }
    };
    if changed && let Some(info) = routing.nodes.get_mut(&node) {
        info.duty = match action {
            NodeAction::Drain | NodeAction::Retire => Duty::Draining,
            NodeAction::BeginMaintenance => Duty::Maintenance,
            _ => Duty::Active,
        };
        info.is_retiring = action == NodeAction::Retire;
        routing.version = routing.version.next();
    }
    Ok(changed)
}

/// `chain 4`, `chains 1, 2, 5`.
fn listed(chains: &[ChainId]) -> String {
    let numbers: Vec<_> = chains.iter().map(ToString::to_string).collect();
    let s = if chains.len() == 1 { "" } else { "s" };
    format!("chain{s} {}", numbers.join(", "))
}

/// Chains whose only complete copy is on this node.
fn alone_in(routing: &RoutingTable, node: StorageId) -> Vec<ChainId> {
    let alone = routing.chains.values().filter(|chain| {
        if chain.id.is_shard() {
            return needs_shard(routing, chain, node);
        }
        let mut holders = chain.members.iter().filter(|member| is_in_sync(member));
        holders.next().is_some_and(|member| member.node == node) && holders.next().is_none()
    });
    alone.map(|chain| chain.id).collect()
}

/// Chains that no node serves and that this node may bring back.
fn waiting_for(routing: &RoutingTable, node: StorageId) -> Vec<ChainId> {
    let chains = routing.replicated();
    chains
        .filter(|chain| chain.state_of(node) == Some(MemberState::LastServer))
        .map(|chain| chain.id)
        .collect()
}

/// Whether removing this node is refused because data could be lost with it.
#[must_use]
pub fn has_last_copy(routing: &RoutingTable, node: StorageId) -> bool {
    !alone_in(routing, node).is_empty() || !waiting_for(routing, node).is_empty()
}

fn member_of(routing: &RoutingTable, node: StorageId) -> Vec<ChainId> {
    let chains = routing.chains.values();
    chains
        .filter(|chain| chain.state_of(node).is_some())
        .map(|chain| chain.id)
        .collect()
}

fn check_drain(routing: &RoutingTable, node: StorageId) -> Result<()> {
    let name = NodeName::from(node);
    let alone = alone_in(routing, node);
    if !alone.is_empty() {
        return Err(Refusal::DrainsOnlyCopy(name, alone).into());
    }
    let others = routing
        .nodes
        .values()
        .filter(|info| info.id != node && info.duty != Duty::Draining)
        .count();
    if !routing.chains.is_empty() && others < REPLICATION_TARGET {
        return Err(Refusal::TooFewOthers { name, others }.into());
    }
    shortage_without(routing, node, |_| true).map_or(Ok(()), |it| Err(Refusal::TooFewForTier(name, it).into()))
}

fn check_remove(routing: &RoutingTable, node: StorageId) -> Result<()> {
    let name = NodeName::from(node);
    let alone = alone_in(routing, node);
    if !alone.is_empty() {
        return Err(Refusal::HasOnlyCopy(name, alone).into());
    }
    let waiting = waiting_for(routing, node);
    if !waiting.is_empty() {
        return Err(Refusal::HasLastCopy(name, waiting).into());
    }
    let chains = member_of(routing, node);
    if !chains.is_empty() {
        return Err(Refusal::InChains(name, chains).into());
    }
    if routing.nodes.get(&node).is_some_and(|info| info.alive) {
        return Err(Refusal::Runs(name).into());
    }
    Ok(())
}

/// Stops waiting for the node's shards. Where too few are left for a rebuild, waiting members serve
/// with what they have, so that the set takes new data again.
fn give_up_shards(routing: &mut RoutingTable, node: StorageId) -> bool {
    let stopped = routing.shard_chains().filter(|chain| chain.head().is_none());
    let own: Vec<_> = stopped
        .filter(|it| it.state_of(node).is_some())
        .map(|it| it.id)
        .collect();
    let change = |routing: &mut RoutingTable, id, event| {
        let next = routing.chain(id).and_then(|chain| next_chain(chain, &[event]));
        next.is_some_and(|next| routing.chains.insert(id, next).is_some())
    };
    let mut changed = false;
    for (set, shard) in own.into_iter().filter_map(ChainId::shard) {
        changed |= change(routing, set.chain(shard), ChainEvent::Abandon(node));
        if set.kept(routing) >= DATA_SHARDS {
            continue;
        }
        let gone = set.infos(routing).filter(|chain| !chain.members.iter().any(is_in_sync));
        let heirs = gone.filter_map(|it| Some((it.id, it.epoch, it.in_state(MemberState::Waiting).next()?)));
        for (id, epoch, node) in heirs.collect::<Vec<_>>() {
            changed |= change(routing, id, ChainEvent::Resynced { node, epoch });
        }
    }
    changed
}

fn accept_data_loss(routing: &mut RoutingTable, node: StorageId) -> Result<()> {
    let name = NodeName::from(node);
    let (waiting, has_given_up_shards) = (waiting_for(routing, node), give_up_shards(routing, node));
    if waiting.is_empty() && !has_given_up_shards {
        let stopped = member_of(routing, node)
            .into_iter()
            .find_map(|chain| routing.chain(chain).and_then(way_out).map(|out| (chain, out)));
        return Err(match stopped {
            Some((chain, out)) => Refusal::ComesBack { name, chain, out }.into(),
            None => Refusal::NothingToGiveUp(name).into(),
        });
    }
    let mut events = vec![ChainEvent::Abandon(node)];
    // A member that is there brings the chain back at once.
    let there = routing.nodes.values().filter(|info| info.alive && info.id != node);
    events.extend(there.map(|info| ChainEvent::Up(info.id)));
    for chain in waiting {
        if let Some(chain) = routing.chains.get_mut(&chain)
            && let Some(next) = next_chain(chain, &events)
        {
            *chain = next;
        }
    }
    Ok(())
}
