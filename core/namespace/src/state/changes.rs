//! Changes of the namespace by sessions: each is applied exactly once, and its answer remembered.

use std::time::Duration;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::meta::{ChangeRequest, MAX_CHANGES_IN_FLIGHT, Premise, Reservation, Shown};
use dfs_common::wire::namespace::{NamespaceChange, NamespaceOp};
use dfs_common::{
    Error, ErrorCode, Hold, HoldEpoch, InodeId, RetryClass, SequenceNumber, SessionId, Timestamp, TokenId,
};

use super::applier::Applier;
use super::refusal::Refusal;
use super::rows::SessionRow;
use super::{events, tokens};
use crate::command::Outcome;
use crate::context::Context;
use crate::obstacle::{Obstacle, OpError};
use crate::release::has_protocol_37;
use crate::rows::HoldRow;
use crate::store::{self, Rows, Store, StoreError, keys};
use crate::transaction::is_valid;
use crate::{atomic, change, conditions};

/// Most inode numbers in one reservation. If one command could take all, the last number would be
/// given out again and again.
const RESERVED_MAX: u64 = 1 << 32;

/// The remembered answer to one change.
type Answer = Result<NamespaceChange, Error>;

/// A mount reports when it made a change. That time may differ from the leader's clock by this
/// much.
const CLOCK_TRUST: Duration = Duration::from_mins(1);

/// What a change depends on, besides the rules of its operation.
#[derive(Clone, Copy, Debug)]
pub(super) enum Condition<'a> {
    /// If it was made under a hold that has ended, this must be true.
    Premise(&'a Premise),
    /// The same whatever became of the hold, because a change before it was refused.
    AfterRefusal(&'a Premise),
    /// Its caller is checked against the inodes as they are now.
    Checked,
    /// The same, as the user whose token a gateway has named.
    Visitor(TokenId),
    /// The same in a log up to format 18, when nothing in a volume was held.
    Format18,
    /// It comes from a log up to format 15, and keeps the rules of that time.
    Format15,
}

/// The result of a change.
#[expect(
    clippy::large_enum_variant,
    reason = "it is used at once, and a box would cost each change"
)]
pub(super) enum ChangeResult {
    Answered(Answer),
    Obstructed(Obstacle),
}

impl From<ChangeResult> for Outcome {
    fn from(done: ChangeResult) -> Self {
        match done {
            ChangeResult::Answered(answer) => Self::Change(answer),
            ChangeResult::Obstructed(obstacle) => Self::Obstructed(obstacle),
        }
    }
}

impl<S: Store> Applier<'_, S> {
    /// An obstacle or a pause may stop the changes halfway. When the command comes again, those
    /// that were already answered get the same answers.
    pub(super) fn changes<'r>(
        &mut self,
        requests: impl Iterator<Item = (&'r ChangeRequest, Condition<'r>)>,
        time: Timestamp,
    ) -> Result<Outcome, StoreError> {
        let mut answers: Vec<Answer> = Vec::new();
        let (mut has_lost, mut is_diverged) = (false, false);
        for (request, condition) in requests {
            if self.rows.must_pause() {
                return Ok(Outcome::Paused);
            }
            // A program may have removed a file only because it had made the copy that was refused.
            let is_unsafe = request.op.removes_names() && has_lost;
            let condition = match condition {
                Condition::Premise(_) if is_unsafe && is_diverged => Condition::AfterRefusal(&Premise::Hold),
                Condition::Premise(_) if is_unsafe => Condition::Premise(&Premise::Hold),
                Condition::Premise(premise @ Premise::Unchanged(_)) if is_diverged => Condition::AfterRefusal(premise),
                other => other,
            };
            match self.change(request, condition, time)? {
                ChangeResult::Answered(answer) => {
                    if let Some(error) = answer.as_ref().err().filter(|_| !request.op.is_announcement()) {
                        has_lost = true;
                        // Nothing depends on a change of a file that was removed and closed since.
                        is_diverged |= error.code != ErrorCode::StaleInode && has_protocol_37(&self.rows)?;
                    }
                    answers.push(answer);
                }
                ChangeResult::Obstructed(obstacle) => return Ok(Outcome::Obstructed(obstacle)),
            }
            self.keep()?;
        }
        Ok(Outcome::Changes(answers))
    }

    pub(super) fn reserve(
        &mut self,
        session: SessionId,
        known: InodeId,
        count: u64,
    ) -> Result<Result<Reservation, Error>, StoreError> {
        if self.rows.get(&keys::session(session))?.is_none() {
            return Ok(Err(Refusal::SessionExpired(session).into()));
        }
        let key = keys::hold(session);
        let row = store::get::<HoldRow, _>(&self.rows, &key)?;
        if let Some(row) = row.filter(|row| row.end != known) {
            let HoldRow { epoch, first, end } = row;
            return Ok(Ok(Reservation { first, end, epoch }));
        }
        let epoch = row.map_or(HoldEpoch(1), |row| row.epoch);
        let first = self.counters.next_inode;
        let end = InodeId(first.0.saturating_add(count.min(RESERVED_MAX)));
        self.counters.next_inode = end;
        self.rows.put(key, store::encode(&HoldRow { epoch, first, end })?);
        Ok(Ok(Reservation { first, end, epoch }))
    }

    /// Ends the epoch if it is still the present one. Returns the session's present epoch, or 0 if
    /// the session holds nothing.
    pub(super) fn release(&mut self, hold: Hold) -> Result<HoldEpoch, StoreError> {
        let key = keys::hold(hold.session);
        let Some(mut row) = store::get::<HoldRow, _>(&self.rows, &key)? else {
            return Ok(HoldEpoch(0));
        };
        if row.epoch == hold.epoch {
            row.epoch = row.epoch.next();
            self.rows.put(key, store::encode(&row)?);
        }
        Ok(row.epoch)
    }

    /// Whether a mount made this change to an inode that it held, and has lost that hold since. (A
    /// new name does no harm: it either exists or not.)
    fn is_late(&self, request: &ChangeRequest) -> Result<bool, StoreError> {
        let (Some(Shown { inode: None, .. }), Some(epoch)) = (request.shown, request.hold) else {
            return Ok(false);
        };
        let session = request.session;
        Ok(!is_valid(&self.rows, Hold { session, epoch })?)
    }

    fn may_be_late(&self, request: &ChangeRequest, condition: Condition<'_>) -> Result<bool, StoreError> {
        match condition {
            Condition::Premise(premise) | Condition::AfterRefusal(premise) => {
                conditions::is_true(&self.rows, self.hasher, request, premise)
            }
            Condition::Checked | Condition::Visitor(_) | Condition::Format18 | Condition::Format15 => Ok(false),
        }
    }

    /// Removes the answers that the session has received.
    fn forget_answers(&mut self, session: &mut SessionRow, request: &ChangeRequest) -> Result<(), StoreError> {
        if request.answered_below <= session.answered_below {
            return Ok(());
        }
        // Remembered answers are within the limit above `answered_below`, so no search is needed.
        let bound = SequenceNumber(session.answered_below.0.saturating_add(MAX_CHANGES_IN_FLIGHT));
        for sequence in session.answered_below.0..request.answered_below.min(bound).0 {
            self.rows
                .delete(keys::answer(request.session, SequenceNumber(sequence)));
        }
        session.answered_below = request.answered_below;
        self.rows.put(keys::session(request.session), store::encode(session)?);
        Ok(())
    }

    /// Applies a change exactly once: its answer is committed with its rows, and a retry gets that
    /// answer.
    #[expect(clippy::too_many_lines, reason = "the order of its checks is the point")]
    pub(super) fn change(
        &mut self,
        request: &ChangeRequest,
        condition: Condition<'_>,
        time: Timestamp,
    ) -> Result<ChangeResult, StoreError> {
        let Some(mut session) = store::get_often::<SessionRow, _>(&self.rows, &keys::session(request.session))? else {
            return Ok(ChangeResult::Answered(Err(
                Refusal::SessionExpired(request.session).into()
            )));
        };
        let answer_key = keys::answer(request.session, request.sequence);
        if let Some(answer) = store::get::<Answer, _>(&self.rows, &answer_key)? {
            return Ok(ChangeResult::Answered(answer));
        }
        if let Err(refused) = check_sequence(&session, request) {
            return Ok(ChangeResult::Answered(Err(refused.into())));
        }
        self.forget_answers(&mut session, request)?;
        // Keep what the session has acknowledged, even if the operation fails.
        self.rows.keep();

        let before = self.counters;
        let is_late = self.is_late(request)?;
        let is_doubted =
            matches!(condition, Condition::AfterRefusal(_)) && request.shown.is_some_and(|it| it.inode.is_none());
        if (is_late || is_doubted) && !self.may_be_late(request, condition)? {
            let answer = Err(Refusal::HoldLost.into());
            self.rows.put(answer_key, store::encode(&answer)?);
            return Ok(ChangeResult::Answered(answer));
        }
        let actor = match condition {
            Condition::Visitor(token) => tokens::visitor(&self.rows, token),
            _ => tokens::actor(&self.rows, &session),
        };
        let actor = match actor {
            Ok(actor) => actor.map(|(_, actor)| actor.for_caller(request.caller)),
            Err(OpError::Store(error)) => return Err(error),
            Err(OpError::Obstructed(obstacle)) => return Ok(ChangeResult::Obstructed(obstacle)),
            Err(OpError::Answer(error)) => return Ok(ChangeResult::Answered(Err(error))),
        };
        let events = events::settings(&self.rows)?;
        let context = Context {
            time: request.shown.map_or(time, |shown| shown.time.near(time, CLOCK_TRUST)),
            hold: request.hold,
            is_late,
            holds_in_volumes: !matches!(condition, Condition::Format18 | Condition::Format15),
            keeps_paths: !matches!(condition, Condition::Format15),
            keeps_slots: events.is_some(),
            inode: request.shown.and_then(|shown| shown.inode),
            // A user's machine is not trusted to say who the user is.
            caller: actor
                .as_ref()
                .map_or(request.caller, |actor| actor.caller(request.caller)),
            user: actor.as_ref(),
            session: request.session,
            purged_data: session.purged_data,
            routing: &self.routing,
        };
        let checked = match condition {
            Condition::Checked | Condition::Visitor(_) | Condition::Format18 => {
                conditions::check_caller(&self.rows, self.hasher, context, &request.op)
            }
            Condition::Premise(_) | Condition::AfterRefusal(_) | Condition::Format15 => Ok(context),
        };
        let mut effects = Vec::new();
        let done = checked.and_then(|context| {
            let (rows, counters) = (&mut self.rows, &mut self.counters);
            let NamespaceOp::Atomic(transaction) = &request.op else {
                return change::change(rows, counters, self.hasher, context, &request.op);
            };
            let committed = atomic::apply(rows, counters, self.hasher, context, transaction)?;
            committed.check_claimed(transaction)?;
            effects = committed.effects;
            Ok(NamespaceChange::Done)
        });
        let done = done.and_then(|change| self.check_volume_stays(&change).map(|()| change));
        if done.is_err() {
            self.rows.discard();
            self.counters = before;
        }
        let answer = match done {
            Ok(change) => Ok(change),
            Err(OpError::Store(error)) => return Err(error),
            Err(OpError::Obstructed(obstacle)) => return Ok(ChangeResult::Obstructed(obstacle)),
            Err(OpError::Answer(error)) => Err(error),
        };
        // An answer that asks for a retry is not remembered.
        let is_final = answer
            .as_ref()
            .map_or_else(|error| error.retry_class() == RetryClass::Fatal, |_| true);
        if is_final && let Some(record) = self.audit.begin_change((time, &session), actor.as_ref(), request) {
            self.record_commit(&record, (&request.op, effects), events)?;
            self.record_change(record, (&request.op, &answer), events)?;
        }
        if is_final && !planted::is(Bug::NameDedupeForgets) {
            self.rows.put(answer_key, store::encode(&answer)?);
        }
        Ok(ChangeResult::Answered(answer))
    }
}

/// Whether a change without a remembered answer may be applied.
fn check_sequence(session: &SessionRow, request: &ChangeRequest) -> Result<(), Refusal<'static>> {
    let (sequence, below) = (request.sequence, request.answered_below);
    if below > sequence {
        return Err(Refusal::AnswersItself { sequence, below });
    }
    // A late copy of a change whose answer was already removed. Applying it would repeat the
    // change.
    if sequence < session.answered_below {
        return Err(Refusal::Answered {
            sequence,
            below: session.answered_below,
        });
    }
    if sequence.0 - below.max(session.answered_below).0 >= MAX_CHANGES_IN_FLIGHT {
        return Err(Refusal::TooFarAhead { sequence, below });
    }
    Ok(())
}
