//! Restarts tasks that have to run as long as the process does.

use std::pin::Pin;
use std::time::Duration;

use dfs_common::Backoff;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::contained::{TaskFailure, contained};

/// Pauses before a restart. They grow while the task keeps dying soon after it was started.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// A task that has run for this long counts as healthy again.
const WELL_AFTER: Duration = Duration::from_mins(1);

/// Runs the future that `work` returns until `stop` is cancelled. Whenever it panics or ends before
/// that, calls `work` again. The task must keep its state outside the future, and that state must
/// tolerate an interruption at any point.
pub fn keep<F>(
    name: &'static str,
    stop: CancellationToken,
    mut work: impl FnMut() -> F + Send + 'static,
) -> JoinHandle<()>
where
    F: Future<Output = ()> + Send + 'static,
{
    keep_boxed(name, stop, Box::new(move || Box::pin(work())))
}

type Round = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Not generic, so that this loop and tokio's code for a task are compiled once.
fn keep_boxed(
    name: &'static str,
    stop: CancellationToken,
    mut work: Box<dyn FnMut() -> Round + Send>,
) -> JoinHandle<()> {
    crate::spawn(async move {
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        loop {
            let begun = Instant::now();
            let round = work();
            let ended = contained(async {
                round.await;
                Err::<(), _>(TaskFailure::Ended.into())
            });
            let Err(why) = ended.await else { return };
            if stop.is_cancelled() {
                return;
            }
            if begun.elapsed() >= WELL_AFTER {
                backoff.reset();
            }
            let pause = backoff.next_pause();
            tracing::error!(
                task = name,
                again_in_ms = pause.as_millis() as u64,
                "a task died and is started again: {why}"
            );
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(pause) => {}
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_task_that_dies_is_started_again_until_it_is_told_to_stop() {
        let (stop, rounds) = (CancellationToken::new(), Arc::new(AtomicU32::new(0)));
        let (until, counter) = (stop.clone(), Arc::clone(&rounds));
        let task = keep("test", stop.clone(), move || {
            let (until, round) = (until.clone(), counter.fetch_add(1, Ordering::Relaxed));
            async move {
                match round {
                    0 => panic!("the first round"),
                    1 => {}
                    _ => until.cancelled().await,
                }
            }
        });
        let begun = Instant::now();
        while rounds.load(Ordering::Relaxed) < 3 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        assert!(begun.elapsed() >= 3 * PAUSE_MIN, "{:?}", begun.elapsed());
        stop.cancel();
        task.await.unwrap();
        assert_eq!(rounds.load(Ordering::Relaxed), 3);
    }
}
