//! Commands about sessions, users, their tokens and their volumes.

use std::collections::BTreeSet;

use dfs_common::{
    ErrorCode, InodeId, NodeName, Role, SequenceNumber, SessionId, Timestamp, TokenId, TokenRequest, User, UserId,
    VolumeChange, VolumeLimits,
};

use super::applier::{Applier, Ask};
use super::refusal::Refusal;
use super::rows::SessionRow;
use super::tokens::{self, NewToken};
use super::users;
use crate::command::Outcome;
use crate::obstacle::OpError;
use crate::quotas::Holder;
use crate::store::{self, Rows, Store, StoreError, keys};
use crate::{ops, volumes};

impl<S: Store> Applier<'_, S> {
    pub(super) fn open_host_session(&mut self, label: &str, (time, asker): Ask) -> Result<Outcome, StoreError> {
        let client = asker.unwrap_or(NodeName::new(Role::Client, 0));
        Ok(Outcome::SessionOpened(self.open_session(
            label,
            (client, UserId::of(client)),
            None,
            time,
        )?))
    }

    pub(super) fn open_user_session(
        &mut self,
        label: &str,
        (user, token): (UserId, Option<TokenId>),
        now: Timestamp,
    ) -> Result<Outcome, StoreError> {
        let before = self.counters;
        let session = self.open_session(label, (user.into(), Some(user)), token, now)?;
        match users::user_of(&self.rows, &self.counters, session) {
            Ok(_) => Ok(Outcome::SessionOpened(session)),
            Err(refused) => {
                self.counters = before;
                self.administered(Err(refused))
            }
        }
    }

    pub(super) fn open_session(
        &mut self,
        label: &str,
        (client, user): (NodeName, Option<UserId>),
        token: Option<TokenId>,
        now: Timestamp,
    ) -> Result<SessionId, StoreError> {
        let session = self.counters.next_session;
        let row = SessionRow {
            label: label.to_owned(),
            opened_at: now,
            answered_below: SequenceNumber(0),
            user,
            token,
            client,
            purged_data: 0,
        };
        self.rows.put(keys::session(session), store::encode(&row)?);
        self.counters.next_session = session.next();
        self.counters.sessions += 1;
        Ok(session)
    }

    pub(super) fn end_sessions(&mut self, sessions: &[SessionId], ask: Ask) -> Result<Outcome, StoreError> {
        let mut outcome = Outcome::Done;
        let mut ended = BTreeSet::new();
        for &session in sessions {
            if self.rows.must_pause() {
                outcome = Outcome::Paused;
                break;
            }
            if self.rows.get(&keys::session(session))?.is_some() {
                self.end_session(session, ask)?;
                ended.insert(session);
            }
        }
        volumes::forget_sessions(&mut self.rows, &ended)?;
        Ok(outcome)
    }

    /// It never pauses: after a change of leader, nobody would release the remaining locks.
    fn end_session(&mut self, session: SessionId, ask: Ask) -> Result<(), StoreError> {
        self.rows.delete(keys::session(session));
        if let Some(row) = store::get::<crate::rows::HoldRow, _>(&self.rows, &keys::hold(session))? {
            crate::abandoned::note(&mut self.rows, row.first..row.end, ask.0)?;
        }
        self.rows.delete(keys::hold(session));
        // An idle deletion would count as a step, and move the pauses in logs of earlier formats.
        if self.rows.get(&keys::released(session))?.is_some() {
            self.rows.delete(keys::released(session));
        }
        ops::end_locks(&mut self.rows, session)?;
        let (from, to) = keys::answers(session);
        // At most MAX_CHANGES_IN_FLIGHT, a limit that `change` enforces.
        for (key, _) in self.rows.scan(&from, &to, usize::MAX)? {
            self.rows.delete(key);
        }
        self.counters.sessions -= 1;
        self.audit.record_end(&self.rows, ask, session)
    }

    pub(super) fn issue_token(
        &mut self,
        (id, by, within): (TokenId, Option<UserId>, Option<TokenId>),
        request: &TokenRequest,
        signer: &[u8],
        now: Timestamp,
    ) -> Result<Outcome, StoreError> {
        let before = self.counters;
        let new = NewToken {
            id,
            by,
            within,
            request,
            signer,
        };
        match tokens::issue(&mut self.rows, &mut self.counters, self.hasher, &new, now) {
            Ok((token, user)) => Ok(Outcome::TokenIssued(Ok((id, token, user)))),
            Err(OpError::Answer(error)) => {
                self.counters = before;
                self.rows.discard();
                Ok(Outcome::TokenIssued(Err(error)))
            }
            Err(refused) => {
                self.counters = before;
                self.administered(Err(refused))
            }
        }
    }

    pub(super) fn revoke_token(&mut self, id: TokenId, by: Option<UserId>) -> Result<Outcome, StoreError> {
        let done = tokens::revoke(&mut self.rows, &mut self.counters, (id, by));
        self.administered(done)
    }

    pub(super) fn add_user(&mut self, new: (&User, [u8; 32]), now: Timestamp) -> Result<Outcome, StoreError> {
        match users::add(&mut self.rows, &mut self.counters, self.hasher, new, now) {
            Ok(id) => Ok(Outcome::UserAdded(Ok(id))),
            Err(OpError::Store(error)) => Err(error),
            Err(OpError::Answer(error)) => Ok(Outcome::UserAdded(Err(error))),
            Err(OpError::Obstructed(obstacle)) => Ok(Outcome::Obstructed(obstacle)),
        }
    }

    pub(super) fn set_user(&mut self, id: UserId, user: &User) -> Result<Outcome, StoreError> {
        let done = users::set(&mut self.rows, &mut self.counters, (id, user));
        self.administered(done)
    }

    pub(super) fn renew_capabilities(&mut self, now: Timestamp) -> Result<Outcome, StoreError> {
        users::renew_capabilities(&mut self.rows, &mut self.counters, now)?;
        Ok(Outcome::Done)
    }

    pub(super) fn set_volume(&mut self, directory: InodeId, limits: VolumeLimits) -> Result<Outcome, StoreError> {
        let before = self.counters;
        let done = volumes::set(&mut self.rows, &mut self.counters, (directory, limits));
        if done.is_err() {
            self.counters = before;
        }
        self.administered(done.map(drop))
    }

    pub(super) fn change_volume(&mut self, directory: InodeId, change: VolumeChange) -> Result<Outcome, StoreError> {
        let before = self.counters;
        let done = super::removals::check_stays(&self.rows, directory)
            .and_then(|()| volumes::change(&mut self.rows, &mut self.counters, (directory, change)));
        if done.is_err() {
            self.counters = before;
        } else if matches!(change, VolumeChange::RecordOpens(_)) {
            // That is how servers notice it. Users also ask for their capabilities again.
            users::raise_epoch(&mut self.counters);
        }
        self.administered(done)
    }

    pub(super) fn allow(
        &mut self,
        of: Holder,
        file: Option<InodeId>,
        bytes: (u64, u64),
    ) -> Result<Outcome, StoreError> {
        if self.rows.get(&keys::session(of.1))?.is_none() {
            return Ok(Outcome::Allowed(Err(Refusal::SessionExpired(of.1).into())));
        }
        Ok(Outcome::Allowed(
            match volumes::allow(&mut self.rows, of, file, bytes) {
                Ok(bytes) => Ok(bytes),
                Err(OpError::Answer(error)) => Err(error),
                Err(OpError::Store(error)) => return Err(error),
                Err(OpError::Obstructed(_)) => Err(ErrorCode::Overloaded.into()),
            },
        ))
    }
}
