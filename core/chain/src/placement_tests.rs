//! Chains are spread over failure domains, and follow the weights of nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dfs_common::wire::meta::NodeAction;
use dfs_common::wire::routing::RoutingHistory;
use dfs_common::{Incarnation, Location, MemberState, RoutingTable, Scheme, StorageId, StoreId, Tier};

use super::plan::SplitMix;
use super::*;

#[derive(Default)]
struct Cluster {
    routing: RoutingTable,
    away: BTreeSet<StorageId>,
    /// Every version of the table.
    versions: Vec<RoutingTable>,
    joins: usize,
}

fn up(node: u32) -> ClusterEvent {
    ClusterEvent::NodeUp {
        node: StorageId(node),
        incarnation: Incarnation(1),
        store: StoreId::default(),
        address: ([10, 0, 0, 1], node as u16).into(),
    }
}

fn located(node: u32, machine: u32, rack: Option<u32>) -> ClusterEvent {
    let location = Location {
        machine: format!("m{machine}"),
        rack: rack.map(|rack| format!("r{rack}")),
        ..Location::default()
    };
    ClusterEvent::Located {
        server: StorageId(node).into(),
        location,
    }
}

impl Cluster {
    fn apply(&mut self, events: &[ClusterEvent]) {
        if apply(&mut self.routing, events) {
            self.versions.push(self.routing.clone());
        }
    }

    fn add(&mut self, machine: u32, rack: Option<u32>, weight: u64) {
        let node = StorageId(self.routing.nodes.len() as u32 + 1);
        self.apply(&[
            located(node.0, machine, rack),
            up(node.0),
            ClusterEvent::Weighted { node, weight },
        ]);
    }

    fn of_machines(count: u32) -> Self {
        let mut cluster = Self::default();
        for machine in (1..=count).chain(1..=count) {
            cluster.add(machine, None, 100);
        }
        cluster.settle(|_| {});
        cluster
    }

    /// Carries out all plans, and shows `check` each table on the way.
    fn settle(&mut self, check: impl Fn(&RoutingTable)) {
        for _ in 0..2_000 {
            let mut events: Vec<_> = plan_growth(&self.routing).into_iter().collect();
            for tier in self
                .routing
                .classes
                .tiers()
                .into_iter()
                .filter(|&it| it != Tier::default())
            {
                events.extend(plan_tables(&self.routing, tier).unwrap());
            }
            for planned in plan_moves(&self.routing, &self.away, &BTreeSet::new()) {
                self.joins += usize::from(matches!(planned, Move::Join { .. }));
                events.push(match planned {
                    Move::Join { chain, epoch, node } => ClusterEvent::Join { chain, epoch, node },
                    Move::Leave { chain, epoch, node } => ClusterEvent::Leave { chain, epoch, node },
                    Move::Rotate { chain, epoch } => ClusterEvent::Rotate { chain, epoch },
                });
            }
            for info in self.routing.chains.values() {
                let (chain, epoch) = (info.id, info.epoch);
                let is_rebuilt = |state| state == MemberState::Waiting && chain.is_shard() && info.head().is_none();
                let syncing = info
                    .members
                    .iter()
                    .filter(|it| it.state == MemberState::Syncing || is_rebuilt(it.state));
                events.extend(syncing.map(|member| ClusterEvent::Resynced {
                    chain,
                    epoch,
                    node: member.node,
                }));
                events.extend((!info.settled).then_some(ClusterEvent::Settled { chain, epoch }));
            }
            if events.is_empty() {
                return;
            }
            self.apply(&events);
            check(&self.routing);
        }
        panic!("the moves do not end");
    }

    fn lose(&mut self, nodes: [u32; 2]) {
        self.away.extend(nodes.map(StorageId));
        let incarnation = Incarnation(1);
        self.apply(&nodes.map(|node| ClusterEvent::NodeDown {
            node: StorageId(node),
            incarnation,
        }));
    }

    /// The largest relative difference between a node's part of the new files and its share.
    fn imbalance(&self) -> f64 {
        let table = &self.routing.tables[&self.routing.default_table.unwrap()];
        let mut counts: BTreeMap<StorageId, f64> = BTreeMap::new();
        for member in table
            .chains
            .iter()
            .flat_map(|chain| &self.routing.chains[chain].members)
        {
            *counts.entry(member.node).or_default() += 1.0 / (3 * table.chains.len()) as f64;
        }
        let total: u64 = self.routing.nodes.values().map(|info| info.weight).sum();
        let nodes = self.routing.nodes.values();
        let errors =
            nodes.map(|info| (counts.get(&info.id).unwrap_or(&0.0) * total as f64 / info.weight as f64 - 1.0).abs());
        errors.fold(0.0, f64::max)
    }
}

/// Also while a member is being exchanged.
fn no_machine_twice(routing: &RoutingTable) {
    for chain in routing.chains.values() {
        let members = chain.members.iter();
        let machines: BTreeSet<_> = members
            .map(|member| &routing.locations[&member.node.into()].machine)
            .collect();
        assert_eq!(machines.len(), chain.members.len(), "{chain:?}");
    }
}

fn is_spread(routing: &RoutingTable) {
    let domains = Domains::of(routing);
    assert_eq!(
        routing.chains.values().find(|chain| domains.lacks(chain).is_some()),
        None
    );
}

#[test]
fn chains_from_before_locations_are_put_right() {
    let mut cluster = Cluster::default();
    cluster.apply(&(1..=6).map(up).collect::<Vec<_>>());
    cluster.apply(
        &(1..=6)
            .map(|node| located(node, node.div_ceil(2), None))
            .collect::<Vec<_>>(),
    );
    let domains = Domains::of(&cluster.routing);
    assert!(
        cluster
            .routing
            .chains
            .values()
            .any(|chain| domains.lacks(chain) == Some(DomainKind::Machine))
    );
    cluster.settle(|_| {});
    no_machine_twice(&cluster.routing);
}

#[test]
fn with_enough_machines_no_move_drain_or_repair_uses_one_twice() {
    let mut cluster = Cluster::of_machines(5);
    cluster.add(1, None, 100);
    cluster.settle(no_machine_twice);
    administer(&mut cluster.routing, StorageId(2), NodeAction::Drain).unwrap();
    cluster.settle(no_machine_twice);
    cluster.lose([3, 8]);
    cluster.settle(no_machine_twice);
    let gone = [2, 3, 8].map(StorageId);
    let mut members = cluster.routing.chains.values().flat_map(|chain| &chain.members);
    assert!(members.all(|member| member.state == MemberState::Serving && !gone.contains(&member.node)));
}

#[test]
fn the_third_machine_is_waited_for_until_another_takes_its_place() {
    let mut cluster = Cluster::of_machines(3);
    cluster.lose([3, 6]);
    cluster.settle(no_machine_twice);
    for node in [3, 6] {
        administer(&mut cluster.routing, StorageId(node), NodeAction::Retire).unwrap();
    }
    cluster.settle(no_machine_twice);
    cluster.add(4, None, 100);
    cluster.settle(no_machine_twice);
    assert!(
        cluster
            .routing
            .chains
            .values()
            .all(|chain| chain.serving().count() == 3)
    );
}

#[test]
fn a_disk_is_drained_to_its_own_machine_if_there_are_only_three() {
    let mut cluster = Cluster::of_machines(3);
    administer(&mut cluster.routing, StorageId(1), NodeAction::Drain).unwrap();
    cluster.settle(is_spread);
    assert!(
        cluster
            .routing
            .chains
            .values()
            .all(|chain| chain.state_of(StorageId(4)).is_some())
    );
}

#[test]
fn a_cluster_that_grows_follows_the_weights_of_its_nodes() {
    let mut cluster = Cluster::default();
    for machine in 1..=24 {
        cluster.add(machine, None, 100 + u64::from(machine % 2) * 200);
        cluster.settle(no_machine_twice);
        cluster.versions.clear();
    }
    assert_eq!(
        cluster
            .routing
            .tables
            .values()
            .map(|table| table.chains.len())
            .collect::<Vec<_>>(),
        [6, 64, 128, 256]
    );
    assert!(cluster.imbalance() < 0.1, "{}", cluster.imbalance());
}

#[test]
fn random_clusters_come_to_rest_and_are_spread() {
    for seed in 0..12 {
        let (mut random, mut cluster) = (SplitMix(seed), Cluster::default());
        let (machines, racks) = (1 + random.next() % 7, random.next() % 5);
        for _ in 0..10 {
            let machine = random.next() % machines;
            let rack = machine.checked_rem(racks).map(|rack| rack as u32);
            cluster.add(machine as u32, rack, 1 + random.next() % 400);
            cluster.settle(|_| {});
            is_spread(&cluster.routing);
        }
        assert!(
            cluster.joins < 10 * cluster.routing.chains.len(),
            "seed {seed}: {} joins",
            cluster.joins
        );
    }
}

#[test]
fn the_only_machine_of_a_rack_can_retire() {
    let mut cluster = Cluster::default();
    for (machine, rack) in [(1, 1), (2, 1), (3, 2), (4, 3)] {
        cluster.add(machine, Some(rack), 100);
    }
    cluster.settle(|_| {});
    administer(&mut cluster.routing, StorageId(4), NodeAction::Retire).unwrap();
    cluster.settle(|_| {});
    assert!(
        cluster
            .routing
            .chains
            .values()
            .all(|chain| chain.state_of(StorageId(4)).is_none())
    );
}

#[test]
fn differences_bring_every_version_up_to_date() {
    let mut cluster = Cluster::of_machines(4);
    cluster.lose([1, 5]);
    cluster.apply(&[up(5)]);
    cluster.away.remove(&StorageId(5));
    cluster.settle(|_| {});
    administer(&mut cluster.routing, StorageId(1), NodeAction::Remove).unwrap();
    cluster.versions.push(cluster.routing.clone());
    // A follower applies several commands at a time.
    for step in 1..=3 {
        let mut history = RoutingHistory::default();
        for (at, table) in cluster.versions.iter().enumerate().step_by(step) {
            history.advance(Arc::new(table.clone()));
            for known in &cluster.versions[at.saturating_sub(7)..at] {
                let update = history.since(known.version).unwrap();
                assert_eq!(update.applied_to(known).as_deref(), Some(table));
                assert_eq!(update.applied_to(table), None);
            }
        }
    }
    let (mut history, known) = (RoutingHistory::default(), cluster.routing.clone());
    cluster.apply(&[ClusterEvent::Weighted {
        node: StorageId(2),
        weight: 7,
    }]);
    history.advance(Arc::new(known.clone()));
    history.advance(Arc::new(cluster.routing));
    let update = history.since(known.version).unwrap();
    assert_eq!((update.changed().nodes.len(), update.changed().chains.len()), (1, 0));
}

const CODED: Tier = Tier {
    class: None,
    scheme: Scheme::Coded,
};

impl Cluster {
    fn use_tier(&mut self, tier: Tier) {
        let event = plan_tables(&self.routing, tier).unwrap();
        self.apply(event.as_slice());
    }
}

/// Also while a shard moves between two disks of one machine.
fn no_machine_has_two_shards(routing: &RoutingTable) {
    for set in routing.erasure_sets() {
        let mut chains = BTreeMap::new();
        for (chain, member) in set
            .infos(routing)
            .flat_map(|it| it.members.iter().map(|member| (it.id, member)))
        {
            let machine = &routing.locations[&member.node.into()].machine;
            assert_eq!(*chains.entry(machine).or_insert(chain), chain, "{set:?}");
        }
    }
}

#[test]
fn shards_need_six_machines_and_stay_apart_through_growth_and_losses() {
    let mut cluster = Cluster::of_machines(5);
    assert_eq!(
        plan_tables(&cluster.routing, CODED),
        Err(Shortage { tier: CODED, found: 5 })
    );
    cluster.add(6, None, 100);
    cluster.use_tier(CODED);
    for machine in [6, 7, 7, 8, 8] {
        cluster.add(machine, None, 100);
        cluster.settle(no_machine_has_two_shards);
    }
    let mut counts: BTreeMap<StorageId, usize> = BTreeMap::new();
    for chain in cluster.routing.shard_chains() {
        *counts.entry(chain.head().unwrap()).or_default() += 1;
    }
    let (fewest, most) = (counts.values().min().unwrap(), counts.values().max().unwrap());
    assert!(counts.len() == 16 && most - fewest <= 3, "{counts:?}");
    for machine in [[1, 6], [2, 7]] {
        cluster.lose(machine);
        cluster.settle(no_machine_has_two_shards);
        assert!(
            cluster
                .routing
                .shard_chains()
                .all(|it| it.head().is_some() && it.members.len() == 1)
        );
    }
    // With five machines, a set rather lacks a shard than has two on one machine.
    cluster.lose([3, 8]);
    cluster.settle(no_machine_has_two_shards);
    assert!(
        cluster
            .routing
            .erasure_sets()
            .all(|set| set.serving(&cluster.routing) == 5)
    );
}

#[test]
fn three_racks_get_two_shards_each() {
    let mut cluster = Cluster::default();
    for machine in 0..12 {
        cluster.add(machine, Some(machine % 3), 100);
    }
    cluster.use_tier(CODED);
    cluster.settle(no_machine_has_two_shards);
    for set in cluster.routing.erasure_sets() {
        let mut racks = [0; 3];
        for chain in set.infos(&cluster.routing) {
            racks[(chain.head().unwrap().0 as usize - 1) % 3] += 1;
        }
        assert_eq!(racks, [2; 3]);
    }
}

#[test]
fn chains_of_a_class_follow_its_disks() {
    let (mut cluster, class) = (Cluster::of_machines(4), "hdd".parse().unwrap());
    let tier = Tier::replicas(Some(class));
    for node in 1..=4 {
        assert_eq!(shortage(&cluster.routing, tier).is_some(), node <= 3);
        class_node(&mut cluster.routing, StorageId(node), class).unwrap();
    }
    cluster.use_tier(tier);
    class_node(&mut cluster.routing, StorageId(1), "ssd".parse().unwrap()).unwrap();
    cluster.settle(|_| {});
    let view = view_of(&cluster.routing, tier);
    let members: BTreeSet<_> = view
        .chains
        .values()
        .flat_map(|it| &it.members)
        .map(|it| it.node.0)
        .collect();
    assert_eq!(members, [2, 3, 4].into());
    assert!(class_node(&mut cluster.routing, StorageId(2), "ssd".parse().unwrap()).is_err());
}
