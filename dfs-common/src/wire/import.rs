//! Adds many users with one command. From protocol 37 on.

use std::collections::BTreeSet;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::PrincipalName;

/// Users in one request. The largest ones still fit into a command.
pub const IMPORTED_MAX: usize = 256;

/// A person who should exist. A field that is `None` gets its default, and is not compared if the
/// user exists already.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportedUser {
    pub name: PrincipalName,
    pub roles: Option<BTreeSet<PrincipalName>>,
    pub uid: Option<u32>,
    pub gid: Option<u32>,
    pub groups: Option<Vec<u32>>,
    pub disabled: Option<bool>,
}

impl ImportedUser {
    #[must_use]
    pub const fn named(name: PrincipalName) -> Self {
        Self {
            name,
            roles: None,
            uid: None,
            gid: None,
            groups: None,
            disabled: None,
        }
    }
}

/// It has no text, because the group remembers the outcomes of many requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Display)]
pub enum ImportRefusal {
    #[display("this name belongs to a service or a host, or to a removed user")]
    NameTaken,
    #[display("this user exists with other values, and an import changes nobody; see: dfs user set")]
    Differs,
    #[display("another user has or had this uid")]
    UidTaken,
    #[display("one of its roles does not exist; see: dfs role list")]
    NoRole,
    #[display("a uid must be from 1 to 4294967294, and a user has at most 16 roles and 16 groups")]
    Invalid,
    #[display("no uid is free; name one")]
    NoFreeUid,
    #[display("its uid is the gid of a group, which it would join; give it a gid")]
    UidOfGroup,
}

/// Users that are neither added nor refused were there already.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportOutcome {
    pub added: u32,
    /// With their places in the request.
    pub refused: Vec<(u32, ImportRefusal)>,
}
