//! Grants: the entries of an access list that only add rights (docs/concepts/semantics.md). Bucket
//! policies and the ACLs of S3 are stored as these.
//!
//! They are text, with one entry or mark on each line:
//!
//! ```text
//! anyone=get:/public/
//! user:bob=get,list,put:/inbox/
//! passable
//! ```

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use derive_more::Display;

use crate::access::Subject;
use crate::{Error, Permissions, User, ValidName};

/// Holds the grants of an inode. Kernels let only root set it, and so did earlier servers.
pub const GRANTS_ATTRIBUTE: &[u8] = b"trusted.dfs.grants";
/// Holds the lifecycle rules of a bucket, after a line with the name of the user who has set them.
pub const LIFECYCLE_ATTRIBUTE: &[u8] = b"trusted.s3.lifecycle";
/// As the value of [`ACCESS_ATTRIBUTE`](crate::access::ACCESS_ATTRIBUTE), it revokes the grants.
pub const REVOKE: &str = "revoke";
/// The group parses them for each check that needs them.
const ENTRIES_MAX: usize = 128;
const TEXT_MAX_BYTES: usize = 16 << 10;

#[derive(Debug, thiserror::Error)]
enum Invalid<'a> {
    #[error("{0:?} is not a grant like user:bob=get,list:/inbox/")]
    Entry(&'a str),
    #[error("there may be {ENTRIES_MAX} grants, in {TEXT_MAX_BYTES} bytes of UTF-8")]
    Size,
}

crate::error::error_code!(Invalid<'_> => InvalidArgument);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Display)]
pub enum Grantee {
    /// All users, and anonymous callers.
    #[display("anyone")]
    Anyone,
    #[display("{_0}")]
    Subject(Subject),
}

impl Grantee {
    pub fn includes(&self, user: &User) -> bool {
        match self {
            Self::Subject(_) if user.is_anonymous() => false,
            Self::Anyone | Self::Subject(Subject::Everyone) => true,
            Self::Subject(Subject::User(name)) => *name == user.name,
            Self::Subject(Subject::Role(role)) => user.roles.contains(role),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Actions(u8);

impl Actions {
    pub const NONE: Self = Self(0);
    pub const GET: Self = Self(1);
    pub const LIST: Self = Self(2);
    pub const PUT: Self = Self(4);
    pub const DELETE: Self = Self(8);
    pub const ALL: Self = Self(15);
    const NAMED: [(Self, &str, Permissions); 4] = [
        (Self::GET, "get", Permissions::READ),
        (Self::LIST, "list", Permissions::READ),
        (Self::PUT, "put", Permissions::WRITE),
        (Self::DELETE, "delete", Permissions::WRITE.union(Permissions::DELETE)),
    ];

    #[must_use]
    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub const fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    /// Those for which these permissions suffice.
    #[must_use]
    pub fn within(self, limit: Permissions) -> Self {
        let kept = Self::NAMED
            .iter()
            .filter(|it| self.contains(it.0) && limit.contains(it.2));
        kept.fold(Self::NONE, |all, it| all.union(it.0))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Grant {
    pub grantee: Grantee,
    pub actions: Actions,
    /// Of a policy: a file, or everything in a directory if it is empty or ends with a slash. It
    /// need not exist. `None`: an ACL's grant, for the inode itself and all below it.
    pub path: Option<String>,
}

impl Grant {
    /// The names of its path. `None` if it is no path.
    pub fn names(&self) -> Option<Vec<ValidName>> {
        let names = self.path.as_deref().unwrap_or_default().split_terminator('/');
        names.map(|name| ValidName::new(name).ok()).collect()
    }

    pub fn is_for_one_file(&self) -> bool {
        self.path
            .as_ref()
            .is_some_and(|path| !path.is_empty() && !path.ends_with('/'))
    }

    /// The mark that switches it off, if it is public.
    pub fn blocked_by(&self) -> Option<Mark> {
        let mark = if self.path.is_some() {
            Mark::NoPublicPolicy
        } else {
            Mark::NoPublicAcls
        };
        matches!(self.grantee, Grantee::Anyone | Grantee::Subject(Subject::Everyone)).then_some(mark)
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = Actions::NAMED.iter().filter(|it| self.actions.contains(it.0));
        write!(
            f,
            "{}={}",
            self.grantee,
            named.map(|it| it.1).collect::<Vec<_>>().join(",")
        )?;
        self.path.as_ref().map_or(Ok(()), |path| write!(f, ":/{path}"))
    }
}

impl FromStr for Grant {
    type Err = Error;

    fn from_str(line: &str) -> Result<Self, Error> {
        let (grantee, rest) = line.split_once('=').ok_or(Invalid::Entry(line))?;
        let (actions, path) = rest
            .split_once(":/")
            .map_or((rest, None), |(actions, path)| (actions, Some(path)));
        let add = |all: Actions, name| Some(all.union(Actions::NAMED.iter().find(|it| it.1 == name)?.0));
        let grant = Self {
            grantee: if grantee == "anyone" {
                Grantee::Anyone
            } else {
                Grantee::Subject(grantee.parse()?)
            },
            actions: actions
                .split(',')
                .try_fold(Actions::NONE, add)
                .ok_or(Invalid::Entry(line))?,
            path: path.map(str::to_owned),
        };
        grant.names().ok_or(Invalid::Entry(line))?;
        Ok(grant)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display, strum::EnumString)]
#[strum(serialize_all = "kebab-case")]
pub enum Mark {
    /// Anyone may pass this directory, to reach files that have grants of their own.
    Passable,
    /// The modes of its owner's files do not stop these grants, since a umask closes them all.
    PastModes,
    /// No grant from above reaches this inode.
    Private,
    /// Here and below, public grants without a path do not count.
    NoPublicAcls,
    /// The same for those with a path.
    NoPublicPolicy,
}

impl Mark {
    pub const fn opens(self) -> bool {
        matches!(self, Self::Passable | Self::PastModes)
    }
}

/// Those of one inode.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grants {
    pub entries: BTreeSet<Grant>,
    pub marks: BTreeSet<Mark>,
    /// Unless it is 0, a user can store it only in place of the one before. So of two changes at
    /// the same time, none brings back what the other has revoked.
    pub revision: u64,
}

impl Grants {
    pub fn parse(bytes: &[u8]) -> Result<Self, Error> {
        let text = str::from_utf8(bytes).ok().filter(|text| text.len() <= TEXT_MAX_BYTES);
        let mut all = Self::default();
        for line in text.ok_or(Invalid::Size)?.lines() {
            if let Some(number) = line.strip_prefix("revision ") {
                all.revision = number.parse().map_err(|_| Invalid::Entry(line))?;
                continue;
            }
            match line.parse() {
                Ok(mark) => all.marks.insert(mark),
                Err(_) => all.entries.insert(line.parse()?),
            };
        }
        Ok((all.entries.len() <= ENTRIES_MAX).then_some(all).ok_or(Invalid::Size)?)
    }

    /// Root can store anything. What cannot be read opens nothing.
    pub fn stored(bytes: &[u8]) -> Self {
        Self::parse(bytes).unwrap_or_else(|_| Self::private())
    }

    pub fn private() -> Self {
        Self {
            marks: [Mark::Private].into(),
            ..Self::default()
        }
    }

    pub fn lines(&self) -> Vec<String> {
        let entries = self.entries.iter().map(Grant::to_string);
        entries.chain(self.marks.iter().map(Mark::to_string)).collect()
    }

    /// The value of the attribute. `None`: it is not needed.
    pub fn value(&self) -> Option<Vec<u8>> {
        let mut lines = self.lines();
        lines.extend((self.revision > 0).then(|| format!("revision {}", self.revision)));
        Some(lines.join("\n").into_bytes()).filter(|it| !it.is_empty())
    }

    /// Without all that opens something.
    #[must_use]
    pub fn revoked(&self) -> Self {
        Self {
            entries: BTreeSet::new(),
            marks: self.marks.iter().copied().filter(|it| !it.opens()).collect(),
            revision: self.revision.wrapping_add((self.revision > 0).into()),
        }
    }

    pub fn opens(&self) -> bool {
        !self.entries.is_empty() || self.marks.iter().any(|it| it.opens())
    }

    /// Whether these may allow something that the earlier ones did not.
    pub fn widens(&self, before: &Self) -> bool {
        !self.entries.is_subset(&before.entries)
            || self.marks.difference(&before.marks).any(|it| it.opens())
            || before.marks.difference(&self.marks).any(|it| !it.opens())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_read_as_it_was_written() {
        let text = b"anyone=get\nuser:bob=get,put:/a b=c:/d\nrole:ops=list:/\npassable\nno-public-acls";
        assert_eq!(Grants::parse(text).unwrap().value().unwrap(), text);
    }

    #[test]
    fn what_is_no_grant_opens_nothing() {
        for text in [
            "anyone",
            "anyone=",
            "anyone=all",
            "bob=get",
            "anyone=get://",
            "anyone=get:/../x",
        ] {
            assert_eq!(Grants::stored(text.as_bytes()), Grants::private(), "{text}");
        }
    }
}
