//! `dfs upgrade` (docs/guides/upgrading.md).

use std::time::Duration;

use dfs_admin::Admin;
use dfs_admin::cluster::upgrade::UpgradeView;
use dfs_command::{Outcome, Table, output};
use dfs_setup::{machine, mounts};

use crate::args::upgrade::UpgradeVerb;
use crate::calling;

pub(crate) fn run(verb: &UpgradeVerb) -> Outcome {
    match verb {
        UpgradeVerb::Status(show) => calling::list(show, Admin::upgrade_status, print),
        UpgradeVerb::Restart { directory, wait } => {
            // Mounts first: they need no turn, and servers may wait long for theirs.
            let mounts = mounts::replace_all(directory.as_deref());
            machine::restart_in_turn(directory.as_deref(), Duration::from_secs((*wait).into()))?;
            mounts
        }
        UpgradeVerb::Mount { mount_point, program } => mounts::replace_one(mount_point, program.as_deref()),
        UpgradeVerb::Finalize(it) => it.send(Admin::upgrade_finalize),
    }
}

fn print(view: &UpgradeView) {
    let text = |value: &Option<String>| value.as_deref().map_or_else(|| "-".into(), output::harmless);
    let mut table = Table::new(&["PROCESS", "MACHINE", "VERSION", "BUILD", "PROTOCOL", "RESTART"]);
    let servers = view.servers.iter().map(|it| {
        let restart = it.needed_for.as_ref().map(|why| format!("wait: {why}"));
        (it, restart.unwrap_or_else(|| "safe".into()))
    });
    for (row, restart) in servers.chain(view.sessions.iter().map(|it| (it, "-".into()))) {
        let protocol = row.protocol.map_or_else(|| "silent".into(), |it| it.to_string());
        let name = output::harmless(&row.name);
        table.row([
            name,
            text(&row.machine),
            text(&row.version),
            text(&row.build),
            protocol,
            restart,
        ]);
    }
    table.print();
    output::paragraph(&format!(
        "The cluster has protocol {}; {}",
        view.protocol,
        output::harmless(&view.advice)
    ));
}
