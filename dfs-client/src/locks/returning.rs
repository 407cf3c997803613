//! Returns the decision about the locks of files to the metadata group, when another mount wants a
//! lock or when this mount decides about too many files.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use dfs_common::wire::namespace::NamespaceOp;
use dfs_common::{InodeId, RetryClass, SessionId};
use tokio_util::sync::CancellationToken;

use super::PAUSE;
use crate::lock_table::known::{Decider, FileLocks};
use crate::mount::Mount;

/// With more files than this, the decision about those without locks is returned to the group.
const IDLE_FILES: usize = 1_024;

impl Mount {
    /// Keeps the number of delegations bounded, until `stop`.
    pub(crate) async fn keep_locks(self: Arc<Self>, stop: CancellationToken) {
        let work = async {
            loop {
                let session = self.session.id();
                let decided = self.locks.decided(session);
                let idle = decided.iter().find(|(_, locks)| locks.known.lock().table.is_empty());
                let idle = idle.filter(|_| decided.len() > IDLE_FILES).map(|(inode, _)| *inode);
                drop(decided);
                match idle {
                    Some(inode) => self.return_locks(session, inode).await,
                    None => self.locks.decides.notified().await,
                }
            }
        };
        stop.run_until_cancelled(work).await;
    }

    /// Returns the decision about the file's locks to the group.
    pub(crate) async fn return_locks(self: &Arc<Self>, session: SessionId, inode: InodeId) {
        if session != self.session.id() {
            return;
        }
        // The mount knows nothing of the file if the answer with the delegation was lost.
        let locks = self.locks.of(session, inode);
        if locks.is_returning.swap(true, Ordering::AcqRel) {
            return;
        }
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
