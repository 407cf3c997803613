//! `dfs role` and `dfs group`.

use dfs_admin::principals::roster::{MemberLimit, RosterRequest, RosterView};
use dfs_admin::{Admin, Method};
use dfs_command::args::Format;
use dfs_command::output::{self, or_dash};
use dfs_command::{Outcome, Table};

use crate::args::principals::{GroupVerb, RoleVerb, RosterVerb};
use crate::calling::{self, Query};

pub(crate) fn role(verb: &RoleVerb) -> Outcome {
    match verb {
        RoleVerb::Add(it) => it.send(Admin::role_add),
        RoleVerb::Any(RosterVerb::List(it)) => list(it, Admin::role_list, "role"),
        RoleVerb::Any(RosterVerb::Show(it)) => show(it, Admin::role_show),
        RoleVerb::Any(RosterVerb::Disable(it)) => it.send(Admin::role_disable),
        RoleVerb::Any(RosterVerb::Enable(it)) => it.send(Admin::role_enable),
        RoleVerb::Any(RosterVerb::Remove(it)) => it.send(Admin::role_remove),
    }
}
pub(crate) fn group(verb: &GroupVerb) -> Outcome {
    match verb {
        GroupVerb::Add(it) => it.send(Admin::group_add),
        GroupVerb::Any(RosterVerb::List(it)) => list(it, Admin::group_list, "group"),
        GroupVerb::Any(RosterVerb::Show(it)) => show(it, Admin::group_show),
        GroupVerb::Any(RosterVerb::Disable(it)) => it.send(Admin::group_disable),
        GroupVerb::Any(RosterVerb::Enable(it)) => it.send(Admin::group_enable),
        GroupVerb::Any(RosterVerb::Remove(it)) => it.send(Admin::group_remove),
    }
}

/// A table has no room for millions of names.
fn limit_for(format: Format, limit: MemberLimit) -> MemberLimit {
    let members = limit.members.or(matches!(format, Format::Table).then_some(100));
    MemberLimit { members }
}

fn list(
    Query { request, show }: &Query<MemberLimit>,
    method: Method<MemberLimit, Vec<RosterView>>,
    noun: &str,
) -> Outcome {
    let all = calling::call(&show.cluster, method, &limit_for(show.output, *request))?;
    output::print(show.output, &all, || print(noun, &all, cells))
}

fn show(Query { request, show }: &Query<RosterRequest>, method: Method<RosterRequest, RosterView>) -> Outcome {
    let (name, limit) = (request.name.clone(), limit_for(show.output, request.limit));
    let view = calling::call(&show.cluster, method, &RosterRequest { name, limit })?;
    output::print(show.output, &view, || output::fields(cells(&view)))
}

fn cells(view: &RosterView) -> Vec<(&'static str, String)> {
    let mut cells = vec![("NAME", view.name.clone())];
    cells.extend(view.gid.map(|gid| ("GID", gid.to_string())));
    let more = if view.has_more_members { " and more" } else { "" };
    cells.extend([
        ("STATE", view.state.to_owned()),
        ("MEMBERS", or_dash(&view.members) + more),
    ]);
    cells
}

pub(super) fn print<T>(noun: &str, views: &[T], cells: fn(&T) -> Vec<(&'static str, String)>) {
    let Some(first) = views.first() else {
        return output::line(&format!("no {noun}s found; see: dfs {noun} add --help"));
    };
    let head: Vec<_> = cells(first).into_iter().map(|(head, _)| head).collect();
    let mut table = Table::new(&head);
    for view in views {
        table.row(cells(view).into_iter().map(|(_, cell)| cell));
    }
    table.print();
}
