//! The world of one seed: virtual time, one queue of events, and the state of all participants.
//!
//! What happens in it is in files by subject, which depend on this one: `process`, `seams`,
//! `store_work`, `copying`, `beats` and `delivery` for storage nodes, `decisions` and `leader` for
//! the metadata group, `clients`, `answers` and `names` for mounts, `faults`, and the checks in
//! `invariants`. `run` calls them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::Pin;
use std::rc::Rc;

use dfs_common::{ChunkId, CutEpoch};

use crate::client::Client;
use crate::event::{Event, ProcessEvent};
use crate::files::Files;
use crate::group::Group;
use crate::messages::Call;
use crate::namer::Namer;
use crate::network::SimNetwork;
use crate::node::Node;
use crate::outcome::Violation;
use crate::random::Random;
use crate::schedule::{CHUNKS, CLIENTS, DOOMED, Kind, NAMERS, Schedule};
use crate::snapshots::Snapshots;
use crate::trace::{Log, Trace};
use crate::watch::Watch;

/// The time at which a run starts.
pub(crate) const START_MS: u64 = 1_000;

pub(crate) type Job = Box<dyn FnOnce(&mut World)>;

/// See `tasks`.
pub(crate) struct Task {
    pub(crate) place: usize,
    pub(crate) work: Pin<Box<dyn Future<Output = ()>>>,
    pub(crate) jobs: Rc<RefCell<VecDeque<Job>>>,
}

pub(crate) struct World {
    pub(crate) schedule: Schedule,
    pub(crate) random: Random,
    pub(crate) now: u64,
    /// Rises with every event; the clock of the histories.
    pub(crate) tick: u64,
    order: u64,
    events: BTreeMap<(u64, u64), Event>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) group: Group,
    pub(crate) clients: Vec<Client>,
    pub(crate) namers: Vec<Namer>,
    pub(crate) network: SimNetwork,
    pub(crate) calls: BTreeMap<u64, Call>,
    pub(crate) tasks: BTreeMap<u64, Task>,
    /// The decided commands of tasks, by their calls.
    pub(crate) outcomes: BTreeMap<u64, dfs_namespace::command::Outcome>,
    pub(crate) files: Files,
    next_id: u64,
    pub(crate) calm: bool,
    pub(crate) fired: BTreeMap<Kind, u64>,
    pub(crate) stood_still_ms: u64,
    pub(crate) watch: Watch,
    /// The truncation epoch of each chunk's file, as in its row in the metadata group.
    pub(crate) rows: Vec<CutEpoch>,
    /// Chunks whose tombstone some member has forgotten.
    pub(crate) forgotten: BTreeSet<ChunkId>,
    pub(crate) undecided: u64,
    pub(crate) snapshots: Snapshots,
    pub(crate) trace: Trace,
    pub(crate) violation: Option<Violation>,
}

impl std::fmt::Debug for World {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("World").field("now", &self.now).finish_non_exhaustive()
    }
}

impl World {
    pub(crate) fn new(schedule: &Schedule, log: Log) -> Self {
        Self {
            random: Random::new(schedule.seed),
            now: START_MS,
            tick: 0,
            order: 0,
            events: BTreeMap::new(),
            nodes: (0..schedule.character.nodes()).map(Node::new).collect(),
            group: Group::new(START_MS, schedule.character),
            clients: (0..CLIENTS).map(|at| Client::new(at as u64 + 1)).collect(),
            namers: (0..NAMERS).map(Namer::new).collect(),
            network: SimNetwork::default(),
            calls: BTreeMap::new(),
            tasks: BTreeMap::new(),
            outcomes: BTreeMap::new(),
            files: Files::default(),
            next_id: 1,
            calm: false,
            fired: BTreeMap::new(),
            stood_still_ms: 0,
            watch: Watch::default(),
            rows: vec![CutEpoch::NONE; (CHUNKS + DOOMED) as usize],
            forgotten: BTreeSet::new(),
            undecided: 0,
            snapshots: Snapshots::default(),
            trace: Trace::new(log),
            violation: None,
            schedule: schedule.clone(),
        }
    }

    pub(crate) fn at(&mut self, time: u64, event: Event) {
        self.order += 1;
        self.events.insert((time.max(self.now), self.order), event);
    }

    pub(crate) fn after(&mut self, ms: u64, event: Event) {
        self.at(self.now + ms, event);
    }

    pub(crate) const fn id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    pub(crate) fn fired(&mut self, kind: Kind) {
        *self.fired.entry(kind).or_default() += 1;
    }

    pub(crate) fn fail(&mut self, invariant: &'static str, detail: impl Into<String>) {
        if self.violation.is_none() {
            let detail = detail.into();
            self.trace
                .say(format!("{:>8} ms  VIOLATION of {invariant}: {detail}", self.now));
            self.violation = Some(Violation { invariant, detail });
        }
    }

    pub(crate) fn note(&mut self, place: usize, kind: &'static str, a: u64, b: u64) {
        self.trace.note(self.now, place as u64, kind, a, b);
    }

    /// Schedules something that the node's present process does.
    pub(crate) fn after_in_process(&mut self, node: usize, ms: u64, event: ProcessEvent) {
        let incarnation = self.nodes[node].incarnation;
        self.after(
            ms,
            Event::Process {
                node,
                incarnation,
                event,
            },
        );
    }

    pub(crate) fn lives(&self, node: usize, incarnation: u64) -> bool {
        let state = &self.nodes[node];
        state.is_up() && state.incarnation == incarnation
    }

    /// The node that has to handle this event, if the event waits while that node pauses.
    fn happens_on(&self, event: &Event) -> Option<usize> {
        match *event {
            Event::Answer { call, .. } => self.calls.get(&call).and_then(Call::node),
            Event::Deliver { to, .. } => Some(to),
            Event::Process { node, .. } => Some(node),
            _ => None,
        }
    }

    /// Ends a machine's standstill early: what waits for it happens now.
    pub(crate) fn wake(&mut self, node: usize) {
        let until = self.nodes[node].paused_until_ms;
        if until <= self.now {
            return;
        }
        self.nodes[node].paused_until_ms = self.now;
        let waiting = self.events.range((until, 0)..=(until, u64::MAX));
        let waiting = waiting.filter(|(_, event)| self.happens_on(event) == Some(node));
        let waiting: Vec<_> = waiting.map(|(&key, _)| key).collect();
        for key in waiting {
            if let Some(event) = self.events.remove(&key) {
                self.at(self.now, event);
            }
        }
    }

    /// Removes the next event and advances the time to it. `None` if there is none up to `until`,
    /// or if an invariant is broken.
    pub(crate) fn next_event(&mut self, until: u64) -> Option<Event> {
        if self.violation.is_some() {
            return None;
        }
        let next = self.events.first_entry().filter(|next| next.key().0 <= until)?;
        self.now = next.key().0;
        self.tick += 1;
        Some(next.remove())
    }

    /// Returns the event if it can happen now. An event on a node that pauses is put off until the
    /// pause ends.
    pub(crate) fn unless_paused(&mut self, event: Event) -> Option<Event> {
        if let Some(node) = self.happens_on(&event)
            && self.nodes[node].paused_until_ms > self.now
        {
            let until = self.nodes[node].paused_until_ms;
            self.at(until, event);
            return None;
        }
        Some(event)
    }

    /// Lets time pass in which no machine runs: every clock advances, and what was in flight
    /// arrives later.
    pub(crate) fn stand_still(&mut self, ms: u64) {
        let events = std::mem::take(&mut self.events);
        for ((time, order), event) in events {
            self.events.insert((time + ms, order), event);
        }
        self.group.stood_still(ms);
        self.now += ms;
    }

    pub(crate) fn hears(&self, from: usize, to: usize) -> bool {
        self.network.hears(from, to, self.now)
    }
}
