//! Traffic between storage nodes and the metadata group: heartbeats in one direction, routing
//! tables in the other.

use std::collections::BTreeMap;

use dfs_common::wire::meta::{HEARTBEAT_MS, HeartbeatAnswer, Signs};
use dfs_storage::driver::{Beat, NodeReadings};

use crate::event::{Event, ProcessEvent};
use crate::network::GROUP;
use crate::schedule::Kind;
use crate::world::World;

/// Of a hundred urgent heartbeats, the number that are left to the next regular one. A real node
/// does that while too many are in flight.
const UNHURRIED_PERCENT: u64 = 50;

impl World {
    /// Sends the regular heartbeat.
    pub(crate) fn beat(&mut self, at: usize) {
        self.send_beat(at);
        // The node's own clock decides when the next heartbeat is due.
        let rate = self.nodes[at].clock.2;
        self.after_in_process(at, HEARTBEAT_MS * 1_000 / rate, ProcessEvent::Beat);
    }

    pub(crate) fn hurry_beat(&mut self, at: usize) {
        if !self.random.chance(UNHURRIED_PERCENT) {
            self.after_in_process(at, 0, ProcessEvent::UrgentBeat);
        }
    }

    pub(crate) fn send_beat(&mut self, at: usize) {
        let observed = NodeReadings {
            address: ([127, 0, 0, 1], 7_000 + at as u16).into(),
            configured: BTreeMap::new(),
            signs: Signs::default(),
        };
        let made = self.in_driver(at, |driver, seams| driver.heartbeat(seams, observed));
        let Some((beat, heartbeat)) = made else { return };
        if !self.lost(at, GROUP) {
            let delay = self.delay_ms();
            let event = Event::BeatHeard {
                node: at,
                incarnation: self.nodes[at].incarnation,
                heartbeat: Box::new(heartbeat),
                beat,
            };
            self.after(delay, event);
        }
    }

    pub(crate) fn beat_answered(&mut self, at: usize, beat: Beat, answer: HeartbeatAnswer) {
        for _ in &answer.retire {
            self.fired(Kind::Retired);
        }
        self.in_driver(at, |driver, seams| driver.obey(seams, beat, answer));
    }

    /// Lets a node fetch the newest routing table.
    pub(crate) fn fetch_table(&mut self, node: usize) {
        if self.nodes[node].fetching || self.lost(node, GROUP) {
            return;
        }
        let Some(table) = self.group.routing() else { return };
        let known = self.nodes[node].driver.as_ref().map(|driver| driver.routing().version);
        if Some(table.version) > known && !self.lost(GROUP, node) {
            self.nodes[node].fetching = true;
            let delay = 2 * self.delay_ms();
            self.after_in_process(node, delay, ProcessEvent::Table(table));
        }
    }
}
