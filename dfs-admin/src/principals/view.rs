//! Shows users, services and mapped hosts.

use clap::Args;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::listing::{PrincipalSet, Query};
use dfs_common::{Principal, PrincipalName, Principals, Roster};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::names::{NameOrId, gid_of, group_name};
use crate::paging::{PageRequest, viewed};

#[derive(Debug, Serialize, JsonSchema)]
pub struct PrincipalView {
    pub name: String,
    /// Number in the certificate.
    pub number: u64,
    pub roles: Vec<String>,
    pub uid: u32,
    pub gid: u32,
    pub groups: Vec<u32>,
    pub disabled: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub map: Option<MapView>,
    /// For tables: the names of `gid` and `groups`.
    #[serde(skip)]
    pub group_names: (String, Vec<String>),
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct MapView {
    pub uids: String,
    pub gids: String,
    /// `squashed` or `granted`.
    pub root: &'static str,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct PrincipalDetail {
    #[serde(flatten)]
    pub view: PrincipalView,
    pub mounts: Vec<String>,
}

#[derive(Debug, Args)]
pub struct NameRequest {
    pub name: PrincipalName,
}

#[derive(Debug, Args)]
pub struct PrincipalFilter {
    /// Only those with this role
    #[arg(long, value_name = "ROLE", conflicts_with = "group")]
    pub role: Option<PrincipalName>,
    /// Only those in this group, by name or number
    #[arg(long, value_name = "GROUP")]
    pub group: Option<NameOrId>,
    #[command(flatten)]
    pub page: PageRequest,
}

pub(crate) async fn list(admin: &Admin, filter: &PrincipalFilter, kind: &PrincipalSet) -> Outcome<Vec<PrincipalView>> {
    let client = admin.client().await?;
    let set = match (&filter.role, &filter.group) {
        (Some(role), _) if !client.roster().await?.has_role(role) => {
            return Err(Failure::unknown(format!("there is no role {role}; see: dfs role list")));
        }
        (Some(role), _) => PrincipalSet::WithRole(role.clone()),
        (_, Some(group)) => PrincipalSet::InGroup(gid_of(&client.roster().await?, group)?),
        _ => kind.clone(),
    };
    let fetch = async |query: &Query<_, _>| {
        let (page, roster) = client.principal_page(query).await?;
        Ok(viewed(page, |it| kind.contains(&it).then(|| view(&roster, &it))))
    };
    filter.page.collect(admin, set, fetch).await
}

pub(crate) async fn show(admin: &Admin, request: &NameRequest, noun: &str) -> Outcome<PrincipalDetail> {
    let client = admin.client().await?;
    let (known, sessions) = (client.principal_named(&request.name).await?, client.sessions().await?);
    let principal = find(&known, noun, &request.name)?;
    let own = sessions.into_iter().filter(|it| it.client == Some(principal.id.into()));
    Ok(PrincipalDetail {
        view: view(&known.roster, principal),
        mounts: own.map(|session| session.label).collect(),
    })
}

/// The principal with this name, if `dfs NOUN` manages it.
pub fn find<'a>(known: &'a Principals, noun: &str, name: &PrincipalName) -> Outcome<&'a Principal> {
    match known.present().find(|it| it.user.name == *name) {
        Some(found) if found.kind.noun() == noun => Ok(found),
        Some(found) => Err(Failure::usage(format!(
            "{name} is a {0}; see: dfs {0} --help",
            found.kind.noun()
        ))),
        None => Err(Failure::unknown(format!(
            "there is no {noun} {name}; see: dfs {noun} list"
        ))),
    }
}

pub fn view(roster: &Roster, Principal { id, user, kind, .. }: &Principal) -> PrincipalView {
    let group = |gid: &u32| group_name(roster, *gid).unwrap_or_else(|| gid.to_string());
    PrincipalView {
        name: user.name.to_string(),
        number: id.0,
        roles: user.roles.iter().map(ToString::to_string).collect(),
        uid: user.uid,
        gid: user.gid,
        groups: user.groups.clone(),
        disabled: user.disabled,
        group_names: (group(&user.gid), user.groups.iter().map(group).collect()),
        map: kind.map().map(|map| MapView {
            uids: map.uids.to_string(),
            gids: map.gids.to_string(),
            root: if map.has_root() { "granted" } else { "squashed" },
        }),
    }
}
