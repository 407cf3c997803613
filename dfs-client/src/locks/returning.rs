//! Returns the decision about the locks of files to the metadata group, when another mount wants a
//! lock or when this mount decides about too many files.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::NamespaceOp;
use dfs_common::{InodeId, LockTable, Result, RetryClass, SessionId};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::PAUSE;
use super::known::{Decider, FileLocks};
use crate::meta::{Session, unexpected};
use crate::mount::Mount;

/// How long one request for the locks that others want waits at the leader.
const WANTED_WAIT: Duration = Duration::from_secs(10);

/// With more files than this, the decision about those without locks is returned to the group.
const IDLE_FILES: usize = 1_024;

impl Mount {
    /// Returns the decision about files whose locks other mounts want, until `stop`.
    pub(crate) async fn keep_locks(self: Arc<Self>, stop: CancellationToken) {
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = self.return_wanted() => {}
        }
    }

    async fn return_wanted(self: &Arc<Self>) {
        loop {
            let session = self.session.id();
            let decided = self.locks.decided(session);
            if decided.is_empty() {
                self.locks.decides.notified().await;
                continue;
            }
            if decided.len() > IDLE_FILES {
                let idle = decided.iter().find(|(_, locks)| locks.known.lock().table.is_empty());
                if let Some((inode, _)) = idle {
                    self.return_locks(session, *inode).await;
                    continue;
                }
            }
            drop(decided);
            let asked = tokio::select! {
                biased;
                // This mount may decide about too many files now.
                () = self.locks.decides.notified() => continue,
                asked = self.session.locks_wanted(session, WANTED_WAIT) => asked,
            };
            for inode in asked.unwrap_or_default() {
                let mount = Arc::clone(self);
                tokio::spawn(async move { mount.return_locks(session, inode).await });
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Returns the decision about the file's locks to the group.
    async fn return_locks(self: &Arc<Self>, session: SessionId, inode: InodeId) {
        let locks = self.locks.get(inode).filter(|locks| locks.session == session);
        let Some(locks) = locks else {
            // The decision was delegated to this mount, but the answer was lost.
            let locks = LockTable::default();
            let _ = self
                .session
                .change_in(session, NamespaceOp::ReturnLocks { inode, locks }, self.deadline())
                .await;
            return;
        };
        if locks.is_returning.swap(true, Ordering::AcqRel) {
            return;
        }
        // If this mount decides about no other file, it does not ask again which locks are wanted.
        // So this return must succeed.
        while self.session.id() == session && !self.try_return(session, inode, &locks).await {
            tokio::time::sleep(PAUSE).await;
        }
        locks.is_returning.store(false, Ordering::Release);
        locks.tick();
        drop(locks);
        self.locks.forget_unused(inode);
    }

    /// Returns `false` if the group has not answered. It may have taken the decision back
    /// nevertheless.
    async fn try_return(self: &Arc<Self>, session: SessionId, inode: InodeId, locks: &FileLocks) -> bool {
        let _exchange = locks.exchange.lock().await;
        // Calls that arrive from now on wait for the end of this exchange, and then ask the group.
        locks.known.lock().decider = Decider::Group;
        self.write_back(inode, locks).await;
        let granted = locks.known.lock().table.clone();
        let op = NamespaceOp::ReturnLocks { inode, locks: granted };
        match self.session.change_in(session, op, self.deadline()).await {
            Ok(_) => true,
            Err(error) => {
                tracing::info!(%inode, %error, "the decision about its locks is not returned yet");
                error.retry_class() == RetryClass::Fatal
            }
        }
    }
}

impl Session {
    /// The files about whose locks this session decides and that other sessions want to lock. Waits
    /// up to `wait` for one.
    async fn locks_wanted(&self, session: SessionId, wait: Duration) -> Result<Vec<InodeId>> {
        let request = MetaRequest::LocksWanted {
            session,
            wait_ms: wait.as_millis() as u32,
        };
        let what = || "whose locks others want".to_owned();
        match self
            .ask_leader(&request, Instant::now() + 2 * wait, wait, &what)
            .await?
        {
            MetaResponse::LocksWanted(inodes) => Ok(inodes),
            _ => Err(unexpected("a request for wanted locks")),
        }
    }
}
