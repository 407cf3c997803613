//! Storage nodes that must stand aside although they send heartbeats: a node that a neighbour does
//! not hear, and a node whose disk is far slower than its peers'. Pure.
//!
//! The leader judges both from what the nodes report about themselves and each other in their
//! heartbeats. So every rule must tolerate a node that is wrong about itself, and no rule may
//! remove a node that is needed:
//!
//! - Of two nodes that do not hear each other, one leaves: the one that has lost contact with more
//!   nodes, else the one that more nodes reported, else the one with the higher number. Fewer than
//!   half of the nodes may leave, and none leaves before every report has had time to arrive.
//! - A node is slow if its work takes ten times as long as its peers', and at least 50 ms, in
//!   several heartbeats in a row. Only one slow node leaves at a time, and only while each of its
//!   chains keeps two other serving members.
//!
//! A node that stands aside comes back by itself. An unheard node returns when its neighbours have
//! heard it again for a while. An idle disk gives no measurements, so a slow node returns after a
//! pause, which doubles each time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dfs_common::wire::health::{AsideCause, StandsAside};
use dfs_common::wire::meta::{Heartbeat, Pace, Signs, Unheard};
use dfs_common::{Backoff, RoutingTable, StorageId};

use super::super::clock::Moment;

/// Shorter silences do not count. This one means that five questions went unanswered. A busy
/// machine sometimes delays all answers by 300 ms, and that is no reason to remove a node.
const UNHEARD_MS: u32 = 500;

/// Time between the first such report and the decision, so that all reports can arrive: one and a
/// half heartbeats.
const HEARING_MS: u64 = 150;

/// The last report of a node is ignored when it is older than this.
const FRESH_MS: u64 = 300;

/// Neighbours must hear a node again for this long before it comes back.
const RECONCILED_MS: u64 = 1_000;

/// No disk counts as slow below this, however fast its peers are: a busy disk may take as long for
/// a while.
const SLOW_US: u32 = 50_000;

/// A slow disk also takes at least this many times as long as its peers.
const SLOW_RATIO: u32 = 10;

/// A node must be slow in this many heartbeats in a row.
const SLOW_BEATS: u32 = 3;

/// A node is also slow if a single operation takes this long, while its peers need at most a tenth.
const HUNG_US: u32 = 500_000;

/// How long a slow node stands aside, each time that it was slow again.
const ASIDE: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_millis(ASIDE_MAX_MS));
const ASIDE_MAX_MS: u64 = 640_000;

#[derive(Debug)]
struct Aside {
    cause: AsideCause,
    reason: String,
    since: Moment,
    /// It does not come back before this.
    until: Moment,
}

/// The last report of a node.
#[derive(Debug)]
struct Said {
    at: Moment,
    signs: Signs,
    /// Heartbeats in a row in which it was slow. Those without new measurements do not count.
    slow_beats: u32,
}

#[derive(Debug, Default)]
pub(super) struct Suspects {
    said: BTreeMap<StorageId, Said>,
    aside: BTreeMap<StorageId, Aside>,
    /// How often a node stood aside for being slow, and until when that counts.
    times: BTreeMap<StorageId, (u32, Moment)>,
    /// Since when there are reports that no decision has resolved.
    disputed: Option<Moment>,
    /// When a report last involved this node.
    quarrels: BTreeMap<StorageId, Moment>,
}

impl Suspects {
    pub(super) fn reason(&self, node: StorageId) -> Option<&str> {
        self.aside.get(&node).map(|aside| aside.reason.as_str())
    }

    pub(super) fn stands_aside(&self, node: StorageId) -> Option<StandsAside> {
        self.aside.get(&node).map(|aside| StandsAside {
            cause: aside.cause,
            reason: aside.reason.clone(),
        })
    }

    /// Since when the node stands aside.
    pub(super) fn aside_since(&self, node: StorageId) -> Option<Moment> {
        self.aside.get(&node).map(|aside| aside.since)
    }

    pub(super) fn heartbeat(&mut self, now: Moment, heartbeat: &Heartbeat) {
        let node = heartbeat.node;
        let (syncs, writes) = (heartbeat.signs.syncs, heartbeat.signs.writes);
        let slow = slowness(syncs, &self.paces(now, node, |signs| signs.syncs))
            .or_else(|| slowness(writes, &self.paces(now, node, |signs| signs.writes)));
        let before = self.said.get(&node);
        // A heartbeat may repeat the last measurement, and a repetition proves nothing.
        let running = syncs.running_us.max(writes.running_us) >= SLOW_US;
        let is_news = before.is_none_or(|before| {
            running || (before.signs.syncs.done, before.signs.writes.done) != (syncs.done, writes.done)
        });
        let said = Said {
            at: now,
            signs: heartbeat.signs.clone(),
            slow_beats: if slow.is_some() && !self.aside.contains_key(&node) {
                before.map_or(0, |said| said.slow_beats) + u32::from(is_news)
            } else {
                0
            },
        };
        self.said.insert(node, said);
    }

    fn is_fresh(&self, now: Moment, node: StorageId) -> bool {
        self.said.get(&node).is_some_and(|said| now.since(said.at) <= FRESH_MS)
    }

    /// Measurements of all other nodes that send heartbeats and do not stand aside.
    fn paces(&self, now: Moment, but: StorageId, kind: impl Fn(&Signs) -> Pace) -> Vec<Pace> {
        let others = self
            .said
            .iter()
            .filter(|&(&node, said)| node != but && now.since(said.at) <= FRESH_MS && !self.aside.contains_key(&node));
        others.map(|(_, said)| kind(&said.signs)).collect()
    }

    /// Must be called regularly, and before anybody asks which nodes stand aside.
    pub(super) fn tick(&mut self, now: Moment, routing: &RoutingTable) {
        self.said.retain(|node, _| routing.nodes.contains_key(node));
        self.judge_disputes(now, routing);
        self.judge_slowness(now, routing);
        let quarrels = &self.quarrels;
        self.aside.retain(|node, aside| {
            let quarrels = quarrels.get(node).is_some_and(|&last| now.since(last) < RECONCILED_MS);
            now < aside.until || (aside.cause == AsideCause::Unheard && quarrels)
        });
        self.times.retain(|_, (_, until)| now < *until);
    }

    fn judge_disputes(&mut self, now: Moment, routing: &RoutingTable) {
        let there = |node: StorageId| {
            let takes_part = routing.nodes.get(&node).is_some_and(|info| info.alive);
            (takes_part || self.aside.contains_key(&node)) && self.is_fresh(now, node)
        };
        // A node that has just restarted was dead, not unheard. Its neighbours learn of the restart
        // later than this leader.
        let is_present = |unheard: Unheard| {
            let info = routing.nodes.get(&unheard.node);
            info.is_some_and(|info| info.incarnation == unheard.process)
        };
        let reports: Vec<(StorageId, Unheard)> = self
            .said
            .iter()
            .filter(|&(&node, _)| there(node))
            .flat_map(|(&node, said)| said.signs.unheard.iter().map(move |&unheard| (node, unheard)))
            .filter(|&(node, unheard)| {
                unheard.ms >= UNHEARD_MS && unheard.node != node && there(unheard.node) && is_present(unheard)
            })
            .collect();
        for &(reporter, unheard) in &reports {
            for node in [reporter, unheard.node] {
                self.quarrels.insert(node, now);
            }
        }
        self.quarrels.retain(|_, last| now.since(*last) < RECONCILED_MS);
        let open: Vec<(StorageId, StorageId)> = reports
            .into_iter()
            .map(|(reporter, unheard)| (reporter, unheard.node))
            .filter(|(a, b)| !self.aside.contains_key(a) && !self.aside.contains_key(b))
            .collect();
        let Some(leaves) = who_leaves(&open) else {
            self.disputed = None;
            return;
        };
        let since = *self.disputed.get_or_insert(now);
        let absent = self
            .aside
            .values()
            .filter(|aside| aside.cause == AsideCause::Unheard)
            .count();
        if now.since(since) < HEARING_MS || 2 * (absent + 1) >= routing.nodes.len() {
            return;
        }
        let others: Vec<String> = open
            .iter()
            .filter(|(a, b)| *a == leaves || *b == leaves)
            .map(|(a, b)| if *a == leaves { b } else { a })
            .collect::<BTreeSet<_>>()
            .into_iter()
            .map(|other| format!("storage-{other}"))
            .collect();
        let reason = format!(
            "it and {} do not hear each other; look at the network between them",
            others.join(", ")
        );
        self.stand_aside(now, leaves, AsideCause::Unheard, reason, RECONCILED_MS);
    }

    fn judge_slowness(&mut self, now: Moment, routing: &RoutingTable) {
        if !self.aside.is_empty() {
            return;
        }
        let slow: Vec<StorageId> = self
            .said
            .iter()
            .filter(|&(&node, said)| said.slow_beats >= SLOW_BEATS && self.is_fresh(now, node))
            .map(|(&node, _)| node)
            .collect();
        // Two slow nodes at the same time rather mean that the whole cluster is busy.
        let [node] = slow[..] else {
            return;
        };
        let takes_part = routing.nodes.get(&node).is_some_and(|info| info.alive);
        let can_be_missed = routing
            .chains
            .values()
            .filter(|chain| chain.members.iter().any(|member| member.node == node))
            .all(|chain| chain.serving().filter(|&other| other != node).count() >= 2);
        if !takes_part || !can_be_missed {
            return;
        }
        let signs = self.said.get(&node).map(|said| said.signs.clone()).unwrap_or_default();
        let times = self.times.get(&node).map_or(0, |&(times, _)| times);
        let pause_ms = ASIDE.after_ms(times);
        let reason = format!(
            "its disk is far slower than its peers' (a sync takes {} ms, a write {} ms); look at the disk. It is tried again after {} s",
            figure(signs.syncs) / 1_000,
            figure(signs.writes) / 1_000,
            pause_ms / 1_000
        );
        self.times
            .insert(node, (times + 1, now.after_ms(pause_ms + ASIDE_MAX_MS)));
        self.stand_aside(now, node, AsideCause::Slow, reason, pause_ms);
    }

    fn stand_aside(&mut self, now: Moment, node: StorageId, cause: AsideCause, reason: String, pause_ms: u64) {
        if let Some(said) = self.said.get_mut(&node) {
            said.slow_beats = 0;
        }
        self.disputed = None;
        let until = now.after_ms(pause_ms);
        self.aside.insert(
            node,
            Aside {
                cause,
                reason,
                since: now,
                until,
            },
        );
    }
}

fn figure(pace: Pace) -> u32 {
    pace.median_us.unwrap_or(0).max(pace.running_us)
}

/// How long work takes on a peer now. Its median may date from before a stall that hits all disks,
/// and large syncs never enter it. So work that is running and already slow counts too.
fn present_figure(peer: Pace) -> Option<u32> {
    peer.median_us.max(Some(peer.running_us).filter(|&us| us >= SLOW_US))
}

/// How long work takes on this node, if it is so slow that its peers are better off without it.
fn slowness(own: Pace, peers: &[Pace]) -> Option<u32> {
    if peers.len() < 2 {
        return None;
    }
    // The median. Of an even number of figures, it takes the higher of the middle two. A peer may
    // have no figure: at QUORUM, the last member of a chain is not asked to sync.
    let typical = |mut figures: Vec<u32>| {
        figures.sort_unstable();
        figures.get(figures.len() / 2).copied()
    };
    let steady = own.median_us.filter(|&own| {
        let peers = typical(peers.iter().filter_map(|&peer| present_figure(peer)).collect());
        own >= SLOW_US && peers.is_some_and(|peers| own / SLOW_RATIO >= peers)
    });
    let hung = (own.running_us >= HUNG_US
        && typical(peers.iter().map(|&peer| figure(peer)).collect())
            .is_some_and(|peers| peers <= HUNG_US / SLOW_RATIO))
    .then_some(own.running_us);
    steady.or(hung)
}

/// Takes pairs of a reporter and a node that it does not hear. Returns the node whose removal
/// resolves most of them.
fn who_leaves(reports: &[(StorageId, StorageId)]) -> Option<StorageId> {
    let mut lost: BTreeMap<StorageId, BTreeSet<StorageId>> = BTreeMap::new();
    let mut named: BTreeMap<StorageId, BTreeSet<StorageId>> = BTreeMap::new();
    for &(reporter, suspect) in reports {
        lost.entry(reporter).or_default().insert(suspect);
        lost.entry(suspect).or_default().insert(reporter);
        named.entry(suspect).or_default().insert(reporter);
    }
    lost.into_iter()
        .max_by_key(|(node, others)| (others.len(), named.get(node).map_or(0, BTreeSet::len), *node))
        .map(|(node, _)| node)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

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
        assert!(world.aside().is_empty());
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
        assert!(world.aside().is_empty());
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
        assert!(world.aside().is_empty());
        world.beats(3);
        assert_eq!(world.aside(), [3]);
        world.beats(190);
        assert_eq!(world.aside(), [3]);
        world.sync_takes(3, 1_000);
        world.beats(20);
        assert!(world.aside().is_empty());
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
            assert!(world.aside().is_empty());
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
        assert!(world.aside().is_empty());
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
        assert!(world.aside().is_empty());
        // Two slow nodes do not leave at the same time either.
        let mut world = World::of(6);
        for node in 1..=6 {
            world.sync_takes(node, 1_000);
        }
        world.sync_takes(3, 150_000);
        world.sync_takes(5, 150_000);
        world.beats(20);
        assert!(world.aside().is_empty());
        world.sync_takes(5, 1_000);
        world.beats(20);
        assert_eq!(world.aside(), [3]);
        world.sync_takes(5, 150_000);
        world.beats(20);
        assert_eq!(world.aside(), [3]);
    }
}
