//! Which nodes stand aside, and when they return.

use dfs_common::{Incarnation, RoutingVersion};

use dfs_common::StoreId;

use super::*;
use dfs_namespace::command::ClusterEvent;

struct World {
    now: Moment,
    routing: RoutingTable,
    suspects: Suspects,
    signs: BTreeMap<u32, Signs>,
}

impl World {
    fn of(count: u32) -> Self {
        let mut routing = RoutingTable::default();
        let up: Vec<ClusterEvent> = (1..=count)
            .map(|node| ClusterEvent::NodeUp {
                node: StorageId(node),
                incarnation: Incarnation(1),
                store: StoreId::default(),
                address: address(node),
            })
            .collect();
        dfs_chain::apply(&mut routing, &up);
        Self {
            now: Moment::from_ms(0),
            routing,
            suspects: Suspects::default(),
            signs: (1..=count).map(|node| (node, Signs::default())).collect(),
        }
    }

    /// A piece of work on every node, then a heartbeat of each and some ticks.
    fn beat(&mut self) {
        for signs in self.signs.values_mut() {
            signs.syncs.done += 1;
        }
        self.idle_beat();
    }

    fn idle_beat(&mut self) {
        for (&node, signs) in &self.signs {
            let heartbeat = Heartbeat {
                configured: std::collections::BTreeMap::new(),
                sessions: 0,
                node: StorageId(node),
                incarnation: Incarnation(1),
                store: StoreId::default(),
                address: address(node),
                routing: RoutingVersion(1),
                total_bytes: 1,
                used_bytes: 0,
                fault: None,
                resyncs: Vec::new(),
                settled: Vec::new(),
                rests: Vec::new(),
                retired: Vec::new(),
                signs: signs.clone(),
            };
            self.suspects.heartbeat(self.now, &heartbeat);
        }
        for _ in 0..4 {
            self.suspects.tick(self.now, &self.routing);
            self.now = self.now.after_ms(25);
        }
        self.suspects.tick(self.now, &self.routing);
    }

    fn beats(&mut self, count: u32) {
        for _ in 0..count {
            self.beat();
        }
    }

    fn aside(&self) -> Vec<u32> {
        self.suspects.aside.keys().map(|node| node.0).collect()
    }

    fn renumber(&mut self, node: u32) {
        self.routing.nodes.get_mut(&StorageId(node)).unwrap().address = address(99);
    }

    fn unheard(&mut self, reporter: u32, suspects: &[u32]) {
        self.unheard_for(reporter, suspects, UNHEARD_MS);
    }

    fn unheard_for(&mut self, reporter: u32, suspects: &[u32], ms: u32) {
        let signs = self.signs.get_mut(&reporter).unwrap();
        signs.unheard = suspects
            .iter()
            .map(|&node| Unheard {
                node: StorageId(node),
                process: Incarnation(1),
                ms,
            })
            .collect();
    }

    fn sync_takes(&mut self, node: u32, us: u32) {
        let syncs = &mut self.signs.get_mut(&node).unwrap().syncs;
        syncs.median_us = Some(us);
    }
}

fn address(node: u32) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 7000 + node as u16))
}

fn pairs(of: &[(u32, u32)]) -> Vec<(StorageId, StorageId)> {
    of.iter().map(|&(a, b)| (StorageId(a), StorageId(b))).collect()
}

#[test]
fn a_node_that_nobody_hears_at_its_old_address_returns_with_its_new_one() {
    let mut world = World::of(3);
    world.unheard(1, &[3]);
    world.unheard(2, &[3]);
    world.beats(30);
    assert_eq!(world.aside(), [3]);
    world.renumber(3);
    world.beat();
    assert_eq!(world.aside(), [0_u32; 0]);
}

#[test]
fn who_comes_back_is_not_judged_by_what_was_said_of_its_dead_process() {
    let mut world = World::of(3);
    world.beats(2);
    // It was dead for a long time, and one neighbour does not know yet that it is back.
    dfs_chain::apply(
        &mut world.routing,
        &[ClusterEvent::NodeUp {
            node: StorageId(2),
            incarnation: Incarnation(2),
            store: StoreId::default(),
            address: address(2),
        }],
    );
    world.unheard_for(3, &[2], 5_000);
    world.beats(5);
    assert_eq!(world.aside(), [0_u32; 0]);
    // A report about the present process counts.
    let signs = world.signs.get_mut(&3).unwrap();
    signs.unheard[0].process = Incarnation(2);
    world.beats(5);
    assert_eq!(world.aside().len(), 1);
}

#[test]
fn who_lost_most_leaves_else_who_was_named() {
    for (reports, leaves) in [
        (&[][..], None),
        (&[(1, 2)][..], Some(2)),
        (&[(2, 1)][..], Some(1)),
        (&[(1, 2), (2, 1)][..], Some(2)),
        (&[(1, 2), (1, 3), (2, 1), (3, 1)][..], Some(1)),
        (&[(1, 2), (1, 3)][..], Some(1)),
        (&[(2, 1), (3, 1)][..], Some(1)),
        (&[(1, 2), (2, 1), (3, 4), (4, 3), (3, 2)][..], Some(2)),
    ] {
        assert_eq!(who_leaves(&pairs(reports)), leaves.map(StorageId), "{reports:?}");
    }
}

#[test]
fn of_two_that_do_not_hear_each_other_one_leaves_and_comes_back_when_they_do() {
    let mut world = World::of(3);
    world.beats(5);
    world.unheard(1, &[2]);
    world.unheard(2, &[1]);
    world.beat();
    assert!(world.aside().is_empty(), "others may have something to say");
    world.beat();
    assert_eq!(world.aside(), [2]);
    let reason = world.suspects.reason(StorageId(2)).unwrap();
    assert!(reason.contains("storage-1"), "{reason}");
    // The other node never leaves as well, however long the dispute lasts, and another dispute
    // does not remove it either.
    world.unheard(3, &[1]);
    world.beats(50);
    assert_eq!(world.aside(), [2]);
    for node in 1..=3 {
        world.unheard(node, &[]);
    }
    world.beats(9);
    assert_eq!(world.aside(), [2], "not at the first word");
    world.beats(3);
    assert_eq!(world.aside(), [0_u32; 0]);
}

#[test]
fn a_busy_machine_answers_late_and_nobody_leaves_for_it() {
    let mut world = World::of(3);
    world.beats(5);
    // Silences below the limit, reported by both sides, with an answer in between.
    for ms in [300, 400, 475, 150, 300, 400, 499] {
        world.unheard_for(1, &[3], ms);
        world.unheard_for(3, &[1, 2], ms);
        world.beat();
        assert!(world.aside().is_empty(), "{ms}");
    }
}

#[test]
fn who_hears_nobody_takes_nobody_along() {
    let mut world = World::of(5);
    world.unheard(1, &[2, 3, 4, 5]);
    world.beats(20);
    assert_eq!(world.aside(), [1]);
}

#[test]
fn half_of_the_nodes_never_leave() {
    for count in 2..=7 {
        let mut world = World::of(count);
        for node in 1..=count {
            let others: Vec<u32> = (1..=count).filter(|&other| other != node).collect();
            world.unheard(node, &others);
        }
        world.beats(40);
        assert!(2 * world.aside().len() < count as usize, "{count}: {:?}", world.aside());
    }
}

#[test]
fn what_a_silent_node_said_counts_no_more() {
    let mut world = World::of(3);
    world.unheard(1, &[2]);
    world.beat();
    world.signs.remove(&1);
    world.beats(20);
    assert!(world.aside().is_empty(), "{:?}", world.aside());
}

#[test]
fn slow_is_a_ratio_and_a_floor() {
    let pace = |median_us, running_us| Pace {
        median_us,
        running_us,
        done: 0,
    };
    let at = |us| pace(Some(us), 0);
    assert_eq!(slowness(at(100_000), &[at(1_000), at(2_000)]), Some(100_000));
    assert_eq!(slowness(at(SLOW_US), &[at(2_000), at(2_000)]), Some(SLOW_US));
    assert_eq!(slowness(at(SLOW_US - 1), &[at(10), at(10)]), None, "nobody minds");
    // Measured with three nodes on one busy disk.
    assert_eq!(slowness(at(39_000), &[at(3_000), at(3_000)]), None, "a busy disk");
    assert_eq!(
        slowness(at(100_000), &[at(1_000), at(11_000)]),
        None,
        "one peer is slow too"
    );
    assert_eq!(
        slowness(at(100_000), &[at(1_000), at(2_000), at(90_000)]),
        Some(100_000)
    );
    assert_eq!(slowness(at(100_000), &[at(1_000)]), None, "one peer is no measure");
    assert_eq!(
        slowness(at(100_000), &[pace(None, 0), pace(None, 0)]),
        None,
        "idle peers are none"
    );
    assert_eq!(
        slowness(at(100_000), &[at(1_000), pace(None, 0)]),
        Some(100_000),
        "the last member of the only busy chain does not sync"
    );
    assert_eq!(slowness(pace(None, HUNG_US), &[pace(None, 0), at(900)]), Some(HUNG_US));
    assert_eq!(slowness(pace(None, HUNG_US), &[pace(None, 400_000), at(900)]), None);
    assert_eq!(slowness(pace(None, HUNG_US - 1), &[at(900), at(900)]), None);
}

#[test]
fn a_slow_node_stands_aside_after_some_heartbeats_and_longer_each_time() {
    let mut world = World::of(3);
    for node in 1..=3 {
        world.sync_takes(node, 1_000);
    }
    world.beat();
    world.sync_takes(3, 150_000);
    world.beats(2);
    world.sync_takes(3, 1_000);
    world.beat();
    world.sync_takes(3, 150_000);
    world.beats(2);
    assert!(world.aside().is_empty(), "a hiccup");
    world.beat();
    assert_eq!(world.aside(), [3]);
    assert!(world.suspects.reason(StorageId(3)).unwrap().contains("150 ms"));
    // It stays slow, as a node during a resync may. So it stands aside for the first pause,
    // then for twice as long.
    world.beats(98);
    assert_eq!(world.aside(), [3]);
    world.beats(2);
    assert_eq!(world.aside(), [0_u32; 0]);
    world.beats(3);
    assert_eq!(world.aside(), [3]);
    world.beats(190);
    assert_eq!(world.aside(), [3]);
    world.sync_takes(3, 1_000);
    world.beats(20);
    assert_eq!(world.aside(), [0_u32; 0]);
}

#[test]
fn nobody_leaves_while_its_peers_wait_for_their_disks_too() {
    let mut world = World::of(3);
    for node in 1..=3 {
        world.sync_takes(node, 1_000);
    }
    world.sync_takes(3, 300_000);
    // The others sync backlogs, which are no samples, and wait as long for each.
    for running_us in [90_000, 190_000, 290_000].repeat(3) {
        for node in [1, 2] {
            world.signs.get_mut(&node).unwrap().syncs.running_us = running_us;
        }
        world.beat();
        assert_eq!(world.aside(), [0_u32; 0]);
    }
}

#[test]
fn what_was_slow_once_does_not_become_slower_by_being_said_again() {
    let mut world = World::of(3);
    for node in 1..=3 {
        world.sync_takes(node, 1_000);
    }
    world.sync_takes(3, 150_000);
    world.beats(2);
    for _ in 0..20 {
        world.idle_beat();
    }
    assert_eq!(world.aside(), [0_u32; 0]);
    world.signs.get_mut(&3).unwrap().syncs.running_us = SLOW_US;
    world.idle_beat();
    assert_eq!(world.aside(), [3], "something is under way again, and takes long");
}

#[test]
fn a_slow_node_that_is_needed_stays() {
    let mut world = World::of(3);
    for node in 1..=3 {
        world.sync_takes(node, 1_000);
    }
    world.sync_takes(3, 150_000);
    let down = ClusterEvent::NodeDown {
        node: StorageId(1),
        incarnation: Incarnation(1),
    };
    dfs_chain::apply(&mut world.routing, &[down]);
    world.beats(20);
    assert_eq!(world.aside(), [0_u32; 0]);
    // Two slow nodes do not leave at the same time either.
    let mut world = World::of(6);
    for node in 1..=6 {
        world.sync_takes(node, 1_000);
    }
    world.sync_takes(3, 150_000);
    world.sync_takes(5, 150_000);
    world.beats(20);
    assert_eq!(world.aside(), [0_u32; 0]);
    world.sync_takes(5, 1_000);
    world.beats(20);
    assert_eq!(world.aside(), [3]);
    world.sync_takes(5, 150_000);
    world.beats(20);
    assert_eq!(world.aside(), [3]);
}
