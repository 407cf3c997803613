//! Names of servers in messages, and of users and groups in arguments.

use dfs_common::{MetaId, NodeName, Principal, PrincipalName, Principals, StorageId};

use crate::args::Named;
use crate::failure::{Failure, Outcome};

pub(crate) fn storage_name(id: StorageId) -> String {
    NodeName::from(id).to_string()
}

pub(crate) fn meta_name(id: MetaId) -> String {
    NodeName::from(id).to_string()
}

/// A principal of any kind.
pub(crate) fn find_user<'a>(known: &'a Principals, name: &PrincipalName) -> Outcome<&'a Principal> {
    let found = known.present().find(|principal| principal.user.name == *name);
    found.ok_or_else(|| Failure::usage(format!("there is no user {name}; see: dfs user list")))
}

pub(crate) fn uid_of(known: &Principals, user: &Named) -> Outcome<u32> {
    match user {
        Named::Number(uid) => Ok(*uid),
        Named::Name(name) => Ok(find_user(known, name)?.user.uid),
    }
}

pub(crate) fn gid_of(known: &Principals, group: &Named) -> Outcome<u32> {
    match group {
        Named::Number(gid) => Ok(*gid),
        Named::Name(name) => {
            let found = known.roster.present_groups().find(|(other, _)| *other == name);
            let missing = || Failure::usage(format!("there is no group {name}; see: dfs group list"));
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
