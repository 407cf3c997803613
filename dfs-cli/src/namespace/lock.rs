//! `dfs lock`: lists the locks of a file, and breaks them.

use std::collections::{BTreeMap, BTreeSet};

use std::path::Path;

use dfs_client::AdminClient;
use dfs_common::{FileLock, LockFamily, LockKind, LockRange, SessionId};
use serde::Serialize;

use crate::args::{ClusterArgs, LockVerb};
use crate::failure::{Code, Outcome};
use crate::namespace::place::{Place, Use};
use crate::output::{self, Table};
use crate::system::runtime::block_on;

#[derive(Debug, Serialize)]
struct View {
    session: u64,
    /// Host and mount point.
    mount: String,
    process: u32,
    /// The system call that made it: `flock` or `fcntl`, or `?` if the mount could not tell.
    call: &'static str,
    kind: &'static str,
    first_byte: u64,
    /// `None`: to the end of the file, however long it becomes.
    last_byte: Option<u64>,
}

pub(crate) fn run(verb: &LockVerb) -> Outcome {
    match verb {
        LockVerb::List(arguments) => {
            let views = block_on(async {
                let (client, views) = find(&arguments.path, &arguments.show.cluster, Use::Read).await?;
                client.close().await;
                Ok(views)
            })?;
            output::print(arguments.show.output, &views, || print(&views))
        }
        LockVerb::Break { path, cluster } => {
            let views = block_on(end_sessions(path, cluster))?;
            for (session, mount) in views
                .iter()
                .map(|view| (view.session, &view.mount))
                .collect::<BTreeSet<_>>()
            {
                output::line(&format!(
                    "session {session} of {mount} has ended, and its locks are free"
                ));
            }
            if views.is_empty() {
                output::line("the file has no locks");
            }
            Ok(Code::Ok)
        }
    }
}

/// Ends the sessions that have locks on a file, and returns those locks.
async fn end_sessions(path: &Path, cluster: &ClusterArgs) -> Outcome<Vec<View>> {
    let (client, views) = find(path, cluster, Use::Change).await?;
    for session in views.iter().map(|view| view.session).collect::<BTreeSet<_>>() {
        client.evict_session(SessionId(session)).await?;
    }
    client.close().await;
    Ok(views)
}

/// The locks of a file, and the connection that found them.
async fn find(path: &Path, cluster: &ClusterArgs, wanted: Use) -> Outcome<(AdminClient, Vec<View>)> {
    // Programs lock what a symlink points to.
    let place = Place::of_directory(path)?;
    let client = place.connect(cluster, wanted).await?.client;
    let locks = client.locks(place.bytes()).await?;
    let sessions = client.sessions().await?.into_iter();
    let mounts: BTreeMap<SessionId, String> = sessions.map(|found| (found.session, found.label)).collect();
    Ok((client, locks.iter().map(|lock| view(lock, &mounts)).collect()))
}

fn view(lock: &FileLock, mounts: &BTreeMap<SessionId, String>) -> View {
    let LockRange { first, last } = lock.range;
    View {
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

fn print(views: &[View]) {
    if views.is_empty() {
        output::line("the file has no locks");
        return;
    }
    let mut table = Table::new(&["SESSION", "MOUNT", "PROCESS", "CALL", "KIND", "BYTES"]);
    for view in views {
        let last = view.last_byte.map_or_else(|| "end".to_owned(), |last| last.to_string());
        table.row([
            view.session.to_string(),
            view.mount.clone(),
            view.process.to_string(),
            view.call.to_owned(),
            view.kind.to_owned(),
            format!("{} to {last}", view.first_byte),
        ]);
    }
    table.print();
}
