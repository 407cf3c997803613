//! `dfs trash`: lists and restores what was removed.

use dfs_admin::Admin;
use dfs_admin::namespace::trash::TrashView;
use dfs_command::{Outcome, output};

use crate::args::TrashVerb;

pub(crate) fn run(verb: &TrashVerb) -> Outcome {
    match verb {
        TrashVerb::List(it) => it.print(Admin::trash_list, |all| print(all)),
        TrashVerb::Restore(it) => it.send(Admin::trash_restore),
        TrashVerb::Empty(it) => it.send(Admin::trash_empty),
    }
}

fn print(views: &[TrashView]) {
    if views.is_empty() {
        output::line("the trash has nothing that was removed there; see: dfs policy set --trash");
        return;
    }
    output::table(
        ["ID", "REMOVED", "BY", "UNTIL", "ENTRIES", "SIZE", "PATH"],
        views,
        |view| {
            [
                view.id.to_string(),
                view.removed.clone(),
                view.removed_by_uid.to_string(),
                view.until.clone(),
                view.entries.to_string(),
                output::bytes(view.length_bytes),
                view.path.clone(),
            ]
        },
    );
}
