//! Roles and groups.

use clap::Args;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::listing::{NewId, PAGE_MAX, PrincipalSet, Query};
use dfs_common::{PrincipalChange, PrincipalName, Standing};
use schemars::JsonSchema;
use serde::Serialize;

use super::manage::with_free_id;
use crate::admin::Admin;
use crate::messages::Receipt;
use crate::paging::SERVED_USUAL;
use crate::principals::view::NameRequest;

#[derive(Debug, Serialize, JsonSchema)]
pub struct RosterView {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gid: Option<u32>,
    pub state: &'static str,
    pub members: Vec<String>,
    /// There may be more than `members` has; see: dfs user list
    pub has_more_members: bool,
}

#[derive(Clone, Copy, Debug, Args)]
pub struct MemberLimit {
    /// Name at most this many members [default: 100; all with -o json]
    #[arg(long, value_name = "COUNT")]
    pub members: Option<u32>,
}

#[derive(Debug, Args)]
pub struct RosterRequest {
    pub name: PrincipalName,
    #[command(flatten)]
    pub limit: MemberLimit,
}

/// What differs between roles and groups.
#[derive(Debug)]
pub struct Roster {
    noun: &'static str,
    entries: fn(&dfs_common::Roster) -> Vec<(RosterView, PrincipalSet)>,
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
    entries: roles,
    set: PrincipalChange::SetRole,
};

pub const GROUPS: Roster = Roster {
    noun: "group",
    entries: groups,
    set: PrincipalChange::SetGroup,
};

pub(crate) async fn add_role(admin: &Admin, NameRequest { name }: &NameRequest) -> Outcome<Receipt> {
    let said = format!("{name} is added");
    change(admin, PrincipalChange::AddRole(name.clone()), said).await
}

pub(crate) async fn add_group(admin: &Admin, GroupRequest { name, gid }: &GroupRequest) -> Outcome<Receipt> {
    let said = format!("{name} is added");
    let add = |gid| -> Outcome<_> { Ok(PrincipalChange::AddGroup(name.clone(), gid)) };
    if let Some(gid) = *gid {
        return change(admin, add(gid)?, said).await;
    }
    with_free_id(&admin.client().await?, NewId::Gid, &add).await?;
    Ok(Receipt::new(said))
}

pub(crate) async fn list(admin: &Admin, limit: &MemberLimit, roster: &Roster) -> Outcome<Vec<RosterView>> {
    let mut views = Vec::new();
    for entry in (roster.entries)(&admin.client().await?.roster().await?) {
        views.push(with_members(admin, entry, *limit).await?);
    }
    Ok(views)
}

pub(crate) async fn show(
    admin: &Admin,
    RosterRequest { name, limit }: &RosterRequest,
    roster: &Roster,
) -> Outcome<RosterView> {
    let (all, noun) = ((roster.entries)(&admin.client().await?.roster().await?), roster.noun);
    let found = all.into_iter().find(|(view, _)| view.name == name.as_str());
    let found = found.ok_or_else(|| Failure::unknown(format!("there is no {noun} {name}; see: dfs {noun} list")))?;
    with_members(admin, found, *limit).await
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

async fn with_members(
    admin: &Admin,
    (mut view, set): (RosterView, PrincipalSet),
    MemberLimit { members }: MemberLimit,
) -> Outcome<RosterView> {
    let limit = match (members.map(|it| it as usize), admin.is_command()) {
        (members, true) => members.unwrap_or(usize::MAX),
        (members, false) => members.unwrap_or(SERVED_USUAL).min(PAGE_MAX),
    };
    let (client, mut query) = (admin.client().await?, Query::of(set));
    loop {
        let left = limit - view.members.len();
        query.limit = u32::try_from(left).unwrap_or(u32::MAX);
        let (page, _) = client.principal_page(&query).await?;
        view.has_more_members = page.next.is_some() || page.entries.len() > left;
        view.members
            .extend(page.entries.into_iter().take(left).map(|it| it.user.name.into()));
        query.after = page.next;
        if query.after.is_none() || view.members.len() == limit {
            return Ok(view);
        }
    }
}

fn without_members(name: &PrincipalName, gid: Option<u32>, standing: Standing) -> RosterView {
    RosterView {
        name: name.to_string(),
        gid,
        state: standing.name(),
        members: Vec::new(),
        has_more_members: false,
    }
}

fn roles(known: &dfs_common::Roster) -> Vec<(RosterView, PrincipalSet)> {
    let present = known.roles.iter().filter(|(name, _)| known.has_role(name));
    let entries = present.map(|(name, &standing)| {
        (
            without_members(name, None, standing),
            PrincipalSet::WithRole(name.clone()),
        )
    });
    entries.collect()
}

fn groups(known: &dfs_common::Roster) -> Vec<(RosterView, PrincipalSet)> {
    let present = known.present_groups();
    let entries = present.map(|(name, it)| {
        (
            without_members(name, Some(it.gid), it.standing),
            PrincipalSet::InGroup(it.gid),
        )
    });
    entries.collect()
}
