//! Makes changes of the namespace, each exactly once: locally if the inodes are held, else at the
//! group.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use dfs_common::wire::hold::ListGrant;
use dfs_common::wire::lease::{LeasedAnswer, LeasedRequest};
use dfs_common::wire::meta::{ChangeRequest, MetaRequest, MetaResponse, Shown};
use dfs_common::wire::namespace::{Attributes, Caller, NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead};
use dfs_common::wire::transaction::Content;
use dfs_common::wire::visit::{Visit, VisitRequest};
use dfs_common::{ErrorCode, Hold, HoldEpoch, Result, SessionId, TokenId};
use dfs_lease::ChangeOutcome;
use dfs_net::BoxFuture;
use tokio::time::Instant;

use super::{LOCKS_RECALLED, SYSTEM, Session, Turn};
use crate::leader::{Answer, unexpected};
use crate::meta::ahead::{DepartureGuard, End, Terms};
use crate::meta::describe::describe;
use crate::meta::reason::Reason;

/// How long a creation may delay the next report of open inodes: far less than the session's lease.
const REPORT_WAITS: Duration = Duration::from_secs(10);

/// Requests for holds before one change. A rename needs up to four: two directories, the file, and
/// the one that it replaces.
const HOLDS_FOR_ONE: u32 = 5;

/// How often a create is repeated with another key. One repetition is needed if the volume of the
/// directory was not known, one if a later file was purged while the request was under way, and
/// one if the KEK was rotated.
const KEY_RETRIES: u32 = 4;

/// How a change gets to the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// Under a hold if possible, and with leases on what it changes.
    Any,
    /// At once, and without leases, which a commit would only have to recall. With a token, for
    /// that caller of a gateway.
    Unleased(Option<TokenId>),
}

impl Session {
    /// Makes one change, exactly once. If it is about a held inode, it is answered before the group
    /// is told; see [`Session::wait_reported`].
    ///
    /// Callers leave the key of a new file empty. It is made when the file's data id is known.
    pub(crate) async fn change(&self, caller: Caller, op: NamespaceOp, deadline: Instant) -> Result<NamespaceChange> {
        self.change_by(Route::Any, caller, op, deadline).await
    }

    fn change_by(
        &self,
        route: Route,
        caller: Caller,
        mut op: NamespaceOp,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<NamespaceChange>> {
        Box::pin(async move {
            let send = |op| match route {
                Route::Any => self.change_within(None, caller, op, deadline),
                Route::Unleased(visitor) => Box::pin(self.change_unleased((caller, visitor), op, deadline)),
            };
            if let Some((inode, _)) = op.new_key() {
                for _ in 0..KEY_RETRIES {
                    let outcome = match self.prepare_keys(inode, deadline).await {
                        Ok(()) => send(op.clone()).await,
                        Err(error) => Err(error),
                    };
                    match &outcome {
                        Err(error) if error.code == ErrorCode::KeyMisbound => {}
                        Err(error) if error.code == ErrorCode::NoKey => {
                            self.keys.doubt(self.keys.claim(self.id(), inode).volume);
                        }
                        _ => return outcome,
                    }
                    let read = NamespaceRead::GetAttributes { inode };
                    let directory = match route {
                        Route::Unleased(Some(token)) => self.ask_for(token, read, deadline).await?,
                        _ => self.ask(read, deadline).await?,
                    };
                    if let NamespaceAnswer::Attributes(attributes) = directory {
                        self.keys.note_volume(&attributes);
                    }
                }
                self.prepare_keys(inode, deadline).await?;
            }
            send(op).await
        })
    }

    /// Like [`Session::change`], but only while that hold lasts. Afterwards it fails with
    /// `HoldLost`, since others may have changed what it is about.
    pub(crate) fn change_within(
        &self,
        within: Option<Hold>,
        caller: Caller,
        op: NamespaceOp,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<NamespaceChange>> {
        let hold_lost = None;
        self.change_on(Terms { within, hold_lost }, caller, op, deadline)
    }

    /// Like [`Session::change_within`], but returns only when the group has the change. So the end
    /// of a hold is an error of this call, and not a loss that a later fsync reports.
    pub(crate) async fn change_and_report(
        &self,
        within: Option<Hold>,
        caller: Caller,
        op: NamespaceOp,
        deadline: Instant,
    ) -> Result<NamespaceChange> {
        let refusal = Arc::new(OnceLock::new());
        let hold_lost = Some(Arc::clone(&refusal));
        let change = self
            .change_on(Terms { within, hold_lost }, caller, op, deadline)
            .await?;
        self.ahead.wait_reported(deadline).await?;
        refusal.get().cloned().map_or(Ok(change), Err)
    }

    fn change_on(
        &self,
        terms: Terms,
        caller: Caller,
        op: NamespaceOp,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<NamespaceChange>> {
        Box::pin(async move {
            self.ahead.stopped(self.now_ms(), &op)?;
            let hold = terms.within;
            let mut has_asked = false;
            for _ in 0..HOLDS_FOR_ONE {
                if let Some(outcome) = self.ahead.change(self, caller, &op, &terms, deadline).await {
                    // The cached attributes are older than this change.
                    if outcome.is_ok() {
                        self.leases.changed_here(&op);
                    }
                    return outcome;
                }
                if hold.is_some() || !self.hold_more(&op, deadline).await {
                    break;
                }
                has_asked = true;
            }
            if has_asked {
                self.ahead.asked_in_vain(&op);
            }
            let leaving = self.leave(&op);
            self.ahead.wait_reported(deadline).await?;
            self.ahead.stopped(self.now_ms(), &op)?;
            self.send(hold, caller, op, leaving, deadline).await
        })
    }

    /// See [`Ahead::leave`](crate::meta::ahead::Ahead::leave).
    fn leave(&self, op: &NamespaceOp) -> DepartureGuard<'_> {
        let moves_directories = matches!(op, NamespaceOp::Rmdir { .. } | NamespaceOp::Rename { .. });
        let names = op.names().filter(|_| moves_directories);
        let known: Vec<_> = names
            .map(|(parent, name)| ((parent, name), self.leads_to(parent, name)))
            .collect();
        self.ahead.leave(op, &known)
    }

    /// Makes one change that is valid only in this session, exactly once.
    pub(crate) async fn change_in(
        &self,
        session: SessionId,
        op: NamespaceOp,
        deadline: Instant,
    ) -> Result<NamespaceChange> {
        // The group may not know the inode yet.
        self.ahead.wait_reported(deadline).await?;
        let turn = self.turn(deadline).await?;
        if turn.life.id != session {
            return Err(Reason::Expired {
                what: describe(&op),
                session,
            }
            .into());
        }
        let request = MetaRequest::Change(self.request(&turn, SYSTEM, &op, (None, None)));
        // The leader may have to wait for another mount first.
        let patience = match op {
            NamespaceOp::Lock { .. } => LOCKS_RECALLED,
            _ => Duration::ZERO,
        };
        match self.ask_leader(&request, deadline, patience, &|| describe(&op)).await? {
            MetaResponse::Change(answer) => answer.outcome,
            _ => Err(unexpected("a change")),
        }
    }

    /// Creates a file that only this session knows, and registers it as open before the next report
    /// of open inodes is made: the group removes files without a name that no session has open.
    pub(crate) async fn create_unnamed(
        &self,
        route: Route,
        caller: Caller,
        op: NamespaceOp,
        deadline: Instant,
    ) -> Result<Attributes> {
        // The leader cannot wait for room here, because removed files go only after such reports.
        crate::meta::room::with_recalled_room(|| async {
            let _no_report = self.reports.read().await;
            let deadline = deadline.min(Instant::now() + REPORT_WAITS);
            match self.change_by(route, caller, op.clone(), deadline).await? {
                NamespaceChange::Entry { attributes, .. } => {
                    self.hold_new(attributes.inode);
                    Ok(attributes)
                }
                _ => Err(unexpected("the creation of a file")),
            }
        })
        .await
    }

    /// For a change that leaves nothing out of date here: the leader recalls what this session has
    /// of it, like everybody else's.
    pub(crate) fn change_unleased(
        &self,
        (caller, visitor): (Caller, Option<TokenId>),
        mut op: NamespaceOp,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<NamespaceChange>> {
        Box::pin(async move {
            self.ahead.wait_reported(deadline).await?;
            loop {
                let turn = self.turn(deadline).await?;
                let session = turn.life.id;
                if let Some((directory, key)) = op.new_key() {
                    *key = self.keys.for_unnumbered(session, directory)?;
                }
                let change = self.request(&turn, caller, &op, (None, None));
                let request = match visitor {
                    Some(token) => MetaRequest::Visit(Box::new(Visit {
                        session,
                        token,
                        request: VisitRequest::Change(change),
                    })),
                    None => MetaRequest::Change(change),
                };
                let answer = self
                    .leader
                    .ask_noting_repeats(&request, deadline, Duration::ZERO, &|| describe(&op))
                    .await?;
                let outcome = match answer.response {
                    MetaResponse::Change(answer) => answer.outcome,
                    MetaResponse::Failed(error) => Err(error),
                    _ => Err(unexpected("a change")),
                };
                match outcome {
                    Err(error) if error.code == ErrorCode::SessionExpired => {
                        self.renewed(session, deadline).await?;
                        // The files that a commit names were those of the ended session.
                        // Inline content is refused in the new one, and its caller then stages it.
                        let is_inline = matches!(&op, NamespaceOp::Atomic(atomic) if atomic.has_inline_content() && atomic.contents().all(|it| matches!(it, Content::Inline(_))));
                        if answer.repeated || (op.new_key().is_none() && !is_inline) {
                            return Err(error.context(format!("{}: may or may not have taken effect", describe(&op))));
                        }
                    }
                    outcome => return outcome,
                }
            }
        })
    }

    fn request(
        &self,
        turn: &Turn,
        caller: Caller,
        op: &NamespaceOp,
        (within, epoch): (Option<Hold>, Option<HoldEpoch>),
    ) -> ChangeRequest {
        ChangeRequest {
            session: turn.life.id,
            sequence: turn.number,
            answered_below: turn.answered_below(),
            caller,
            op: op.clone(),
            hold: within.map(|hold| hold.epoch).or(epoch),
            shown: within.map(|_| Shown {
                time: self.file_clock.now(),
                inode: None,
            }),
        }
    }

    async fn send(
        &self,
        within: Option<Hold>,
        caller: Caller,
        mut op: NamespaceOp,
        mut leaving: DepartureGuard<'_>,
        deadline: Instant,
    ) -> Result<NamespaceChange> {
        loop {
            let turn = self.turn(deadline).await?;
            let session = turn.life.id;
            if within.is_some_and(|hold| hold.session != session) {
                return Err(Reason::HoldOver(describe(&op)).into());
            }
            if let Some((directory, key)) = op.new_key() {
                *key = self.keys.for_unnumbered(session, directory)?;
            }
            let sending = self.ahead.sending(&op);
            let epoch = sending.as_ref().map(|sending| sending.epoch);
            let change = self.request(&turn, caller, &op, (within, epoch));
            let progress = self.beginning(&op);
            leaving.sent();
            let answer = self.ask_for_change(change, deadline).await?;
            drop(turn);
            let (outcome, present, list, leased) = match answer.response {
                MetaResponse::Change(answer) => (answer.outcome, answer.parents, answer.list, None),
                MetaResponse::Leased(LeasedAnswer::Change { answer, grant, touched }) => {
                    (answer.outcome, answer.parents, answer.list, Some((grant, touched)))
                }
                MetaResponse::Failed(error) => (Err(error), Vec::new(), ListGrant::NoList, None),
                _ => return Err(unexpected("a change")),
            };
            match outcome {
                Ok(change) => {
                    if let NamespaceChange::Removed { inode, .. }
                    | NamespaceChange::Renamed {
                        replaced: Some((inode, _)),
                    } = change
                    {
                        self.ahead.gone(inode);
                    }
                    // Must come before the cache learns the answer, because it must not keep held
                    // inodes.
                    leaving.answered(&op, &change, &present);
                    if let Some(sending) = sending {
                        sending.answered(&op, &change, list);
                    }
                    if let Some((grant, touched)) = &leased {
                        progress.changed(ChangeOutcome {
                            change: &change,
                            present: &present,
                            touched,
                            grant: grant.as_ref(),
                            repeated: answer.repeated,
                        });
                    }
                    return Ok(change);
                }
                Err(error) if error.code == ErrorCode::SessionExpired => {
                    self.renewed(session, deadline).await?;
                    if answer.repeated {
                        return Err(error.context(format!("{}: may or may not have taken effect", describe(&op))));
                    }
                }
                Err(error) => {
                    if leased.is_some() {
                        progress.refused();
                    }
                    leaving.refused();
                    return Err(error);
                }
            }
        }
    }

    /// From now on nothing is answered or buffered under the present holds.
    pub(crate) fn stop_holding(&self) {
        if let Some(epoch) = self.ahead.renewable() {
            self.ahead.stop(epoch, End::Recalled);
        }
    }

    async fn ask_for_change(&self, change: ChangeRequest, deadline: Instant) -> Result<Answer> {
        let op = change.op.clone();
        let request = if self.leases.is_on() {
            MetaRequest::Leased(LeasedRequest::Change(change))
        } else {
            MetaRequest::Change(change)
        };
        self.leader
            .ask_noting_repeats(&request, deadline, Duration::ZERO, &|| describe(&op))
            .await
    }
}
