//! Runs one seed: carries messages and requests, injects the faults, and plays the faulty server.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dfs_bft::{Effect, Message, Now, Record};
use dfs_common::wire::meta::{MetaRequest, MetaResponse, UpdateId};
use dfs_common::{MetaId, NodeName, Role, SessionId, Timestamp, codec};
use dfs_net::quorum::Reserve;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use crate::callers::Caller;
use crate::judge::Judge;
use crate::lies::Lie;
use crate::network::{CALLERS, Dice, HEALS_MS, Host, Network};
use crate::server::{Life, MEMBERS, Server, Wish};

/// By then every mount has finished, and every storage node has a lease.
const ENDS_MS: u64 = HEALS_MS + 20_000;
const TICK_MS: u64 = 10;
const LOOK_MS: u64 = 50;
/// A connection that carries nothing for this long is broken.
const BROKEN_MS: u64 = 700;

/// The one fault that the group has to tolerate, besides crashes and the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    LosesDisk,
    Twins,
    /// It also endorses what anybody endorses, grants every lease, wants all sessions ended, and
    /// answers reads like the server that lags most.
    Lies(Lie),
}

pub(crate) struct Request {
    pub(crate) from: (Host, NodeName),
    pub(crate) to: MetaId,
    pub(crate) what: (MetaRequest, Option<UpdateId>),
    pub(crate) time: Duration,
    pub(crate) reply: oneshot::Sender<MetaResponse>,
}

pub(crate) enum Event {
    Tick,
    Partition,
    Crash,
    Wish(Life, Wish),
    Deliver(usize, MetaId, Message),
    Call(Box<Request>),
    Serve(usize, Box<Request>),
    Answer(usize, Host, oneshot::Sender<MetaResponse>, Box<MetaResponse>),
    /// `None`: the caller finds its connection broken.
    Return(oneshot::Sender<MetaResponse>, Option<Box<MetaResponse>>),
}

struct World {
    network: Network,
    started: Instant,
    now_ms: u64,
    events: BTreeMap<(u64, u64), Event>,
    count: u64,
    inbox: mpsc::UnboundedSender<Event>,
    servers: Vec<Server>,
    mounts: Vec<JoinHandle<()>>,
    faulty: MetaId,
    fault: Fault,
    has_lost_disk: bool,
    /// One in so many messages is the last that its receiver gets.
    crash_odds: u64,
    judge: Arc<Mutex<Judge>>,
}

pub(crate) fn run(seed: u64) -> Result<Judge, String> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
    builder
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap()
        .block_on(async {
            let (inbox, arrivals) = mpsc::unbounded_channel();
            let mut world = World::new(seed, inbox);
            world.run(arrivals).await;
            let mut judge = std::mem::take(&mut *world.judge.lock());
            match judge.violation.take() {
                Some(violation) => Err(format!(
                    "{:?} of meta-{}, {} ms: {violation}",
                    world.fault, world.faulty, world.now_ms
                )),
                None => Ok(judge),
            }
        })
}

impl World {
    fn new(seed: u64, inbox: mpsc::UnboundedSender<Event>) -> Self {
        let mut dice = Dice(seed);
        let lie = Fault::Lies(dice.pick(&Lie::ALL));
        let mut this = Self {
            // Half of the time the faulty server is the first primary.
            faulty: MetaId(dice.pick(&[1, 1, 1, 2, 3, 4])),
            fault: dice.pick(&[Fault::LosesDisk, Fault::Twins, lie, lie]),
            crash_odds: dice.pick(&[1_000, 3_000, u64::MAX]),
            network: Network::new(dice),
            started: Instant::now(),
            now_ms: 0,
            events: BTreeMap::new(),
            count: 0,
            inbox,
            servers: Vec::new(),
            mounts: Vec::new(),
            has_lost_disk: false,
            judge: Arc::default(),
        };
        let twin = (this.fault == Fault::Twins).then_some(this.faulty);
        for (at, id) in MEMBERS.into_iter().chain(twin).enumerate() {
            this.servers
                .push(Server::start(id, (at, 0), this.now(at), Vec::new(), &this.inbox));
        }
        for at in 0..CALLERS {
            let role = if at % 2 == 0 { Role::Client } else { Role::Storage };
            let caller = Caller {
                at,
                name: NodeName::new(role, at as u64 / 2 + 1),
                dice: Dice(this.below(u64::MAX)),
                reserve: Reserve::new(this.below(4) as usize),
                started: this.started,
                world: this.inbox.clone(),
                judge: Arc::clone(&this.judge),
            };
            if role == Role::Client {
                this.mounts.push(tokio::spawn(caller.mount()));
            } else {
                tokio::spawn(caller.storage_node());
            }
        }
        this.after(0, Event::Tick);
        for _ in 0..this.below(12) {
            let event = if this.below(3) > 0 {
                Event::Partition
            } else {
                Event::Crash
            };
            let at_ms = this.below(HEALS_MS);
            this.after(at_ms, event);
        }
        this
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.network.dice.below(bound)
    }

    fn now(&self, server: usize) -> Now {
        let clock = Timestamp::from_nanos((self.now_ms + 100 * server as u64).cast_signed() * 1_000_000);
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

    fn liar(&self) -> Option<(usize, Lie)> {
        let Fault::Lies(lie) = self.fault else { return None };
        Some((self.faulty.0 as usize - 1, lie))
    }

    /// Whether this server hears of no command, and makes empty blocks all the time.
    fn censors(&self, at: usize) -> bool {
        self.liar() == Some((at, Lie::Censor)) && self.servers[at].member.replica.head().primary == self.faulty
    }

    fn honest(&self) -> impl Iterator<Item = &Server> {
        self.servers.iter().filter(|server| self.is_honest(server.id))
    }

    async fn run(&mut self, mut arrivals: mpsc::UnboundedReceiver<Event>) {
        while self.judge.lock().violation.is_none() {
            let due_ms = self.events.keys().next().unwrap().0;
            let due = self.started + Duration::from_millis(due_ms);
            let arrived = if due_ms > self.now_ms {
                timeout_at(due, arrivals.recv()).await.ok().flatten()
            } else {
                None
            };
            self.now_ms = self.started.elapsed().as_millis() as u64;
            let event = arrived.unwrap_or_else(|| self.events.pop_first().unwrap().1);
            if matches!(event, Event::Tick) && self.now_ms > HEALS_MS && self.is_over() {
                return;
            }
            self.take(event);
        }
    }

    fn is_over(&self) -> bool {
        let mut judge = self.judge.lock();
        let leased = judge
            .leases
            .values()
            .filter(|&&until_ms| until_ms > self.now_ms)
            .count();
        let working = self.mounts.iter().filter(|mount| !mount.is_finished()).count();
        let is_level = |server: &Server| server.height() == judge.heights() as u64 && server.member.term().is_some();
        if working == 0 && leased == CALLERS / 2 && self.honest().all(is_level) {
            let states: Vec<_> = self.honest().map(Server::digest_of_state).collect();
            judge.check(states.iter().all(|state| *state == states[0]), || {
                "the states differ".to_owned()
            });
            return true;
        }
        if self.now_ms < ENDS_MS {
            return false;
        }
        // A founder that was cut off from the first blocks may not vote until there are two more.
        // Next to a server that is banned or has lost its disk, that is a second fault.
        let is_silent = |server: &Server| !server.member.replica.votes();
        let (faulty, others): (Vec<_>, Vec<_>) = self.servers.iter().partition(|server| server.id == self.faulty);
        let had_two_faults =
            others.into_iter().any(is_silent) && (judge.has_convicted || faulty.into_iter().any(is_silent));
        judge.had_two_faults = had_two_faults;
        let heads: Vec<_> = self
            .servers
            .iter()
            .map(|server| (server.height(), server.member.term()))
            .collect();
        judge.check(had_two_faults, || {
            format!("no progress: {working} mounts wait, {leased} nodes have leases, {heads:?}")
        });
        true
    }

    fn take(&mut self, event: Event) {
        match event {
            Event::Tick => self.tick(),
            Event::Partition => self.network.change(),
            Event::Crash => {
                let at = self.below(4) as usize;
                self.crash(at);
            }
            Event::Deliver(at, _, Message::Endorse(..)) if self.censors(at) => {}
            Event::Wish(life, wish) if self.servers[life.0].life == life => self.grant(life.0, wish),
            Event::Wish(..) | Event::Return(_, None) => {}
            Event::Deliver(at, from, message) => {
                let now = self.now(at);
                self.servers[at].member.replica.receive(now, from, message);
                self.advance(at);
                // A crash in the middle of a height finds more than one at a random time.
                if self.now_ms < HEALS_MS && self.below(self.crash_odds) == 0 {
                    self.crash(at);
                }
            }
            Event::Call(request) => self.call(request),
            Event::Serve(at, request) => self.serve(at, *request),
            Event::Answer(at, to, reply, response) => {
                let arrives = self.network.carries(self.now_ms, to, at);
                let delay_ms = if arrives {
                    self.network.delay_ms(self.now_ms)
                } else {
                    self.below(BROKEN_MS)
                };
                self.after(delay_ms, Event::Return(reply, arrives.then_some(response)));
            }
            Event::Return(reply, Some(response)) => drop(reply.send(*response)),
        }
    }

    fn tick(&mut self) {
        self.after(TICK_MS, Event::Tick);
        let looks = self.now_ms.is_multiple_of(LOOK_MS);
        for at in 0..self.servers.len() {
            if self.censors(at) {
                let next = self.servers[at].height() + 1;
                self.servers[at].member.replica.want(next);
            }
            if looks {
                let now = self.now(at);
                self.servers[at].look(now);
            }
            if looks || self.servers[at].member.replica.is_busy() {
                self.advance(at);
            }
        }
        if let Some((liar, _)) = self.liar().filter(|_| self.now_ms.is_multiple_of(1_000)) {
            let expire = Arc::new(MetaRequest::Chore(
                codec::encode(&(0_u32, vec![SessionId(1), SessionId(2)])).unwrap(),
            ));
            for server in MEMBERS {
                self.grant(liar, Wish::Tell(server, Arc::clone(&expire)));
            }
        }
    }

    fn grant(&mut self, at: usize, wish: Wish) {
        let (now, id) = (self.now(at), self.servers[at].id);
        match wish {
            Wish::Endorse(command, reply, patience) => {
                if self.is_honest(id) {
                    self.judge.lock().endorsed(id, &command);
                }
                if let Some((liar, _)) = self.liar().filter(|&(liar, _)| liar != at) {
                    self.servers[liar].member.replica.endorse(now, command.clone());
                    self.servers[liar].member.replica.withdraw(dfs_bft::Hash::of(&command));
                    self.advance(liar);
                }
                self.servers[at]
                    .member
                    .endorse(now, command, reply, patience.as_millis() as u64);
            }
            Wish::Settle(reply) => drop(reply.send(self.servers[at].member.settle(now))),
            Wish::Tell(to, request) => self.call(Box::new(Request {
                from: (Host::Server(at), id.into()),
                to,
                what: (MetaRequest::clone(&request), None),
                time: Duration::from_secs(1),
                reply: oneshot::channel().0,
            })),
        }
        self.advance(at);
    }

    fn call(&mut self, request: Box<Request>) {
        let is_for_twin = self.fault == Fault::Twins && request.to == self.faulty && self.below(2) == 0;
        let at = if is_for_twin {
            MEMBERS.len()
        } else {
            request.to.0 as usize - 1
        };
        if self.network.carries(self.now_ms, request.from.0, at) {
            let delay_ms = self.network.delay_ms(self.now_ms);
            self.after(delay_ms, Event::Serve(at, request));
        } else {
            let delay_ms = self.below(BROKEN_MS);
            self.after(delay_ms, Event::Return(request.reply, None));
        }
    }

    fn serve(
        &mut self,
        at: usize,
        Request {
            from,
            what,
            time,
            reply,
            ..
        }: Request,
    ) {
        let lies = self.liar().is_some_and(|(liar, _)| liar == at);
        let stalest = self
            .honest()
            .filter(|it| it.member.term().is_some())
            .min_by_key(|it| it.height());
        let stalest = stalest.filter(|_| lies && matches!(what.0, MetaRequest::Read { .. }));
        let (answer, inbox) = (
            stalest.unwrap_or(&self.servers[at]).service.answer(from.1, what, time),
            self.inbox.clone(),
        );
        self.servers[at].requests.spawn(async move {
            let Ok(mut response) = tokio::time::timeout(time, answer).await else {
                return;
            };
            if let MetaResponse::Heartbeat(answer) = &mut response {
                answer.lease |= lies;
            }
            let _ = inbox.send(Event::Answer(at, from.0, reply, Box::new(response)));
        });
    }

    fn crash(&mut self, at: usize) {
        let Server { id, life, synced, .. } = self.servers[at];
        let mut journal = std::mem::take(&mut self.servers[at].journal);
        journal.truncate(synced + self.below((journal.len() - synced + 1) as u64) as usize);
        let is_founded = self.servers.iter().all(|server| server.height() >= 3);
        if self.fault == Fault::LosesDisk && id == self.faulty && is_founded && !self.has_lost_disk {
            (journal, self.has_lost_disk) = (Vec::new(), true);
        }
        self.servers[at] = Server::start(id, (at, life.1 + 1), self.now(at), journal, &self.inbox);
    }

    fn advance(&mut self, at: usize) {
        let (now, id) = (self.now(at), self.servers[at].id);
        let (is_honest, is_guilty) = (
            self.is_honest(id),
            (self.fault != Fault::LosesDisk).then_some(self.faulty),
        );
        let (server, mut sent) = (&mut self.servers[at], Vec::new());
        let mut judge = self.judge.lock();
        for effect in server.member.replica.advance(now) {
            match effect {
                Effect::Record(record) => {
                    if let Record::Decided(decision) = &record {
                        let is_new = is_honest && judge.decided(&decision.block, now.ms);
                        let applied = server.apply(now, &decision.block);
                        judge.check(applied.is_ok() || !is_honest, || format!("{applied:?}"));
                        if is_new {
                            judge.routed(&server.service.routing(), now.ms);
                        }
                        server.decisions.push(Arc::clone(decision));
                    }
                    server.journal.push(record);
                }
                Effect::Send(to, message) => sent.push((to, message)),
                Effect::CatchUp(to, from) => {
                    let decisions = server.decisions.iter().skip(from as usize - 1).take(8).cloned();
                    let messages = decisions.map(Message::Decided).chain([server.member.replica.status()]);
                    sent.extend(messages.map(|it| (Some(to), it)));
                }
                Effect::Convict(evidence) => {
                    let convict = evidence.server();
                    judge.has_convicted = true;
                    judge.check(Some(convict) == is_guilty || !is_honest, || {
                        format!("honest meta-{convict} is convicted")
                    });
                    server.shell.convict(&evidence);
                }
            }
        }
        server.publish();
        if sent.iter().any(|(_, message)| message.binds()) {
            server.synced = server.journal.len();
        }
        for (_, message) in sent.iter().filter(|_| is_honest) {
            judge.sent(id, message);
        }
        drop(judge);
        self.send(at, &sent);
    }

    /// What one step sends to one server travels together, unless it is lost.
    fn send(&mut self, from: usize, messages: &[(Option<MetaId>, Message)]) {
        let (id, lie) = (self.servers[from].id, self.liar().filter(|&(liar, _)| liar == from));
        for at in (0..self.servers.len()).filter(|_| !messages.is_empty()) {
            let (other, delay_ms) = (self.servers[at].id, self.network.delay_ms(self.now_ms));
            for (to, message) in messages {
                if other == id
                    || to.is_some_and(|to| to != other)
                    || !self.network.carries(self.now_ms, Host::Server(from), at)
                {
                    continue;
                }
                let mut message = message.clone();
                if let Some((_, lie)) = lie {
                    let earlier = self.servers[from]
                        .decisions
                        .iter()
                        .rev()
                        .take(4)
                        .find_map(|it| it.block.entries.last());
                    message = lie.tell(message, (id, other), earlier);
                }
                self.after(delay_ms, Event::Deliver(at, id, message));
            }
        }
    }
}
