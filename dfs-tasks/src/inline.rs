//! Tasks that run on the thread that wakes them.
//!
//! Waking another thread takes longer than most steps of a request. So a thread that is about to
//! sleep, such as the FUSE thread after it has read a request, runs the tasks that it has woken
//! ([`run_woken`]). Tasks that are woken elsewhere run on the runtime. They run in the order of
//! their wake-ups, so the answers to a burst of requests leave in one datagram.
//!
//! Such a task must block only through [`blocking`].

use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use async_task::{FallibleTask, Runnable, ScheduleInfo, WithInfo};
use dfs_common::Result;
use parking_lot::Mutex;
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::contained::{TaskFailure, to_error};

/// Most tasks that a thread runs before it returns to its own work.
const RUN_MAX: usize = 64;

type ReadyTask = Runnable<Handle>;

thread_local! {
    /// `None`: this thread does not run what it wakes.
    static WOKEN: RefCell<Option<VecDeque<ReadyTask>>> = const { RefCell::new(None) };
}

/// The outcome of a task, or its panic. The task goes on if this is dropped.
#[derive(Debug)]
pub struct Task<T>(Option<FallibleTask<T, Handle>>);

impl<T> Future for Task<T> {
    type Output = Result<T>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<T>> {
        let Some(task) = &mut self.0 else {
            return Poll::Pending;
        };
        match catch_unwind(AssertUnwindSafe(|| Pin::new(task).poll(context))) {
            Ok(polled) => polled.map(|outcome| outcome.ok_or_else(|| TaskFailure::Ended.into())),
            Err(panic) => Poll::Ready(Err(to_error(&*panic))),
        }
    }
}

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        if let Some(task) = self.0.take() {
            task.detach();
        }
    }
}

/// How far [`start`] got.
#[derive(Debug)]
pub enum StartOutcome<T> {
    Done(Result<T>),
    Waiting(Task<T>),
}

impl<T> StartOutcome<T> {
    /// The outcome, unless the task still waits.
    pub fn done(self) -> Option<Result<T>> {
        match self {
            Self::Done(outcome) => Some(outcome),
            Self::Waiting(_) => None,
        }
    }
}

fn create<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> (ReadyTask, Task<T>) {
    let builder = async_task::Builder::new().metadata(Handle::current());
    let (runnable, task) = builder.propagate_panic(true).spawn(|_| work, WithInfo(schedule));
    (runnable, Task(Some(task.fallible())))
}

/// Like `tokio::spawn`, for a task of this kind.
///
/// # Panics
/// Outside of a runtime's context.
pub fn spawn<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> Task<T> {
    let (runnable, task) = create(work);
    runnable.schedule();
    task
}

/// Like [`spawn`], but everything before the first wait happens before this returns.
pub fn start<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> StartOutcome<T> {
    let (runnable, mut task) = create(work);
    runnable.run();
    if task.0.as_ref().is_some_and(FallibleTask::is_finished)
        && let Poll::Ready(outcome) = Pin::new(&mut task).poll(&mut Context::from_waker(Waker::noop()))
    {
        return StartOutcome::Done(outcome);
    }
    StartOutcome::Waiting(task)
}

fn schedule(task: ReadyTask, info: ScheduleInfo) {
    if info.woken_while_running {
        // It may have yielded for the sake of others, which a new task of the runtime overtakes.
        let (runtime, task) = (task.metadata().clone(), Handover(Some(task)));
        runtime.spawn(async move {
            requeue().await;
            run_on_worker(task).await;
        });
        return;
    }
    let mut task = Some(task);
    let _ = WOKEN.try_with(|woken| woken.borrow_mut().as_mut().map(|woken| woken.extend(task.take())));
    if let Some(task) = task {
        hand_over(task);
    }
}

fn hand_over(task: ReadyTask) {
    let runtime = task.metadata().clone();
    runtime.spawn(run_on_worker(Handover(Some(task))));
}

/// A task on its way to the runtime. A runtime that has ended drops it at once, within the call
/// that woke it. That caller may hold a lock which the task's destructor takes, as quinn does, so
/// another thread drops the task.
struct Handover(Option<ReadyTask>);

impl Drop for Handover {
    fn drop(&mut self) {
        static DROPPED: Mutex<Vec<ReadyTask>> = Mutex::new(Vec::new());
        let Some(task) = self.0.take() else { return };
        let mut dropped = DROPPED.lock();
        dropped.push(task);
        if dropped.len() == 1 {
            let _ = std::thread::Builder::new().spawn(|| {
                let tasks = std::mem::take(&mut *DROPPED.lock());
                for task in tasks {
                    let runtime = task.metadata().clone();
                    let _entered = runtime.enter();
                    drop(task);
                }
            });
        }
    }
}

/// Goes to the end of the runtime's queue. tokio's own `yield_now` also polls for I/O.
async fn requeue() {
    let mut is_first = true;
    poll_fn(|context| {
        if std::mem::take(&mut is_first) {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(())
    })
    .await;
}

async fn run_on_worker(mut task: Handover) {
    let Some(task) = task.0.take() else { return };
    // With several workers, the others can take what this task wakes.
    if task.metadata().metrics().num_workers() > 1 {
        task.run();
        return;
    }
    let mut left = VecDeque::from([task]);
    loop {
        left = Scope::enter(left).run();
        if left.is_empty() {
            return;
        }
        requeue().await;
    }
}

/// While it exists, this thread collects the tasks that it wakes.
struct Scope;

impl Scope {
    fn enter(woken: VecDeque<ReadyTask>) -> Self {
        WOKEN.replace(Some(woken)).into_iter().flatten().for_each(hand_over);
        Self
    }

    /// Runs tasks, and returns those that are left.
    #[expect(clippy::unused_self, reason = "it ends the scope")]
    fn run(self) -> VecDeque<ReadyTask> {
        for _ in 0..RUN_MAX {
            let Some(task) = WOKEN.with_borrow_mut(|woken| woken.as_mut()?.pop_front()) else {
                break;
            };
            let runtime = task.metadata().clone();
            let _entered = runtime.enter();
            task.run();
            if !tokio::task::coop::has_budget_remaining() {
                break;
            }
        }
        WOKEN.take().unwrap_or_default()
    }
}

impl Drop for Scope {
    fn drop(&mut self) {
        WOKEN.take().into_iter().flatten().for_each(hand_over);
    }
}

/// Runs `work`, and then the tasks that it has woken. For threads outside the runtime.
pub fn run_woken<T>(work: impl FnOnce() -> T) -> T {
    let scope = Scope::enter(VecDeque::new());
    let outcome = work();
    scope.run().into_iter().for_each(hand_over);
    outcome
}

/// Runs work that may wait for a disk, after other threads have taken over this one's tasks.
pub fn blocking<T>(work: impl FnOnce() -> T) -> T {
    if !Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread) {
        return work();
    }
    WOKEN.take().into_iter().flatten().for_each(hand_over);
    tokio::task::block_in_place(work)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;
    use std::time::Duration;

    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn only_work_that_waits_becomes_a_task() {
        assert!(matches!(start(async { 7 }), StartOutcome::Done(Ok(7))));
        let (answer, waiting) = oneshot::channel();
        let StartOutcome::Waiting(task) = start(waiting) else {
            panic!("it has not waited");
        };
        answer.send(7).unwrap();
        assert_eq!(task.await.unwrap(), Ok(7));
    }

    #[tokio::test]
    async fn a_thread_runs_some_of_what_it_wakes_and_the_runtime_the_rest() {
        let (mut wakers, mut tasks) = (Vec::new(), Vec::new());
        for _ in 0..2 * RUN_MAX {
            let (waker, woken) = oneshot::channel();
            wakers.push(waker);
            let StartOutcome::Waiting(task) = start(async { woken.await.map(|()| thread::current().id()) }) else {
                panic!("it has not waited");
            };
            tasks.push(task);
        }
        let waking = thread::spawn(|| run_woken(|| wakers.into_iter().for_each(|waker| waker.send(()).unwrap())));
        let other = waking.thread().id();
        waking.join().unwrap();
        for (number, task) in tasks.into_iter().enumerate() {
            assert_eq!(task.await.unwrap().unwrap() == other, number < RUN_MAX);
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_task_that_blocks_does_not_hold_up_what_it_has_woken() {
        let outer = spawn(async {
            let (done, waiting) = mpsc::sync_channel(1);
            spawn(async move { done.send(()) });
            blocking(|| waiting.recv_timeout(Duration::from_secs(30)))
        });
        assert_eq!(outer.await.unwrap(), Ok(()));
    }

    #[tokio::test]
    async fn a_task_that_keeps_yielding_starves_nobody() {
        let (done, mut waiting) = oneshot::channel();
        let spinning = spawn(async move {
            while waiting.try_recv().is_err() {
                requeue().await;
            }
        });
        tokio::time::sleep(Duration::from_millis(1)).await;
        done.send(()).unwrap();
        spinning.await.unwrap();
    }

    #[test]
    fn a_task_of_an_ended_runtime_is_not_dropped_by_its_waker() {
        struct Tells(mpsc::SyncSender<thread::ThreadId>);
        impl Drop for Tells {
            fn drop(&mut self) {
                self.0.send(thread::current().id()).unwrap();
            }
        }
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let ((waker, woken), (tells, told)) = (oneshot::channel(), mpsc::sync_channel(1));
        runtime.block_on(async {
            let tells = Tells(tells);
            start(async move { (woken.await, tells) });
        });
        drop(runtime);
        waker.send(()).unwrap();
        assert_ne!(
            told.recv_timeout(Duration::from_secs(30)).unwrap(),
            thread::current().id()
        );
    }

    #[tokio::test]
    async fn a_panic_is_the_outcome_of_its_task() {
        let error = spawn(async { panic!("planted") }).await.unwrap_err();
        assert!(error.to_string().contains("planted"), "{error}");
    }
}
