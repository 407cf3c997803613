//! The rounds of one height: Malachite's driver, with the signatures and blocks that it does not
//! see.
//!
//! Invariant: what this replica signs depends only on the [`Step`]s taken. So a replica that takes
//! the steps in its journal again says nothing else than it said before.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use dfs_common::MetaId;
use dfs_common::wire::byzantine::{QUORUM, WITNESSES};
use malachitebft_core_driver::{Driver, Input, Output, ThresholdParams};
use malachitebft_core_types::{
    NilOrVal, PolkaCertificate, PolkaSignature, Round, SignedMessage, Timeout, TimeoutKind, Validity, VoteType,
};

use crate::context::{self, Context, Height, Member, Members, Value};
use crate::group::{Group, votes_needed};
use crate::message::{Block, Decision, Hash, Message, Phase, Proposal, Signed, Statement, Step};

#[derive(Debug)]
pub(crate) struct Rounds {
    group: Group,
    height: u64,
    primary: MetaId,
    driver: Driver<Context>,
    blocks: BTreeMap<Hash, Arc<Block>>,
    proposals: BTreeMap<u32, Proposal>,
    votes: BTreeMap<(u32, Phase, MetaId, Option<Hash>), Signed<Statement>>,
    /// The phases of the present round that may time out.
    timers: BTreeSet<Phase>,
    wants_block: bool,
    /// What this replica has signed, and has to send.
    pub(crate) said: Vec<Message>,
    pub(crate) decision: Option<Decision>,
}

impl Rounds {
    pub(crate) fn new(group: Group, height: u64, primary: MetaId) -> Self {
        let members = Members(group.members.map(Member));
        let mut this = Self {
            driver: Driver::new(
                Context,
                Height(height),
                members,
                Member(group.me),
                ThresholdParams::default(),
            ),
            group,
            height,
            primary,
            blocks: BTreeMap::new(),
            proposals: BTreeMap::new(),
            votes: BTreeMap::new(),
            timers: BTreeSet::new(),
            wants_block: false,
            said: Vec::new(),
            decision: None,
        };
        this.run([this.new_round(0)].into());
        this
    }

    pub(crate) fn round(&self) -> u32 {
        self.driver.round().as_u32().unwrap_or(0)
    }

    pub(crate) fn proposer(&self, round: u32) -> MetaId {
        self.group.proposer(self.primary, round)
    }

    pub(crate) fn awaits_proposal(&self) -> bool {
        self.driver.step_is_propose()
    }

    pub(crate) fn wants_block(&self) -> bool {
        self.wants_block && self.awaits_proposal()
    }

    pub(crate) fn may_time_out(&self, phase: Phase) -> bool {
        self.timers.contains(&phase)
            && match phase {
                Phase::Propose => self.awaits_proposal(),
                Phase::Prevote => self.driver.step_is_prevote(),
                Phase::Precommit => true,
            }
    }

    pub(crate) fn proposal(&self, round: u32) -> Option<&Proposal> {
        self.proposals.get(&round)
    }

    pub(crate) fn has_voted(&self, by: MetaId, round: u32, phase: Phase) -> bool {
        let first = self.votes.range((round, phase, by, None)..).next();
        first.is_some_and(|(key, _)| (key.0, key.1, key.2) == (round, phase, by))
    }

    /// How many votes a server has cast in rounds that this replica has not reached.
    pub(crate) fn votes_ahead(&self, by: MetaId) -> usize {
        self.votes_from(self.round() + 1).filter(|vote| vote.by == by).count()
    }

    pub(crate) fn votes_from(&self, round: u32) -> impl Iterator<Item = &Signed<Statement>> {
        self.votes
            .range((round, Phase::Propose, MetaId(0), None)..)
            .map(|(_, vote)| vote)
    }

    pub(crate) fn votes_for(&self, round: u32, phase: Phase, block: Option<Hash>) -> Vec<Signed<Statement>> {
        let wanted = Statement::vote(self.height, round, phase, block);
        self.votes_from(round)
            .filter(|vote| vote.what == wanted)
            .copied()
            .collect()
    }

    /// Whether three have prevoted for this block, so that a fourth need not be checked.
    pub(crate) fn has_polka(&self, round: u32, block: Option<Hash>) -> bool {
        block.is_some() && self.votes_for(round, Phase::Prevote, block).len() >= QUORUM
    }

    /// Whether an honest replica works on this height.
    pub(crate) fn has_begun(&self) -> bool {
        let voters: BTreeSet<MetaId> = self.votes.keys().map(|key| key.2).collect();
        self.round() > 0 || voters.len() >= WITNESSES || !self.proposals.is_empty()
    }

    /// Whether the others have decided on a block that this replica has not got.
    pub(crate) fn lacks_block(&self) -> bool {
        let precommits = self.votes.keys().filter(|key| key.1 == Phase::Precommit);
        precommits
            .filter(|key| key.3.is_some_and(|block| !self.blocks.contains_key(&block)))
            .any(|key| self.votes_for(key.0, key.1, key.3).len() >= votes_needed())
    }

    /// The caller has checked all signatures. A proposal must not be of a later round.
    pub(crate) fn take(&mut self, step: Step) {
        let (mut inputs, round) = (VecDeque::new(), self.driver.round());
        match step {
            Step::Made(block) => {
                let hash = block.hash();
                self.blocks.insert(hash, block);
                self.wants_block = false;
                inputs.push_back(Input::ProposeValue(round, Value(hash)));
            }
            Step::Proposal(proposal) => self.note_proposal(proposal, &mut inputs),
            Step::Vote(vote) => inputs.push_back(self.note_vote(vote)),
            Step::Timeout(phase) => {
                self.timers.remove(&phase);
                inputs.push_back(Input::TimeoutElapsed(match phase {
                    Phase::Propose => Timeout::propose(round),
                    Phase::Prevote => Timeout::prevote(round),
                    Phase::Precommit => Timeout::precommit(round),
                }));
            }
        }
        self.run(inputs);
    }

    fn new_round(&self, round: u32) -> Input<Context> {
        Input::NewRound(Height(self.height), Round::new(round), Member(self.proposer(round)))
    }

    /// Every proposal counts as valid here. A replica refuses one by letting it time out first, so
    /// that it can still follow three others that have accepted it.
    fn note_proposal(&mut self, proposal: Proposal, inputs: &mut VecDeque<Input<Context>>) {
        let Signed { what, by, .. } = proposal.statement;
        let Some(hash) = what.block else { return };
        if let Some(round) = what.valid_round {
            for &vote in &proposal.prevotes {
                self.votes.insert((round, Phase::Prevote, vote.by, Some(hash)), vote);
            }
            let voters = proposal.prevotes.iter();
            inputs.push_back(Input::PolkaCertificate(PolkaCertificate {
                height: Height(self.height),
                round: Round::new(round),
                value_id: hash,
                polka_signatures: voters.map(|vote| PolkaSignature::new(Member(vote.by), ())).collect(),
            }));
        }
        self.blocks.insert(hash, Arc::clone(&proposal.block));
        self.proposals.insert(what.round, proposal);
        let proposal = context::Proposal {
            height: Height(self.height),
            round: Round::new(what.round),
            value: Value(hash),
            valid_round: what.valid_round.map_or(Round::Nil, Round::new),
            by: Member(by),
        };
        inputs.push_back(Input::Proposal(SignedMessage::new(proposal, ()), Validity::Valid));
    }

    fn note_vote(&mut self, vote: Signed<Statement>) -> Input<Context> {
        let Signed { what, by, .. } = vote;
        self.votes.insert((what.round, what.phase, by, what.block), vote);
        let vote = context::Vote {
            kind: if what.phase == Phase::Prevote {
                VoteType::Prevote
            } else {
                VoteType::Precommit
            },
            height: Height(self.height),
            round: Round::new(what.round),
            value: what.block.map_or(NilOrVal::Nil, NilOrVal::Val),
            by: Member(by),
        };
        Input::Vote(SignedMessage::new(vote, ()))
    }

    fn run(&mut self, mut inputs: VecDeque<Input<Context>>) {
        while let Some(input) = inputs.pop_front() {
            // The driver fails only for other heights and for strangers, which never get here.
            for output in self.driver.process(input).unwrap_or_default() {
                self.follow(output, &mut inputs);
            }
        }
    }

    fn follow(&mut self, output: Output<Context>, inputs: &mut VecDeque<Input<Context>>) {
        let number = |round: Round| round.as_u32().unwrap_or(0);
        match output {
            Output::NewRound(_, round) => {
                (self.timers, self.wants_block) = (BTreeSet::new(), false);
                inputs.push_front(self.new_round(number(round)));
            }
            Output::GetValue(..) => self.wants_block = true,
            Output::ScheduleTimeout(timeout) if timeout.round == self.driver.round() => {
                self.timers.extend(match timeout.kind {
                    TimeoutKind::Propose => Some(Phase::Propose),
                    TimeoutKind::Prevote => Some(Phase::Prevote),
                    TimeoutKind::Precommit => Some(Phase::Precommit),
                    _ => None,
                });
            }
            Output::ScheduleTimeout(_) => {}
            Output::Propose(it) => {
                let (hash, valid_round) = (it.value.0, it.valid_round.as_u32());
                let Some(block) = self.blocks.get(&hash).cloned() else {
                    return;
                };
                let statement = Statement::vote(self.height, number(it.round), Phase::Propose, Some(hash));
                let proposal = Proposal {
                    statement: self.group.sign(Statement {
                        valid_round,
                        ..statement
                    }),
                    block,
                    prevotes: valid_round
                        .map_or_else(Vec::new, |round| self.votes_for(round, Phase::Prevote, Some(hash))),
                };
                self.timers.insert(Phase::Propose);
                self.said.push(Message::Propose(proposal.clone()));
                self.note_proposal(proposal, inputs);
            }
            Output::Vote(it) => {
                let phase = if it.kind == VoteType::Prevote {
                    Phase::Prevote
                } else {
                    Phase::Precommit
                };
                let block = match it.value {
                    NilOrVal::Nil => None,
                    NilOrVal::Val(hash) => Some(hash),
                };
                let vote = self
                    .group
                    .sign(Statement::vote(self.height, number(it.round), phase, block));
                self.said.push(Message::State(vote));
                inputs.push_back(self.note_vote(vote));
            }
            Output::Decide(_, it) => {
                self.decision = self.blocks.get(&it.value.0).map(|block| Decision {
                    block: Arc::clone(block),
                    precommits: self.votes_for(number(it.round), Phase::Precommit, Some(it.value.0)),
                });
            }
        }
    }
}
