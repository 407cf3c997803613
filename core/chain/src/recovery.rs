//! The chains of a cluster that goes on without machines that are lost for good.

use std::collections::BTreeSet;

use dfs_common::level::REPLICATION_TARGET;
use dfs_common::{ChainInfo, ChainMember, Duty, MemberState, RoutingTable, StorageId};

use super::event::ChainEvent;
use super::members::is_in_sync;
use super::next::next_chain;

/// Nodes and mounts may know epochs and versions that only the lost servers had recorded.
const LEAP: u64 = 1 << 32;

/// The best copy that is left of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remains {
    /// It has all that was written at ALL, and may lack the last writes at other levels.
    InSync,
    /// It has missed writes for an unknown time.
    Behind,
    Nothing,
}

/// Among equals, the member nearest to the head has seen the most.
fn heir(chain: &ChainInfo, lost: &BTreeSet<StorageId>) -> Option<ChainMember> {
    let left = || chain.members.iter().copied().filter(|it| !lost.contains(&it.node));
    let stale = || left().rev().max_by_key(|it| it.complete_until);
    // A shard is rebuilt instead.
    left()
        .find(is_in_sync)
        .or_else(|| stale().filter(|_| !chain.id.is_shard()))
}

#[must_use]
pub fn remains(chain: &ChainInfo, lost: &BTreeSet<StorageId>) -> Remains {
    match heir(chain, lost) {
        Some(member) if is_in_sync(&member) => Remains::InSync,
        Some(_) => Remains::Behind,
        None => Remains::Nothing,
    }
}

/// Takes every node down, retires the lost ones, and lets the best copy that is left bring each
/// chain back. A chain without any copy goes on waiting, since it would otherwise read as zeros.
pub fn go_on_without(routing: &mut RoutingTable, lost: &BTreeSet<StorageId>) {
    routing.version.0 += LEAP;
    for info in routing.nodes.values_mut() {
        info.alive = false;
        if lost.contains(&info.id) {
            (info.duty, info.is_retiring) = (Duty::Draining, true);
        }
    }
    for chain in routing.chains.values_mut() {
        let heir = heir(chain, lost);
        let downs: Vec<_> = chain.members.iter().map(|it| ChainEvent::Down(it.node)).collect();
        if let Some(next) = next_chain(chain, &downs) {
            *chain = next;
        }
        chain.epoch.0 += LEAP;
        (chain.headed, chain.revived) = (chain.epoch, chain.epoch);
        let Some(heir) = heir else {
            if chain.id.is_shard() {
                let gone: Vec<_> = lost.iter().map(|&node| ChainEvent::Abandon(node)).collect();
                *chain = next_chain(chain, &gone).unwrap_or_else(|| chain.clone());
            }
            continue;
        };
        for member in &mut chain.members {
            if lost.contains(&member.node) {
                *member = ChainMember::new(member.node, MemberState::Offline);
            } else if member.node == heir.node {
                member.state = MemberState::LastServer;
            }
        }
        // A chain that was moving must have room for two new members.
        while chain.members.len() > REPLICATION_TARGET
            && let Some(at) = chain.members.iter().rposition(|it| lost.contains(&it.node))
        {
            chain.members.remove(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::{every_chain, is_legal};

    #[test]
    fn every_chain_comes_back_with_its_best_copy_and_never_with_a_lost_one() {
        for (before, set) in every_chain().iter().flat_map(|it| (0..8).map(move |set| (it, set))) {
            let (lost, left): (BTreeSet<_>, _) = (1..=3).map(StorageId).partition(|node| set >> (node.0 - 1) & 1 == 1);
            let mut routing = RoutingTable::default();
            routing.chains.insert(before.id, before.clone());
            go_on_without(&mut routing, &lost);
            let after = &routing.chains[&before.id];
            assert!(is_legal(&after.members.iter().map(|it| it.state).collect::<Vec<_>>()));
            assert!(after.epoch.0 >= before.epoch.0 + LEAP);
            let head_with = |nodes: &BTreeSet<StorageId>| {
                next_chain(
                    after,
                    &nodes.iter().copied().map(ChainEvent::Restarted).collect::<Vec<_>>(),
                )?
                .head()
            };
            let Some(head) = head_with(&left) else {
                assert!(left.is_empty() && remains(before, &lost) == Remains::Nothing);
                continue;
            };
            assert_eq!(head_with(&lost), None, "{before:?}");
            let in_sync = before
                .members
                .iter()
                .find(|it| left.contains(&it.node) && is_in_sync(it));
            assert!(in_sync.is_none_or(|it| it.node == head), "{before:?} without {lost:?}");
            assert_eq!(remains(before, &lost) == Remains::InSync, in_sync.is_some());
        }
    }
}
