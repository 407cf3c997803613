//! Locks of files and of their ranges.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use dfs_client::LockWait;
use dfs_common::{ErrorCode, FileHandleId, InodeId};
use fuser::{Errno, LockType, ReplyEmpty, ReplyLock, Request};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::Handlers;
use crate::callers;
use crate::locks::{self, Lock, OnConflict};
use crate::operation::Operation;
use crate::pause::LockCall;
use crate::requests::{Subject, answer_empty};

/// A record lock of unknown kind waits this long before it counts as that of a process, which can
/// deadlock. Threads that share an open file description mostly end a cycle of waits sooner.
const DEADLOCK_PATIENCE: Duration = Duration::from_secs(5);

impl Handlers {
    pub(crate) fn getlk(&self, request: &Request, inode: InodeId, handle: FileHandleId, lock: Lock, reply: ReplyLock) {
        let Some(kind) = lock.kind else {
            return reply.error(Errno::EINVAL);
        };
        let client = self.client.clone();
        let subject = Subject::reading(request, Operation::Getlk, inode);
        let work = async move { client.test_lock(handle, lock.owner, (lock.range, kind)).await };
        self.requests.serve(subject, work, move |result| match result {
            Ok(Some(held)) => {
                let (start, end) = locks::kernel_range(held.range);
                reply.locked(start, end, locks::kernel_kind(held.kind), held.process);
            }
            Ok(None) => {
                let (start, end) = locks::kernel_range(lock.range);
                reply.locked(start, end, LockType::Unlock, 0);
            }
            Err(errno) => reply.error(errno),
        });
    }

    /// `process` is shown to others whose lock conflicts with this one.
    pub(crate) fn setlk(
        &self,
        request: &Request,
        inode: InodeId,
        handle: FileHandleId,
        lock: Lock,
        process: u32,
        on_conflict: OnConflict,
        reply: ReplyEmpty,
    ) {
        let client = self.client.clone();
        let subject = Subject::reading(request, Operation::Setlk, inode);
        let (answer, unique, process) = (answer_empty(reply), request.request_id().0, callers::checked(process));
        let Some(kind) = lock.kind else {
            let work = async move { client.unlock(handle, (lock.family, lock.owner), lock.range).await };
            return self.requests.serve(subject, work, answer);
        };
        if self.answers.wal.is_connection(inode, (lock.range, kind)) {
            let wal = Arc::clone(&self.answers.wal);
            return self
                .requests
                .serve_wait((subject, unique), answer, move |stop| async move {
                    wal.connect(&client, (inode, handle), (lock.owner, process), &stop)
                        .await
                });
        }
        let wait = match on_conflict {
            OnConflict::Wait => locks::wait_of(lock.family, callers::thread(request)),
            OnConflict::Fail => Some(LockWait::Never),
        };
        let call = LockCall {
            unique,
            thread: callers::thread(request),
            uid: request.uid().unwrap_or(u32::MAX),
            inode,
            handle,
            owner: (lock.family, lock.owner, process),
            lock: (lock.range, kind),
            wait: wait.unwrap_or(LockWait::Always),
            may_be_of_process: wait.is_none(),
        };
        self.serve_lock(call, answer);
    }

    pub(crate) fn interrupt(&self, unique: u64) {
        self.requests.interrupt(unique);
    }

    pub(super) fn serve_lock(&self, call: LockCall, answer: impl FnOnce(Result<(), Errno>) + Send + 'static) {
        let (client, pause) = (self.client.clone(), Arc::clone(&self.pause));
        let work = move |stop: CancellationToken| async move {
            let (mut call, suspected_at) = (call, Instant::now() + DEADLOCK_PATIENCE);
            loop {
                let attempt = stop.child_token();
                let mut lock = pin!(client.lock(call.handle, call.owner, call.lock, call.wait, &attempt));
                tokio::select! {
                    biased;
                    outcome = &mut lock => return outcome,
                    () = pause.begun() => {}
                    () = sleep_until(suspected_at), if call.may_be_of_process => {
                        (call.wait, call.may_be_of_process) = (LockWait::UnlessDeadlocked, false);
                    }
                }
                attempt.cancel();
                let outcome = lock.await;
                if stop.is_cancelled() || !outcome.as_ref().is_err_and(|it| it.code == ErrorCode::Interrupted) {
                    return outcome;
                }
                pause.suspend(call).await;
            }
        };
        self.requests
            .serve_wait((Subject::of_lock(&call), call.unique), answer, work);
    }
}
