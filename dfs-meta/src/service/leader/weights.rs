//! Decides the weight of each storage node, which its share of the chains follows. Soft state of
//! the leader; pure.
//!
//! The weight is the node's capacity. Chains differ in size, and other programs use disks too. So a
//! node that is much fuller than its peers gets a lower weight, step by step, until it no longer
//! is.

use std::collections::{BTreeMap, BTreeSet};

use dfs_chain::Domains;
use dfs_common::level::REPLICATION_TARGET;
use dfs_common::units::fillable_bytes;
use dfs_common::{Duty, RoutingTable, StorageId};
use dfs_namespace::command::ClusterEvent;

use super::super::clock::Moment;

/// A node that is at least this full gives up chains, if its peers are emptier by [`APART`].
const CROWDED: f64 = 0.7;
const APART: f64 = 0.1;

/// The same for a node that is nearly full, as long as its peers have any room to speak of.
const NEARLY_FULL: f64 = 0.9;
const APART_NEARLY_FULL: f64 = 0.03;

/// Pause after a step down, in which its moves begin.
const LOWER_AFTER_MS: u64 = 1_000;

/// A weight rises slowly, so that a large chain does not move back and forth.
const RAISE_AFTER_MS: u64 = 10 * 60 * 1_000;

/// A weight is at least this part of the capacity.
const LEAST: f64 = 1.0 / 256.0;

#[derive(Debug, Default)]
pub struct Weights {
    /// When each weight last changed, or this leader first saw it.
    changed: BTreeMap<StorageId, Moment>,
}

impl Weights {
    /// `disks`: the total and the used bytes that nodes have reported.
    pub fn events(
        &mut self,
        now: Moment,
        routing: &RoutingTable,
        disks: impl Iterator<Item = (StorageId, (u64, u64))>,
    ) -> Vec<ClusterEvent> {
        self.changed.retain(|node, _| routing.nodes.contains_key(node));
        let domains = Domains::of(routing);
        // The nodes that can take over from each other.
        let has_classes = routing.classes.tables.values().any(|tier| tier.class.is_some());
        let peers_of = |node| {
            let class = routing.classes.nodes.get(&node).copied().filter(|_| has_classes);
            (class, domains.confining().map(|kind| domains.number(node, kind)))
        };
        let is_active = |node: &StorageId| {
            routing
                .nodes
                .get(node)
                .is_some_and(|it| it.alive && it.duty == Duty::Active)
        };
        let disks: Vec<_> = disks
            .filter(|(node, (total, _))| *total > 0 && is_active(node))
            .map(|(node, (total, used))| (node, fillable_bytes(total) as f64, used as f64))
            .collect();
        let mut sums: BTreeMap<_, (f64, f64)> = BTreeMap::new();
        for &(node, capacity, used) in &disks {
            let sum = sums.entry(peers_of(node)).or_default();
            *sum = (sum.0 + capacity, sum.1 + used);
        }
        let moving = routing
            .chains
            .values()
            .filter(|chain| chain.members.len() > chain.id.copies());
        let moving: BTreeSet<_> = moving
            .flat_map(|chain| &chain.members)
            .map(|member| member.node)
            .collect();
        let mut events = Vec::new();
        for (node, capacity, used) in disks {
            let (all, all_used) = sums[&peers_of(node)];
            let (present, quiet_ms) = (
                routing.nodes[&node].weight as f64,
                now.since(*self.changed.entry(node).or_insert(now)),
            );
            let fill = Fill {
                own: used / capacity,
                peers: all_used / all,
            };
            let is_settled =
                !moving.contains(&node) && quiet_ms >= LOWER_AFTER_MS && routing.nodes.len() > REPLICATION_TARGET;
            let weight = if present == 0.0 || present > 1.1 * capacity {
                capacity
            } else if fill.is_crowded() && is_settled {
                (present * (fill.peers / fill.own).clamp(0.5, 0.9))
                    .max(LEAST * capacity)
                    .min(present)
            } else if present < 0.9 * capacity && fill.has_room() && quiet_ms >= RAISE_AFTER_MS {
                capacity.min(2.0 * present)
            } else {
                continue;
            };
            #[expect(clippy::cast_sign_loss, reason = "a part of a capacity")]
            let weight = (weight as u64).max(1);
            if weight != routing.nodes[&node].weight {
                self.changed.insert(node, now);
                events.push(ClusterEvent::Weighted { node, weight });
            }
        }
        events
    }
}

/// The used part of a node, and of all nodes that could take over from it.
#[derive(Clone, Copy)]
struct Fill {
    own: f64,
    peers: f64,
}

impl Fill {
    fn is_crowded(self) -> bool {
        let ahead = self.own - self.peers;
        (self.own >= CROWDED && ahead >= APART) || (self.own >= NEARLY_FULL && ahead >= APART_NEARLY_FULL)
    }

    fn has_room(self) -> bool {
        self.own < CROWDED / 2.0 || self.own < self.peers - APART
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{Incarnation, StoreId};

    use super::*;

    #[test]
    fn a_weight_is_the_capacity_until_the_node_is_crowded_and_comes_back_slowly() {
        let (mut weights, mut routing) = (Weights::default(), RoutingTable::default());
        let up = |node| ClusterEvent::NodeUp {
            node: StorageId(node),
            incarnation: Incarnation(1),
            store: StoreId::default(),
            address: ([10, 0, 0, 1], 1).into(),
        };
        dfs_chain::apply(&mut routing, &[1, 2, 3, 4].map(up));
        let mut after = |seconds: u64, used: u64| {
            let disks = (1..)
                .map(StorageId)
                .zip([(3_200, used), (6_400, 0), (6_400, 0), (6_400, 0)]);
            let events = weights.events(Moment::from_ms(seconds * 1_000), &routing, disks);
            dfs_chain::apply(&mut routing, &events);
            [1, 2].map(|node| routing.nodes[&StorageId(node)].weight)
        };
        assert_eq!(after(0, 0), [3_000, 6_000]);
        assert_eq!(after(5, 2_000), [3_000, 6_000]);
        assert_eq!(after(6, 2_400), [1_500, 6_000]);
        assert_eq!(after(6, 2_400), [1_500, 6_000]);
        assert_eq!(after(60, 100), [1_500, 6_000]);
        assert_eq!(after(700, 100), [3_000, 6_000]);
    }
}
