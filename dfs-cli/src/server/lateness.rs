//! Logs when this process was paused, so that nobody has to guess later whether the machine or dfs
//! was slow.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Interval between checks in a server.
pub(crate) const SERVER_PAUSE: Duration = Duration::from_millis(50);

/// The same in a mount. Its leases last a second, and one machine may have hundreds of idle mounts.
pub(crate) const MOUNT_PAUSE: Duration = Duration::from_millis(300);

/// A delay of this length is logged: leases and elections take only a few times as long.
const LATE: Duration = Duration::from_millis(200);

/// Checks until the runtime ends. Up to `pause` of a delay may go unnoticed.
pub(crate) fn watch(pause: Duration) {
    tokio::spawn(async move {
        loop {
            let before = Instant::now();
            sleep(pause).await;
            let late = before.elapsed().saturating_sub(pause);
            if late >= LATE {
                tracing::warn!(
                    late_ms = late.as_millis() as u64,
                    "this process stood still: it was stopped, or the machine has too few cores or too little memory for its load"
                );
            }
        }
    });
}
