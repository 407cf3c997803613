//! File locks of this mount's processes: `fcntl`, `lockf` and `flock`.
//!
//! While no other mount locks a file, the metadata group delegates the decision about the file's
//! locks to this mount, so that locking costs no round trip. When another mount wants a lock, this
//! one writes back what its processes wrote under their locks, returns the decision together with
//! the locks that it has granted, and asks the group from then on. See `NamespaceOp::Lock`.
//!
//! Invariant: this mount grants a lock only if the decision about the file is delegated to it, or
//! if the group has granted the lock. Both end with the session, and so do its handles.

mod returning;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dfs_common::wire::meta::{AwaitedLock, MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead};
use dfs_common::{
    Error, ErrorCode, FileLock, InodeId, LockFamily, LockKind, LockOwner, LockRange, LockRefusal, LockTable, Result,
    RetryClass,
};
use dfs_net::BoxFuture;
use tokio_util::sync::CancellationToken;

use crate::leader::unexpected;
use crate::lock_table::known::{ClaimGuard, Decider, FileLocks};
use crate::lock_table::reason::Reason;
use crate::lock_table::waiting::{ASK_FIRST, LockWait, WaitGuard};
use crate::meta::LOCKS_RECALLED;
use crate::mount::Mount;
use crate::mount::state::FileState;

/// The pause after the leader did not answer a request about locks, or while locks are being
/// returned.
const PAUSE: Duration = Duration::from_millis(20);

/// Within this time after a process was killed, the `stop` of its call is cancelled.
const DEATH_NOTICED: Duration = Duration::from_millis(500);

impl Mount {
    /// Acquires the lock, or returns why it could not. `stop` ends the wait with `EINTR`, after the
    /// answer to a request that is in flight.
    pub(crate) async fn lock(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        wanted: FileLock,
        wait: LockWait,
        stop: &CancellationToken,
    ) -> Result<()> {
        let locks = self.locks.of(file.session, file.inode);
        let mut released = locks.released.subscribe();
        let claiming = ClaimGuard::begin(&locks, wanted.owner);
        let mut waiting = None;
        let mut has_waited_for_closes = false;
        let outcome = loop {
            if claiming.is_closed() {
                tokio::select! {
                    biased;
                    () = stop.cancelled() => break Err(ErrorCode::Interrupted.into()),
                    () = tokio::time::sleep(DEATH_NOTICED) => claiming.reopen(),
                }
            }
            // If the group has ended this session, the locks that this mount decided about may
            // belong to another one.
            if let Err(expired) = self.check_lease(file).await {
                break Err(expired);
            }
            let outcome = self
                .try_lock(file, (&locks, &claiming), (wanted, wait), waiting.as_ref())
                .await;
            if claiming.is_closed() && outcome.is_err() {
                continue;
            }
            let is_taken = |error: &Error| matches!(error.code, ErrorCode::LockConflict | ErrorCode::LocksUnknown);
            if !outcome.as_ref().is_err_and(is_taken) {
                break outcome;
            }
            let is_conflict = outcome
                .as_ref()
                .is_err_and(|error| error.code == ErrorCode::LockConflict);
            if is_conflict
                && wait == LockWait::Never
                && !std::mem::replace(&mut has_waited_for_closes, true)
                && matches!(self.test_after_closes(file, wanted).await, Ok(None))
            {
                continue;
            }
            if wanted.owner.family == LockFamily::Flock && locks.has(&wanted.owner) {
                // flock(2) releases the lock that it converts. Otherwise two owners that convert
                // theirs would wait for each other.
                if let Err(error) = self.unlock(file, wanted.owner, LockRange::WHOLE).await {
                    break Err(error);
                }
            }
            if wait == LockWait::Never {
                break outcome;
            }
            if waiting.is_none() {
                match self.locks.wait(file.inode, wanted, wait) {
                    Ok(begun) => waiting = Some(begun),
                    Err(deadlock) => break Err(deadlock),
                }
            }
            let pause = waiting.as_ref().map_or(ASK_FIRST, WaitGuard::pause);
            tokio::select! {
                biased;
                () = stop.cancelled() => break Err(ErrorCode::Interrupted.into()),
                _ = released.changed() => {}
                () = tokio::time::sleep(pause) => {}
            }
        };
        drop((claiming, released));
        drop(locks);
        self.locks.forget_unused(file.inode);
        outcome
    }

    /// Makes one attempt: locally if this mount decides, else at the group.
    async fn try_lock(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        (locks, claiming): (&Arc<FileLocks>, &ClaimGuard<'_>),
        (wanted, wait): (FileLock, LockWait),
        waiting: Option<&WaitGuard<'_>>,
    ) -> Result<()> {
        let inode = file.inode;
        let refused = |refusal| Error::from(Reason::of(inode, &refusal));
        if let Some(done) = claiming.decide(wanted) {
            return done.map_err(refused);
        }
        let _exchange = locks.exchange.lock().await;
        if let Some(done) = claiming.decide(wanted) {
            return done.map_err(refused);
        }
        if claiming.is_closed() {
            return Err(ErrorCode::Interrupted.into());
        }
        // Before the owner gets a lock, since clearing a doubt later could release that very lock.
        self.clear_doubts(file, locks).await?;
        // A read costs the group far less than a change.
        if let Some(waiting) = waiting
            && let Some(held) = self.ask_awaited(file, wanted, waiting).await?
        {
            return Err(refused(LockRefusal::Conflict(held)));
        }
        let is_given_up = |held: &FileLock| {
            held.owner == wanted.owner && held.kind == LockKind::Exclusive && held.range.overlaps(wanted.range)
        };
        if wanted.kind == LockKind::Shared && locks.known.lock().table.iter().any(is_given_up) {
            self.write_back(inode, locks).await;
        }
        let waits = wait != LockWait::Never;
        let answer = self
            .change_locks(
                file,
                locks,
                NamespaceOp::Lock {
                    inode,
                    lock: wanted,
                    waits,
                },
            )
            .await;
        if answer
            .as_ref()
            .is_err_and(|error| error.retry_class() != RetryClass::Fatal)
        {
            // The group may have granted it nevertheless.
            self.doubt(file, locks, wanted);
        }
        answer?;
        // If the owner closes the file meanwhile, its unlock waits for this exchange to end, and
        // then releases what it finds.
        {
            let mut known = locks.known.lock();
            known.table.acquire(wanted).map_err(refused)?;
            if known.decider == Decider::Mount {
                known.earlier.add(&wanted);
            }
        }
        if let Some(pages) = self.pages.get() {
            pages.catch_up(self, file).await;
        }
        Ok(())
    }

    /// Records a lock that the owner may have although its call failed. If the owner had a lock in
    /// this range before, it keeps whichever the group has now, until it releases that.
    fn doubt(self: &Arc<Self>, file: &Arc<FileState>, locks: &Arc<FileLocks>, wanted: FileLock) {
        let mut known = locks.known.lock();
        let had_some = |lock: &FileLock| lock.owner == wanted.owner && lock.range.overlaps(wanted.range);
        if known.table.iter().any(had_some) {
            // The group decides, so a refusal by the local table means nothing.
            let _ = known.table.acquire(wanted);
            return;
        }
        known.doubtful.push(wanted);
        drop(known);
        let (mount, file, locks) = (Arc::clone(self), Arc::clone(file), Arc::clone(locks));
        let used = self.using(&file);
        dfs_tasks::spawn(async move {
            let _used = used;
            while mount.check_session(&file).is_ok() {
                let exchange = locks.exchange.lock().await;
                if mount.clear_doubts(&file, &locks).await.is_ok() {
                    return;
                }
                drop(exchange);
                mount.session.pause_until_admitted(PAUSE).await;
            }
        });
    }

    /// Releases the locks that the group may have granted without an answer. Must be called within
    /// an exchange.
    async fn clear_doubts(&self, file: &FileState, locks: &FileLocks) -> Result<()> {
        loop {
            let Some(FileLock { owner, range, .. }) = locks.known.lock().doubtful.last().copied() else {
                return Ok(());
            };
            let inode = file.inode;
            self.change_locks(file, locks, NamespaceOp::Unlock { inode, owner, range })
                .await?;
            locks.known.lock().doubtful.pop();
        }
    }

    /// Releases an owner's locks, after the last descriptor through which it got them is closed.
    pub(crate) fn unlock_released(self: &Arc<Self>, file: &Arc<FileState>, owner: LockOwner) {
        if self.unlock_now(file, owner) {
            file.lockers.unlocked(owner);
        } else {
            self.unlock_in_background(file, owner);
        }
    }

    /// Repeats an unlock until the group has confirmed it, or the session is over.
    fn unlock_in_background(self: &Arc<Self>, file: &Arc<FileState>, owner: LockOwner) {
        let (mount, file) = (Arc::clone(self), Arc::clone(file));
        // Keeps the file open, since the caller may be about to close it.
        let used = self.using(&file);
        dfs_tasks::spawn(async move {
            let _used = used;
            while mount.check_session(&file).is_ok() && mount.unlock(&file, owner, LockRange::WHOLE).await.is_err() {
                mount.session.pause_until_admitted(PAUSE).await;
            }
            file.lockers.unlocked(owner);
        });
    }

    /// Returns a lock that conflicts with this one.
    pub(crate) async fn test_lock(&self, file: &FileState, wanted: FileLock) -> Result<Option<FileLock>> {
        match self.find_conflict(file, wanted).await? {
            Some(_) => self.test_after_closes(file, wanted).await,
            None => Ok(None),
        }
    }

    /// The same after a conflict, which may be with a descriptor that is closed already.
    async fn test_after_closes(&self, file: &FileState, wanted: FileLock) -> Result<Option<FileLock>> {
        let locks = self.locks.get(file.inode);
        if locks.is_some_and(|locks| locks.decide(|_| ()).is_some()) {
            self.finish_closes(file.inode).await;
        } else {
            self.finish_closes_everywhere(file.inode).await;
        }
        self.find_conflict(file, wanted).await
    }

    async fn find_conflict(&self, file: &FileState, wanted: FileLock) -> Result<Option<FileLock>> {
        let locks = self.locks.get(file.inode).filter(|locks| locks.session == file.session);
        if let Some(held) = locks.and_then(|locks| locks.decide(|table| table.conflict(&wanted))) {
            return Ok(held);
        }
        self.ask_about(file, wanted).await
    }

    async fn ask_about(&self, file: &FileState, lock: FileLock) -> Result<Option<FileLock>> {
        let inode = file.inode;
        let read = NamespaceRead::TestLock { inode, lock };
        match self.session.ask(read, self.deadline()).await? {
            NamespaceAnswer::Lock(held) => Ok(held),
            _ => Err(unexpected("a test of a lock")),
        }
    }

    /// Like `ask_about`, for a lock that a call waits for. Fails with `Deadlock` if it would wait
    /// forever.
    async fn ask_awaited(&self, file: &FileState, lock: FileLock, waiting: &WaitGuard<'_>) -> Result<Option<FileLock>> {
        let inode = file.inode;
        let request = MetaRequest::AwaitedLock(AwaitedLock {
            inode,
            lock,
            wait: waiting.id,
            fails_in_deadlock: waiting.wait == LockWait::UnlessDeadlocked,
            behind: self.locks.waits.lock().behind(lock.owner, |inode, lock| {
                self.locks.holders(inode, lock, Some(Decider::Mount))
            }),
        });
        let what = || format!("the lock of inode {inode} that process {} waits for", lock.process);
        match self
            .session
            .ask_leader(&request, self.deadline(), LOCKS_RECALLED, &what)
            .await?
        {
            MetaResponse::AwaitedLock(answer) => {
                waiting.ahead.store(answer.ahead, Ordering::Relaxed);
                Ok(answer.held)
            }
            _ => Err(unexpected("a request for an awaited lock")),
        }
    }

    /// Releases the owner's locks in the range.
    pub(crate) async fn unlock(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        owner: LockOwner,
        range: LockRange,
    ) -> Result<()> {
        let inode = file.inode;
        let Some(locks) = self.locks.get(inode).filter(|locks| locks.session == file.session) else {
            return Ok(());
        };
        let release = |table: &mut LockTable| {
            table
                .release(owner, range)
                .map_err(|refusal| Error::from(Reason::of(inode, &refusal)))
        };
        let mut done = locks.decide(release);
        if done.is_none() {
            let _exchange = locks.exchange.lock().await;
            done = locks.decide(release);
            if done.is_none() && locks.concerns(&owner) {
                self.write_back(inode, &locks).await;
                let op = NamespaceOp::Unlock { inode, owner, range };
                self.change_locks(file, &locks, op).await?;
                done = Some(release(&mut locks.known.lock().table));
            }
        }
        locks.tick();
        drop(locks);
        self.locks.forget_unused(inode);
        done.unwrap_or(Ok(()))
    }

    /// Releases all the locks of an owner that closes the file. Returns `false` if the group has to
    /// be asked.
    pub(crate) fn unlock_now(&self, file: &FileState, owner: LockOwner) -> bool {
        let Some(locks) = self.locks.get(file.inode).filter(|locks| locks.concerns(&owner)) else {
            return true;
        };
        let mut known = locks.known.lock();
        for claim in known.claims.iter_mut().filter(|claim| claim.owner == owner) {
            claim.is_closed = true;
        }
        // This cannot fail for lack of room, since no lock is split.
        let done = known.decider == Decider::Mount && known.table.release(owner, LockRange::WHOLE).is_ok();
        drop(known);
        locks.tick();
        done
    }

    /// Sends what was written under a lock before the lock is released, so that the next owner sees
    /// it, on whichever mount.
    fn write_back<'a>(self: &'a Arc<Self>, inode: InodeId, locks: &'a FileLocks) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            // The earlier program has not said whose stores its locks have covered.
            self.wait_for_takeover(|| false).await;
            let holders = {
                let mut known = locks.known.lock();
                let mut holders = std::mem::take(&mut known.earlier);
                known.table.iter().for_each(|lock| holders.add(lock));
                holders
            };
            // Not only the owner of an exclusive lock may have mapped the file, but also its
            // children.
            let locked = holders.any_exclusive.then_some(inode);
            if let Some(pages) = self.pages.get() {
                pages
                    .publish_stores(self, locked, holders.processes.into_iter().collect())
                    .await;
            }
            let Some(file) = self.open_file(inode) else { return };
            if let Err(error) = self.flush(&file, self.deadline()).await {
                // The next fsync or close returns the error to the writer.
                tracing::warn!(
                    inode = file.inode.0,
                    "what was written under a lock could not be sent before the lock was given up: {error}"
                );
            }
        })
    }

    /// Sends a change of locks to the group. The answer may delegate the decision to this mount.
    fn change_locks<'a>(
        &'a self,
        file: &'a FileState,
        locks: &'a FileLocks,
        op: NamespaceOp,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let changed = self.session.change_in(file.session, op, self.deadline()).await?;
            let NamespaceChange::Locked { delegated } = changed else {
                return Err(unexpected("a change of locks"));
            };
            if delegated {
                locks.known.lock().decider = Decider::Mount;
                self.locks.decides.notify_one();
            }
            Ok(())
        })
    }
}
