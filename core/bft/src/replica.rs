//! One replica: takes messages and the time, and returns [`Effect`]s.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use dfs_common::planted::{self, Bug};
use dfs_common::wire::byzantine::{MEMBERS, WITNESSES};
use dfs_common::{MetaId, Timestamp};

use crate::effect::{Effect, Record};
use crate::evidence::Statements;
use crate::group::Group;
use crate::message::{Block, Decision, Evidence, Hash, Message, Phase, Proposal, Signed, Statement, Step};
use crate::pool::{Pool, WINDOW};
use crate::primary::{self, Conduct};
use crate::rounds::Rounds;

/// Between two statuses, and between two repetitions of a round that does not end.
const AGAIN_MS: u64 = 100;
/// How often one other server may ask for empty blocks.
const WISH_EVERY_MS: u64 = 200;
/// How long a replica without a journal waits for the third of the others.
const THIRD_MS: u64 = 1_000;
/// A server that has not seen a decision this long after this one is sent it.
const LAGS_AFTER_MS: u64 = 20;
/// Messages of one server for later heights or rounds that are kept.
const EARLY_MAX: usize = 16;

/// Heights for which a server's word is kept. It sends many decisions at once, and a second server
/// the same.
const CLAIMS_MAX: u64 = 1_024;

/// Readings of the clocks.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    pub ms: u64,
    /// The group's time, as this server knows it.
    pub clock: Timestamp,
    /// To the farthest member. Zero if all are near.
    pub round_trip_ms: u64,
}

/// Where the decided history ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    pub height: u64,
    /// Of the next height.
    pub primary: MetaId,
}

/// What a replica finds on its disk.
#[derive(Debug)]
pub struct SavedState {
    pub base: Head,
    /// The decisions after `base`. The last [`WINDOW`] are enough.
    pub decisions: Vec<Arc<Decision>>,
    pub steps: Vec<Step>,
    /// `None`: it has no journal.
    pub silent_until: Option<u64>,
}

/// What this replica has heard from another.
#[derive(Debug, Default)]
struct Peer {
    decided: Option<u64>,
    may_wish_ms: u64,
    /// The blocks that it says were decided, from the present height on.
    claims: BTreeMap<u64, Hash>,
    early: Vec<Message>,
}

#[derive(Debug)]
pub struct Replica {
    group: Group,
    head: Head,
    time: Option<Timestamp>,
    rounds: Rounds,
    pool: Pool,
    statements: Statements,
    conduct: Conduct,
    peers: BTreeMap<MetaId, Peer>,
    banned: BTreeSet<MetaId>,
    silent_until: Option<u64>,
    wanted: u64,
    /// When the timers of this round began.
    timers: (u32, BTreeMap<Phase, u64>),
    started_ms: u64,
    height_began_ms: u64,
    status_ms: u64,
    repeat_ms: u64,
    /// The height for which this replica has asked ahead of its next status.
    asked_for: u64,
    effects: Vec<Effect>,
}

impl Replica {
    pub fn new(group: Group, now: Now, resumed: SavedState) -> Self {
        let (mut head, mut time) = (resumed.base, None);
        let mut pool = Pool::new(group.clone(), head.height);
        for Decision { block, .. } in resumed.decisions.iter().map(Arc::as_ref) {
            pool.decided(now.ms, block, block.author, &mut Vec::new());
            (head.height, head.primary, time) = (block.height, block.author, Some(block.time));
        }
        let mut rounds = Rounds::new(group.clone(), head.height + 1, head.primary);
        for step in resumed.steps.into_iter().filter(|_| !planted::is(Bug::VoteForgotten)) {
            rounds.take(step);
        }
        let others = group.members.into_iter().filter(|&member| member != group.me);
        Self {
            peers: others.map(|member| (member, Peer::default())).collect(),
            group,
            head,
            time,
            rounds,
            pool,
            statements: Statements::default(),
            conduct: Conduct::new(now.ms),
            banned: BTreeSet::new(),
            silent_until: resumed.silent_until,
            wanted: 0,
            timers: (0, BTreeMap::new()),
            started_ms: now.ms,
            height_began_ms: now.ms,
            status_ms: now.ms,
            repeat_ms: now.ms,
            asked_for: 0,
            effects: Vec::new(),
        }
    }

    pub const fn head(&self) -> Head {
        self.head
    }

    /// See [`Record::SilentUntil`]. `None`: it does not know that yet.
    pub const fn silent_until(&self) -> Option<u64> {
        self.silent_until
    }

    pub fn votes(&self) -> bool {
        self.silent_until.is_some_and(|until| self.head.height >= until)
    }

    /// A height that an honest other server has decided. `None`: too few have been heard.
    pub fn decided_elsewhere(&self) -> Option<u64> {
        self.heights().into_iter().rev().nth(WITNESSES - 1)
    }

    fn heights(&self) -> Vec<u64> {
        let mut heights: Vec<u64> = self.peers.values().filter_map(|peer| peer.decided).collect();
        heights.sort_unstable();
        heights
    }

    /// Whether [`Replica::advance`] has to be called within milliseconds.
    pub fn is_busy(&self) -> bool {
        !self.pool.is_empty() || self.has_work()
    }

    pub fn status(&self) -> Message {
        Message::Status {
            decided: self.head.height,
            wanted: self.wanted,
        }
    }

    /// Endorses a command until it is decided or withdrawn.
    pub fn endorse(&mut self, now: Now, command: Bytes) {
        self.pool.endorse(now.ms, command, self.head.primary, &mut self.effects);
    }

    pub fn withdraw(&mut self, command: Hash) {
        self.pool.withdraw(command);
    }

    /// Whether three servers have endorsed the command.
    pub(crate) fn is_ready(&self, command: Hash) -> bool {
        self.pool.is_ready(command)
    }

    /// Asks for blocks up to this height, even if they are empty.
    pub fn want(&mut self, height: u64) {
        if height > self.wanted {
            (self.wanted, self.status_ms) = (height, 0);
        }
    }

    /// The messages of these servers are dropped, and nobody waits for their proposals.
    pub fn set_banned(&mut self, banned: BTreeSet<MetaId>) {
        self.banned = banned;
    }

    pub fn receive(&mut self, now: Now, from: MetaId, message: Message) {
        if !self.peers.contains_key(&from) || self.banned.contains(&from) {
            return;
        }
        match message {
            Message::Status { decided, wanted } => self.hear_status(now, from, decided, wanted),
            Message::Evidence(evidence) if evidence.holds(&*self.group.keys) => self.convict(*evidence),

            Message::Endorse(endorsements, command) => self.pool.hear(now.ms, from, &endorsements, command),
            Message::Decided(decision) => self.hear_decision(now, from, decision),
            Message::State(signed) if self.is_due(from, &signed, || Message::State(signed)) => self.hear_vote(signed),
            Message::Propose(it) if self.is_due(from, &it.statement, || Message::Propose(it.clone())) => {
                self.hear_proposal(now, it);
            }
            Message::Evidence(_) | Message::State(_) | Message::Propose(_) => {}
        }
        self.follow_rounds(now);
    }

    /// Does what is due, and returns all effects since the last call.
    pub fn advance(&mut self, now: Now) -> Vec<Effect> {
        self.end_silence(now);
        self.pool.tick(now.ms, &mut self.effects);
        self.follow_rounds(now);
        while let Some(step) = self.next_step(now) {
            if let Step::Made(block) = &step {
                self.pool.proposed(now.ms, block);
            }
            self.take(step);
            self.follow_rounds(now);
        }

        if self.has_work() && now.ms >= self.repeat_ms {
            self.repeat(now);
        }
        if self.rounds.lacks_block() {
            self.want(self.head.height + 1);
        }
        if now.ms >= self.status_ms {
            self.status_ms = now.ms + AGAIN_MS;
            self.effects.push(Effect::Send(None, self.status()));
        }
        std::mem::take(&mut self.effects)
    }

    /// A replica that has voted at a height has seen two others precommit at the one before, and
    /// those had decided the one before that. Only a group that has decided nothing is exempt.
    fn end_silence(&mut self, now: Now) {
        if self.silent_until.is_some() {
            return;
        }
        let heights = self.heights();
        let known = match heights.len() {
            _ if planted::is(Bug::WipedVotes) => Some(0),
            count if count == MEMBERS - 1 => self.decided_elsewhere(),
            WITNESSES if now.ms >= self.started_ms + THIRD_MS => heights.last().copied(),
            _ => None,
        };
        if let Some(known) = known {
            let until = if known <= self.head.height {
                self.head.height
            } else {
                known.saturating_add(2)
            };
            self.silent_until = Some(until);
            self.effects.push(Effect::Record(Record::SilentUntil(until)));
        }
    }

    fn has_work(&self) -> bool {
        self.votes()
            && (self.wanted > self.head.height || self.pool.ready().next().is_some() || self.rounds.has_begun())
    }

    fn hear_status(&mut self, now: Now, from: MetaId, decided: u64, wanted: u64) {
        let Some(peer) = self.peers.get_mut(&from) else { return };
        peer.decided = Some(decided);
        if wanted > self.wanted.max(self.head.height) && now.ms >= peer.may_wish_ms {
            peer.may_wish_ms = now.ms + WISH_EVERY_MS;
            self.want(wanted.min(self.head.height + WINDOW));
        }
        // Under load, most statuses are one height behind when they arrive.
        let may_be_under_way = decided.saturating_add(1) == self.head.height
            && wanted <= decided
            && now.ms < self.height_began_ms + LAGS_AFTER_MS;
        if decided < self.head.height && !may_be_under_way {
            self.effects.push(Effect::CatchUp(from, decided + 1));
        } else if decided > self.head.height + 1 && self.asked_for <= self.head.height {
            (self.asked_for, self.status_ms) = (self.head.height + 1, 0);
        }
    }

    /// Two servers' word is proof too. Old precommits may be of machines that were replaced since.
    fn hear_decision(&mut self, now: Now, from: MetaId, decision: Arc<Decision>) {
        let height = decision.block.height;
        let is_ahead = (1..=CLAIMS_MAX).contains(&height.saturating_sub(self.head.height));
        if !is_ahead || self.silent_until.is_none() || decision.precommits.len() > MEMBERS {
            return;
        }
        let hash = decision.block.hash();
        self.peers.entry(from).or_default().claims.insert(height, hash);
        if height > self.head.height + 1 {
            return;
        }
        let witnesses = self
            .peers
            .values()
            .filter(|peer| peer.claims.get(&height) == Some(&hash));
        let round = decision.precommits.first().map_or(0, |vote| vote.what.round);
        if witnesses.count() >= WITNESSES
            || planted::is(Bug::DecisionUnproven)
            || self.group.certifies(
                &decision.precommits,
                Statement::vote(height, round, Phase::Precommit, Some(hash)),
            )
        {
            self.decide(now, decision);
        }
    }

    /// Whether the rounds can take this statement now. An early one is kept.
    fn is_due(&mut self, from: MetaId, signed: &Signed<Statement>, message: impl FnOnce() -> Message) -> bool {
        if let Some(evidence) = self.statements.contradiction(signed, &self.group) {
            self.convict(evidence);
            return false;
        }
        let Statement {
            height, round, phase, ..
        } = signed.what;
        let present = self.head.height + 1;
        let is_early =
            height > present || (height == present && phase == Phase::Propose && round > self.rounds.round());
        if is_early && let Some(peer) = self.peers.get_mut(&from) {
            if peer.early.len() >= EARLY_MAX {
                peer.early.remove(0);
            }
            peer.early.push(message());
        }
        height == present && !is_early && self.votes()
    }

    fn hear_vote(&mut self, vote: Signed<Statement>) {
        let Statement {
            round,
            phase,
            block,
            valid_round,
            ..
        } = vote.what;
        // Its own votes come only from its journal.
        if phase == Phase::Propose
            || valid_round.is_some()
            || vote.by == self.group.me
            || self.rounds.has_voted(vote.by, round, phase)
            || (phase == Phase::Prevote && self.rounds.has_polka(round, block))
            || (round > self.rounds.round() && self.rounds.votes_ahead(vote.by) >= EARLY_MAX)
            || !self.group.has_signed(&vote)
        {
            return;
        }
        // The voter has got another proposal. With both, it can convict the primary.
        let proposal = self.rounds.proposal(round).map(|it| it.statement);
        if let Some(proposal) = proposal.filter(|it| block.is_some() && it.what.block != block) {
            self.effects.push(Effect::Send(Some(vote.by), Message::State(proposal)));
        }
        self.statements.note(vote);
        self.take(Step::Vote(vote));
    }

    fn hear_proposal(&mut self, now: Now, proposal: Proposal) {
        let (Signed { what, by, .. }, block) = (proposal.statement, &proposal.block);
        let has_prevotes = || match what.valid_round {
            Some(valid) => {
                let prevote = Statement::vote(what.height, valid, Phase::Prevote, what.block);
                valid < what.round && self.group.certifies(&proposal.prevotes, prevote)
            }
            None => proposal.prevotes.is_empty(),
        };
        if what.phase != Phase::Propose
            || by != self.rounds.proposer(what.round)
            || self.rounds.proposal(what.round).is_some()
            || what.block != Some(block.hash())
            || !self.group.has_signed(&proposal.statement)
            || !has_prevotes()
        {
            return;
        }

        self.statements.note(proposal.statement);
        // Two honest servers have checked a block that has three prevotes, when its time was new.
        let is_new = what.valid_round.is_none() && what.round == self.rounds.round() && self.rounds.awaits_proposal();
        if is_new && !self.accepts(now, by, block) {
            self.take(Step::Timeout(Phase::Propose));
        }
        self.pool.proposed(now.ms, block);
        self.take(Step::Proposal(proposal));
    }

    fn accepts(&mut self, now: Now, by: MetaId, block: &Block) -> bool {
        let is_timely =
            primary::is_near(block.time, now.clock) && block.time >= primary::earliest(now.clock, self.time);
        let is_sound = (block.height, block.author) == (self.head.height + 1, by)
            && (is_timely || planted::is(Bug::TimeUnchecked))
            && !self.banned.contains(&by);
        if self.rounds.round() > 0 {
            return is_sound && self.pool.check(block).is_some();
        }
        let waits_since_ms = self
            .pool
            .ready()
            .map(|(ready_ms, _)| ready_ms.max(self.height_began_ms))
            .min();
        let late_ms = waits_since_ms.map_or(0, |since_ms| now.ms.saturating_sub(since_ms + now.round_trip_ms));
        is_sound && self.conduct.accepts(now.ms, block, &self.pool, late_ms)
    }

    fn convict(&mut self, evidence: Evidence) {
        if self.banned.insert(evidence.server()) {
            self.effects
                .push(Effect::Send(None, Message::Evidence(Box::new(evidence))));
            self.effects.push(Effect::Convict(Box::new(evidence)));
        }
    }

    fn take(&mut self, step: Step) {
        self.effects.push(Effect::Record(Record::Step(step.clone())));
        self.rounds.take(step);
    }

    /// Sends what the rounds have said, and follows them into the next round or height.
    fn follow_rounds(&mut self, now: Now) {
        self.effects
            .extend(self.rounds.said.drain(..).map(|message| Effect::Send(None, message)));
        if let Some(decision) = self.rounds.decision.take() {
            self.decide(now, Arc::new(decision));
        } else if self.timers.0 != self.rounds.round() {
            self.timers = (self.rounds.round(), BTreeMap::new());
            self.take_early(now);
        }
    }

    fn take_early(&mut self, now: Now) {
        let early: Vec<_> = self
            .peers
            .iter_mut()
            .map(|(&id, peer)| (id, std::mem::take(&mut peer.early)))
            .collect();
        for (from, messages) in early {
            for message in messages {
                self.receive(now, from, message);
            }
        }
    }

    fn decide(&mut self, now: Now, decision: Arc<Decision>) {
        let block = Arc::clone(&decision.block);
        self.effects.push(Effect::Record(Record::Decided(decision)));
        let primary_before = self.head.primary;
        if block.author != primary_before {
            self.conduct = Conduct::new(now.ms);
        }
        (self.head.height, self.head.primary, self.time) = (block.height, block.author, Some(block.time));
        self.pool.decided(now.ms, &block, primary_before, &mut self.effects);
        self.rounds = Rounds::new(self.group.clone(), block.height + 1, block.author);
        (self.timers, self.height_began_ms, self.repeat_ms) = ((0, BTreeMap::new()), now.ms, now.ms + AGAIN_MS);
        for peer in self.peers.values_mut() {
            peer.claims.remove(&block.height);
        }
        self.take_early(now);
    }

    /// A proposal or a timeout, if one is due. No timer runs while there is nothing to decide.
    fn next_step(&mut self, now: Now) -> Option<Step> {
        if !self.has_work() {
            self.timers.1.clear();
            self.repeat_ms = now.ms + AGAIN_MS;
            return None;
        }
        if self.rounds.wants_block() {
            return Some(Step::Made(Arc::new(Block {
                height: self.head.height + 1,
                time: now.clock.max(primary::earliest(now.clock, self.time)),
                author: self.group.me,
                entries: self.pool.entries(),
            })));
        }

        let round = self.rounds.round();
        let is_over = |phase: &Phase| {
            let is_hopeless = match phase {
                Phase::Propose => self.banned.contains(&self.rounds.proposer(round)),
                _ => self.rounds.votes_for(round, *phase, None).len() >= WITNESSES,
            };
            let began_ms = *self.timers.1.entry(*phase).or_insert(now.ms);
            is_hopeless || now.ms >= began_ms + primary::timeout_ms(*phase, round, now.round_trip_ms)
        };
        let phases = [Phase::Propose, Phase::Prevote, Phase::Precommit].into_iter();
        phases
            .filter(|&phase| self.rounds.may_time_out(phase))
            .find(is_over)
            .map(Step::Timeout)
    }

    /// Sends the votes of others too: a liar may have given its own to this replica alone.
    fn repeat(&mut self, now: Now) {
        self.repeat_ms = now.ms + AGAIN_MS + 2 * now.round_trip_ms;
        let round = self.rounds.round();
        let proposal = self.rounds.proposal(round).cloned().map(Message::Propose);
        let votes = self
            .rounds
            .votes_from(round.saturating_sub(1))
            .filter(|vote| vote.what.round <= round);
        let messages = proposal.into_iter().chain(votes.copied().map(Message::State));
        self.effects.extend(messages.map(|message| Effect::Send(None, message)));
    }
}
