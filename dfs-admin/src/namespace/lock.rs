//! Lists the locks of a file, and breaks them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use dfs_client::AdminClient;
use dfs_command::Outcome;
use dfs_common::{FileLock, LockFamily, LockKind, LockRange, SessionId};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::{PathRequest, Receipt};
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;
use crate::report;

#[derive(Debug, Serialize, JsonSchema)]
pub struct LockView {
    pub session: u64,
    /// Host and mount point.
    pub mount: String,
    pub process: u32,
    /// The system call that made it: `flock` or `fcntl`, or `?` if the mount could not tell.
    pub call: &'static str,
    pub kind: &'static str,
    pub first_byte: u64,
    /// `None`: to the end of the file, however long it becomes.
    pub last_byte: Option<u64>,
}

pub(crate) async fn list(admin: &Admin, request: &PathRequest) -> Outcome<Vec<LockView>> {
    Ok(find(admin, &request.path, Use::Read).await?.1)
}

/// Ends the sessions that have locks on a file.
pub(crate) async fn end_sessions(admin: &Admin, request: &PathRequest) -> Outcome<Receipt> {
    let (client, views) = find(admin, &request.path, Use::Change).await?;
    for (session, mount) in views
        .iter()
        .map(|view| (view.session, &view.mount))
        .collect::<BTreeSet<_>>()
    {
        client.evict_session(SessionId(session)).await?;
        report::step(&format!(
            "session {session} of {mount} has ended, and its locks are free"
        ));
    }
    Ok(Receipt::new(if views.is_empty() {
        "the file has no locks"
    } else {
        ""
    }))
}

/// The locks of a file, and the connection that found them.
async fn find(admin: &Admin, path: &Path, wanted: Use) -> Outcome<(AdminClient, Vec<LockView>)> {
    // Programs lock what a symlink points to.
    let place = Target::new(admin, path, Place::of_directory)?;
    let client = place.connect(wanted).await?.client;
    let locks = client.locks(place.bytes()).await?;
    let sessions = client.sessions().await?.into_iter();
    let mounts: BTreeMap<SessionId, String> = sessions.map(|found| (found.session, found.label)).collect();
    Ok((client, locks.iter().map(|lock| view(lock, &mounts)).collect()))
}

fn view(lock: &FileLock, mounts: &BTreeMap<SessionId, String>) -> LockView {
    let LockRange { first, last } = lock.range;
    LockView {
        session: lock.owner.session.0,
        mount: mounts.get(&lock.owner.session).cloned().unwrap_or_default(),
        process: lock.process,
        call: match lock.owner.family {
            LockFamily::Record => "fcntl",
            LockFamily::Flock => "flock",
            LockFamily::Unknown => "?",
        },
        kind: match lock.kind {
            LockKind::Shared => "shared",
            LockKind::Exclusive => "exclusive",
        },
        first_byte: first,
        last_byte: (last != u64::MAX).then_some(last),
    }
}
