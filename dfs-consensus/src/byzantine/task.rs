//! The one task that owns the replica, its journal and the applying of blocks.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_bft::{Block, Effect, Group, Head, Member, Now, Record, Replica, SavedState};
use dfs_common::wire::byzantine::QUORUM;
use dfs_net::{BootInstant, CancellationToken, wall_clock};
use dfs_tasks::inline::blocking;
use tokio::sync::{mpsc, watch};

use super::event::{Event, Reply};
use super::greetings::{Greetings, Progress};
use super::journal::{self, Journal};
use super::keyring::Keyring;
use super::links::Links;
use super::transfer::Transfer;
use crate::clocks::Reading;
use crate::engine::Leadership;
use crate::error::ConsensusError;
use crate::options::RaftOptions;

const BUSY_TICK: Duration = Duration::from_millis(5);
const IDLE_TICK: Duration = Duration::from_millis(100);
/// Between two looks at bans, distances and the other servers.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// This server alone may miss the primary, and must not keep the group busy.
const WISH_EVERY: Duration = Duration::from_secs(1);
/// Events between two writes to the journal.
const EVENTS_TOGETHER: usize = 256;
/// Heights between two snapshots, unless fewer are configured.
const SNAPSHOT_EVERY: u64 = 50_000;
/// A larger block is applied on a thread that may block.
const INLINE_BYTES: usize = 4 << 10;

pub(super) struct Task {
    options: Arc<RaftOptions>,
    keyring: Arc<Keyring>,
    greetings: Arc<Greetings>,
    transfer: Arc<Transfer>,
    group: Group,
    member: Member<Reply>,
    journal: Journal,
    links: Links,
    leadership: watch::Sender<Leadership>,
    progress: watch::Sender<Progress>,
    started: Instant,
    looked: Instant,
    wished: Instant,
    round_trip: Duration,
}

fn now(options: &RaftOptions, started: Instant, round_trip: Duration) -> Now {
    let own = Reading {
        wall: wall_clock(),
        at: BootInstant::now(),
    };
    Now {
        ms: started.elapsed().as_millis() as u64,
        clock: options.clocks.lock().time(own, None),
        round_trip_ms: round_trip.as_millis() as u64,
    }
}

impl Task {
    pub(super) fn new(
        (options, keyring, greetings, transfer): (Arc<RaftOptions>, Arc<Keyring>, Arc<Greetings>, Arc<Transfer>),
        (group, resumed): (Group, SavedState),
        (journal, links): (Journal, Links),
        (leadership, progress): (watch::Sender<Leadership>, watch::Sender<Progress>),
    ) -> Self {
        let (started, round_trip) = (Instant::now(), Duration::ZERO);
        let replica = Replica::new(group.clone(), now(&options, started, round_trip), resumed);

        let mut this = Self {
            options,
            keyring,
            greetings,
            transfer,
            group,
            member: Member::new(replica),
            journal,
            links,
            leadership,
            progress,
            started,
            looked: started,
            wished: started,
            round_trip,
        };
        this.publish();
        this
    }

    fn now(&self) -> Now {
        now(&self.options, self.started, self.round_trip)
    }

    pub(super) async fn run(mut self, mut events: mpsc::Receiver<Event>, stop: CancellationToken) {
        if let Some(Err(error)) = stop.run_until_cancelled(self.work(&mut events)).await {
            tracing::error!(%error, "consensus stopped on this server");
            self.progress
                .send_modify(|progress| progress.stopped = Some(error.to_string()));
        }
        self.leadership.send_replace(Leadership::default());
        let log = self.journal.log.clone();
        drop(self);
        let _ = dfs_tasks::spawn_blocking(move || log.close()).await;
    }

    async fn work(&mut self, events: &mut mpsc::Receiver<Event>) -> Result<(), ConsensusError> {
        let mut batch = Vec::new();
        loop {
            let tick = if self.member.replica.is_busy() {
                BUSY_TICK
            } else {
                IDLE_TICK
            };
            let _ = tokio::time::timeout(tick, events.recv_many(&mut batch, EVENTS_TOGETHER)).await;
            // A command that is decided in this batch must find its caller waiting.
            batch.sort_by_key(|event| matches!(event, Event::Messages(..)));
            for event in batch.drain(..) {
                self.take(event).await?;
            }
            if self.looked.elapsed() >= LOOK_EVERY {
                self.look();
            }
            let effects = self.member.replica.advance(self.now());
            self.carry_out(effects).await?;
            self.publish();
        }
    }

    async fn take(&mut self, event: Event) -> Result<(), ConsensusError> {
        let now = self.now();
        match event {
            Event::Messages(from, messages, _place) => {
                for message in messages {
                    self.member.replica.receive(now, from, message);
                }
            }
            Event::Endorse(command, reply, patience) => {
                self.member.endorse(now, command, reply, patience.as_millis() as u64);
            }
            Event::Settle(reply) => {
                let _ = reply.send(self.member.settle(now));
            }
            Event::Install(head, path, _reply) if head.height > self.member.replica.head().height => {
                self.install(head, path).await?;
            }
            Event::Install(..) => {}
        }
        Ok(())
    }

    fn look(&mut self) {
        (self.looked, self.round_trip) = (Instant::now(), self.greetings.round_trip());
        self.member.replica.set_banned(self.keyring.banned());
        self.member.sweep(self.now());

        // An idle group replaces its primary too, so that the next command need not wait for that.
        let head = self.member.replica.head();
        let answering = self
            .group
            .members
            .iter()
            .filter(|&&server| self.greetings.answers(server))
            .count();
        let has_primary = answering >= QUORUM && self.greetings.answers(head.primary);
        if answering >= QUORUM && !has_primary && self.wished.elapsed() >= WISH_EVERY {
            self.wished = Instant::now();
            self.member.replica.want(head.height + 1);
        }
        let leader = (answering >= QUORUM).then_some(head.primary);
        if self
            .leadership
            .send_if_modified(|known| std::mem::replace(&mut known.leader, leader) != leader)
        {
            tracing::info!(primary = leader.map(|it| it.0), "the primary has changed");
        }

        if let Some(offer) = self.transfer.offer().filter(|_| self.member.replica.votes()) {
            self.journal
                .purge(offer.height.saturating_sub(self.options.keep_behind_snapshot));
        }
    }

    async fn carry_out(&mut self, effects: Vec<Effect>) -> Result<(), ConsensusError> {
        let (mut records, mut binding) = (Vec::new(), Vec::new());
        for effect in effects {
            match effect {
                Effect::Record(record) => records.push(record),
                Effect::Send(to, message) if message.binds() => binding.push((to, message)),
                Effect::Send(to, message) => self.links.send(to, &message),
                Effect::CatchUp(to, from) => {
                    self.links.catch_up(
                        to,
                        &self.journal.log,
                        (from, self.journal.indexes_from(from)),
                        self.member.replica.status(),
                    );
                }
                Effect::Convict(evidence) => self.keyring.convict(&evidence),
            }
        }
        let decisions: Vec<_> = records.iter().filter_map(Record::decision).cloned().collect();
        self.journal.append(records)?;
        if !binding.is_empty() {
            self.journal.write()?;
        }
        // A decision need not be on this disk: two honest servers have their precommits on theirs.
        for decision in decisions {
            self.apply(&decision.block).await?;
        }
        if !binding.is_empty() {
            self.journal.sync().await?;
            for (to, message) in binding {
                self.links.send(to, &message);
            }
        }
        Ok(())
    }

    async fn apply(&mut self, block: &Block) -> Result<(), ConsensusError> {
        let apply = || journal::apply(&*self.transfer.machine, block);
        let outcomes = if block.size_bytes() <= INLINE_BYTES {
            apply()
        } else {
            blocking(apply)
        }?;
        self.member.applied(self.now(), block, outcomes);
        if block
            .height
            .is_multiple_of(self.options.snapshot_every.min(SNAPSHOT_EVERY))
        {
            self.transfer.begin_snapshot().await;
        }
        Ok(())
    }

    async fn install(&mut self, base: Head, path: PathBuf) -> Result<(), ConsensusError> {
        let Some(until) = self.member.replica.silent_until() else {
            return Ok(());
        };
        tracing::info!(
            height = base.height,
            "the applied state is replaced by a snapshot of the others"
        );
        let until = until.max(base.height);
        let resumed = SavedState {
            base,
            decisions: Vec::new(),
            steps: Vec::new(),
            silent_until: Some(until),
        };
        self.member = Member::new(Replica::new(self.group.clone(), self.now(), resumed));
        self.leadership.send_modify(|known| known.is_self = false);
        self.progress.send_modify(|known| known.takes_part = false);
        // The steps in the journal are of a height that is over. A start must not take them again.
        self.journal.append(vec![Record::SilentUntil(until)])?;
        self.journal.sync().await?;
        self.transfer.install(path).await?;
        self.journal.skip_to(base.height + 1);
        Ok(())
    }

    fn publish(&mut self) {
        self.member.follow();
        let (height, term) = (self.member.replica.head().height, self.member.term());
        self.leadership.send_if_modified(|known| {
            let now = Leadership {
                term: term.unwrap_or(known.term),
                is_self: term.is_some(),
                ..*known
            };
            std::mem::replace(known, now) != now
        });
        let progress = Progress {
            height,
            first_height: self.journal.first_height(),
            takes_part: term.is_some(),
            stopped: None,
        };
        self.progress
            .send_if_modified(|known| std::mem::replace(known, progress.clone()) != progress);
    }
}
