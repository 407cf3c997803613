//! Logs when this process was paused, so that nobody has to guess later whether the machine or dfs
//! was slow.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// Interval between checks. Each one wakes an idle process.
pub(super) const PAUSE: Duration = Duration::from_millis(250);

/// A delay of this length is logged: leases and elections take only a few times as long.
const LATE: Duration = Duration::from_millis(200);

/// Checks until the runtime ends. Up to [`PAUSE`] of a delay may go unnoticed.
pub(crate) fn watch() {
    dfs_tasks::spawn(async move {
        loop {
            let due = dfs_tasks::beat::end(Instant::now(), PAUSE);
            sleep_until(due).await;
            let late = due.elapsed();
            if late >= LATE {
                tracing::warn!(
                    late_ms = late.as_millis() as u64,
                    "this process stood still: it was stopped, or the machine has too few cores or too little memory for its load"
                );
            }
        }
    });
}
