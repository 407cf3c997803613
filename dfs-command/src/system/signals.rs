//! Ends a process in order after SIGTERM or SIGINT.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::failure::Outcome;

/// A token that SIGTERM and SIGINT cancel.
pub fn on_signal() -> Outcome<CancellationToken> {
    cancel_on_signal(CancellationToken::new())
}

pub fn cancel_on_signal(token: CancellationToken) -> Outcome<CancellationToken> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let cancel = token.clone();
    dfs_tasks::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        tracing::info!("asked to stop");
        IS_STOPPING.store(true, Ordering::Release);
        cancel.cancel();
    });
    Ok(token)
}

/// The server is already stopping, so a panic must not restart it.
pub static IS_STOPPING: AtomicBool = AtomicBool::new(false);
