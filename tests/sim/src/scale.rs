//! A large cluster without data. The leader's side is the real code: leases, locations, weights,
//! growth, moves, routing updates and their encoding. A storage node only sends heartbeats, and
//! reports each copy as done after a second.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dfs_chain::{ClusterEvent, SPARE_AFTER_MS, apply, complete_reports, plan_growth};
use dfs_common::codec::{decode, encode_within};
use dfs_common::location::MachineReport;
use dfs_common::wire::meta::{HEARTBEAT_MS, Heartbeat, HeartbeatAnswer, Signs};
use dfs_common::wire::routing::RoutingHistory;
use dfs_common::{ChainId, ChainInfo, Incarnation, Location, MemberState, RoutingTable, StorageId};
use dfs_meta::service::{Leases, Moment, Moves, Quorum, Survey, Weights};

const DISKS_A_MACHINE: u32 = 4;
const MACHINES_A_RACK: u32 = 5;
const NODES_A_RACK: u32 = DISKS_A_MACHINE * MACHINES_A_RACK;

/// Every other machine has disks of twice this size.
const SMALL_DISK_BYTES: u64 = 8 << 40;
const COPY_MS: u64 = 1_000;

/// The leader of 1,000 nodes decides this often.
const STEP_MS: u64 = 50;

/// The cluster has settled when nothing has changed for this long.
const QUIET_MS: u64 = 3_000;
const MESSAGE_MAX_BYTES: usize = 16 << 20;

/// What a part of the run has cost the leader.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cost {
    pub simulated_ms: u64,
    pub heartbeats: Duration,
    pub decisions: Duration,
    pub longest_decision: Duration,
    pub bytes_in: u64,
    pub bytes_out: u64,
}

#[derive(Debug)]
pub struct Report {
    pub nodes: usize,
    pub chains: usize,
    pub table_bytes: usize,
    /// The most by which a node's part of new data differs from its part of the capacity, after the
    /// growth and after the repairs.
    pub imbalance: [f64; 2],
    /// Over all versions of the table, with the chains that were moving.
    pub twice_in_a_rack: usize,
    /// The nodes that sent, and that received, the copies of one lost node.
    pub repair: (usize, usize),
    pub costs: Vec<(&'static str, Cost)>,
}

struct Cluster<'a> {
    /// Real time.
    stopwatch: &'a dyn Fn() -> Duration,
    now_ms: u64,
    history: RoutingHistory,
    leases: Leases,
    moves: Moves,
    survey: Survey,
    weights: Weights,
    reports: Vec<ClusterEvent>,
    /// The next heartbeat of each node that runs.
    nodes: BTreeMap<StorageId, Heartbeat>,
    /// The table of the first node, made from the updates that it was sent.
    received: Arc<RoutingTable>,
    /// When each copy began.
    copies: BTreeMap<(ChainId, StorageId), u64>,
    senders: BTreeSet<StorageId>,
    receivers: BTreeSet<StorageId>,
    crowded: BTreeSet<ChainId>,
    cost: Cost,
}

const fn rack_of(node: StorageId) -> u32 {
    (node.0 - 1) / NODES_A_RACK
}

fn first_heartbeat(node: StorageId) -> Heartbeat {
    let machine = (node.0 - 1) / DISKS_A_MACHINE;
    let location = Location {
        machine: format!("machine-{machine}"),
        rack: Some(format!("rack-{}", rack_of(node))),
        ..Location::default()
    };
    Heartbeat {
        node,
        incarnation: Incarnation(1),
        store: Default::default(),
        address: ([10, 0, (machine >> 8) as u8, machine as u8], 7200 + node.0 as u16).into(),
        routing: Default::default(),
        total_bytes: SMALL_DISK_BYTES << (machine % 2),
        used_bytes: 0,
        fault: None,
        resyncs: Vec::new(),
        settled: Vec::new(),
        rests: Vec::new(),
        retired: Vec::new(),
        signs: Signs {
            machine: Some(Arc::new(MachineReport {
                location,
                ..Default::default()
            })),
            ..Signs::default()
        },
        sessions: 0,
        configured: BTreeMap::new(),
    }
}

impl Cluster<'_> {
    fn routing(&self) -> Arc<RoutingTable> {
        Arc::clone(self.history.table())
    }

    fn add_racks(&mut self, racks: std::ops::Range<u32>) {
        let nodes = (racks.start * NODES_A_RACK + 1..=racks.end * NODES_A_RACK).map(StorageId);
        self.nodes.extend(nodes.map(|node| (node, first_heartbeat(node))));
    }

    fn beat(&mut self, node: StorageId, routing: &RoutingTable) {
        let (now, sent) = (
            Moment::from_ms(self.now_ms),
            encode_within::<MESSAGE_MAX_BYTES, _>(&self.nodes[&node]).unwrap(),
        );
        let began = (self.stopwatch)();
        let heartbeat: Heartbeat = decode(&sent).unwrap();
        let lease = self.leases.heartbeat(now, &heartbeat, Quorum::Confirms, routing);
        self.reports.extend(complete_reports(routing, &heartbeat));
        self.moves.heard(&heartbeat);
        self.survey.note_machine(
            node.into(),
            heartbeat.address.ip(),
            heartbeat.signs.machine.as_ref().unwrap(),
        );
        let answer = HeartbeatAnswer {
            lease,
            stand_aside: self.leases.aside(node).is_some(),
            routing: self.history.since(heartbeat.routing),
            timing: routing.timing,
            retire: self.moves.retire(node),
            full: self.leases.full(),
            sessions: None,
            time: Default::default(),
            own_key: None,
        };
        self.cost.bytes_out += encode_within::<MESSAGE_MAX_BYTES, _>(&answer).unwrap().len() as u64;
        self.cost.bytes_in += sent.len() as u64;
        self.cost.heartbeats += (self.stopwatch)() - began;
        if let Some(update) = answer.routing.filter(|_| node == StorageId(1)) {
            self.received = update.applied_to(&self.received).unwrap();
            assert!(*self.received == *routing, "the differences give another table");
        }
        let next = self.nodes.get_mut(&node).unwrap();
        let is_headed = |it: &&(ChainId, _)| routing.chain(it.0).is_some_and(|info| info.head() == Some(node));
        next.rests = answer
            .retire
            .iter()
            .filter(is_headed)
            .map(|&(chain, epoch)| (chain, epoch, dfs_common::Rest(1)))
            .collect();
        (next.routing, next.retired) = (routing.version, answer.retire);
    }

    /// What the nodes report of their chains.
    fn copy(&mut self, routing: &RoutingTable) {
        for info in routing
            .chains
            .values()
            .filter(|info| !info.settled || info.members.len() > info.serving().count())
        {
            let (chain, epoch) = (info.id, info.epoch);
            self.reports
                .extend((!info.settled).then_some(ClusterEvent::Settled { chain, epoch }));
            for member in info
                .members
                .iter()
                .filter(|member| member.state == MemberState::Syncing)
            {
                let node = member.node;
                if self.now_ms >= *self.copies.entry((chain, node)).or_insert(self.now_ms) + COPY_MS {
                    self.copies.remove(&(chain, node));
                    self.senders.extend(info.tail());
                    self.receivers.insert(node);
                    self.reports.push(ClusterEvent::Resynced { chain, epoch, node });
                }
            }
        }
    }

    /// Returns whether the table has changed.
    fn decide(&mut self, routing: &RoutingTable) -> bool {
        let (now, began) = (Moment::from_ms(self.now_ms), (self.stopwatch)());
        self.leases.tick(now, routing);
        let mut events = self.survey.locations(routing);
        events.extend(self.leases.events(now, routing));
        events.extend(self.moves.events(now, routing, &self.leases.full()));
        events.append(&mut self.reports);
        if self.now_ms.is_multiple_of(250) {
            events.extend(self.weights.events(now, routing, self.leases.disks()));
        }
        let mut next = (!events.is_empty()).then(|| routing.clone());
        next.take_if(|next| !apply(next, &events));
        let has_changed = next.map(|next| self.history.advance(Arc::new(next))).is_some();
        let took = (self.stopwatch)() - began;
        self.cost.decisions += took;
        self.cost.longest_decision = self.cost.longest_decision.max(took);
        has_changed
    }

    fn step(&mut self) -> bool {
        self.now_ms += STEP_MS;
        self.cost.simulated_ms += STEP_MS;
        let (routing, turns) = (self.routing(), HEARTBEAT_MS / STEP_MS);
        let due: Vec<_> = self
            .nodes
            .keys()
            .copied()
            .filter(|node| (u64::from(node.0) + self.now_ms / STEP_MS).is_multiple_of(turns))
            .collect();
        due.into_iter().for_each(|node| self.beat(node, &routing));
        self.copy(&routing);
        let has_changed = self.decide(&routing);
        if has_changed {
            let is_crowded = |chain: &&ChainInfo| {
                let all = &chain.members;
                (1..all.len()).any(|at| {
                    all[..at]
                        .iter()
                        .any(|other| rack_of(other.node) == rack_of(all[at].node))
                })
            };
            self.crowded.extend(
                self.history
                    .table()
                    .chains
                    .values()
                    .filter(is_crowded)
                    .map(|chain| chain.id),
            );
        }
        has_changed
    }

    /// Runs until nothing changes, and no larger table is due.
    fn settle(&mut self) -> Cost {
        let (mut changed_ms, began_ms) = (self.now_ms, self.now_ms);
        loop {
            assert!(self.now_ms < began_ms + 3_600_000, "the moves do not end");
            if self.step() {
                changed_ms = self.now_ms;
            }
            let is_quiet = self.now_ms >= changed_ms + QUIET_MS;
            // A server plans this on another thread, two seconds after the last node has come.
            match (is_quiet || self.now_ms == began_ms + 2_000)
                .then(|| plan_growth(&self.routing()))
                .flatten()
            {
                Some(table) => self.reports.push(table),
                None if is_quiet => return std::mem::take(&mut self.cost),
                None => {}
            }
        }
    }

    /// Stops nodes for good, and skips the time for which their places are kept.
    fn lose(&mut self, is_lost: impl Fn(StorageId) -> bool) -> Cost {
        self.nodes.retain(|&node, _| !is_lost(node));
        self.cost = self.settle();
        self.now_ms += SPARE_AFTER_MS;
        self.leases.tick(Moment::from_ms(self.now_ms), self.history.table());
        (self.senders, self.receivers) = Default::default();
        let cost = self.settle();
        let is_whole = |chain: &ChainInfo| chain.members.len() == 3 && chain.serving().count() == 3;
        assert!(self.routing().chains.values().all(is_whole), "a chain is not repaired");
        cost
    }

    fn imbalance(&self) -> f64 {
        let (routing, mut counts) = (self.routing(), BTreeMap::<StorageId, f64>::new());
        let table = &routing.tables[&routing.default_table.unwrap()];
        for member in table.chains.iter().flat_map(|chain| &routing.chains[chain].members) {
            *counts.entry(member.node).or_default() += 1.0;
        }
        let (all, capacity) = (
            counts.values().sum::<f64>(),
            self.nodes.values().map(|it| it.total_bytes as f64).sum::<f64>(),
        );
        let off = |it: &Heartbeat| {
            (counts.get(&it.node).unwrap_or(&0.0) / all / (it.total_bytes as f64 / capacity) - 1.0).abs()
        };
        self.nodes.values().map(off).fold(0.0, f64::max)
    }
}

/// Grows a cluster from five racks of 20 nodes to `racks`, and then takes a node and a rack from
/// it.
pub fn run(racks: u32, stopwatch: &dyn Fn() -> Duration) -> Report {
    let start = Moment::from_ms(0);
    let mut cluster = Cluster {
        stopwatch,
        now_ms: 0,
        history: RoutingHistory::default(),
        leases: Leases::new(start, &RoutingTable::default()),
        // Heads are rotated one at a time for as long as that improves anything.
        moves: Moves::new(start).after_calm_of(u64::MAX),
        survey: Survey::default(),
        weights: Weights::default(),
        reports: Vec::new(),
        nodes: BTreeMap::new(),
        received: Arc::default(),
        copies: BTreeMap::new(),
        senders: BTreeSet::new(),
        receivers: BTreeSet::new(),
        crowded: BTreeSet::new(),
        cost: Cost::default(),
    };
    cluster.add_racks(0..5);
    cluster.settle();
    cluster.add_racks(5..racks);
    let mut costs = vec![("growth", cluster.settle()), ("at rest", cluster.settle())];
    let (grown, imbalance) = (cluster.routing(), cluster.imbalance());
    costs.push(("a node is lost", cluster.lose(|node| node == StorageId(2))));
    let repair = (cluster.senders.len(), cluster.receivers.len());
    costs.push(("a rack is lost", cluster.lose(|node| rack_of(node) == 1)));
    Report {
        nodes: grown.nodes.len(),
        chains: grown.chains.len(),
        table_bytes: encode_within::<MESSAGE_MAX_BYTES, _>(&*grown).unwrap().len(),
        imbalance: [imbalance, cluster.imbalance()],
        twice_in_a_rack: cluster.crowded.len(),
        repair,
        costs,
    }
}

impl Report {
    /// Whether placement keeps its promises.
    pub fn is_good(&self) -> bool {
        self.imbalance.iter().all(|&off| off <= 0.05)
            && self.twice_in_a_rack == 0
            && self.repair.0.min(self.repair.1) >= 20
    }
}
