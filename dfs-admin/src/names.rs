//! Names of servers in messages, and of users and groups in arguments.

use std::collections::BTreeMap;
use std::str::FromStr;

use dfs_client::AdminClient;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::listing::PrincipalSet;
use dfs_common::{Error, MetaId, NodeName, Principal, PrincipalName, Roster, StorageId};

/// A user or group, by name or by number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NameOrId {
    Name(PrincipalName),
    Number(u32),
}

impl FromStr for NameOrId {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        text.parse().map(Self::Number).or_else(|_| text.parse().map(Self::Name))
    }
}

pub fn storage_name(id: StorageId) -> String {
    NodeName::from(id).to_string()
}

pub(crate) fn meta_name(id: MetaId) -> String {
    NodeName::from(id).to_string()
}

/// A principal of any kind.
pub(crate) async fn find_user(client: &AdminClient, name: &PrincipalName) -> Outcome<Principal> {
    let found = client.principal_named(name).await?.present().next().cloned();
    found.ok_or_else(|| Failure::unknown(format!("there is no user {name}; see: dfs user list")))
}

pub(crate) async fn uid_of(client: &AdminClient, user: &NameOrId) -> Outcome<u32> {
    match user {
        NameOrId::Number(uid) => Ok(*uid),
        NameOrId::Name(name) => Ok(find_user(client, name).await?.user.uid),
    }
}

pub(crate) fn gid_of(roster: &Roster, group: &NameOrId) -> Outcome<u32> {
    match group {
        NameOrId::Number(gid) => Ok(*gid),
        NameOrId::Name(name) => {
            let found = roster.present_groups().find(|(other, _)| *other == name);
            let missing = || Failure::unknown(format!("there is no group {name}; see: dfs group list"));
            Ok(found.ok_or_else(missing)?.1.gid)
        }
    }
}

/// The name of the first user who has each of these uids, and the groups.
pub(crate) async fn user_names(client: &AdminClient, uids: Vec<u32>) -> Outcome<(BTreeMap<u32, String>, Roster)> {
    let (known, mut names) = (
        client.principals_in(PrincipalSet::WithUids(uids)).await?,
        BTreeMap::new(),
    );
    for Principal { user, .. } in known.present() {
        names.entry(user.uid).or_insert_with(|| user.name.to_string());
    }
    Ok((names, known.roster))
}

pub(crate) fn group_name(roster: &Roster, gid: u32) -> Option<String> {
    let found = roster.present_groups().find(|(_, group)| group.gid == gid);
    found.map(|(name, _)| name.to_string())
}

/// A storage class, or `any`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClassChoice(pub Option<dfs_common::ClassName>);

impl FromStr for ClassChoice {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        dfs_common::ClassName::or_any(text).map(Self)
    }
}
