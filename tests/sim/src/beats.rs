//! Traffic between storage nodes and the metadata group: heartbeats in one direction, routing
//! tables in the other.

use std::sync::Arc;

use dfs_common::wire::meta::{HEARTBEAT_MS, Heartbeat};
use dfs_common::{ChainId, Epoch, RoutingTable};
use dfs_replica::{Input, Member, Reports};

use crate::event::{BeatAnswer, Event, ProcessEvent};
use crate::network::GROUP;
use crate::node::{Part, incarnation_of};
use crate::schedule::Kind;
use crate::world::World;

/// Pause between two rounds of forgetting tombstones. Short, because a simulated cluster does not
/// live for long.
const FORGET_EVERY_MS: u64 = 300;

impl World {
    pub(crate) fn beat(&mut self, at: usize) {
        let now = self.now;
        if let Some(reason) = self.nodes[at]
            .store
            .as_ref()
            .and_then(dfs_storage::store::ChunkStore::fault)
        {
            self.set_fault(at, &reason);
        }
        let node = &self.nodes[at];
        let Some(store) = &node.store else { return };
        let usage = store.usage();
        let sent_ms = node.clock_ms(now);
        let incarnation = node.incarnation;
        let mut reports = Reports::default();
        for config in node.table.chains.values() {
            if let Some(part) = node.chains.get(&config.id) {
                reports.add(config, &part.member, sent_ms);
            }
        }
        let heartbeat = Heartbeat {
            configured: std::collections::BTreeMap::new(),
            sessions: 0,
            node: node.id,
            incarnation: incarnation_of(at, incarnation),
            store: store.id(),
            address: ([127, 0, 0, 1], 7_000 + at as u16).into(),
            routing: node.table.version,
            total_bytes: usage.total_bytes,
            used_bytes: usage.used_bytes,
            fault: node.fault.clone(),
            resyncs: Vec::new(),
            settled: reports.settled,
            rests: reports.rests,
            retired: reports.retired,
            signs: dfs_common::wire::meta::Signs::default(),
        };
        if !self.lost(at, GROUP) {
            let delay = self.delay_ms();
            self.after(
                delay,
                Event::BeatHeard {
                    node: at,
                    incarnation,
                    heartbeat: Box::new(heartbeat),
                    sent_ms,
                },
            );
        }
        // The node's own clock decides when the next heartbeat is due.
        let rate = self.nodes[at].clock.2;
        self.after_in_process(at, HEARTBEAT_MS * 1_000 / rate, ProcessEvent::Beat);
    }

    pub(crate) fn beat_answered(&mut self, at: usize, answer: BeatAnswer) {
        if let Some(table) = answer.table {
            self.learn(at, &table);
        }
        self.nodes[at].full = answer.full;
        self.retire(at, &answer.retire);
        if answer.lease {
            self.nodes[at].lease.renew(answer.sent_ms);
        }
    }

    /// Does what `Node::learn` does in the service.
    pub(crate) fn learn(&mut self, at: usize, table: &Arc<RoutingTable>) {
        let node = &mut self.nodes[at];
        if table.version <= node.table.version {
            return;
        }
        let me = incarnation_of(at, node.incarnation);
        let known = table.nodes.get(&node.id).is_some_and(|info| info.incarnation == me);
        node.table = Arc::clone(table);
        if !known {
            return;
        }
        for (&id, config) in &table.chains {
            let node = &mut self.nodes[at];
            if !node.chains.contains_key(&id) && config.state_of(node.id).is_none() {
                continue;
            }
            let this = node.id;
            let part = node.chains.entry(id).or_insert_with(|| Part {
                member: Member::new(id, this).forgetting_every(FORGET_EVERY_MS),
                next_waiter: 1,
                waiting: std::collections::BTreeMap::new(),
            });
            let known = part.member.epoch();
            if known < config.epoch {
                self.watch_config(at, config);
            }
            if Member::concerns(known, config) {
                self.feed(at, id, Input::Configure(config.clone()));
            }
        }
    }

    /// Makes a node stop serving these chains in these epochs.
    pub(crate) fn retire(&mut self, node: usize, chains: &[(ChainId, Epoch)]) {
        let now_ms = self.nodes[node].clock_ms(self.now);
        for (chain, epoch) in chains {
            if let Some(part) = self.nodes[node].chains.get_mut(chain) {
                part.member.retire(*epoch, now_ms);
                self.fired(Kind::Retired);
            }
        }
    }

    /// Lets a node fetch the newest routing table.
    pub(crate) fn fetch_table(&mut self, node: usize) {
        if self.nodes[node].fetching || self.lost(node, GROUP) {
            return;
        }
        let Some(table) = self.group.routing() else { return };
        if table.version > self.nodes[node].table.version && !self.lost(GROUP, node) {
            self.nodes[node].fetching = true;
            let delay = 2 * self.delay_ms();
            self.after_in_process(node, delay, ProcessEvent::Table(table));
        }
    }
}
