//! Pages of the tables that have no bound: principals, tokens, S3 keys and volumes. From protocol
//! 37 on. Until then these tables are small, and are asked for whole.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::gateway::Identity;
use crate::{
    HostMap, Principal, PrincipalKind, PrincipalName, Roster, Standing, TokenId, TokenInfo, UserId, VolumeId,
    VolumeInfo,
};

/// The most entries in a page, and the most numbers or names in a [`PrincipalSet`].
pub const PAGE_MAX: usize = 1_000;

/// Asks for one page of a set. `C` is the id by which the set is ordered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query<S, C> {
    pub set: S,
    /// Only entries whose name or path contains this text. ASCII letters match in either case.
    pub search: String,
    pub after: Option<C>,
    pub limit: u32,
}

impl<S, C> Query<S, C> {
    /// The first page of the whole set.
    pub const fn of(set: S) -> Self {
        Self {
            set,
            search: String::new(),
            after: None,
            limit: PAGE_MAX as u32,
        }
    }

    /// Whether the search finds an entry that has these names.
    pub fn finds(&self, names: &[&str]) -> bool {
        let search = self.search.as_bytes();
        let has = |name: &&str| {
            let mut parts = name.as_bytes().windows(search.len());
            parts.any(|part| part.eq_ignore_ascii_case(search))
        };
        search.is_empty() || names.iter().any(has)
    }
}

/// A server examines a bounded number of rows for a page. So a page of a search may be short, or
/// empty, and not be the last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page<T, C> {
    pub entries: Vec<T>,
    /// The `after` of the next page. `None`: there is none.
    pub next: Option<C>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PrincipalSet {
    // These include removed principals.
    All,
    Named(PrincipalName),
    Numbered(Vec<UserId>),
    WithUids(Vec<u32>),

    // These do not.
    People,
    Services,
    Hosts,
    WithRole(PrincipalName),
    InGroup(u32),

    /// This includes removed principals.
    WithNames(BTreeSet<PrincipalName>),
}

impl PrincipalSet {
    #[must_use]
    pub fn contains(&self, it: &Principal) -> bool {
        match self {
            Self::All => true,
            Self::Named(name) => it.user.name == *name,
            Self::WithNames(names) => names.contains(&it.user.name),
            Self::Numbered(ids) => ids.contains(&it.id),
            Self::WithUids(uids) => uids.contains(&it.user.uid),
            _ if it.standing == Standing::Removed => false,
            Self::People => it.kind == PrincipalKind::Person,
            Self::Services => it.kind == PrincipalKind::Service,
            Self::Hosts => it.kind.map().is_some(),
            Self::WithRole(role) => it.user.roles.contains(role),
            Self::InGroup(gid) => it.user.is_in(*gid),
        }
    }
}

/// What a free number is wanted for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NewId {
    /// With the map of a new host, which must not cover it.
    Uid(Option<HostMap>),
    Gid,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ListRequest {
    Principals(Query<PrincipalSet, UserId>),
    /// All, or those that the sender has given or holds if that is a user.
    Tokens(Query<(), TokenId>),
    /// All, or those of one user.
    S3Keys(Query<Option<PrincipalName>, TokenId>),
    /// All, or the one with this id.
    Volumes(Query<Option<VolumeId>, VolumeId>),
    /// A number that is nobody's uid or gid, and for which no host speaks.
    FreeId(NewId),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ListAnswer {
    Principals(Page<Principal, UserId>, Roster),
    Tokens(Page<TokenInfo, TokenId>),
    S3Keys(Page<Identity, TokenId>),
    Volumes(Page<VolumeInfo, VolumeId>),
    FreeId(Option<u32>),
}
