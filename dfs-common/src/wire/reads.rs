//! Reads of the namespace, and their answers.

use serde::{Deserialize, Serialize};

use super::access::AccessAnswer;
use super::attributes::{Attributes, FileKind};
use crate::{FileLock, InodeId, PrincipalName, ValidName};

/// Reads in one request.
pub const READS_MAX: usize = 64;

/// Entries with attributes in one answer. Even with the longest names and version vectors, they fit
/// into a message.
pub const ENTRIES_MAX: usize = 1_000;

/// Names without attributes in one answer.
pub const NAMES_MAX: usize = 4_096;

/// Reads. The leader answers them from applied state; they are linearizable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NamespaceRead {
    Lookup {
        parent: InodeId,
        name: ValidName,
    },
    GetAttributes {
        inode: InodeId,
    },
    ReadLink {
        inode: InodeId,
    },
    /// At most `limit` entries after `cookie`. 0 starts at the beginning; the caller adds `.` and
    /// `..`.
    ReadDirectory {
        inode: InodeId,
        cookie: u64,
        limit: u32,
    },
    /// The same without attributes, for which the group reads no inode.
    ReadNames {
        inode: InodeId,
        cookie: u64,
        limit: u32,
    },
    /// The entries with these names, as `ReadDirectory` shows them. Those that do not exist, or
    /// that another session holds, are missing. At most [`ENTRIES_MAX`] names.
    ReadEntries {
        inode: InodeId,
        names: Vec<ValidName>,
    },
    Parent {
        inode: InodeId,
    },
    GetXattr {
        inode: InodeId,
        name: Vec<u8>,
    },
    ListXattr {
        inode: InodeId,
    },
    /// Returns a lock that conflicts with this one, if there is one.
    TestLock {
        inode: InodeId,
        lock: FileLock,
    },
    /// Space and inodes of the cluster, or of the volume in which the inode is.
    StatFs {
        inode: InodeId,
    },
    /// All locks of a file.
    Locks {
        inode: InodeId,
    },
    /// The access list that governs an inode, and what it grants a user, if one is named.
    Access {
        inode: InodeId,
        user: Option<PrincipalName>,
    },
}

impl NamespaceRead {
    /// The inode that it names.
    #[must_use]
    pub const fn subject(&self) -> InodeId {
        match *self {
            Self::Lookup { parent, .. } => parent,
            Self::GetAttributes { inode }
            | Self::ReadLink { inode }
            | Self::ReadDirectory { inode, .. }
            | Self::ReadNames { inode, .. }
            | Self::ReadEntries { inode, .. }
            | Self::Parent { inode }
            | Self::GetXattr { inode, .. }
            | Self::ListXattr { inode }
            | Self::TestLock { inode, .. }
            | Self::Locks { inode }
            | Self::StatFs { inode }
            | Self::Access { inode, .. } => inode,
        }
    }

    /// The same question about another inode.
    #[must_use]
    pub fn about(&self, other: InodeId) -> Self {
        let mut read = self.clone();
        let (Self::Lookup { parent: inode, .. }
        | Self::GetAttributes { inode }
        | Self::ReadLink { inode }
        | Self::ReadDirectory { inode, .. }
        | Self::ReadNames { inode, .. }
        | Self::ReadEntries { inode, .. }
        | Self::Parent { inode }
        | Self::GetXattr { inode, .. }
        | Self::ListXattr { inode }
        | Self::TestLock { inode, .. }
        | Self::Locks { inode }
        | Self::StatFs { inode }
        | Self::Access { inode, .. }) = &mut read;
        *inode = other;
        read
    }

    /// Whether the answer may have many entries.
    #[must_use]
    pub const fn is_long(&self) -> bool {
        matches!(
            self,
            Self::ReadDirectory { .. } | Self::ReadNames { .. } | Self::ReadEntries { .. }
        )
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NamespaceAnswer {
    Attributes(Attributes),
    Link(Vec<u8>),
    Directory { entries: Vec<DirectoryEntry>, end: bool },
    Names { names: Vec<ListedName>, end: bool },
    Parent(InodeId),
    Xattr(#[serde(with = "crate::codec::in_bulk")] Vec<u8>),
    XattrNames(Vec<Vec<u8>>),
    Lock(Option<FileLock>),
    StatFs(StatFs),
    Locks(Vec<FileLock>),
    Access(AccessAnswer),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryEntry {
    /// Position after this entry, derived from the keyed hash of its name, so it stays stable while
    /// other entries are added and removed. At least 3.
    pub cookie: u64,
    pub name: ValidName,
    /// With `change` 0 they are out of date: the file's writer vanished, and only a question about
    /// the file itself determines its length.
    pub attributes: Attributes,
}

/// A [`DirectoryEntry`] without attributes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedName {
    pub cookie: u64,
    pub name: ValidName,
    pub inode: InodeId,
    pub kind: FileKind,
}

impl From<&DirectoryEntry> for ListedName {
    fn from(entry: &DirectoryEntry) -> Self {
        Self {
            cookie: entry.cookie,
            name: entry.name.clone(),
            inode: entry.attributes.inode,
            kind: entry.attributes.kind,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct StatFs {
    /// Space for file data, after replication.
    pub total_bytes: u64,
    pub free_bytes: u64,
    pub inodes: u64,
    /// How many more inodes there may be. `None`: as many as there is space for.
    pub free_inodes: Option<u64>,
}
