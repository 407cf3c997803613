//! Bounded concurrency for the walk of a tree.

use std::sync::Arc;

use dfs_common::ErrorCode;
use tokio::sync::Semaphore;
use tokio_util::task::AbortOnDropHandle;

use crate::error::Result;

/// A task that ends when this is dropped.
#[derive(Debug)]
pub(crate) enum Job<T> {
    Running(AbortOnDropHandle<Result<T>>),
    Done(T),
}

impl<T: Send + 'static> Job<T> {
    pub(crate) fn spawn(work: impl Future<Output = Result<T>> + Send + 'static) -> Self {
        Self::Running(AbortOnDropHandle::new(tokio::spawn(work)))
    }

    pub(crate) fn has_ended(&self) -> bool {
        !matches!(self, Self::Running(task) if !task.is_finished())
    }

    pub(crate) async fn finish(self) -> Result<T> {
        match self {
            Self::Running(task) => task.await.map_err(|_| ErrorCode::Internal)?,
            Self::Done(value) => Ok(value),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Crew(Arc<Semaphore>);

impl Crew {
    pub(crate) fn new(size: usize) -> Self {
        Self(Arc::new(Semaphore::new(size)))
    }

    /// Runs `work` beside the caller if a worker is free, and else waits for its end. So no job
    /// waits for a worker that its own caller has. It is a task in either case, because a deep tree
    /// would overflow the stack.
    pub(crate) async fn start<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Result<Job<T>> {
        match Arc::clone(&self.0).try_acquire_owned() {
            Ok(worker) => Ok(Job::spawn(async move {
                let _worker = worker;
                work.await
            })),
            Err(_) => Job::spawn(work).finish().await.map(Job::Done),
        }
    }
}
