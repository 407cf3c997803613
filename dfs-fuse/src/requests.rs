//! Runs requests concurrently. Each begins on its FUSE thread, and becomes a task of the runtime
//! when it has to wait. Their number is bounded, and each is answered.

use std::collections::HashMap;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::observe::{About, Tally, is_routine};
use dfs_common::{ErrorCode, InodeId, Result, Trace};
use dfs_metrics::{MOUNT, is_failure};
use dfs_tasks::activity::{self, FinishedRequest};
use dfs_tasks::{Span, contained, inline, trace};
use fuser::{Errno, ReplyEmpty, Request};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::callers;
use crate::convert::errno;
use crate::operation::Operation;
use crate::recent::Recent;
use crate::{following, signals};

/// Requests in progress. A write carries up to 1 MiB, so this bounds memory. Further requests wait
/// in the kernel, where their processes can still be killed. Every request ends by the client's
/// deadline, so slots become free again.
const REQUESTS_IN_PROGRESS: usize = 512;

/// Lock requests in progress. Most of them wait, and they carry no data. Beyond this number a lock
/// fails with `ENOLCK`.
const LOCKS_IN_PROGRESS: usize = 16_384;

#[derive(Debug)]
pub(crate) struct Requests {
    runtime: Handle,
    slots: Arc<Semaphore>,
    waiters: Arc<Semaphore>,
    /// Each ends a wait, by the kernel's number for its request.
    waits: Arc<Mutex<HashMap<u64, CancellationToken>>>,
    recent: Arc<Recent>,
}

/// What a log line shows of a request: never a name or content.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Subject {
    operation: Operation,
    inode: InodeId,
    thread: u32,
    changes: bool,
    uid: u32,
    /// What it asks to read or write.
    bytes: u32,
}

impl Subject {
    /// A request that changes nothing.
    pub(crate) fn reading(request: &Request, operation: Operation, inode: InodeId) -> Self {
        Self {
            operation,
            inode,
            thread: callers::thread(request),
            changes: false,
            uid: request.uid().unwrap_or(u32::MAX),
            bytes: 0,
        }
    }

    pub(crate) fn changing(request: &Request, operation: Operation, inode: InodeId) -> Self {
        Self {
            changes: true,
            ..Self::reading(request, operation, inode)
        }
    }

    pub(crate) const fn of_lock(call: &crate::pause::LockCall) -> Self {
        Self {
            operation: Operation::Setlk,
            inode: call.inode,
            thread: call.thread,
            changes: false,
            uid: call.uid,
            bytes: 0,
        }
    }

    pub(crate) const fn thread(&self) -> u32 {
        self.thread
    }

    pub(crate) const fn of_bytes(self, bytes: u32) -> Self {
        Self { bytes, ..self }
    }

    fn span(&self) -> Span {
        let about = About {
            inode: Some(self.inode),
            uid: Some(self.uid),
            ..About::default()
        };
        Span::request(self.operation.name(), about, following::trace_of(self.thread))
    }

    /// Counts the request for `dfs top` and `dfs sla`.
    fn count(&self, took: Duration, error: Option<&dfs_common::Error>) {
        if self.operation.class().is_none() {
            return;
        }
        let bytes = |operation| {
            if self.operation == operation && error.is_none() {
                self.bytes.into()
            } else {
                0
            }
        };
        activity::note(&FinishedRequest {
            uid: self.uid,
            inode: self.inode,
            operation: (self.operation as u8, self.operation.name()),
            tally: Tally {
                count: 1,
                errors: error.is_some_and(|error| !is_routine(error.code)).into(),
                read_bytes: bytes(Operation::Read),
                written_bytes: bytes(Operation::Write),
                waited_ns: took.as_nanos() as u64,
            },
            has_failed: error.is_some_and(|error| is_failure(error.code)),
        });
    }
}

type Work<T> = std::pin::Pin<Box<dyn Future<Output = Result<T>> + Send>>;
type Answer<T> = Box<dyn FnOnce(std::result::Result<T, Errno>) + Send>;

impl Requests {
    pub(crate) fn new(runtime: Handle, recent: Arc<Recent>) -> Self {
        Self {
            runtime,
            slots: Arc::new(Semaphore::new(REQUESTS_IN_PROGRESS)),
            waiters: Arc::new(Semaphore::new(LOCKS_IN_PROGRESS)),
            waits: Arc::default(),
            recent,
        }
    }

    pub(crate) fn recent(&self) -> &Arc<Recent> {
        &self.recent
    }

    pub(crate) fn in_progress(&self) -> usize {
        REQUESTS_IN_PROGRESS + LOCKS_IN_PROGRESS - self.slots.available_permits() - self.waiters.available_permits()
    }

    /// Runs `work` and passes its result to `answer`, exactly once. If the caller is killed before
    /// the work ends, the result is dropped.
    pub(crate) fn serve<T, W, A>(&self, subject: Subject, work: W, answer: A)
    where
        T: Send + 'static,
        W: Future<Output = Result<T>> + Send + 'static,
        A: FnOnce(std::result::Result<T, Errno>) + Send + 'static,
    {
        self.serve_erased(subject, Box::pin(work), Box::new(answer));
    }

    /// This is compiled once for each type of answer, and copies no future's kilobytes.
    fn serve_erased<T: Send + 'static>(&self, subject: Subject, work: Work<T>, answer: Answer<T>) {
        let span = subject.span();
        let trace = span.trace().unwrap_or_else(trace::draw);
        let timed = subject
            .operation
            .class()
            .map(|class| MOUNT.begin(class).of(Some(trace)));
        let Some(slot) = self.slot() else {
            return answer(Err(Errno::EIO));
        };
        self.recent.take(subject.thread, None);
        let recent = subject.changes.then(|| Arc::clone(&self.recent));
        if let Some(recent) = &recent {
            let _ = recent.changed();
        }
        let answer = move |result| {
            if let Some(recent) = recent {
                let _ = recent.changed();
            }
            answer(result);
        };
        self.start(trace, async move {
            let _slot = slot;
            let killed = subject.changes.then(CancellationToken::new);
            let mut work = pin!(dfs_client::abandoned::watching(killed.clone(), contained(work)));
            tokio::select! {
                biased;
                result = &mut work => {
                    let took = span.end(result.as_ref().err());
                    slow(subject, took);
                    subject.count(took, result.as_ref().err());
                    // Before the answer, so that its caller finds it in the metrics.
                    if let Some(timed) = timed {
                        timed.end(result.as_ref().err().map(|error| error.code));
                    }
                    answer(result.map_err(|error| report(subject, &error)));
                }
                () = signals::killed(subject.thread) => {
                    drop((timed, span));
                    killed.iter().for_each(CancellationToken::cancel);
                    answer(Err(Errno::EINTR));
                    // The work still runs to its end, which is bounded, so that the client's state
                    // stays consistent.
                    drop(work.await);
                }
            }
        });
    }

    /// The caller of this request has a signal to handle.
    pub(crate) fn interrupt(&self, unique: u64) {
        let stop = self.waits.lock().get(&unique).cloned();
        stop.iter().for_each(CancellationToken::cancel);
    }

    /// Runs work that may wait as long as its caller does. It takes none of the slots that bound
    /// other requests. `work` gets a token that is cancelled when the caller has a signal to
    /// handle, and must end soon after that.
    pub(crate) fn serve_wait<W>(
        &self,
        (subject, unique): (Subject, u64),
        answer: impl FnOnce(std::result::Result<(), Errno>) + Send + 'static,
        work: impl FnOnce(CancellationToken) -> W,
    ) where
        W: Future<Output = Result<()>> + Send + 'static,
    {
        let Ok(waiter) = Arc::clone(&self.waiters).try_acquire_owned() else {
            return answer(Err(Errno::ENOLCK));
        };
        self.recent.take(subject.thread, None);
        let stop = CancellationToken::new();
        let (work, waits) = (work(stop.clone()), Arc::clone(&self.waits));
        waits.lock().insert(unique, stop.clone());
        self.start(trace::draw(), async move {
            let _waiter = waiter;
            let mut work = pin!(contained(work));
            let result = tokio::select! {
                biased;
                result = &mut work => result,
                () = signals::interrupted(subject.thread) => {
                    stop.cancel();
                    work.await
                }
            };
            waits.lock().remove(&unique);
            // A wait for a lock is not slow, so only its error gets a span.
            if let Err(error) = &result {
                subject.span().end(Some(error));
            }
            answer(result.map_err(|error| report(subject, &error)));
        });
    }

    /// Works on the FUSE thread for as long as that needs no waiting.
    fn start(&self, trace: Trace, work: impl Future<Output = ()> + Send + 'static) {
        // A panic must not end the FUSE thread. fuser answers a request whose reply is dropped.
        let work = trace::serve(
            trace,
            contained(async {
                work.await;
                Ok(())
            }),
        );
        let _ = self.within(|| inline::run_woken(|| inline::start(work)));
    }

    /// Answers on the FUSE thread, for work that did not have to wait.
    pub(crate) fn answered<T>(
        &self,
        subject: Subject,
        result: Result<T>,
        answer: impl FnOnce(std::result::Result<T, Errno>),
    ) {
        self.recent.take(subject.thread, None);
        if let Some(class) = subject.operation.class() {
            MOUNT.count(class, result.as_ref().err().map(|error| error.code));
        }
        subject.count(Duration::ZERO, result.as_ref().err());
        if let Err(error) = &result {
            subject.span().end(Some(error));
        }
        answer(result.map_err(|error| report(subject, &error)));
    }

    /// The errno of a request that is refused before any work begins.
    pub(crate) fn refuse(&self, subject: Subject, error: dfs_common::Error) -> Errno {
        let errno = errno(&error);
        self.answered::<()>(subject, Err(error), drop);
        errno
    }

    /// Runs work that may spawn tasks.
    pub(crate) fn within<T>(&self, work: impl FnOnce() -> T) -> T {
        let _runtime = self.runtime.enter();
        work()
    }

    /// Waits on the FUSE thread, not in a task: this is what keeps further requests in the kernel.
    fn slot(&self) -> Option<OwnedSemaphorePermit> {
        let slots = Arc::clone(&self.slots);
        match Arc::clone(&slots).try_acquire_owned() {
            Ok(slot) => Some(slot),
            Err(_) => self.runtime.block_on(slots.acquire_owned()).ok(),
        }
    }
}

/// Answers a request whose only result is success or an error.
pub(crate) fn answer_empty(reply: ReplyEmpty) -> impl FnOnce(std::result::Result<(), Errno>) + Send + 'static {
    move |result| match result {
        Ok(()) => reply.ok(),
        Err(errno) => reply.error(errno),
    }
}

/// Requests that take this long are logged, since their users will ask why.
const SLOW: Duration = Duration::from_secs(1);

fn slow(subject: Subject, took: Duration) {
    let (operation, inode, thread) = (subject.operation.name(), subject.inode, subject.thread);
    if took >= SLOW {
        let took_ms = took.as_millis() as u64;
        tracing::warn!(operation, %inode, thread, took_ms, "slow request");
    }
}

/// The errno for the kernel. Errors that an application cannot explain by itself are logged with
/// their reason.
fn report(subject: Subject, error: &dfs_common::Error) -> Errno {
    let (operation, inode, thread) = (subject.operation.name(), subject.inode, subject.thread);
    let code = error.code;
    // The kernel checks descriptors itself, so this handle is of a process that has crashed.
    if code == ErrorCode::BadHandle {
        tracing::debug!(operation, %inode, thread, "request failed: {}", error.detail);
        return Errno::EIO;
    }
    let wants_explaining = matches!(
        error.errno(),
        libc::EIO | libc::ETIMEDOUT | libc::EPROTO | libc::EAGAIN | libc::ENOLCK
    );
    if wants_explaining && code != ErrorCode::LockConflict {
        tracing::warn!(operation, %inode, thread, ?code, "request failed: {}", error.detail);
    } else {
        tracing::trace!(operation, %inode, thread, ?code, "request refused");
    }
    errno(error)
}
