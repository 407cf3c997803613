//! `dfs role` and `dfs group`.

use dfs_common::{PrincipalChange, PrincipalName, Principals, Standing, User};
use serde::Serialize;

use super::manage::free_id;
use crate::args::{ClusterArgs, GroupVerb, NameArgs, NameShowArgs, RoleVerb, RosterVerb};
use crate::config;
use crate::failure::{Code, Failure, Outcome};
use crate::output::{self, Table, or_dash};
use crate::system::runtime::block_on;

/// The first gid that a group gets without `--gid`. Local groups have lower ones.
const FIRST_GID: u32 = 90_000;

#[derive(Debug, Serialize)]
struct View {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    gid: Option<u32>,
    state: &'static str,
    members: Vec<String>,
}

/// What differs between roles and groups.
struct Subject {
    noun: &'static str,
    views: fn(&Principals) -> Vec<View>,
    set: fn(PrincipalName, Standing) -> PrincipalChange,
}

pub(crate) fn role(verb: &RoleVerb) -> Outcome {
    match verb {
        RoleVerb::Add(of) => block_on(change(of, "is added", |_| {
            Ok(PrincipalChange::AddRole(of.name.clone()))
        })),
        RoleVerb::Any(verb) => run(
            verb,
            &Subject {
                noun: "role",
                views: roles,
                set: PrincipalChange::SetRole,
            },
        ),
    }
}

pub(crate) fn group(verb: &GroupVerb) -> Outcome {
    match verb {
        GroupVerb::Add { of, gid } => block_on(change(of, "is added", |known| {
            let gid = gid.map_or_else(|| free_id(known, None, FIRST_GID), Ok)?;
            Ok(PrincipalChange::AddGroup(of.name.clone(), gid))
        })),
        GroupVerb::Any(verb) => run(
            verb,
            &Subject {
                noun: "group",
                views: groups,
                set: PrincipalChange::SetGroup,
            },
        ),
    }
}

fn run(verb: &RosterVerb, &Subject { noun, views, set }: &Subject) -> Outcome {
    let (of, standing) = match verb {
        RosterVerb::List(show) => {
            let views = views(&block_on(fetch(&show.cluster))?);
            return output::print(show.output, &views, || print(noun, &views));
        }
        RosterVerb::Show(NameShowArgs { name, show }) => {
            let views = views(&block_on(fetch(&show.cluster))?);
            let found = views.into_iter().find(|view| view.name == name.as_str());
            let view =
                found.ok_or_else(|| Failure::usage(format!("there is no {noun} {name}; see: dfs {noun} list")))?;
            return output::print(show.output, &view, || output::fields(cells(&view)));
        }
        RosterVerb::Disable(of) => (of, Standing::Disabled),
        RosterVerb::Enable(of) => (of, Standing::Enabled),
        RosterVerb::Remove(of) => (of, Standing::Removed),
    };
    let done = format!("is {}", standing.name());
    block_on(change(of, &done, |_| Ok(set(of.name.clone(), standing))))
}

async fn fetch(cluster: &ClusterArgs) -> Outcome<Principals> {
    let client = config::find(cluster)?.connect_admin().await?;
    let known = client.principals().await?;
    client.close().await;
    Ok(known)
}

async fn change(of: &NameArgs, done: &str, how: impl FnOnce(&Principals) -> Outcome<PrincipalChange>) -> Outcome {
    let client = config::find(&of.cluster)?.connect_admin().await?;
    let change = how(&client.principals().await?)?;
    client.change_principals(change).await.map_err(Failure::plain)?;
    client.close().await;
    output::line(&format!("{} {done}", of.name));
    Ok(Code::Ok)
}

fn members(known: &Principals, has: impl Fn(&User) -> bool) -> Vec<String> {
    let users = known.present().map(|principal| &principal.user);
    users
        .filter(|user| has(user))
        .map(|user| user.name.to_string())
        .collect()
}

fn roles(known: &Principals) -> Vec<View> {
    let present = known
        .roster
        .roles
        .iter()
        .filter(|(name, _)| known.roster.has_role(name));
    let views = present.map(|(name, standing)| View {
        name: name.to_string(),
        gid: None,
        state: standing.name(),
        members: members(known, |user| user.roles.contains(name)),
    });
    views.collect()
}

fn groups(known: &Principals) -> Vec<View> {
    let views = known.roster.present_groups().map(|(name, group)| View {
        name: name.to_string(),
        gid: Some(group.gid),
        state: group.standing.name(),
        members: members(known, |user| user.is_in(group.gid)),
    });
    views.collect()
}

fn cells(view: &View) -> Vec<(&'static str, String)> {
    let mut cells = vec![("NAME", view.name.clone())];
    cells.extend(view.gid.map(|gid| ("GID", gid.to_string())));
    cells.extend([("STATE", view.state.to_owned()), ("MEMBERS", or_dash(&view.members))]);
    cells
}

fn print(noun: &str, views: &[View]) {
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
