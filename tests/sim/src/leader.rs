//! The leader of the metadata group: it receives heartbeats and reports, and proposes what follows
//! from them.

use dfs_chain::complete_reports;
use dfs_common::wire::meta::{Heartbeat, HeartbeatAnswer, LiveSessions};
use dfs_common::{ChainId, RoutingTable};
use dfs_meta::service::{Moment, Quorum};
use dfs_namespace::command::{ClusterEvent, CommandKind};
use dfs_storage::driver::{Beat, Driver, ResyncReport};

use crate::event::{Event, ProcessEvent};
use crate::group::{Asker, PROPOSE_DEADLINE_MS};
use crate::network::GROUP;
use crate::node::incarnation_of;
use crate::world::World;

impl World {
    pub(crate) fn group_tick(&mut self) {
        self.after(25, Event::GroupTick);
        let Some(leader) = self.group.leader else { return };
        if self.group.deaf_until_ms > self.now {
            return;
        }
        let now = Moment::from_ms(self.now);
        let routing = self.group.servers[leader].state.routing();
        self.group.leases.tick(now, &routing);
        if self.group.cluster_in_flight.is_some_and(|(_, until)| until > self.now) {
            return;
        }
        let mut events = self.group.leases.events(now, &routing);
        let full = self.group.leases.full();
        events.extend(self.group.moves.events(now, &routing, &full));
        events.append(&mut self.group.reports);
        if !events.is_empty() {
            let proposal = self.propose(CommandKind::Cluster(events), Asker::Nobody);
            self.group.cluster_in_flight = Some((proposal, self.now + PROPOSE_DEADLINE_MS));
        }
    }

    pub(crate) fn beat_heard(&mut self, node: usize, incarnation: u64, heartbeat: &Heartbeat, beat: Beat) {
        let Some(leader) = self.group.leader else { return };
        if self.group.deaf_until_ms > self.now {
            // The heartbeat waits in the leader's socket.
            let until = self.group.deaf_until_ms;
            let heartbeat = Box::new(heartbeat.clone());
            return self.at(
                until,
                Event::BeatHeard {
                    node,
                    incarnation,
                    heartbeat,
                    beat,
                },
            );
        }
        let routing = self.group.servers[leader].state.routing();
        let now = Moment::from_ms(self.now);
        let lease = self.group.leases.heartbeat(now, heartbeat, Quorum::Confirms, &routing);
        let full = self.group.leases.full();
        self.group.moves.heard(heartbeat);
        let retire = self.group.moves.retire(heartbeat.node);
        self.group.reports.extend(complete_reports(&routing, heartbeat));
        let table = (heartbeat.routing < routing.version).then(|| RoutingTable::clone(&routing).into());
        if !self.lost(GROUP, node) {
            let delay = self.delay_ms();
            // Sessions are not simulated: the empty list admits every one.
            let sessions = LiveSessions {
                snapshots: self.snapshots.list.clone(),
                ..LiveSessions::default()
            };
            let answer = HeartbeatAnswer {
                lease,
                stand_aside: self.group.leases.aside(heartbeat.node).is_some(),
                routing: table,
                timing: routing.timing,
                retire,
                full,
                sessions: (heartbeat.sessions != sessions.mark()).then_some(sessions),
                time: dfs_common::Timestamp::default(),
                own_key: None,
            };
            // The process that sent the heartbeat may have ended since.
            let event = Event::Process {
                node,
                incarnation,
                event: ProcessEvent::BeatAnswered(beat, Box::new(answer)),
            };
            self.after(delay, event);
        }
    }

    pub(crate) fn report_resynced(&mut self, node: usize, chain: ChainId, report: ResyncReport) {
        let due = self.in_chain(node, chain, |_, seams, chain| {
            Driver::is_report_due(seams, chain, report)
        });
        if due != Some(true) {
            return;
        }
        let ResyncReport { to, epoch, every_ms } = report;
        if self.group.leader.is_some() && self.group.deaf_until_ms <= self.now && !self.lost(node, GROUP) {
            let event = ClusterEvent::Resynced { chain, epoch, node: to };
            if !self.group.reports.contains(&event) {
                self.group.reports.push(event);
            }
        }
        self.after_in_process(node, every_ms, ProcessEvent::Report { chain, report });
    }

    /// Handles the message by which the kernel of a dead process informs the leader.
    pub(crate) fn died(&mut self, node: usize, incarnation: u64) {
        if self.group.leader.is_some() && !self.lost(node, GROUP) {
            let id = self.nodes[node].id;
            self.group
                .leases
                .died(Moment::from_ms(self.now), id, incarnation_of(node, incarnation));
        }
    }

    pub(crate) fn leader_deaf(&mut self, ms: u64) {
        self.group.deaf_until_ms = self.now + ms;
    }
}
