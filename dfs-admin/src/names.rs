//! Names of servers in messages, and of users and groups in arguments.

use std::str::FromStr;

use dfs_command::{Failure, Outcome};
use dfs_common::{Error, MetaId, NodeName, Principal, PrincipalName, Principals, StorageId};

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
pub(crate) fn find_user<'a>(known: &'a Principals, name: &PrincipalName) -> Outcome<&'a Principal> {
    let found = known.present().find(|principal| principal.user.name == *name);
    found.ok_or_else(|| Failure::unknown(format!("there is no user {name}; see: dfs user list")))
}

pub(crate) fn uid_of(known: &Principals, user: &NameOrId) -> Outcome<u32> {
    match user {
        NameOrId::Number(uid) => Ok(*uid),
        NameOrId::Name(name) => Ok(find_user(known, name)?.user.uid),
    }
}

pub(crate) fn gid_of(known: &Principals, group: &NameOrId) -> Outcome<u32> {
    match group {
        NameOrId::Number(gid) => Ok(*gid),
        NameOrId::Name(name) => {
            let found = known.roster.present_groups().find(|(other, _)| *other == name);
            let missing = || Failure::unknown(format!("there is no group {name}; see: dfs group list"));
            Ok(found.ok_or_else(missing)?.1.gid)
        }
    }
}

pub(crate) fn user_name(known: &Principals, uid: u32) -> Option<String> {
    let found = known.present().find(|principal| principal.user.uid == uid);
    found.map(|principal| principal.user.name.to_string())
}

pub(crate) fn group_name(known: &Principals, gid: u32) -> Option<String> {
    let found = known.roster.present_groups().find(|(_, group)| group.gid == gid);
    found.map(|(name, _)| name.to_string())
}
