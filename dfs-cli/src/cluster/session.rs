//! `dfs session`: lists the sessions of mounts, and ends one that is stuck.

use dfs_admin::Admin;
use dfs_admin::cluster::session::SessionView;
use dfs_command::{Outcome, output};

use crate::args::SessionVerb;
use crate::calling;
use crate::columns::Columns;

pub(crate) fn run(verb: &SessionVerb) -> Outcome {
    match verb {
        SessionVerb::List(show) => calling::list(show, Admin::session_list, |all| print(all)),
        SessionVerb::Show(it) => it.print(Admin::session_show, print_one),
        SessionVerb::Evict(it) => it.send(Admin::session_evict),
    }
}

fn print_one(view: &SessionView) {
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

fn print(views: &[SessionView]) {
    Columns::of(views)
        .if_empty("nothing is mounted")
        .column("SESSION", |it| it.session)
        .column("MOUNT", |it| &it.mount)
        .optional("CLIENT", |it| it.client.as_ref())
        .column("SINCE", |it| &it.opened)
        .column("SILENT", |it| format!("{} s", it.silent_ms / 1_000))
        .column("OPEN FILES", |it| it.open_files)
        .print();
}
