//! `dfs session`: lists the sessions of mounts, and ends one that is stuck.

use dfs_client::AdminClient;
use dfs_common::SessionId;
use dfs_common::wire::meta::SessionStatus;
use serde::Serialize;

use crate::args::SessionVerb;
use crate::cluster::status;
use crate::failure::{Code, Failure, Outcome};
use crate::output::{self, Table};
use crate::system::runtime::block_on;

#[derive(Debug, Serialize)]
struct View {
    session: u64,
    /// Host and mount point.
    mount: String,
    /// The name in the certificate, if the leader has heard from the mount.
    client: Option<String>,
    /// UTC.
    opened: String,
    silent_ms: u64,
    open_files: u64,
    /// Files that its programs have locked.
    locked_files: u64,
    /// Files and directories that it may use without asking the metadata group.
    cached: u64,
}

pub(crate) fn run(verb: &SessionVerb) -> Outcome {
    match verb {
        SessionVerb::List(show) => block_on(async {
            let client = status::connect(&show.cluster).await?;
            let sessions = client.sessions().await?;
            client.close().await;
            let views: Vec<_> = sessions.into_iter().map(view).collect();
            output::print(show.output, &views, || print(&views))
        }),
        SessionVerb::Show { session, show } => block_on(async {
            let client = status::connect(&show.cluster).await?;
            let view = view(find(&client, *session).await?);
            client.close().await;
            output::print(show.output, &view, || print_one(&view))
        }),
        SessionVerb::Evict { session, cluster } => block_on(async {
            let client = status::connect(cluster).await?;
            let found = find(&client, *session).await?;
            client.evict_session(found.session).await?;
            client.close().await;
            output::line(&format!(
                "session {session} of {} has ended; its mount starts a new one when it can",
                found.label
            ));
            Ok(Code::Ok)
        }),
    }
}

async fn find(client: &AdminClient, session: u64) -> Outcome<SessionStatus> {
    let mut sessions = client.sessions().await?.into_iter();
    sessions
        .find(|found| found.session == SessionId(session))
        .ok_or_else(|| Failure::usage(format!("there is no session {session}; see: dfs session list")))
}

fn view(status: SessionStatus) -> View {
    View {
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

fn print_one(view: &View) {
    let client = view
        .client
        .as_deref()
        .unwrap_or("not heard from since the last election");
    output::line(&format!("session {} of {}", view.session, view.mount));
    output::line(&format!("  certificate: {client}"));
    output::line(&format!(
        "  since {}, last heard from {} ms ago",
        view.opened, view.silent_ms
    ));
    output::line(&format!(
        "  has {} files open, locks in {}, and may cache {} files and directories",
        view.open_files, view.locked_files, view.cached
    ));
}

fn print(views: &[View]) {
    if views.is_empty() {
        output::line("nothing is mounted");
        return;
    }
    let mut table = Table::new(&["SESSION", "MOUNT", "CLIENT", "SINCE", "SILENT", "OPEN FILES"]);
    for view in views {
        table.row([
            view.session.to_string(),
            view.mount.clone(),
            view.client.clone().unwrap_or_else(|| "-".to_owned()),
            view.opened.clone(),
            format!("{} s", view.silent_ms / 1_000),
            view.open_files.to_string(),
        ]);
    }
    table.print();
}
