//! Passes a mount's callback on to the others that use the file, and waits for them.

use std::collections::BTreeSet;
use std::time::Duration;

use dfs_common::wire::callback::{CallbackDone, CallbackKind, CallbackRequest, FileUse};
use dfs_common::wire::lease::LEASE_OVER_MS;
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead, StatFs};
use dfs_common::{InodeId, Result, SessionId};
use dfs_lease::{Call, CallState};
use dfs_namespace::Obstacle;
use tokio::time::Instant;
use tracing::warn;

use crate::service::ask::Ask;
use crate::service::shared::{Shared, not_leader};

/// How long a mount that renews its leases may take. It gives up on its kernel a second earlier.
const PATIENCE: Duration = Duration::from_secs(6);

/// The same for a user whose mounts were often silent. It outlasts the leases of a paused mount.
const SHORT_PATIENCE: Duration = Duration::from_secs(2);

/// A later answer delays the writer as much as a silence.
const SLOW: Duration = Duration::from_millis(LEASE_OVER_MS);

impl Shared {
    /// Returns whether any of the mounts that were called has the file open.
    pub(crate) async fn call_back(&self, request: CallbackRequest, time: Duration) -> Result<FileUse> {
        let CallbackRequest { session, inode, kind } = request;
        let began = Instant::now();
        let term = self.leases(|table, _| table.term())?;
        let users = match kind {
            CallbackKind::DropPages { .. } | CallbackKind::Leaving => {
                self.ask(|reply| Ask::Openers(vec![inode], reply)).await?.concat()
            }
            CallbackKind::FinishCloses => self.lockers_and_runners(inode),
        };
        let call = |other| {
            Some((
                Call::new(other, inode, kind),
                began + time.min(self.patience(other, inode)?),
            ))
        };
        let others = users.into_iter().filter(|&other| other != session);
        let calls: Vec<_> = others.map(call).collect();
        // A file moves only if everybody who has it open has answered.
        let unanswered = if kind == CallbackKind::Leaving {
            FileUse::Open
        } else {
            FileUse::Closed
        };
        let mut file_use = if calls.iter().any(Option::is_none) {
            unanswered
        } else {
            FileUse::Closed
        };
        let mut calls: Vec<_> = calls.into_iter().flatten().collect();
        let mut forgotten = self.caching.forgotten.subscribe();
        while !calls.is_empty() {
            let states = self.leases(|table, now_ms| {
                let is_same_term = table.term() == term;
                is_same_term.then(|| {
                    calls
                        .iter_mut()
                        .map(|(call, _)| table.call_back(now_ms, call))
                        .collect()
                })
            })?;
            let states: Vec<CallState> = states.ok_or_else(not_leader)?;
            if states.iter().any(|state| matches!(state, CallState::Queued { .. })) {
                self.caching.wake();
            }
            let now = Instant::now();
            let mut next = began + PATIENCE;
            for ((call, until), state) in std::mem::take(&mut calls).into_iter().zip(states) {
                match state {
                    CallState::Answered(answer) => {
                        file_use = file_use.max(answer);
                        if now > began + SLOW {
                            self.silences.note(self.user_of(call.session()));
                        }
                    }
                    CallState::Absent => file_use = file_use.max(unanswered),
                    CallState::Queued { longest_ms } | CallState::Waiting { longest_ms } if now < until => {
                        next = next.min(until).min(now + Duration::from_millis(longest_ms));
                        calls.push((call, until));
                    }
                    CallState::Silent => {
                        self.note_unanswered(call.session(), inode);
                        file_use = file_use.max(unanswered);
                    }
                    CallState::Queued { .. } | CallState::Waiting { .. } => {
                        self.note_unanswered(call.session(), inode);
                        // The caller's own deadline may have left it no time.
                        if now >= began + SHORT_PATIENCE {
                            self.silences.note_ignored_callback(call.session());
                        }
                        file_use = FileUse::Open;
                    }
                }
            }
            if !calls.is_empty() {
                let _ = tokio::time::timeout_at(next, forgotten.changed()).await;
            }
        }
        Ok(file_use)
    }

    pub(crate) fn callback_done(&self, done: &CallbackDone) -> Result<()> {
        self.leases(|table, _| table.callback_done(done))
    }

    fn note_unanswered(&self, session: SessionId, inode: InodeId) {
        warn!(
            session = session.0,
            inode = inode.0,
            "the mount of this session did not answer a callback in time; its mappings may show the file as it was"
        );
        self.silences.note(self.user_of(session));
    }

    /// How long a session may take. `None`: it is not called. A user's machine may report any inode
    /// as open. That must neither show it the file's length nor let it delay writers again and
    /// again.
    fn patience(&self, session: SessionId, inode: InodeId) -> Option<Duration> {
        let Some(user) = self.user_of(session) else {
            return Some(PATIENCE);
        };
        // Only a user who may use the data gets the key.
        let data = self.present(session, &[inode]).pop().and_then(|shown| shown.file);
        data.filter(|data| !data.key.bytes.is_empty())?;
        if self.silences.distrust(Some(user)) {
            return (!self.silences.ignores_callbacks(session)).then_some(SHORT_PATIENCE);
        }
        Some(PATIENCE)
    }

    /// The sessions that have locks on the file, or run programs from it.
    fn lockers_and_runners(&self, inode: InodeId) -> Vec<SessionId> {
        let runners = self.leases(|table, _| table.runners(inode).collect());
        let mut sessions: BTreeSet<SessionId> = runners.unwrap_or_default();
        let read = [NamespaceRead::Locks { inode }];
        match self.state.read(SessionId::SYSTEM, &read, StatFs::default()).as_deref() {
            Ok([Ok(NamespaceAnswer::Locks(locks))]) => sessions.extend(locks.iter().map(|lock| lock.owner.session)),
            Err(Obstacle::Locks { session, .. }) => sessions.extend([*session]),
            _ => {}
        }
        sessions.into_iter().collect()
    }
}
