//! `dfs lock`: lists the locks of a file, and breaks them.

use dfs_admin::Admin;
use dfs_admin::namespace::lock::LockView;
use dfs_command::{Outcome, Table, output};

use crate::args::LockVerb;

pub(crate) fn run(verb: &LockVerb) -> Outcome {
    match verb {
        LockVerb::List(it) => it.print(Admin::lock_list, |all| print(all)),
        LockVerb::Break(it) => it.send(Admin::lock_break),
    }
}

fn print(views: &[LockView]) {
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
