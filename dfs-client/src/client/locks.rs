//! The calls for file locks. The decisions are made in [`crate::locks`].

use dfs_common::{ErrorCode, FileHandleId, FileLock, InodeId, LockFamily, LockKind, LockOwner, LockRange, Result};
use tokio_util::sync::CancellationToken;

use super::Client;
use crate::lock_table::reason::Reason;
use crate::lock_table::waiting::LockWait;
use crate::mount::Handle;

impl Client {
    /// Locks bytes of an open file. `number` is the kernel's number for the owner, which is a
    /// process or an open file description. `stop` ends a wait.
    ///
    /// # Errors
    /// `LockConflict` (`EAGAIN`), `Deadlock`, `Interrupted`, and `NoLocks` or `LocksUnknown`
    /// (`ENOLCK`).
    pub async fn lock(
        &self,
        handle: FileHandleId,
        (family, number, process): (LockFamily, u64, u32),
        (range, kind): (LockRange, LockKind),
        wait: LockWait,
        stop: &CancellationToken,
    ) -> Result<()> {
        let id = handle;
        let handle = self.handle(id).await?;
        // Nobody writes to a snapshot, so its readers need not wait for each other.
        if handle.file.inode.snapshot().is_some() {
            return Ok(());
        }
        let owner = lock_owner(&handle, family, number);
        let wanted = FileLock {
            owner,
            range,
            kind,
            process,
        };
        let lockers = &handle.file.lockers;
        loop {
            let asked = tokio::select! {
                biased;
                () = stop.cancelled() => return Err(ErrorCode::Interrupted.into()),
                asked = lockers.ask(owner, id) => asked,
                () = tokio::time::sleep_until(self.mount().deadline()) => {
                    return Err(Reason::StillUnlocking(handle.file.inode).into());
                }
            };
            self.mount().lock(&handle.file, wanted, wait, stop).await?;
            if lockers.lock(owner, id, asked) {
                return Ok(());
            }
        }
    }

    /// Releases what `number` has locked in the range.
    pub async fn unlock(
        &self,
        handle: FileHandleId,
        (family, number): (LockFamily, u64),
        range: LockRange,
    ) -> Result<()> {
        let handle = self.handle(handle).await?;
        let families: &[LockFamily] = match family {
            // The family may be known for this request and have been unknown for the one that took
            // the lock, or the other way round.
            LockFamily::Flock => &[LockFamily::Flock, LockFamily::Unknown],
            LockFamily::Record | LockFamily::Unknown => &[LockFamily::Record, LockFamily::Unknown],
        };
        let mut outcome = Ok(());
        for &family in families {
            let owner = lock_owner(&handle, family, number);
            outcome = outcome.and(self.mount().unlock(&handle.file, owner, range).await);
            if outcome.is_ok() && !self.mount().locks.is_holding(handle.file.inode, &owner) {
                handle.file.lockers.let_go(owner);
            }
        }
        outcome
    }

    /// Returns a lock of another owner that conflicts with this one.
    pub async fn test_lock(
        &self,
        handle: FileHandleId,
        number: u64,
        (range, kind): (LockRange, LockKind),
    ) -> Result<Option<FileLock>> {
        let handle = self.handle(handle).await?;
        let wanted = FileLock {
            owner: lock_owner(&handle, LockFamily::Record, number),
            range,
            kind,
            process: 0,
        };
        self.mount().test_lock(&handle.file, wanted).await
    }

    /// Must be called when a process closes a descriptor of the file: the process loses its locks
    /// on the file, whichever descriptor it got them through. Returns `false` if the metadata group
    /// must be told, which is left to [`Client::unlock_closed`].
    #[must_use]
    pub fn unlock_closing(&self, handle: FileHandleId, number: u64) -> bool {
        let Ok(handle) = self.mount().handle(handle) else {
            return true;
        };
        [LockFamily::Record, LockFamily::Unknown].into_iter().all(|family| {
            let owner = lock_owner(&handle, family, number);
            handle.file.lockers.closed(owner);
            self.mount().unlock_now(&handle.file, owner)
        })
    }

    /// Releases the locks that [`Client::unlock_closing`] could not release.
    pub async fn unlock_closed(&self, handle: FileHandleId, number: u64) -> Result<()> {
        self.unlock(handle, (LockFamily::Record, number), LockRange::WHOLE)
            .await
    }

    /// Whether a lock that [`Client::test_lock`] has returned belongs to another mount.
    #[must_use]
    pub fn is_foreign(&self, lock: &FileLock) -> bool {
        lock.owner.session != self.mount().session.id()
    }

    /// Whether processes of this mount have locked the file lately.
    #[must_use]
    pub fn knows_locks(&self, inode: InodeId) -> bool {
        self.mount().locks.knows(inode)
    }
}

fn lock_owner(handle: &Handle, family: LockFamily, number: u64) -> LockOwner {
    LockOwner {
        session: handle.file.session,
        family,
        number,
    }
}
