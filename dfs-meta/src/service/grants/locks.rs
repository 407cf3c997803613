//! Recalls lock delegations that other sessions need: the leader notifies the session that has one,
//! and the session returns it.
//!
//! The replicated state records which session decides about a file's locks; see
//! `core/namespace/src/ops/lock.rs`. Only the leader knows which requests wait for a delegation;
//! after a change of leader, clients send those requests again. A live session never loses a
//! delegation, since its processes rely on the locks that it has granted. If its mount is silent,
//! requests for those locks wait or are refused until the group ends the session.

use std::time::Duration;

use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead, StatFs};
use dfs_common::{FileLock, InodeId, Result, SessionId};
use tokio::time::Instant;

use crate::service::request_error::RequestError;
use crate::service::shared::Shared;

/// How long a request waits for a mount to return a delegation.
const PATIENCE: Duration = Duration::from_secs(2);

/// Waiting calls that are compared with a new one.
const MAX_LOOKED_AT: usize = 16;

impl Shared {
    /// Waits until this session no longer decides about the file's locks.
    pub(crate) async fn recall_locks(&self, inode: InodeId, session: SessionId, until: Instant) -> Result<()> {
        let until = until.min(Instant::now() + PATIENCE);
        let mut returned = self.caching.forgotten.subscribe();
        let mut again = Instant::now();
        while self.state.decides_about_locks(session, inode)? {
            let now = Instant::now();
            if now >= until {
                return Err(RequestError::LocksUnknown { session, inode }.into());
            }
            if now >= again {
                again = now + Duration::from_millis(self.leases(|table, _| table.recall_locks(session, inode))?);
                self.caching.wake();
            }
            let _ = tokio::time::timeout_at(until.min(again), returned.changed()).await;
        }
        Ok(())
    }

    /// The first of these locks that its owner could have now, if `wanted` would be in its way.
    pub(crate) fn first_in_line(&self, inode: InodeId, wanted: &FileLock, before: &[FileLock]) -> Option<FileLock> {
        let mut waiting = before.iter().filter(|lock| lock.conflicts(wanted)).take(MAX_LOOKED_AT);
        let is_free = |lock: &&FileLock| {
            let test = NamespaceRead::TestLock { inode, lock: **lock };
            let found = self.state.read(lock.owner.session, &[test], StatFs::default());
            matches!(found.as_deref(), Ok([Ok(NamespaceAnswer::Lock(None))]))
        };
        waiting.find(is_free).copied()
    }
}
