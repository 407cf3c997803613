//! Volumes: directories with limits of their own, out of which nothing is renamed or linked.

use std::fmt;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::id::InodeId;

#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(transparent)]
pub struct VolumeId(pub u32);

impl VolumeId {
    /// Everything that is in no other volume. It has no limits.
    pub const DEFAULT: Self = Self(0);

    pub const FIRST: Self = Self(1);
    /// In a mutation whose volume nobody vouches for. The snapshots of all volumes apply to it.
    pub const UNKNOWN: Self = Self(u32::MAX);
}

impl fmt::Display for VolumeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// `None`: no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct VolumeLimits {
    /// The lengths of all files together.
    pub bytes: Option<u64>,
    /// The number of inodes of any kind, including the volume's own directory.
    pub inodes: Option<u64>,
}

/// What a volume contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct VolumeUsage {
    pub bytes: u64,
    pub inodes: u64,
}

/// A volume, for people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeInfo {
    pub id: VolumeId,
    pub root: InodeId,
    /// The present path of its directory.
    pub path: String,
    pub limits: VolumeLimits,
    pub usage: VolumeUsage,
    /// Whether the audit trail records who opens its files for reading.
    pub records_opens: bool,
}

/// Whose quotas an inode counts against.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Owner {
    pub uid: u32,
    pub gid: u32,
}

impl Owner {
    #[must_use]
    pub const fn accounts(self) -> [Account; 2] {
        [Account::User(self.uid), Account::Group(self.gid)]
    }
}

/// Who has a quota in a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display)]
pub enum Account {
    #[display("uid {_0}")]
    User(u32),
    #[display("gid {_0}")]
    Group(u32),
}

/// What an account may have in a volume, and what it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Quota {
    pub limits: VolumeLimits,
    pub usage: VolumeUsage,
}

/// Quotas in one answer.
pub const QUOTAS_TOGETHER: usize = 1_024;

/// What an administrator changes about a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumeChange {
    /// This also makes an empty directory a volume.
    Limits(VolumeLimits),
    Quota(Account, VolumeLimits),
    RecordOpens(bool),
    /// The longest new file that is kept in the metadata.
    InlineBytes(u32),
}
