//! Runs work on the calling thread until it has to wait.
//!
//! Waking another thread takes longer than most of what a mount answers by itself. So work moves to
//! a task of the runtime only when it waits for something.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use tokio::task::JoinHandle;

/// How far [`start`] got.
#[derive(Debug)]
pub enum Started<T> {
    Done(T),
    /// The work goes on in this task, also if the handle is dropped.
    Waiting(JoinHandle<T>),
}

/// Like `tokio::spawn`, but everything before the first wait happens before this returns.
///
/// # Panics
/// Outside of a runtime's context, or if the first part of `work` panics.
pub fn start<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> Started<T> {
    let mut work: Pin<Box<dyn Future<Output = T> + Send>> = Box::pin(work);
    // No wake-up is lost: the new task polls the work once more, with its own waker.
    match work.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(outcome) => Started::Done(outcome),
        Poll::Pending => Started::Waiting(tokio::spawn(work)),
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn only_work_that_waits_becomes_a_task() {
        assert!(matches!(start(async { 7 }), Started::Done(7)));
        let (answer, waiting) = oneshot::channel();
        let Started::Waiting(task) = start(waiting) else {
            panic!("it has not waited");
        };
        // This wakes the first waker, before the task has run.
        answer.send(7).unwrap();
        assert_eq!(task.await.unwrap(), Ok(7));
    }
}
