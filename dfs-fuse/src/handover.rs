//! Hands a mount over to another program, under the programs that use it
//! (docs/internals/client.md).

use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::fd::BorrowedFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use dfs_client::{Client, Leaving};
use dfs_common::{FileHandleId, InodeId};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::callers::PidNamespace;
use crate::handlers::Handlers;
use crate::notifications;
use crate::pause::LockCall;
use crate::resumed::Negotiated;

/// Programs wait for at most this long in one attempt. A request in progress may depend on one
/// that waits in the kernel, so an attempt can fail on a healthy mount.
const PAUSE_MAX: Duration = Duration::from_millis(500);
const ATTEMPTS: u32 = 20;
const BETWEEN_ATTEMPTS: Duration = Duration::from_millis(500);
const LOOK_EVERY: Duration = Duration::from_millis(1);

/// Another release reads this as JSON. So a field is never renamed, and a new one needs a default.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Handover {
    pub mount_point: PathBuf,
    pub client: dfs_client::handover::Handover,
    pub(crate) negotiated: Negotiated,
    pub(crate) handlers: HandlersState,
    /// `None`: the mount begins where its session does, and was made in this process.
    #[serde(default)]
    pub(crate) origin: Option<Origin>,
}

/// What is fixed when a mount is made.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Origin {
    pub(crate) root: InodeId,
    pub(crate) pids: Option<PidNamespace>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct HandlersState {
    pub(crate) next_directory: u64,
    pub(crate) directories: Vec<(u64, InodeId)>,
    #[serde(default)]
    pub(crate) directory_attributes: Vec<dfs_common::wire::namespace::Attributes>,
    pub(crate) with_set_id: Vec<InodeId>,
    pub(crate) appending: Vec<FileHandleId>,
    pub(crate) wal_indexes: Vec<InodeId>,
    pub(crate) lock_calls: Vec<LockCall>,
}

/// The mount goes on as before.
#[derive(Debug, thiserror::Error)]
pub enum NotReplaced {
    #[error("it is being unmounted")]
    Gone,
    #[error("its mount point does not lead to it")]
    Unreached,
    #[error("it has requests that do not end")]
    Busy,
    #[error("{0}")]
    Client(dfs_common::Error),
    #[error("the program cannot be started: {0}")]
    Start(io::Error),
}

/// What a mount that is being served needs for a handover.
#[derive(Debug)]
pub(crate) struct LiveMount {
    pub(crate) client: Client,
    pub(crate) handlers: Arc<Handlers>,
    pub(crate) device: Weak<File>,
    pub(crate) threads: usize,
    pub(crate) origin: Origin,
    pub(crate) negotiated: Negotiated,
}

/// Replaces or ends this process, and returns only if it cannot.
pub(crate) type Replace<'a> = &'a mut (dyn FnMut(&Handover, BorrowedFd<'_>) -> io::Error + Send);

impl LiveMount {
    pub(crate) async fn hand_over(&self, mount_point: &Path, replace: Replace<'_>) -> NotReplaced {
        let leaving = self.client.prepare_handover().await;
        let mut attempts = 0;
        loop {
            leaving.write_back().await;
            if let Err(error) = self.client.check_key_service().await {
                return NotReplaced::Client(error);
            }
            let why = self.attempt(mount_point, &leaving, replace).await;
            attempts += 1;
            if attempts == ATTEMPTS || !matches!(why, NotReplaced::Busy | NotReplaced::Client(_)) {
                return why;
            }
            tracing::info!("the mount's program is not replaced yet: {why}");
            sleep(BETWEEN_ATTEMPTS).await;
        }
    }

    async fn attempt(&self, mount_point: &Path, leaving: &Leaving, replace: Replace<'_>) -> NotReplaced {
        let Some(device) = self.device.upgrade() else {
            return NotReplaced::Gone;
        };
        let (pause, deadline) = (&self.handlers.pause, Instant::now() + PAUSE_MAX);
        let _paused = pause.begin();
        for _ in 0..self.threads {
            let mount_point = mount_point.to_owned();
            dfs_tasks::spawn_blocking(move || rustix::fs::statfs(mount_point));
        }
        while pause.parked() < self.threads || !self.handlers.is_at_rest() {
            if Instant::now() > deadline {
                let is_reached = pause.parked() > 0 || !self.handlers.is_at_rest();
                return if is_reached {
                    NotReplaced::Busy
                } else {
                    NotReplaced::Unreached
                };
            }
            sleep(LOOK_EVERY).await;
        }
        let outcome = leaving.hand_over(deadline, async |client| {
            // A thread that waits in the kernel would keep this process from being replaced.
            let Some(_silence) = notifications::stop(deadline.into_std()) else {
                return NotReplaced::Busy;
            };
            let handover = Handover {
                mount_point: mount_point.to_owned(),
                client,
                negotiated: self.negotiated,
                handlers: self.handlers.state(),
                origin: Some(self.origin),
            };
            NotReplaced::Start(replace(&handover, device.as_fd()))
        });
        outcome.await.unwrap_or_else(NotReplaced::Client)
    }
}
