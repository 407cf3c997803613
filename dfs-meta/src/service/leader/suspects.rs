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
use std::net::SocketAddr;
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

/// A disk is compared with so many others at most.
const PEERS_MAX: usize = 16;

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
struct LastReport {
    at: Moment,
    address: SocketAddr,
    signs: Signs,
    /// Heartbeats in a row in which it was slow. Those without new measurements do not count.
    slow_beats: u32,
}

#[derive(Debug, Default)]
pub(super) struct Suspects {
    said: BTreeMap<StorageId, LastReport>,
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

    /// Whether no node stands aside, and no fresh report is against one.
    pub(super) fn has_none(&self, now: Moment) -> bool {
        let is_harmless = |said: &LastReport| {
            now.since(said.at) > FRESH_MS || (said.slow_beats == 0 && said.signs.unheard.is_empty())
        };
        self.aside.is_empty() && self.said.values().all(is_harmless)
    }

    /// Since when the node stands aside.
    pub(super) fn aside_since(&self, node: StorageId) -> Option<Moment> {
        self.aside.get(&node).map(|aside| aside.since)
    }

    pub(super) fn heartbeat(&mut self, now: Moment, heartbeat: &Heartbeat) {
        let node = heartbeat.node;
        let (syncs, writes) = (heartbeat.signs.syncs, heartbeat.signs.writes);
        let judge = |kind: fn(&Signs) -> Pace| {
            let own = Some(kind(&heartbeat.signs)).filter(|&own| figure(own) >= SLOW_US)?;
            slowness(own, &self.paces(now, node, kind))
        };
        let slow = judge(|signs| signs.syncs).or_else(|| judge(|signs| signs.writes));
        let before = self.said.get(&node);
        // A heartbeat may repeat the last measurement, and a repetition proves nothing.
        let running = syncs.running_us.max(writes.running_us) >= SLOW_US;
        let is_news = before.is_none_or(|before| {
            running || (before.signs.syncs.done, before.signs.writes.done) != (syncs.done, writes.done)
        });
        let said = LastReport {
            at: now,
            address: heartbeat.address,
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

    /// Measurements of other nodes that send heartbeats and do not stand aside.
    fn paces(&self, now: Moment, but: StorageId, kind: impl Fn(&Signs) -> Pace) -> Vec<Pace> {
        let others = self
            .said
            .range(but..)
            .chain(self.said.range(..but))
            .filter(|&(&node, said)| node != but && now.since(said.at) <= FRESH_MS && !self.aside.contains_key(&node));
        others.take(PEERS_MAX).map(|(_, said)| kind(&said.signs)).collect()
    }

    /// Must be called regularly, and before anybody asks which nodes stand aside.
    pub(super) fn tick(&mut self, now: Moment, routing: &RoutingTable) {
        self.said.retain(|node, _| routing.nodes.contains_key(node));
        self.judge_disputes(now, routing);
        self.judge_slowness(now, routing);
        let (quarrels, said) = (&self.quarrels, &self.said);
        self.aside.retain(|&node, aside| {
            if aside.cause != AsideCause::Unheard {
                return now < aside.until;
            }
            // Its neighbours call the address in the table, and learn a new one only if it returns.
            let has_moved = said.get(&node).map(|said| said.address) != routing.address(node);
            let quarrels = quarrels.get(&node).is_some_and(|&last| now.since(last) < RECONCILED_MS);
            !has_moved && (now < aside.until || quarrels)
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
                unheard.ms >= UNHEARD_MS + 3 * routing.timing.granted_ms
                    && unheard.node != node
                    && there(unheard.node)
                    && is_present(unheard)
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
        let signs = self.said.get(&node).map_or_default(|said| said.signs.clone());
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
mod tests;
