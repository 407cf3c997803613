//! `dfs role` and `dfs group`.

use dfs_admin::Admin;
use dfs_admin::principals::roster::RosterView;
use dfs_command::output::{self, or_dash};
use dfs_command::{Outcome, Table};

use crate::args::principals::{GroupVerb, RoleVerb, RosterVerb};
use crate::calling;

pub(crate) fn role(verb: &RoleVerb) -> Outcome {
    match verb {
        RoleVerb::Add(it) => it.send(Admin::role_add),
        RoleVerb::Any(RosterVerb::List(show)) => calling::list(show, Admin::role_list, |all| print("role", all, cells)),
        RoleVerb::Any(RosterVerb::Show(it)) => it.print(Admin::role_show, |it| output::fields(cells(it))),
        RoleVerb::Any(RosterVerb::Disable(it)) => it.send(Admin::role_disable),
        RoleVerb::Any(RosterVerb::Enable(it)) => it.send(Admin::role_enable),
        RoleVerb::Any(RosterVerb::Remove(it)) => it.send(Admin::role_remove),
    }
}
pub(crate) fn group(verb: &GroupVerb) -> Outcome {
    match verb {
        GroupVerb::Add(it) => it.send(Admin::group_add),
        GroupVerb::Any(RosterVerb::List(show)) => {
            calling::list(show, Admin::group_list, |all| print("group", all, cells))
        }
        GroupVerb::Any(RosterVerb::Show(it)) => it.print(Admin::group_show, |it| output::fields(cells(it))),
        GroupVerb::Any(RosterVerb::Disable(it)) => it.send(Admin::group_disable),
        GroupVerb::Any(RosterVerb::Enable(it)) => it.send(Admin::group_enable),
        GroupVerb::Any(RosterVerb::Remove(it)) => it.send(Admin::group_remove),
    }
}

fn cells(view: &RosterView) -> Vec<(&'static str, String)> {
    let mut cells = vec![("NAME", view.name.clone())];
    cells.extend(view.gid.map(|gid| ("GID", gid.to_string())));
    cells.extend([("STATE", view.state.to_owned()), ("MEMBERS", or_dash(&view.members))]);
    cells
}

pub(super) fn print<T>(noun: &str, views: &[T], cells: fn(&T) -> Vec<(&'static str, String)>) {
    let Some(first) = views.first() else {
        return output::line(&format!("there are no {noun}s; see: dfs {noun} add --help"));
    };
    let head: Vec<_> = cells(first).into_iter().map(|(head, _)| head).collect();
    let mut table = Table::new(&head);
    for view in views {
        table.row(cells(view).into_iter().map(|(_, cell)| cell));
    }
    table.print();
}
