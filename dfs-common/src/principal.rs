//! Principals, and the roles and groups that they can have (docs/internals/access.md).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::access::{PrincipalName, User, UserId, usual_roles};
use crate::id_map::HostMap;

/// Roles and groups together, with those that were removed.
pub const ROSTER_MAX: usize = 8_192;

/// The first uid that a user gets by default. Local users have lower ones.
pub const FIRST_UID: u32 = 100_000;

/// The first gid that a group gets by default. Local groups have lower ones.
pub const FIRST_GID: u32 = 90_000;

/// A default uid is above those of all users, apart from uids from this one on.
pub const LARGE_UID: u32 = 1 << 31;

/// What kind of principal a [`User`] is. The group checks the requests of all in the same way.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PrincipalKind {
    #[default]
    Person,
    /// A program. It has lasting credentials, and does not log in.
    Service,
    /// A machine that speaks for the users in its map, and for nobody else.
    Host(HostMap),
}

impl PrincipalKind {
    /// The command that manages such principals.
    #[must_use]
    pub const fn noun(&self) -> &'static str {
        match self {
            Self::Person => "user",
            Self::Service => "service",
            Self::Host(_) => "host",
        }
    }

    #[must_use]
    pub const fn map(&self) -> Option<&HostMap> {
        match self {
            Self::Host(map) => Some(map),
            Self::Person | Self::Service => None,
        }
    }
}

/// Whether a principal, role or group counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    Enabled,
    Disabled,
    /// For good. Its name is never used again, because access lists and the audit trail have it.
    Removed,
}

impl Standing {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Enabled => "enabled",
            Self::Disabled => "disabled",
            Self::Removed => "removed",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Principal {
    pub id: UserId,
    pub user: User,
    pub kind: PrincipalKind,
    pub standing: Standing,
}

/// A gid with a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    pub gid: u32,
    pub standing: Standing,
}

/// All roles and groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    pub roles: BTreeMap<PrincipalName, Standing>,
    pub groups: BTreeMap<PrincipalName, Group>,
}

impl Default for Roster {
    fn default() -> Self {
        Self {
            roles: usual_roles().map(|role| (role, Standing::Enabled)).collect(),
            groups: BTreeMap::new(),
        }
    }
}

impl Roster {
    /// Whether the role exists. It may be disabled.
    #[must_use]
    pub fn has_role(&self, role: &PrincipalName) -> bool {
        self.roles
            .get(role)
            .is_some_and(|&standing| standing != Standing::Removed)
    }

    /// The groups that exist.
    pub fn present_groups(&self) -> impl Iterator<Item = (&PrincipalName, &Group)> {
        self.groups
            .iter()
            .filter(|(_, group)| group.standing != Standing::Removed)
    }

    /// The group that has or had this gid, unless it is the user's own, with the same name.
    #[must_use]
    pub fn foreign_group(&self, user: &PrincipalName, gid: u32) -> Option<&PrincipalName> {
        let found = self.groups.iter().find(|(_, group)| group.gid == gid);
        found.map(|(name, _)| name).filter(|&name| name != user)
    }
}

/// All principals in the order in which they were added, with those that were removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Principals {
    pub all: Vec<Principal>,
    pub roster: Roster,
}

impl Principals {
    /// Those that exist.
    pub fn present(&self) -> impl Iterator<Item = &Principal> {
        self.all
            .iter()
            .filter(|principal| principal.standing != Standing::Removed)
    }
}

/// What an administrator changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PrincipalChange {
    Add(User, PrincipalKind),
    /// Replaces everything but the name. The kind stays, though a host's map may change.
    Set(UserId, User, PrincipalKind),
    Remove(UserId, PrincipalName),
    AddRole(PrincipalName),
    SetRole(PrincipalName, Standing),
    AddGroup(PrincipalName, u32),
    SetGroup(PrincipalName, Standing),
    /// Like `Add`, but refused with `Exists` if somebody has or had the uid. From protocol 37 on.
    AddIfUidIsFree(User, PrincipalKind),
}
