//! Runs a schedule from beginning to end: takes one event after the other and hands it to the
//! participant that it is for.

use dfs_common::{Error, ErrorCode, MemberState};
use dfs_storage::driver::TICK_MS;

use crate::event::{Event, ProcessEvent};
use crate::outcome::{Outcome, Violation};
use crate::schedule::{NODES, STORM_MS, Schedule, What};
use crate::trace::Log;
use crate::world::{START_MS, World};

/// After the last fault, the cluster must recover within this time.
const CALM_MS: u64 = 90_000;

const SCRUBS_MAX: usize = 20;
/// How often stores compact and check themselves.
const UPKEEP_MS: u64 = 700;

#[must_use]
pub fn run(schedule: &Schedule, log: Log) -> Outcome {
    let caught = std::panic::catch_unwind(|| {
        let mut world = World::new(schedule, log);
        world.prepare();
        world.simulate();
        world.outcome()
    });
    caught.unwrap_or_else(|panic| {
        let detail = panic
            .downcast_ref::<String>()
            .cloned()
            .or_else(|| panic.downcast_ref::<&str>().map(|&text| text.to_owned()))
            .unwrap_or_default();
        Outcome {
            violation: Some(Violation {
                invariant: "panic",
                detail,
            }),
            ..Outcome::default()
        }
    })
}

impl World {
    /// Starts the nodes, and schedules the steps.
    fn prepare(&mut self) {
        for node in 0..NODES {
            self.start(node);
        }
        for at in 0..self.schedule.steps.len() {
            let time = START_MS + self.schedule.steps[at].at_ms;
            self.at(time, Event::Step(at));
        }
        self.after(25, Event::Ticks);
        self.after(UPKEEP_MS, Event::Upkeep);
        self.after(25, Event::GroupTick);
        if self.schedule.character.tiering {
            self.begin_tiering();
        }
    }

    /// Handles the next event. Returns `false` if there is none up to `until`, or if an invariant
    /// is broken.
    fn step(&mut self, until: u64) -> bool {
        let Some(event) = self.next_event(until) else {
            return false;
        };
        if let Some(event) = self.unless_paused(event) {
            self.handle(event);
        }
        true
    }

    fn run(&mut self, until: u64) {
        while self.step(until) {}
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Deliver {
                to,
                from,
                call,
                request,
                tries,
            } => self.deliver(to, from, call, request, tries),
            Event::Answer { call, result } => self.answered(call, *result),
            Event::Process {
                node,
                incarnation,
                event,
            } => {
                if self.lives(node, incarnation) {
                    self.handle_in_process(node, event);
                }
            }
            Event::BeatHeard {
                node,
                incarnation,
                heartbeat,
                beat,
            } => self.beat_heard(node, incarnation, &heartbeat, beat),
            Event::Died { node, incarnation } => self.died(node, incarnation),
            Event::Ticks => self.tick_members(),
            Event::Upkeep => self.maintain_stores(),
            Event::GroupTick => self.group_tick(),
            Event::Commit { term, proposal } => self.commit(term, proposal),
            Event::Apply { server, generation } => self.group.apply(server, generation),
            Event::Elected { term } => self.elected(term),
            Event::MetaUp { server } => self.meta_up(server),
            Event::Restart { node, incarnation } => {
                if self.nodes[node].incarnation == incarnation && !self.nodes[node].is_up() {
                    self.start(node);
                }
            }
            Event::Client { client } => self.client(client),
            Event::ClientDeadline { client, attempt } => {
                let error = Error::from(ErrorCode::Timeout);
                self.client_answered(client, attempt, Err(error));
            }
            Event::Resend { client, attempt } => self.resend(client, attempt),
            Event::Namer { namer, attempt } => self.namer(namer, attempt),
            Event::NameAnswer {
                namer,
                attempt,
                outcome,
            } => self.name_answered(namer, attempt, *outcome),
            Event::Step(at) => self.take_step(at),
            Event::Undo(undo) => self.undo(undo),
        }
    }

    fn handle_in_process(&mut self, node: usize, event: ProcessEvent) {
        match event {
            ProcessEvent::Execute { chain, work } => {
                if let Some(input) = self.execute(node, chain, *work) {
                    self.in_chain(node, chain, |driver, seams, chain| driver.drive(seams, chain, input));
                }
            }
            ProcessEvent::Copy { chain, copy } => self.copy_on(node, chain, copy),
            ProcessEvent::List { chain, listing } => {
                self.in_chain(node, chain, |driver, seams, chain| driver.list(seams, chain, &listing));
            }
            ProcessEvent::Report { chain, report } => self.report_resynced(node, chain, report),
            ProcessEvent::Forget { chain } => {
                self.in_driver(node, |driver, seams| driver.forget(seams, chain));
            }
            ProcessEvent::Fetch(waiting) => self.fetch(node, *waiting),
            ProcessEvent::KeepShards => self.keep_shards(node),
            ProcessEvent::Beat => self.beat(node),
            ProcessEvent::UrgentBeat => self.send_beat(node),
            ProcessEvent::BeatAnswered(beat, answer) => self.beat_answered(node, beat, *answer),
            ProcessEvent::Table(table) => {
                self.nodes[node].fetching = false;
                self.in_driver(node, |driver, seams| driver.learn(seams, &table));
            }
        }
    }

    fn tick_members(&mut self) {
        for node in 0..self.nodes.len() {
            if self.nodes[node].paused_until_ms <= self.now {
                self.in_driver(node, |driver, seams| driver.tick(seams));
            }
        }
        self.after(TICK_MS, Event::Ticks);
    }

    fn maintain_stores(&mut self) {
        for node in &self.nodes {
            if let Some(store) = node.store()
                && node.paused_until_ms <= self.now
            {
                // An error shows in the store's `fault`, which heartbeats report.
                let _ = store.maintain(&|_| Some(std::time::Duration::ZERO));
            }
        }
        self.unpin();
        self.after(UPKEEP_MS, Event::Upkeep);
    }

    /// Frees the blocks of the snapshots that were gone at the last call.
    fn unpin(&mut self) {
        let list = std::mem::replace(&mut self.snapshots.settled, self.snapshots.list.clone());
        for node in self
            .nodes
            .iter()
            .filter(|node| node.paused_until_ms <= self.now && list.revision > 0)
        {
            // A run has fewer chunks than one batch.
            let _ = node.store().map(|store| store.unpin(&list, None));
        }
    }

    fn take_step(&mut self, at: usize) {
        match self.schedule.steps[at].what {
            What::Fault(fault) => self.strike(fault),
            What::Snapshot { removed } => self.snapshots.change(removed),
            What::Client { client, op } => {
                self.clients[client].queue.push_back(op);
                self.client(client);
            }
            What::File { file, deed } => self.begin_deed(file, deed),
            What::LoseShard { pick } => self.lose_shard(pick),
            What::Drain { node, ms } => self.drain(node, ms),
            What::Name { namer } => {
                self.namers[namer].wanted += 1;
                self.namer(namer, u64::MAX);
            }
        }
    }

    /// Returns what is still wrong after the end of all faults, if anything.
    fn is_well(&self) -> Option<String> {
        let Some(table) = self.group.routing() else {
            return Some("the metadata group has no leader".into());
        };
        if table.chains.is_empty() {
            return Some("there are no chains".into());
        }
        for chain in table.chains.values() {
            if !chain.members.iter().all(|member| member.state == MemberState::Serving) {
                return Some(format!("a chain is not whole: {chain:?}"));
            }
            for node in self.nodes.iter().filter(|node| chain.state_of(node.id).is_some()) {
                // A process that the group does not know yet has no chains.
                if node
                    .chain(chain.id)
                    .is_none_or(|member| member.epoch() != chain.epoch || !member.is_idle())
                {
                    return Some(format!(
                        "storage-{} has something pending in chain {}",
                        node.id, chain.id
                    ));
                }
            }
        }
        if let Some(client) = self.clients.iter().find(|client| !client.is_idle()) {
            return Some(format!("a client waits: {client:?}"));
        }
        if let Some(namer) = self.namers.iter().find(|namer| !namer.is_idle()) {
            return Some(format!("a mount waits: {namer:?}"));
        }
        self.unfinished_tiering()
    }

    /// Runs until all is well. Returns whether it is.
    fn recover(&mut self) -> bool {
        let deadline = self.now + CALM_MS;
        let mut what = None;
        while self.violation.is_none() && self.now < deadline {
            let until = self.now + 250;
            self.run(until);
            self.now = until;
            self.look_after();
            what = self.is_well();
            if what.is_none() {
                break;
            }
        }
        if let Some(what) = what {
            self.fail(
                "liveness",
                format!("{} s after the last fault: {what}", CALM_MS / 1_000),
            );
        }
        self.violation.is_none()
    }

    /// A scrub counts if no shard has moved meanwhile.
    fn scrub_and_judge(&mut self) {
        let epochs = |world: &Self| Vec::from_iter(world.group.decided().shard_chains().map(|it| it.epoch));
        for _ in 0..SCRUBS_MAX {
            let before = epochs(self);
            self.files.unscrubbed = (0..self.nodes.len()).collect();
            if !self.recover() {
                return;
            } else if epochs(self) == before {
                return self.judge_with_tiering();
            }
        }
        self.fail("liveness", "shards keep moving");
    }

    /// Runs the whole seed.
    fn simulate(&mut self) {
        // A standstill of all machines puts off the end of the faults.
        let storm_ends = |world: &Self| START_MS + STORM_MS + 1_000 + world.stood_still_ms;
        while self.now < storm_ends(self) && self.step(storm_ends(self)) {}
        self.heal();
        if !self.recover() {
            return;
        }
        if self.schedule.character.tiering {
            return self.scrub_and_judge();
        }
        // Every chunk is read once more.
        self.final_reads();
        let until = self.now + 3_000;
        self.run(until);
        self.now = self.now.max(until);
        // A late duplicate of an old request may just have arrived. The checks wait until every
        // member has handled it.
        for _ in 0..20 {
            if self.is_well().is_none() {
                break;
            }
            let until = self.now + 50;
            self.run(until);
            self.now = self.now.max(until);
        }
        self.unpin();
        self.judge_forgotten();
        if self.violation.is_none() {
            self.judge();
        }
    }

    fn outcome(&self) -> Outcome {
        Outcome {
            violation: self.violation.clone(),
            hash: self.trace.hash(),
            events: self.trace.count(),
            answers: self.watch.answers,
            simulated_ms: self.now,
            undecided: self.undecided,
            amnesties: self.watch.amnesty.len() as u64,
            fired: self.fired.clone(),
            log: self.trace.lines().map(str::to_owned).collect(),
        }
    }
}
