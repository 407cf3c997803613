//! The messages of callbacks (`dfs_common::wire::callback`).

use std::time::Duration;

use dfs_common::wire::callback::{CallbackDone, CallbackKind, CallbackRequest, FileUse};
use dfs_common::wire::lease::LeaseRun;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::{InodeId, Result};
use tokio::time::Instant;

use super::session::Session;
use crate::leader::unexpected;

/// A second longer than the leader waits for the other mounts.
const CALL_TIME: Duration = Duration::from_secs(7);

const ANSWER_TIME: Duration = Duration::from_secs(2);

impl Session {
    /// Waits until the other mounts that use the file have carried out a callback.
    pub(crate) async fn call_back(&self, inode: InodeId, kind: CallbackKind) -> Result<FileUse> {
        let session = self.id();
        let request = MetaRequest::CallBack(CallbackRequest { session, inode, kind });
        let what = || format!("callback to the other mounts that use inode {inode}");
        let deadline = Instant::now() + CALL_TIME;
        self.make_known(&[inode], deadline).await?;
        match self.leader.ask(&request, deadline, Duration::ZERO, &what).await? {
            MetaResponse::CalledBack(file_use) => Ok(file_use),
            _ => Err(unexpected("a callback")),
        }
    }

    pub(crate) async fn answer_callback(&self, run: LeaseRun, number: u64, file_use: FileUse) {
        let request = MetaRequest::CallbackDone(CallbackDone {
            session: self.id(),
            term: run.term,
            number,
            file_use,
        });
        let what = || "answer to a callback".to_owned();
        let deadline = Instant::now() + ANSWER_TIME;
        if let Err(error) = self.leader.ask(&request, deadline, Duration::ZERO, &what).await {
            tracing::debug!("{error}");
        }
    }
}
