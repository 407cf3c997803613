//! Lists the sessions of mounts, and ends one that is stuck.

use clap::Args;
use dfs_client::AdminClient;
use dfs_command::{Failure, Outcome, output};
use dfs_common::SessionId;
use dfs_common::wire::meta::SessionStatus;
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::{Empty, Receipt};

#[derive(Debug, Serialize, JsonSchema)]
pub struct SessionView {
    pub session: u64,
    /// Host and mount point.
    pub mount: String,
    /// The name in the certificate, if the leader has heard from the mount.
    pub client: Option<String>,
    /// UTC.
    pub opened: String,
    pub silent_ms: u64,
    pub open_files: u64,
    /// Files that its programs have locked.
    pub locked_files: u64,
    /// Files and directories that it may use without asking the metadata group.
    pub cached: u64,
}

#[derive(Debug, Args)]
pub struct SessionRequest {
    /// Number from `dfs session list`
    pub session: u64,
}

pub(crate) async fn list(admin: &Admin, _: &Empty) -> Outcome<Vec<SessionView>> {
    Ok(admin.client().await?.sessions().await?.into_iter().map(view).collect())
}

pub(crate) async fn show(admin: &Admin, request: &SessionRequest) -> Outcome<SessionView> {
    find(&admin.client().await?, request.session).await.map(view)
}

pub(crate) async fn evict(admin: &Admin, &SessionRequest { session }: &SessionRequest) -> Outcome<Receipt> {
    let client = admin.client().await?;
    let found = find(&client, session).await?;
    client.evict_session(found.session).await?;
    Ok(Receipt::new(format!(
        "session {session} of {} has ended; its mount starts a new one when it can",
        found.label
    )))
}

async fn find(client: &AdminClient, session: u64) -> Outcome<SessionStatus> {
    let mut sessions = client.sessions().await?.into_iter();
    sessions
        .find(|found| found.session == SessionId(session))
        .ok_or_else(|| Failure::unknown(format!("there is no session {session}; see: dfs session list")))
}

fn view(status: SessionStatus) -> SessionView {
    SessionView {
        session: status.session.0,
        mount: status.label,
        client: status.client.map(|client| client.to_string()),
        opened: output::utc(status.opened_at),
        silent_ms: status.silent_ms,
        open_files: status.open_files,
        locked_files: status.locked_files,
        cached: status.cached_inodes,
    }
}
