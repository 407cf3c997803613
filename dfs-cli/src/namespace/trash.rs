//! `dfs trash`: lists and restores what was removed.

use dfs_admin::Admin;
use dfs_admin::namespace::trash::TrashView;
use dfs_command::{Outcome, output};

use crate::args::TrashVerb;
use crate::columns::Columns;

pub(crate) fn run(verb: &TrashVerb) -> Outcome {
    match verb {
        TrashVerb::List(it) => it.print(Admin::trash_list, |all| print(all)),
        TrashVerb::Restore(it) => it.send(Admin::trash_restore),
        TrashVerb::Empty(it) => it.send(Admin::trash_empty),
    }
}

fn print(views: &[TrashView]) {
    Columns::of(views)
        .if_empty("the trash has nothing that was removed there; see: dfs policy set --trash")
        .column("ID", |it| it.id)
        .column("REMOVED", |it| &it.removed)
        .column("BY", |it| it.removed_by_uid)
        .column("UNTIL", |it| &it.until)
        .column("ENTRIES", |it| it.entries)
        .column("SIZE", |it| output::bytes(it.length_bytes))
        .column("PATH", |it| &it.path)
        .print();
}
