//! `dfs lock`: lists the locks of a file, and breaks them.

use dfs_admin::Admin;
use dfs_admin::namespace::lock::LockView;
use dfs_command::Outcome;

use crate::args::LockVerb;
use crate::columns::Columns;

pub(crate) fn run(verb: &LockVerb) -> Outcome {
    match verb {
        LockVerb::List(it) => it.print(Admin::lock_list, |all| print(all)),
        LockVerb::Break(it) => it.send(Admin::lock_break),
    }
}

fn print(views: &[LockView]) {
    let last = |view: &LockView| view.last_byte.map_or_else(|| "end".to_owned(), |last| last.to_string());
    Columns::of(views)
        .if_empty("the file has no locks")
        .column("SESSION", |it| it.session)
        .column("MOUNT", |it| &it.mount)
        .column("PROCESS", |it| it.process)
        .column("CALL", |it| it.call)
        .column("KIND", |it| it.kind)
        .column("BYTES", |it| format!("{} to {}", it.first_byte, last(it)))
        .print();
}
