//! The log of the metadata group: proposals, decisions, and changes of the leader.

use std::sync::Arc;

use dfs_common::{ErrorCode, Timestamp};
use dfs_meta::service::{Leases, Moment};
use dfs_namespace::command::{Command, CommandKind, Outcome};

use crate::event::{Event, ProcessEvent};
use crate::group::{Asker, PROPOSE_DEADLINE_MS, SERVERS, moves};
use crate::network::{CLIENT_PLACE, GROUP};
use crate::schedule::Kind;
use crate::world::World;

/// Of a thousand proposals, the number that stall the log for a while.
const STALLS_PER_MILLE: u64 = 3;

/// With tiering, the time of commands runs faster, so that unused bases are released in a run.
const TIME_LAPSE: i64 = 20;

impl World {
    pub(crate) const fn time_of_commands(&self) -> Timestamp {
        let lapse = if self.schedule.character.tiering { TIME_LAPSE } else { 1 };
        Timestamp::from_nanos(self.now as i64 * 1_000_000 * lapse)
    }

    pub(crate) fn propose(&mut self, kind: CommandKind, asker: Asker) -> u64 {
        self.group.next_proposal += 1;
        let proposal = self.group.next_proposal;
        let command = Command {
            time: self.time_of_commands(),
            kind,
        };
        self.group.proposals.insert(proposal, (command, asker));
        let term = self.group.term;
        let mut at = self.now + 2 + self.random.below(12);
        if self.random.below(1_000) < STALLS_PER_MILLE && !self.calm {
            at += self.random.below(3 * PROPOSE_DEADLINE_MS);
            self.fired(Kind::SlowConsensus);
        }
        at = at.max(self.group.last_commit_ms + 1);
        self.group.last_commit_ms = at;
        self.at(at, Event::Commit { term, proposal });
        proposal
    }

    pub(crate) fn commit(&mut self, term: u64, proposal: u64) {
        let Some((command, asker)) = self.group.proposals.remove(&proposal) else {
            return;
        };
        if self
            .group
            .cluster_in_flight
            .is_some_and(|(waited, _)| waited == proposal)
        {
            self.group.cluster_in_flight = None;
        }
        let Some(leader) = self.group.leader.filter(|_| self.group.term == term) else {
            return;
        };
        if self.trace.in_words() && matches!(command.kind, CommandKind::Cluster(_)) {
            self.trace
                .say(format!("{:>8} ms  DECIDED {:?}", self.now, command.kind));
        }
        let before = self.group.servers[leader].state.routing();
        self.decide(command);
        let group = &mut self.group;
        let mut outcome = Outcome::Done;
        while group.servers[leader].applied < group.log.len() {
            outcome = group.servers[leader].apply_one(&group.log);
        }
        let index = self.group.log.len() as u64;
        self.note(GROUP, "commit", index, term);
        for server in (0..SERVERS).filter(|&server| server != leader) {
            let generation = self.group.servers[server].generation;
            let delay = 1 + self.random.below(40);
            self.after(delay, Event::Apply { server, generation });
        }
        let table = self.group.servers[leader].state.routing();
        if table.version != before.version {
            for node in 0..self.nodes.len() {
                if self.nodes[node].is_up() && !self.lost(GROUP, node) {
                    let delay = self.delay_ms();
                    self.after_in_process(node, delay, ProcessEvent::Table(Arc::clone(&table)));
                }
            }
        }
        if let Asker::Task { call } = asker
            && !self.lost(GROUP, CLIENT_PLACE)
        {
            self.outcomes.insert(call, outcome);
            let (delay, result) = (self.delay_ms(), Box::new(Err(ErrorCode::Timeout.into())));
            self.after(delay, Event::Answer { call, result });
        } else if let Asker::Namer { namer, attempt } = asker
            && !self.lost(GROUP, CLIENT_PLACE)
        {
            let delay = self.delay_ms();
            self.after(
                delay,
                Event::NameAnswer {
                    namer,
                    attempt,
                    outcome: Box::new(outcome),
                },
            );
        }
    }

    /// Appends a command to the log. Every change of the routing table is checked, even one that is
    /// reverted before any node has received it.
    fn decide(&mut self, command: Command) {
        let before = self.group.witness.routing();
        let position = (self.group.log.len() as u64).to_le_bytes();
        if let Err(error) = self.group.witness.apply(std::slice::from_ref(&command), &position) {
            panic!("the state machine failed: {error}");
        }
        self.group.log.push(command);
        let table = self.group.witness.routing();
        if table.version != before.version {
            self.watch_table(&before, &table);
        }
    }

    /// Removes the leader, which has died or lost its quorum. Its pending proposals may or may not
    /// be decided.
    pub(crate) fn depose(&mut self, gap_ms: u64) {
        if self.group.leader.take().is_none() {
            return;
        }
        self.group.term += 1;
        self.group.cluster_in_flight = None;
        let undecided: Vec<u64> = self.group.proposals.keys().copied().collect();
        for proposal in undecided {
            // Some proposals had reached a majority. The next leader has them, but their callers
            // get no answer.
            if self.random.chance(50)
                && let Some((command, _)) = self.group.proposals.remove(&proposal)
            {
                if self.trace.in_words() && matches!(command.kind, CommandKind::Cluster(_)) {
                    self.trace
                        .say(format!("{:>8} ms  DECIDED, untold: {:?}", self.now, command.kind));
                }
                self.decide(command);
            }
        }
        self.group.proposals.clear();
        let term = self.group.term;
        self.note(GROUP, "deposed", term, 0);
        self.after(gap_ms, Event::Elected { term });
    }

    pub(crate) fn elected(&mut self, term: u64) {
        if self.group.term != term || self.group.leader.is_some() {
            return;
        }
        let up: Vec<usize> = (0..SERVERS).filter(|&server| self.group.servers[server].up).collect();
        if up.len() < 2 {
            return self.after(100, Event::Elected { term });
        }
        let leader = up[self.random.below(up.len() as u64) as usize];
        let group = &mut self.group;
        while group.servers[leader].applied < group.log.len() {
            group.servers[leader].apply_one(&group.log);
        }
        let routing = group.servers[leader].state.routing();
        group.leases = Leases::new(Moment::from_ms(self.now), &routing);
        group.moves = moves(self.now, self.schedule.character);
        group.leader = Some(leader);
        group.last_commit_ms = self.now;
        group.reports.clear();
        self.note(GROUP, "elected", leader as u64, term);
    }

    pub(crate) fn meta_down(&mut self, server: usize) {
        // Never the majority: the group would only stop, and nothing else would be tested.
        if !self
            .group
            .servers
            .iter()
            .enumerate()
            .all(|(other, state)| other == server || state.up)
            || !self.group.servers[server].up
        {
            return;
        }
        self.group.servers[server].up = false;
        self.group.servers[server].generation += 1;
        if self.group.leader == Some(server) {
            let gap = self.random.between(150, 700);
            self.depose(gap);
        }
        let down = self.random.between(50, 1_500);
        self.after(down, Event::MetaUp { server });
    }

    pub(crate) fn meta_up(&mut self, server: usize) {
        let group = &mut self.group;
        let log = std::mem::take(&mut group.log);
        group.servers[server].restart(&log);
        group.log = log;
        group.servers[server].up = true;
        self.note(GROUP, "meta up", server as u64, 0);
    }
}
