//! The network, the disks and the clients of one seed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use dfs_bft::answers::tally;
use dfs_bft::{Decision, Effect, Group, Head, Message, Now, Record, Replica, Resumed};
use dfs_common::wire::meta::MetaResponse;
use dfs_common::{MetaId, Timestamp};

use crate::judge::{Judge, Verdict};
use crate::lies::{Key, Lie};

const MEMBERS: [MetaId; 4] = [MetaId(1), MetaId(2), MetaId(3), MetaId(4)];
const HEALS_MS: u64 = 2_500;
/// By then every command is applied on every honest server.
const ENDS_MS: u64 = HEALS_MS + 20_000;
const TICK_MS: u64 = 10;

/// The one fault that the group has to tolerate, besides crashes and the network.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    LosesDisk,
    Twins,
    Lies(Lie),
}

enum Event {
    Tick,
    Deliver(usize, MetaId, Message),
    Submit,
    Read,
    Partition,
    Crash,
}

struct Node {
    id: MetaId,
    replica: Replica,
    journal: Vec<Record>,
    synced: usize,
    decisions: Vec<Arc<Decision>>,
    /// Commands that it has endorsed or applied since its start.
    known: BTreeSet<Bytes>,
}

impl Node {
    fn start(id: MetaId, now: Now, journal: Vec<Record>) -> Self {
        let base = Head {
            height: 0,
            primary: MEMBERS[0],
        };
        let mut resumed = Resumed {
            base,
            decisions: Vec::new(),
            steps: Vec::new(),
            silent_until: None,
        };
        for record in journal.iter().cloned() {
            match record {
                Record::Step(step) => resumed.steps.push(step),
                Record::SilentUntil(height) => resumed.silent_until = Some(height),
                Record::Decided(decision) => {
                    resumed.steps.clear();
                    resumed.decisions.push(decision);
                }
            }
        }
        let decisions = resumed.decisions.clone();
        let known = decisions
            .iter()
            .flat_map(|it| &it.block.entries)
            .map(|entry| entry.command.clone())
            .collect();
        let replica = Replica::new(
            Group {
                me: id,
                members: MEMBERS,
                keys: Arc::new(Key(id)),
            },
            now,
            resumed,
        );
        Self {
            id,
            replica,
            synced: journal.len(),
            journal,
            decisions,
            known,
        }
    }

    fn counter(&self) -> u64 {
        self.decisions.iter().map(|it| it.block.entries.len() as u64).sum()
    }
}

pub(crate) struct World {
    random: u64,
    now_ms: u64,
    events: BTreeMap<(u64, u64), Event>,
    count: u64,
    nodes: Vec<Node>,
    faulty: MetaId,
    fault: Fault,
    has_lost_disk: bool,
    /// Which side of the partition each node is on.
    sides: Vec<u64>,
    loss_percent: u64,
    delay_ms: u64,
    commands: Vec<Bytes>,
    judge: Judge,
}

impl World {
    pub(crate) fn new(seed: u64) -> Self {
        let mut this = Self {
            random: seed,
            now_ms: 0,
            events: BTreeMap::new(),
            count: 0,
            nodes: Vec::new(),
            faulty: MEMBERS[0],
            fault: Fault::Twins,
            has_lost_disk: false,
            sides: vec![0; 5],
            loss_percent: 0,
            delay_ms: 2,
            commands: Vec::new(),
            judge: Judge::default(),
        };
        // Half of the time the faulty server is the first primary.
        this.faulty = MEMBERS[this.below(6).saturating_sub(2) as usize];
        this.fault = match this.below(4) {
            0 => Fault::LosesDisk,
            1 => Fault::Twins,
            _ => Fault::Lies(Lie::ALL[this.below(Lie::ALL.len() as u64) as usize]),
        };
        let twin = (this.fault == Fault::Twins).then_some(this.faulty);
        for (at, id) in MEMBERS.into_iter().chain(twin).enumerate() {
            this.nodes.push(Node::start(id, this.now(at), Vec::new()));
        }
        this.after(0, Event::Tick);
        for _ in 0..16 {
            for event in [Event::Submit, Event::Read, Event::Read] {
                let at_ms = this.below(HEALS_MS);
                this.after(at_ms, event);
            }
        }
        for _ in 0..this.below(12) {
            let (event, at_ms) = (
                if this.below(2) == 0 {
                    Event::Partition
                } else {
                    Event::Crash
                },
                this.below(HEALS_MS),
            );
            this.after(at_ms, event);
        }
        this
    }

    /// SplitMix64.
    fn below(&mut self, bound: u64) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.random ^ self.random >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ mixed >> 31) % bound
    }

    fn now(&self, node: usize) -> Now {
        let clock = Timestamp::from_nanos((self.now_ms + 100 * node as u64).cast_signed() * 1_000_000);
        Now {
            ms: self.now_ms,
            clock,
            round_trip_ms: 0,
        }
    }

    fn after(&mut self, delay_ms: u64, event: Event) {
        self.count += 1;
        self.events.insert((self.now_ms + delay_ms, self.count), event);
    }

    fn is_honest(&self, id: MetaId) -> bool {
        id != self.faulty || self.fault == Fault::LosesDisk
    }

    pub(crate) fn run(mut self) -> Result<Judge, String> {
        while let Some(((at_ms, _), event)) = self.events.pop_first() {
            self.now_ms = at_ms;
            let mut honest = self.nodes.iter().filter(|node| self.is_honest(node.id));
            if at_ms > HEALS_MS && honest.all(|node| node.counter() == self.commands.len() as u64) {
                return Ok(self.judge);
            }
            if at_ms > ENDS_MS {
                break;
            }
            self.take(event)?;
        }
        // A founder that was cut off from the first blocks may not vote until there are two more.
        // Next to a server that is banned or has lost its disk, that is a second fault.
        let is_silent = |node: &Node| !node.replica.votes();
        let (faulty, others): (Vec<_>, Vec<_>) = self.nodes.iter().partition(|node| node.id == self.faulty);
        if others.into_iter().any(is_silent) && (self.judge.has_convicted || faulty.into_iter().any(is_silent)) {
            self.judge.had_two_faults = true;
            return Ok(self.judge);
        }
        let heads: Vec<_> = self
            .nodes
            .iter()
            .map(|node| (node.replica.head().height, node.counter()))
            .collect();
        Err(format!(
            "no progress after the network has healed: {heads:?} of {} commands",
            self.commands.len()
        ))
    }

    fn take(&mut self, event: Event) -> Verdict {
        match event {
            Event::Tick => {
                self.after(TICK_MS, Event::Tick);
                (0..self.nodes.len()).try_for_each(|at| self.tick(at))?;
            }
            Event::Deliver(at, from, message) => {
                let now = self.now(at);
                self.nodes[at].replica.receive(now, from, message);
                self.advance(at)?;
                // A crash in the middle of a height finds more than one at a random time.
                if self.now_ms < HEALS_MS && self.below(300) == 0 {
                    self.crash(at);
                }
            }
            Event::Submit => self.commands.push(format!("command {}", self.commands.len()).into()),
            Event::Read => self.read()?,
            Event::Partition => {
                let parts = 1 + self.below(2);
                self.sides = (0..5).map(|_| self.below(parts)).collect();
                (self.loss_percent, self.delay_ms) = (self.below(3) * 15, [2, 20, 200][self.below(3) as usize]);
            }
            Event::Crash => {
                let at = self.below(4) as usize;
                self.crash(at);
            }
        }
        Ok(())
    }

    fn tick(&mut self, at: usize) -> Verdict {
        let (now, id) = (self.now(at), self.nodes[at].id);
        let (is_honest, node) = (self.is_honest(id), &mut self.nodes[at]);
        // As the shell does. A server that has just started takes no requests.
        node.replica.want(node.replica.silent_until().unwrap_or(0).max(3));
        if node.replica.votes() && node.replica.head().height >= 3 {
            for command in self
                .commands
                .iter()
                .filter(|&command| node.known.insert(command.clone()))
            {
                if is_honest {
                    self.judge.endorsed(id, command);
                }
                node.replica.endorse(now, command.clone());
            }
        }
        self.advance(at)
    }

    /// The faulty server sides with whichever honest one lags most. Each answer may be lost.
    fn read(&mut self) -> Verdict {
        let stalest = self.nodes.iter().map(Node::counter).min().unwrap_or(0);
        let mut answers = Vec::new();
        for at in 0..4 {
            let value = if self.is_honest(self.nodes[at].id) {
                self.nodes[at].counter()
            } else {
                stalest
            };
            answers
                .extend((self.below(4) > 0 && self.nodes[at].replica.votes()).then_some(MetaResponse::Allowed(value)));
        }
        match tally(&answers.iter().collect::<Vec<_>>()).map(|verdict| verdict.response) {
            Some(MetaResponse::Allowed(value)) => self.judge.read(value, self.judge.acknowledged),
            _ => Ok(()),
        }
    }

    fn crash(&mut self, at: usize) {
        let (id, synced, written) = (self.nodes[at].id, self.nodes[at].synced, self.nodes[at].journal.len());
        let mut kept = synced + self.below((written - synced + 1) as u64) as usize;
        let is_founded = self.nodes.iter().all(|node| node.replica.head().height >= 3);
        if self.fault == Fault::LosesDisk && id == self.faulty && is_founded && !self.has_lost_disk {
            (kept, self.has_lost_disk) = (0, true);
        }
        // What it has answered it has again before it answers more: see `Standing` in the shell.
        let answered = self.nodes[at]
            .journal
            .iter()
            .rposition(|record| matches!(record, Record::Decided(_)));
        let kept = if kept == 0 && self.has_lost_disk {
            0
        } else {
            kept.max(answered.map_or(0, |last| last + 1))
        };
        self.nodes[at] = Node::start(id, self.now(at), self.nodes[at].journal[..kept].to_vec());
    }

    fn advance(&mut self, at: usize) -> Verdict {
        let (now, id) = (self.now(at), self.nodes[at].id);
        let is_honest = self.is_honest(id);
        let effects = self.nodes[at].replica.advance(now);
        let node = &mut self.nodes[at];
        let mut sent = Vec::new();
        for effect in effects {
            match effect {
                Effect::Record(record) => {
                    if let Record::Decided(decision) = &record {
                        if is_honest {
                            self.judge.decided(&decision.block, now.ms)?;
                        }
                        node.known
                            .extend(decision.block.entries.iter().map(|entry| entry.command.clone()));
                        node.decisions.push(Arc::clone(decision));
                    }
                    node.journal.push(record);
                }
                Effect::Send(to, message) => sent.push((to, message)),
                Effect::CatchUp(to, from) => {
                    let decisions = node.decisions.iter().skip(from as usize - 1).take(4).cloned();
                    sent.extend(
                        decisions
                            .map(Message::Decided)
                            .chain([node.replica.status()])
                            .map(|it| (Some(to), it)),
                    );
                }
                Effect::Convict(evidence) if evidence.server() == self.faulty && self.fault != Fault::LosesDisk => {
                    self.judge.has_convicted = true;
                }
                Effect::Convict(evidence) if is_honest => {
                    return Err(format!("honest meta-{} is convicted", evidence.server()));
                }
                Effect::Convict(_) => {}
            }
        }
        if sent.iter().any(|(_, message)| message.binds()) {
            node.synced = node.journal.len();
        }
        // What one step sends to one server travels together, unless it is lost.
        let delays: Vec<u64> = (0..5)
            .map(|_| self.below(if self.now_ms < HEALS_MS { self.delay_ms } else { 3 }))
            .collect();
        for (to, message) in sent {
            if is_honest {
                self.judge.sent(id, &message)?;
            }
            self.send(at, to, &message, &delays);
        }
        Ok(())
    }

    fn send(&mut self, from: usize, to: Option<MetaId>, message: &Message, delays: &[u64]) {
        let id = self.nodes[from].id;
        for (at, &delay_ms) in delays.iter().enumerate().take(self.nodes.len()) {
            let other = self.nodes[at].id;
            let is_lost =
                self.now_ms < HEALS_MS && (self.sides[at] != self.sides[from] || self.below(100) < self.loss_percent);
            if other == id || to.is_some_and(|to| to != other) || is_lost {
                continue;
            }
            let message = match self.fault {
                Fault::Lies(lie) if id == self.faulty => {
                    let earlier = self.nodes[from]
                        .decisions
                        .iter()
                        .rev()
                        .find_map(|it| it.block.entries.last());
                    lie.tell(message.clone(), (id, other), earlier)
                }
                _ => message.clone(),
            };
            self.after(1 + delay_ms, Event::Deliver(at, id, message));
        }
    }
}
