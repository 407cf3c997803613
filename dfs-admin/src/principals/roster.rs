//! Roles and groups.

use clap::Args;
use dfs_command::{Failure, Outcome};
use dfs_common::{PrincipalChange, PrincipalName, Principals, Standing, User};
use schemars::JsonSchema;
use serde::Serialize;

use super::manage::free_id;
use crate::admin::Admin;
use crate::messages::{Empty, Receipt};
use crate::principals::view::NameRequest;

/// The first gid that a group gets without `--gid`. Local groups have lower ones.
const FIRST_GID: u32 = 90_000;

#[derive(Debug, Serialize, JsonSchema)]
pub struct RosterView {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gid: Option<u32>,
    pub state: &'static str,
    pub members: Vec<String>,
}

/// What differs between roles and groups.
#[derive(Debug)]
pub struct Roster {
    noun: &'static str,
    views: fn(&Principals) -> Vec<RosterView>,
    set: fn(PrincipalName, Standing) -> PrincipalChange,
}

#[derive(Debug, Args)]
pub struct GroupRequest {
    pub name: PrincipalName,
    /// [default: the next free number from 90000 on]
    #[arg(long)]
    pub gid: Option<u32>,
}

pub const ROLES: Roster = Roster {
    noun: "role",
    views: roles,
    set: PrincipalChange::SetRole,
};

pub const GROUPS: Roster = Roster {
    noun: "group",
    views: groups,
    set: PrincipalChange::SetGroup,
};

pub(crate) async fn add_role(admin: &Admin, NameRequest { name }: &NameRequest) -> Outcome<Receipt> {
    let said = format!("{name} is added");
    change(admin, PrincipalChange::AddRole(name.clone()), said).await
}

pub(crate) async fn add_group(admin: &Admin, GroupRequest { name, gid }: &GroupRequest) -> Outcome<Receipt> {
    let known = admin.client().await?.principals().await?;
    let gid = gid.map_or_else(|| free_id(&known, None, FIRST_GID), Ok)?;
    let said = format!("{name} is added");
    change(admin, PrincipalChange::AddGroup(name.clone(), gid), said).await
}

pub(crate) async fn list(admin: &Admin, _: &Empty, roster: &Roster) -> Outcome<Vec<RosterView>> {
    Ok((roster.views)(&admin.client().await?.principals().await?))
}

pub(crate) async fn show(admin: &Admin, NameRequest { name }: &NameRequest, roster: &Roster) -> Outcome<RosterView> {
    let (all, noun) = (list(admin, &Empty {}, roster).await?, roster.noun);
    let found = all.into_iter().find(|view| view.name == name.as_str());
    found.ok_or_else(|| Failure::unknown(format!("there is no {noun} {name}; see: dfs {noun} list")))
}

pub(crate) async fn set(
    admin: &Admin,
    NameRequest { name }: &NameRequest,
    roster: &Roster,
    standing: Standing,
) -> Outcome<Receipt> {
    let said = format!("{name} is {}", standing.name());
    change(admin, (roster.set)(name.clone(), standing), said).await
}

async fn change(admin: &Admin, change: PrincipalChange, said: String) -> Outcome<Receipt> {
    let changed = admin.client().await?.change_principals(change).await;
    changed.map(|_| Receipt::new(said)).map_err(Failure::plain)
}

fn members(known: &Principals, has: impl Fn(&User) -> bool) -> Vec<String> {
    let users = known.present().map(|principal| &principal.user);
    users
        .filter(|user| has(user))
        .map(|user| user.name.to_string())
        .collect()
}

fn roles(known: &Principals) -> Vec<RosterView> {
    let present = known
        .roster
        .roles
        .iter()
        .filter(|(name, _)| known.roster.has_role(name));
    let views = present.map(|(name, standing)| RosterView {
        name: name.to_string(),
        gid: None,
        state: standing.name(),
        members: members(known, |user| user.roles.contains(name)),
    });
    views.collect()
}

fn groups(known: &Principals) -> Vec<RosterView> {
    let views = known.roster.present_groups().map(|(name, group)| RosterView {
        name: name.to_string(),
        gid: Some(group.gid),
        state: group.standing.name(),
        members: members(known, |user| user.is_in(group.gid)),
    });
    views.collect()
}
