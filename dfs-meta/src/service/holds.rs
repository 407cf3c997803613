//! Recalls holds that other sessions need: the leader notifies the holder, and takes the hold if
//! the holder does not release it in time.
//!
//! The replicated state records the holds, so they outlive any leader. Only the leader knows which
//! holds are wanted; after a change of leader, clients send their requests again.
//!
//! A mount relies on its holds for [`HOLD_LEASE_MS`] after it sent a question that was answered,
//! and a leader answers only if a quorum has just confirmed it. So after [`HOLD_TAKEN_MS`] in one
//! term, no mount relies on a hold that it has not released, even if the mount is cut off.
//!
//! [`HOLD_LEASE_MS`]: dfs_common::wire::meta::HOLD_LEASE_MS

use std::time::Duration;

use dfs_common::wire::meta::{ChangeRequest, HOLD_TAKEN_MS};
use dfs_common::wire::namespace::{NamespaceOp, NamespaceRead};
use dfs_common::{Backoff, Hold, InodeId, Result, SessionId};
use dfs_namespace::Obstacle;
use tokio::time::Instant;
use tracing::warn;

use super::request_error::RequestError;
use super::shared::{Shared, not_leader};
use dfs_namespace::command::CommandKind;

/// Pauses between checks whether a hold has ended. The holder needs a few milliseconds.
const LOOKS: Backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(8));

/// Longest wait of one `Wanted` request. Mounts ask again.
const WANTED_WAIT_MAX: Duration = Duration::from_millis(500);

impl Shared {
    /// Notes the directories in which a session looks for names, and the hold that is in its way.
    pub(super) fn note_visits(&self, by: SessionId, reads: &[NamespaceRead], obstacle: Option<&Obstacle>) {
        for read in reads {
            let (NamespaceRead::Lookup { parent: inode, .. }
            | NamespaceRead::ReadDirectory { inode, .. }
            | NamespaceRead::ReadEntries { inode, .. }) = *read
            else {
                continue;
            };
            if let Some(&Obstacle::Held(hold)) = obstacle {
                self.contested.lock().recall(self.clock.now(), by, inode, hold);
            } else {
                self.is_contested(by, inode);
            }
        }
    }

    /// See [`Contested::visit`](super::contested::Contested::visit).
    pub(super) fn is_contested(&self, by: SessionId, directory: InodeId) -> bool {
        self.contested.lock().visit(self.clock.now(), by, directory)
    }

    /// Removes the request for a hold from a creation in a contested directory. A mount learns from
    /// the answer whether it holds the new inode.
    pub(super) fn withhold_if_contested(&self, change: &mut ChangeRequest) {
        if let NamespaceOp::Create { parent, .. } | NamespaceOp::Mkdir { parent, .. } | NamespaceOp::Symlink { parent, .. } = change.op
            // A change that its mount has already shown to a program was made under the hold.
            && change.shown.is_none()
            && self.is_contested(change.session, parent)
        {
            change.hold = None;
        }
    }

    /// Waits until the holder has released the hold. Takes the hold from a mount that does not
    /// answer.
    pub(super) async fn end_hold(&self, hold: Hold, until: Instant) -> Result<()> {
        let term = self.consensus.leadership().borrow().term;
        let since = self.wants.note(hold, term, self.clock.now());
        let mut looks = LOOKS;
        loop {
            if !self.state.is_held(hold)? {
                self.wants.forget(hold);
                return Ok(());
            }
            let now = *self.consensus.leadership().borrow();
            if !now.is_self || now.term != term {
                return Err(not_leader());
            }
            if self.clock.now().since(since) >= HOLD_TAKEN_MS {
                warn!(
                    session = hold.session.0,
                    "the mount of this session did not give up what it holds within {HOLD_TAKEN_MS} ms; it is taken. \
                     Names that it made may come late, its other late changes are refused"
                );
                let left = until.saturating_duration_since(Instant::now());
                self.propose(CommandKind::Release(hold), left).await?;
                self.wants.forget(hold);
                self.lapse(hold.session);
                return Ok(());
            }
            if Instant::now() >= until {
                // Not a timeout: the client would take this leader for dead.
                return Err(RequestError::Held(hold.session).into());
            }
            tokio::time::sleep(looks.next_pause()).await;
        }
    }

    /// Whether another session wants the hold, or the hold has ended. Waits up to `wait` for
    /// either.
    pub(super) async fn wanted(&self, hold: Hold, wait: Duration) -> Result<bool> {
        let mut leadership = self.consensus.leadership();
        let wait = if self.consensus.lacks_room() {
            Duration::ZERO
        } else {
            wait
        };
        let wanted = tokio::select! {
            biased;
            wanted = self.wants.until_wanted(hold) => wanted,
            _ = leadership.wait_for(|now| !now.is_self) => return Err(not_leader()),
            () = tokio::time::sleep(wait.min(WANTED_WAIT_MAX)) => false,
        };
        // On a full disk nothing may be created any more, so no mount may do it without asking.
        if wanted || self.consensus.lacks_room() || !self.state.is_held(hold)? {
            return Ok(true);
        }
        // "No" lets the holder rely on its hold for a while, so only a leader that has not been
        // replaced may answer that.
        self.confirm_leadership().await?;
        Ok(false)
    }
}
