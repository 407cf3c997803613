//! Leases of storage nodes, which tell the leader which nodes are alive. Pure.
//!
//! Safety rests on two clocks that only measure durations. A node stops serving SELF_FENCE_MS after
//! it *sent* the last heartbeat that was acknowledged; the leader removes it NODE_LEASE_MS after it
//! *received* the last one. A new leader does not know what its predecessor acknowledged, so it
//! waits a whole lease before it removes any node. A leader that was paused cannot tell whether the
//! nodes were silent meanwhile, so it adds the pause to every lease.
//!
//! A node that can send but not receive (a cable cut in one direction) is of no use either. So its
//! lease counts from the last heartbeat whose answer it received. A node that must stand aside (see
//! `suspects`) is removed from its chains only when it has given up its lease, or the lease is
//! over.
//!
//! The processes of one node have increasing numbers (`Incarnation`). If a heartbeat has a lower
//! number than a known process, its sender has been replaced and the heartbeat is late, even if
//! this leader never knew that process.
//!
//! When the last complete member of a chain goes, its other members stop serving, however well they
//! are. Such a member still has its lease, and answers reads at ONE until it learns of the change.
//! That is harmless while the chain is stopped. So the chain is brought back only when the member
//! knows, or its lease is over.
//!
//! `events` computes the changes to the routing table from the present state and does not remember
//! them, so a lost proposal is simply made again.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use dfs_common::units::is_full;
use dfs_common::wire::health::StandsAside;
use dfs_common::wire::meta::{DamageCount, Heartbeat, Panics, ResyncProgress};
use dfs_common::{
    ChainId, ChainInfo, ChainMember, Epoch, Incarnation, MemberState, MetaId, RoutingTable, RoutingVersion, Scarce,
    StorageId, StoreId,
};

use super::super::clock::Moment;
use super::sessions::CONFIGURED_MAX;
use super::suspects::Suspects;
use dfs_namespace::command::ClusterEvent;

/// If the leader's own ticker pauses for longer than this, the leader was deaf meanwhile.
const STARVED_MS: u64 = 300;

/// Dead processes that are remembered, at most.
const DEAD_MAX: usize = 1_024;

/// What a node last reported about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeReport {
    pub total_bytes: u64,
    pub used_bytes: u64,
    pub fault: Option<String>,
    pub resyncs: Vec<ResyncProgress>,
    pub damage: DamageCount,
    pub short: Option<Scarce>,
    pub port_taken: bool,
    pub panics: Option<Panics>,
    /// Where its configuration has the metadata servers.
    pub configured: BTreeMap<MetaId, SocketAddr>,
}

#[derive(Debug)]
struct Node {
    incarnation: Incarnation,
    store: StoreId,
    address: SocketAddr,
    /// From this moment on, the node counts as gone.
    until: Moment,
    /// When this leader last granted it a lease.
    granted: Option<Moment>,
    /// The node reports that it has given up its lease.
    stands_aside: bool,
    /// Version of the routing table that the node has.
    routing: RoutingVersion,
    report: NodeReport,
}

/// How the last routing table showed a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TableEntry {
    incarnation: Incarnation,
    alive: bool,
    /// Version of the table in which that state first appeared.
    since: RoutingVersion,
}

/// What the quorum of metadata servers has said about this leader lately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quorum {
    Confirms,
    Silent,
}

#[derive(Debug)]
pub struct Leases {
    /// When this leadership began, plus the time for which the leader was deaf.
    since: Moment,
    ticked: Moment,
    /// Whether all nodes have sent this leader a heartbeat, or have had a whole lease to do so.
    has_waited: bool,
    nodes: BTreeMap<StorageId, Node>,
    /// Processes that a kernel reported as dead, and until when their late heartbeats are ignored.
    dead: BTreeMap<(StorageId, Incarnation), Moment>,
    suspects: Suspects,
    shown: BTreeMap<StorageId, TableEntry>,
    /// Processes whose removal was proposed. They get no lease, whatever they report: their chains
    /// go on without them as soon as the removal is committed, and they learn of that later.
    leaving: BTreeSet<(StorageId, Incarnation)>,
    /// Chains without a serving member, each with its `headed` (the epoch in which it stopped) and
    /// the version of the table in which that first appeared.
    stopped: BTreeMap<(ChainId, Epoch), RoutingVersion>,
    /// Version of the table from which `shown` was taken.
    version: Option<RoutingVersion>,
    /// How long a lease may last, by that table.
    lease_ms: u64,
    full: BTreeSet<StorageId>,
}

impl Leases {
    pub fn new(now: Moment, routing: &RoutingTable) -> Self {
        let mut leases = Self {
            since: now,
            ticked: now,
            has_waited: false,
            nodes: BTreeMap::new(),
            dead: BTreeMap::new(),
            suspects: Suspects::default(),
            shown: BTreeMap::new(),
            leaving: BTreeSet::new(),
            stopped: BTreeMap::new(),
            version: None,
            lease_ms: routing.timing.node_lease_ms(),
            full: BTreeSet::new(),
        };
        leases.routing_changed(routing);
        leases
    }

    /// Records since which version the table has shown each node as it does now. Must run before
    /// every decision, since the table may have changed.
    fn routing_changed(&mut self, routing: &RoutingTable) {
        if self.version == Some(routing.version) {
            return;
        }
        self.version = Some(routing.version);
        self.lease_ms = routing.timing.node_lease_ms();
        self.leaving.retain(|&(id, incarnation)| {
            let info = routing.nodes.get(&id);
            info.is_some_and(|info| info.alive && info.incarnation == incarnation)
        });
        let stopped = routing.chains.values().filter(|chain| chain.head().is_none());
        self.stopped = stopped
            .map(|chain| (chain.id, chain.headed))
            .map(|stop| (stop, self.stopped.get(&stop).copied().unwrap_or(routing.version)))
            .collect();
        for info in routing.nodes.values() {
            let same = self
                .shown
                .get(&info.id)
                .is_some_and(|shown| shown.incarnation == info.incarnation && shown.alive == info.alive);
            if !same {
                self.shown.insert(
                    info.id,
                    TableEntry {
                        incarnation: info.incarnation,
                        alive: info.alive,
                        since: routing.version,
                    },
                );
            }
        }
    }

    /// Records a heartbeat and returns whether its answer grants a lease.
    ///
    /// A process gets no lease while the table does not show it as alive, or while it does not have
    /// the table in which it (re)appeared: by an older one it would serve in a configuration in
    /// which it was still in sync. It gets none either while it does not have a table in which it
    /// stopped serving, however well it is: the chain waits until it has that table, or its lease
    /// is over.
    pub fn heartbeat(&mut self, now: Moment, heartbeat: &Heartbeat, quorum: Quorum, routing: &RoutingTable) -> bool {
        self.routing_changed(routing);
        let process = (heartbeat.node, heartbeat.incarnation);
        let in_table = routing.nodes.get(&heartbeat.node).map(|info| info.incarnation);
        let heard = self.nodes.get(&heartbeat.node).map(|node| node.incarnation);
        if in_table.max(heard) > Some(heartbeat.incarnation) {
            return false;
        }
        match self.dead.get(&process) {
            Some(&until) if now < until => return false,
            Some(_) => {
                self.dead.remove(&process);
            }
            None => {}
        }
        let report = NodeReport {
            total_bytes: heartbeat.total_bytes,
            used_bytes: heartbeat.used_bytes,
            fault: heartbeat.fault.clone(),
            resyncs: heartbeat.resyncs.clone(),
            damage: heartbeat.signs.damage,
            short: heartbeat.signs.short,
            port_taken: heartbeat.signs.port_taken,
            panics: heartbeat.signs.panics.as_ref().map(Panics::checked),
            configured: {
                let configured = heartbeat.configured.iter().take(CONFIGURED_MAX);
                configured.map(|(&id, &at)| (id, at)).collect()
            },
        };
        if is_full(report.total_bytes, report.used_bytes) {
            self.full.insert(heartbeat.node);
        } else {
            self.full.remove(&heartbeat.node);
        }
        let unanswered_ms = u64::from(heartbeat.signs.unanswered_ms);
        // The time before this leader's term does not count: another leader had to answer then.
        let until = now.before_ms(unanswered_ms).max(self.since).after_ms(self.lease_ms);
        let node = self.nodes.entry(heartbeat.node).or_insert_with(|| Node {
            incarnation: heartbeat.incarnation,
            store: heartbeat.store,
            address: heartbeat.address,
            until,
            granted: None,
            stands_aside: false,
            routing: heartbeat.routing,
            report: report.clone(),
        });
        if node.incarnation != heartbeat.incarnation {
            node.incarnation = heartbeat.incarnation;
            node.until = until;
            node.granted = None;
            node.routing = heartbeat.routing;
        }
        node.store = heartbeat.store;
        node.address = heartbeat.address;
        node.report = report;
        node.routing = heartbeat.routing.max(node.routing);
        // Never earlier than before: heartbeats overtake each other, or wait while the leader is
        // deaf.
        node.until = until.max(node.until);
        node.stands_aside = heartbeat.signs.stands_aside;
        self.suspects.heartbeat(now, heartbeat);
        let hears = unanswered_ms <= routing.timing.heard_within_ms();
        let registered = routing.nodes.get(&heartbeat.node).is_some_and(|info| {
            info.alive && info.incarnation == heartbeat.incarnation && info.address == heartbeat.address
        });
        let informed = self
            .shown
            .get(&heartbeat.node)
            .is_some_and(|shown| heartbeat.routing >= shown.since)
            && self.stopped.iter().all(|(&(chain, _), &stopped)| {
                let waits = |chain: &ChainInfo| chain.state_of(heartbeat.node) == Some(MemberState::Waiting);
                heartbeat.routing >= stopped || !routing.chain(chain).is_some_and(waits)
            });
        let wanted = self.suspects.reason(heartbeat.node).is_none();
        let stays = !self.leaving.contains(&process);
        let confirmed = quorum == Quorum::Confirms;
        let lease = stays && registered && informed && confirmed && hears && wanted && node.report.fault.is_none();
        if lease {
            node.granted = Some(now);
        }
        lease
    }

    /// Chains that prevent the return of a node with another disk.
    pub(in crate::service) fn refused(&self, now: Moment, routing: &RoutingTable, id: StorageId) -> Vec<ChainId> {
        match self.nodes.get(&id) {
            Some(node) if now < node.until => dfs_chain::refused(routing, id, node.store),
            _ => Vec::new(),
        }
    }

    /// Nodes that the table shows as alive, although this leader has not heard that process or
    /// knows that it has ended. Their chains have fewer good copies than the table says, or may.
    pub(super) fn unheard(&self, routing: &RoutingTable) -> Vec<StorageId> {
        let runs = |id: StorageId, process: Incarnation| {
            self.nodes.get(&id).is_some_and(|node| node.incarnation == process)
                && !self.dead.contains_key(&(id, process))
        };
        let alive = routing.nodes.values().filter(|info| info.alive);
        alive
            .filter(|info| !runs(info.id, info.incarnation))
            .map(|info| info.id)
            .collect()
    }

    /// The store of a live node that reports a fault.
    pub(in crate::service) fn faulty(&self, now: Moment, id: StorageId) -> Option<StoreId> {
        let node = self.nodes.get(&id)?;
        (now < node.until && node.report.fault.is_some()).then_some(node.store)
    }

    /// Why a node must stand aside; `None` if it need not.
    pub fn aside(&self, node: StorageId) -> Option<&str> {
        self.suspects.reason(node)
    }

    pub(super) fn why_aside(&self, node: StorageId) -> Option<StandsAside> {
        self.suspects.stands_aside(node)
    }

    /// The kernel reports that this process is dead, so there is no lease to wait for.
    pub fn died(&mut self, now: Moment, node: StorageId, incarnation: Incarnation) {
        while self.dead.len() >= DEAD_MAX {
            self.dead.pop_first();
        }
        self.dead.insert((node, incarnation), now.after_ms(self.lease_ms));
        if let Some(known) = self.nodes.get_mut(&node)
            && known.incarnation == incarnation
        {
            known.until = now;
        }
    }

    /// No removal that was proposed so far can take effect any more.
    pub(in crate::service) fn take_back_removals(&mut self) {
        self.leaving.clear();
    }

    /// Nodes that should receive no more data.
    pub fn full(&self) -> BTreeSet<StorageId> {
        self.full.clone()
    }

    /// The total and the used bytes of each node that has reported.
    pub fn disks(&self) -> impl Iterator<Item = (StorageId, (u64, u64))> {
        self.reports()
            .map(|(node, report)| (node, (report.total_bytes, report.used_bytes)))
    }

    /// Whether this leader, or its whole machine, was paused and has not ticked since. Until it
    /// ticks, the silence of a node means nothing.
    pub(in crate::service) fn stood_still(&self, now: Moment) -> bool {
        now.since(self.ticked) > STARVED_MS
    }

    /// Must be called regularly, after all waiting heartbeats have been recorded.
    pub fn tick(&mut self, now: Moment, routing: &RoutingTable) {
        let deaf_ms = now.since(self.ticked);
        if deaf_ms > STARVED_MS {
            // At most a whole lease from now: heartbeats that arrived after the pause need no
            // extension.
            self.since = self.since.after_ms(deaf_ms).min(now);
            let longest = now.after_ms(self.lease_ms);
            for (&id, node) in &mut self.nodes {
                // A death that was reported during the pause is no silence.
                if !self.dead.contains_key(&(id, node.incarnation)) {
                    node.until = node.until.after_ms(deaf_ms).min(longest.max(node.until));
                }
            }
        }
        self.ticked = now;
        self.suspects.tick(now, routing);
    }

    /// Whether no node is removed within this time, unless there is news of it.
    pub(in crate::service) fn is_calm(&self, now: Moment, for_ms: u64, routing: &RoutingTable) -> bool {
        let lasts = |id| {
            self.nodes
                .get(&id)
                .is_some_and(|node| now.after_ms(for_ms) < node.until)
        };
        self.suspects.has_none(now) && routing.nodes.values().all(|info| !info.alive || lasts(info.id))
    }

    /// Whether every lease that the node was granted is certainly over.
    fn lease_is_over(&self, now: Moment, node: Option<&Node>) -> bool {
        let granted = node.and_then(|node| node.granted);
        now >= granted.unwrap_or(self.since).max(self.since).after_ms(self.lease_ms)
    }

    /// Nodes that may still serve clients by a lease that they were granted, whatever has happened
    /// to them since.
    pub(in crate::service) fn may_serve(&self, now: Moment, routing: &RoutingTable) -> Vec<StorageId> {
        let nodes = routing.nodes.keys().chain(self.nodes.keys());
        let nodes: BTreeSet<_> = nodes.copied().collect();
        let over = |node: &StorageId| self.lease_is_over(now, self.nodes.get(node));
        nodes.into_iter().filter(|node| !over(node)).collect()
    }

    /// Whether a node that must stand aside has certainly stopped serving.
    fn stands_aside(&self, now: Moment, id: StorageId, node: &Node) -> bool {
        let Some(since) = self.suspects.aside_since(id) else {
            return false;
        };
        (node.stands_aside && now > since) || self.lease_is_over(now, Some(node))
    }

    /// Whether these events bring back a chain while a member that served in it may not know yet
    /// that it stopped.
    fn too_early(&self, now: Moment, routing: &RoutingTable, events: &[ClusterEvent]) -> bool {
        let mut after = routing.clone();
        dfs_chain::apply(&mut after, events);
        // Another process of the node has no lease, or has one for the table in which it appeared.
        let stays = |id: StorageId| {
            let process = |table: &RoutingTable| {
                let info = table.nodes.get(&id).filter(|info| info.alive);
                info.map(|info| info.incarnation)
            };
            process(routing).is_some() && process(routing) == process(&after)
        };
        let unaware = |chain: &ChainInfo, member: &ChainMember| match member.state {
            MemberState::Serving => true,
            MemberState::Waiting => {
                let node = self.nodes.get(&member.node);
                let stopped = self.stopped.get(&(chain.id, chain.headed));
                stopped.is_some_and(|&stopped| node.is_none_or(|node| node.routing < stopped))
                    && !self.lease_is_over(now, node)
            }
            MemberState::Syncing | MemberState::LastServer | MemberState::Offline => false,
        };
        let restores = |chain: &ChainInfo, next: &ChainInfo| {
            next.head().is_some() && (chain.head().is_none() || next.revived > chain.revived)
        };
        routing.chains.values().any(|chain| {
            after.chain(chain.id).is_some_and(|next| restores(chain, next))
                && chain
                    .members
                    .iter()
                    .any(|member| stays(member.node) && unaware(chain, member))
        })
    }

    /// Changes for the routing table, to be proposed in one batch.
    pub fn events(&mut self, now: Moment, routing: &RoutingTable) -> Vec<ClusterEvent> {
        self.routing_changed(routing);
        // After a stop of the whole cluster, nodes return one after the other. If each were judged
        // alone, the first ones would count as stale beside members that are still absent. So a new
        // leader first waits until all nodes have sent a heartbeat, or for a whole lease.
        self.has_waited |= now >= self.since.after_ms(self.lease_ms)
            || routing
                .nodes
                .values()
                .all(|info| !info.alive || self.nodes.contains_key(&info.id));
        let mut events = Vec::new();
        let mut returns = Vec::new();
        for info in routing.nodes.values().filter(|info| info.alive) {
            // Deaths wait for that too: a new leader may be the last to learn that the whole
            // cluster stopped.
            let dead = self.has_waited && self.dead.contains_key(&(info.id, info.incarnation));
            // A removal that was proposed may be committed at any time, so it is proposed until it
            // is.
            let gone = dead
                || self.leaving.contains(&(info.id, info.incarnation))
                || match self.nodes.get(&info.id) {
                    None => now >= self.since.after_ms(self.lease_ms),
                    Some(node) => {
                        node.until <= now || node.report.fault.is_some() || self.stands_aside(now, info.id, node)
                    }
                };
            if gone {
                self.leaving.insert((info.id, info.incarnation));
                events.push(ClusterEvent::NodeDown {
                    node: info.id,
                    incarnation: info.incarnation,
                });
            }
        }
        for (&id, node) in &self.nodes {
            if node.until <= now || node.report.fault.is_some() || self.suspects.reason(id).is_some() {
                continue;
            }
            let (same, restarted) = routing.nodes.get(&id).map_or((false, false), |info| {
                (
                    info.alive && info.incarnation == node.incarnation && info.address == node.address,
                    info.alive && info.incarnation != node.incarnation,
                )
            });
            if !same && (self.has_waited || !restarted) {
                if !dfs_chain::refused(routing, id, node.store).is_empty() {
                    // The new process is not admitted, but the process that the table shows is gone
                    // too.
                    events.extend(Self::replaced(&mut self.leaving, routing, id));
                    continue;
                }
                returns.push(ClusterEvent::NodeUp {
                    node: id,
                    incarnation: node.incarnation,
                    store: node.store,
                    address: node.address,
                });
            }
        }
        let gone = events.len();
        events.append(&mut returns);
        if events.len() > gone && self.too_early(now, routing, &events) {
            // Postpone all returns, since together they may bring back a chain that none brings
            // back alone. They are admitted a heartbeat later.
            for event in events.split_off(gone) {
                if let ClusterEvent::NodeUp { node, incarnation, .. } = event
                    && routing
                        .nodes
                        .get(&node)
                        .is_some_and(|info| info.incarnation != incarnation)
                {
                    events.extend(Self::replaced(&mut self.leaving, routing, node));
                }
            }
        }
        events
    }

    /// The removal of the process that the table shows, unless that was already proposed.
    fn replaced(
        leaving: &mut BTreeSet<(StorageId, Incarnation)>,
        routing: &RoutingTable,
        id: StorageId,
    ) -> Option<ClusterEvent> {
        let info = routing.nodes.get(&id).filter(|info| info.alive)?;
        let (node, incarnation) = (id, info.incarnation);
        leaving
            .insert((node, incarnation))
            .then_some(ClusterEvent::NodeDown { node, incarnation })
    }

    pub fn reports(&self) -> impl Iterator<Item = (StorageId, &NodeReport)> {
        self.nodes.iter().map(|(&id, node)| (id, &node.report))
    }
}

#[cfg(test)]
mod tests;
