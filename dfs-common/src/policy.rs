//! The policy of a file: its levels, and how conflicts between its versions are resolved.
//!
//! A new file inherits its directory's policy. Users read and set it through extended attributes,
//! with `dfs policy`, or for a whole mount. This module parses all three.

mod stored;

use std::borrow::Cow;
use std::str::FromStr;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::class::ClassName;
use crate::error::{Error, ErrorCode, Reason};
use crate::level::Level;
use crate::trash::TrashTime;

/// Prefix of the extended attributes that represent the policy. They are not listed, so that a
/// copied file takes the policy of its new directory.
pub const ATTRIBUTE_PREFIX: &str = "user.dfs.";

/// Of a directory: the class of its new files. Of a regular file: the class that it is on.
pub const CLASS_ATTRIBUTE: &str = "user.dfs.class";

/// Reading this extended attribute, of any file on a mount, first makes everything written through
/// the mount durable. It is never listed.
pub const SYNC_ATTRIBUTE: &str = "user.dfs.sync";

/// Reading it gives the cluster, the inode's number and the mount's token, if it has one, separated
/// by spaces. The kernel checks no permission for this namespace, and the mount asks no server.
pub const MOUNT_ATTRIBUTE: &str = "system.dfs.mount";

/// How to resolve a conflict between two concurrent versions of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default, Serialize, Deserialize, Display)]
#[serde(rename_all = "kebab-case")]
pub enum ConflictPolicy {
    #[default]
    #[display("lww")]
    LastWriteWins,
    #[display("keep-both")]
    KeepBoth,
    #[display("app")]
    Application,
}

impl FromStr for ConflictPolicy {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        match text.to_ascii_lowercase().as_str() {
            "lww" => Ok(Self::LastWriteWins),
            "keep-both" => Ok(Self::KeepBoth),
            "app" => Ok(Self::Application),
            _ => Err(Refusal::ConflictPolicy(text).into()),
        }
    }
}

/// Levels and conflict policy of a file.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Policy {
    pub read: Level,
    pub write: Level,
    pub conflict: ConflictPolicy,
    /// Of a directory: for what is removed from it.
    pub trash: TrashTime,
    /// Of a directory: the disks of its new files. `None`: any.
    pub class: Option<ClassName>,
}

/// The fields of a policy to set. The others stay as they are. The class has an operation of its
/// own, since programs name all these fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PolicyChange {
    pub read: Option<Level>,
    pub write: Option<Level>,
    pub conflict: Option<ConflictPolicy>,
    pub trash: Option<TrashTime>,
}

/// Combinations of levels, named after their use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// Reads return every acknowledged write.
    Billing,
    /// Reads are fast and may be slightly out of date; writes survive the loss of a node.
    CallRecords,
    /// Both are fast; the latest writes may be lost with a node.
    Analytics,
}

impl Profile {
    pub const EVERY: [Self; 3] = [Self::Billing, Self::CallRecords, Self::Analytics];

    /// The levels for reads and writes.
    #[must_use]
    pub const fn levels(self) -> (Level, Level) {
        match self {
            Self::Billing => (Level::Quorum, Level::Quorum),
            Self::CallRecords => (Level::One, Level::Quorum),
            Self::Analytics => (Level::One, Level::One),
        }
    }

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Billing => "billing",
            Self::CallRecords => "call-records",
            Self::Analytics => "analytics",
        }
    }
}

impl FromStr for Profile {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        Self::EVERY
            .into_iter()
            .find(|profile| profile.name().eq_ignore_ascii_case(text))
            .ok_or_else(|| Refusal::Profile(text).into())
    }
}

impl From<Profile> for PolicyChange {
    fn from(profile: Profile) -> Self {
        let (read, write) = profile.levels();
        Self {
            read: Some(read),
            write: Some(write),
            ..Self::default()
        }
    }
}

impl Policy {
    #[must_use]
    pub fn with(self, change: PolicyChange) -> Self {
        Self {
            read: change.read.unwrap_or(self.read),
            write: change.write.unwrap_or(self.write),
            conflict: change.conflict.unwrap_or(self.conflict),
            trash: change.trash.unwrap_or(self.trash),
            class: self.class,
        }
    }

    /// The profile with these levels, if there is one.
    #[must_use]
    pub fn profile(self) -> Option<Profile> {
        Profile::EVERY
            .into_iter()
            .find(|profile| profile.levels() == (self.read, self.write))
    }

    /// The value of an extended attribute that starts with [`ATTRIBUTE_PREFIX`].
    ///
    /// # Errors
    /// `NoAttribute`: there is no attribute of that name, or no profile with these levels.
    pub fn attribute(self, name: &[u8]) -> Result<String, Error> {
        match Attribute::parse(name).ok_or_else(|| Refusal::absent(name))? {
            Attribute::Read => Ok(self.read.to_string()),
            Attribute::Write => Ok(self.write.to_string()),
            Attribute::Conflict => Ok(self.conflict.to_string()),
            Attribute::Trash => Ok(self.trash.to_string()),
            Attribute::Class => Ok(ClassName::text_of(self.class)),
            Attribute::Profile => self
                .profile()
                .map(|profile| profile.name().to_owned())
                .ok_or_else(|| Refusal::NoSuchProfile.into()),
        }
    }
}

impl PolicyChange {
    #[must_use]
    pub fn is_empty(self) -> bool {
        self == Self::default()
    }

    /// The policy change that setting an extended attribute requests.
    ///
    /// # Errors
    /// `InvalidArgument`: there is no such attribute or no such value. The detail lists the valid
    /// ones.
    pub fn of_attribute(name: &[u8], value: &[u8]) -> Result<Self, Error> {
        let attribute = Attribute::parse(name).ok_or_else(|| Refusal::invalid(name))?;
        let value = std::str::from_utf8(value)
            .map_err(|_| Refusal::NotText)?
            .trim_end_matches('\0');
        let mut change = Self::default();
        match attribute {
            Attribute::Read => change.read = Some(value.parse()?),
            Attribute::Write => change.write = Some(value.parse()?),
            Attribute::Conflict => change.conflict = Some(value.parse()?),
            Attribute::Trash => change.trash = Some(value.parse()?),
            Attribute::Class => return Err(Refusal::invalid(name).into()),
            Attribute::Profile => change = value.parse::<Profile>()?.into(),
        }
        Ok(change)
    }

    /// The policy change that removing an extended attribute requests: back to the default.
    ///
    /// # Errors
    /// `NoAttribute`: there is no such attribute.
    pub fn of_removal(name: &[u8]) -> Result<Self, Error> {
        let default = Policy::default();
        let mut change = Self::default();
        let attribute = Attribute::parse(name).ok_or_else(|| Refusal::absent(name))?;
        match attribute {
            Attribute::Read => change.read = Some(default.read),
            Attribute::Write => change.write = Some(default.write),
            Attribute::Conflict => change.conflict = Some(default.conflict),
            Attribute::Trash => change.trash = Some(default.trash),
            Attribute::Class => return Err(Refusal::absent(name).into()),
            Attribute::Profile => (change.read, change.write) = (Some(default.read), Some(default.write)),
        }
        Ok(change)
    }
}

#[derive(Clone, Copy)]
enum Attribute {
    Read,
    Write,
    Conflict,
    Trash,
    Class,
    Profile,
}

impl Attribute {
    fn parse(name: &[u8]) -> Option<Self> {
        match name.strip_prefix(ATTRIBUTE_PREFIX.as_bytes()) {
            Some(b"read_level") => Some(Self::Read),
            Some(b"write_level") => Some(Self::Write),
            Some(b"conflict") => Some(Self::Conflict),
            Some(b"trash") => Some(Self::Trash),
            Some(b"class") => Some(Self::Class),
            Some(b"profile") => Some(Self::Profile),
            _ => None,
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum Refusal<'a> {
    #[error("conflict policy {0:?} is none of lww, keep-both, app")]
    ConflictPolicy(&'a str),
    #[error("profile {0:?} is none of billing, call-records, analytics")]
    Profile(&'a str),
    #[error("no profile has these levels")]
    NoSuchProfile,
    #[error("the value of a policy is not text")]
    NotText,
    #[error("attribute {name:?} is none of user.dfs.read_level, .write_level, .conflict, .trash, .class, .profile")]
    Attribute { name: Cow<'a, str>, code: ErrorCode },
}

impl<'a> Refusal<'a> {
    /// An attribute that is read or removed, but does not exist.
    fn absent(name: &'a [u8]) -> Self {
        Self::Attribute {
            name: String::from_utf8_lossy(name),
            code: ErrorCode::NoAttribute,
        }
    }

    /// An attribute that cannot be set.
    fn invalid(name: &'a [u8]) -> Self {
        Self::Attribute {
            name: String::from_utf8_lossy(name),
            code: ErrorCode::InvalidArgument,
        }
    }
}

impl Reason for Refusal<'_> {
    fn code(&self) -> ErrorCode {
        match self {
            Self::NoSuchProfile => ErrorCode::NoAttribute,
            Self::Attribute { code, .. } => *code,
            Self::ConflictPolicy(_) | Self::Profile(_) | Self::NotText => ErrorCode::InvalidArgument,
        }
    }
}

/// Reading this attribute tells how many bytes the mount's cache on disk has and may have.
pub const CACHE_ATTRIBUTE: &str = "user.dfs.cache";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_are_the_policy() {
        let mut policy = Policy::default();
        let text = |policy: Policy, name: &str| policy.attribute(format!("user.dfs.{name}").as_bytes()).ok();
        assert_eq!(text(policy, "read_level").as_deref(), Some("QUORUM"));
        assert_eq!(text(policy, "profile").as_deref(), Some("billing"));
        assert_eq!(text(policy, "conflict").as_deref(), Some("lww"));
        for (name, value) in [("write_level", "all"), ("conflict", "keep-both")] {
            let change = PolicyChange::of_attribute(format!("user.dfs.{name}").as_bytes(), value.as_bytes());
            policy = policy.with(change.unwrap_or_default());
        }
        assert_eq!((policy.read, policy.write), (Level::Quorum, Level::All));
        assert_eq!(policy.conflict, ConflictPolicy::KeepBoth);
        assert_eq!(text(policy, "profile"), None, "no profile reads QUORUM and writes ALL");
        for profile in Profile::EVERY {
            assert_eq!(policy.with(profile.into()).profile(), Some(profile));
            assert_eq!(profile.name().parse::<Profile>().ok(), Some(profile));
        }
        let removed = PolicyChange::of_removal(b"user.dfs.write_level").unwrap_or_default();
        assert_eq!(policy.with(removed).write, Level::Quorum);
    }

    #[test]
    fn what_does_not_exist_is_named_with_what_does() {
        for (name, value, says) in [
            ("user.dfs.read_level", "TWO", "none of ONE, QUORUM, ALL"),
            ("user.dfs.conflict", "mine", "none of lww, keep-both, app"),
            ("user.dfs.profile", "fast", "none of billing, call-records, analytics"),
            ("user.dfs.colour", "red", "none of user.dfs.read_level"),
        ] {
            let error = PolicyChange::of_attribute(name.as_bytes(), value.as_bytes()).err();
            assert!(error.is_some_and(|error| error.detail.contains(says)), "{name}={value}");
        }
        let absent = Policy::default().attribute(b"user.dfs.colour").err();
        assert_eq!(absent.map(|error| error.code), Some(ErrorCode::NoAttribute));
    }
}
