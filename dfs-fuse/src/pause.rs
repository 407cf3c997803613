//! Brings a mount to rest, so that its program can be replaced.
//!
//! fuser's threads cannot be stopped, and a request that one of them has read dies with it. So each
//! thread is parked after it has taken a `statfs`, of which the mount sends itself enough. Further
//! requests then wait in the kernel.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use dfs_client::LockWait;
use dfs_common::{FileHandleId, InodeId, LockFamily, LockKind, LockRange};
use parking_lot::{Condvar, Mutex};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// A call that wants a lock. It may wait for days, so it is passed on unanswered.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct LockCall {
    /// The kernel's number for the request.
    pub(crate) unique: u64,
    pub(crate) thread: u32,
    pub(crate) uid: u32,
    pub(crate) inode: InodeId,
    pub(crate) handle: FileHandleId,
    pub(crate) owner: (LockFamily, u64, u32),
    pub(crate) lock: (LockRange, LockKind),
    pub(crate) wait: LockWait,
    /// It is not known whether a process or an open file description wants the lock.
    #[serde(default)]
    pub(crate) may_be_of_process: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Pause {
    parks: AtomicBool,
    parked: Mutex<usize>,
    ended: Condvar,
    suspends: watch::Sender<bool>,
    suspended: Mutex<BTreeMap<u64, LockCall>>,
}

/// The mount goes on when this is dropped.
pub(crate) struct PauseGuard<'a>(&'a Pause);

impl Drop for PauseGuard<'_> {
    fn drop(&mut self) {
        let _parked = self.0.parked.lock();
        self.0.parks.store(false, Ordering::Release);
        self.0.ended.notify_all();
        self.0.suspends.send_replace(false);
    }
}

impl Pause {
    pub(crate) fn begin(&self) -> PauseGuard<'_> {
        self.parks.store(true, Ordering::Release);
        self.suspends.send_replace(true);
        PauseGuard(self)
    }

    /// Blocks a FUSE thread for as long as a pause lasts.
    pub(crate) fn park(&self) {
        let mut parked = self.parked.lock();
        *parked += 1;
        self.ended
            .wait_while(&mut parked, |_| self.parks.load(Ordering::Acquire));
        *parked -= 1;
    }

    pub(crate) fn parked(&self) -> usize {
        *self.parked.lock()
    }

    pub(crate) async fn begun(&self) {
        let _ = self.suspends.subscribe().wait_for(|suspends| *suspends).await;
    }

    /// Keeps a call that has stopped waiting for its lock, until the pause is over.
    pub(crate) async fn suspend(&self, call: LockCall) {
        self.suspended.lock().insert(call.unique, call);
        let _ = self.suspends.subscribe().wait_for(|suspends| !suspends).await;
        self.suspended.lock().remove(&call.unique);
    }

    pub(crate) fn suspended(&self) -> Vec<LockCall> {
        self.suspended.lock().values().copied().collect()
    }
}
