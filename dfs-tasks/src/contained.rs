//! Confines a panic to the work in which it occurs.

use std::any::Any;
use std::cell::Cell;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::Poll;

use dfs_common::{Error, Result};

thread_local! {
    static TOLERATED: Cell<bool> = const { Cell::new(false) };
}

pub(crate) fn is_tolerated() -> bool {
    TOLERATED.get()
}

/// Calls a library that panics where it should return an error. Such a panic is not a bug in dfs:
/// it does not end the process and is not counted.
///
/// # Errors
/// The payload of the panic.
pub fn tolerated<T>(work: impl FnOnce() -> T) -> std::thread::Result<T> {
    let outer = TOLERATED.replace(true);
    let outcome = catch_unwind(AssertUnwindSafe(work));
    TOLERATED.set(outer);
    outcome
}

/// Runs `work` and turns a panic into an error. The caller must ensure that half-finished work does
/// no harm. In a server, a panic ends the process anyway.
///
/// # Errors
/// Those of `work`, and `Internal` with the message of a panic.
pub async fn contained<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let mut work = pin!(work);
    poll_fn(|context| {
        let poll = catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context)));
        poll.unwrap_or_else(|panic| Poll::Ready(Err(to_error(&*panic))))
    })
    .await
}

/// Why a task ended that should not have.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TaskFailure<'a> {
    #[error("a bug in dfs: {0}; the log has the place, please report it")]
    Panicked(&'a str),
    #[error("it ended without being told to")]
    Ended,
}

dfs_common::error_code!(TaskFailure<'_> => Internal);

pub(crate) fn to_error(panic: &(dyn Any + Send)) -> Error {
    let message = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("no message");
    TaskFailure::Panicked(message).into()
}

#[cfg(test)]
mod tests {
    use dfs_common::ErrorCode;

    use super::*;

    #[tokio::test]
    async fn a_panic_is_an_error_also_after_a_pause() {
        let work = async {
            tokio::task::yield_now().await;
            panic!("number {}", 7);
        };
        let error = contained::<()>(work).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::Internal);
        assert!(error.detail.contains("number 7"), "{error}");
        assert_eq!(contained(async { Ok(3) }).await.unwrap(), 3);
    }

    #[test]
    fn only_what_is_tolerated_is() {
        assert!(
            tolerated(|| panic!("at {}", is_tolerated()))
                .is_err_and(|panic| *panic.downcast::<String>().unwrap() == "at true")
        );
        assert!(!is_tolerated());
    }
}
