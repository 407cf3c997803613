//! What a repository stores. Every later release must read these types as they are encoded now;
//! docs/internals/formats.md has the layout.

use std::collections::BTreeMap;
use std::fmt;

use dfs_common::wire::namespace::FileKind;
use dfs_common::{
    AccessList, Account, ClusterId, InodeId, Policy, Retention, Snapshot, Timestamp, ValidName, VolumeLimits,
};
use serde::{Deserialize, Serialize};

pub const FORMAT_VERSION: u32 = 1;
/// A file is stored in pieces of this size. One that is all zeros is left out.
pub(crate) const PIECE_BYTES: u64 = 1 << 20;
/// Entries of one page of a directory. With the largest extended attributes they fit into a blob.
pub(crate) const PAGE_ENTRIES: usize = 512;
pub(crate) const BLOB_MAX_BYTES: usize = 64 << 20;

/// Its first bytes say which run has written the pack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PackId(pub(crate) [u8; 16]);

impl fmt::Display for PackId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "packs/{}/{}", hex::encode(&self.0[15..]), hex::encode(self.0))
    }
}

/// A blob keeps its number when its pack is written again without others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BlobRef {
    pub(crate) pack: PackId,
    pub(crate) number: u32,
}

/// Where a piece of a file is. Small files share a blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    pub(crate) index: u64,
    pub(crate) blob: BlobRef,
    pub(crate) offset: u32,
    pub(crate) length: u32,
}

/// In the order of the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pieces {
    Inline(Vec<Piece>),
    /// Each blob has a list.
    Stored(Vec<BlobRef>),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Totals {
    /// Everything that has a name.
    pub entries: u64,
    pub bytes: u64,
}

impl std::iter::Sum for Totals {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |sum, next| Self {
            entries: sum.entries.saturating_add(next.entries),
            bytes: sum.bytes.saturating_add(next.bytes),
        })
    }
}

/// A blob of [`Entry`]s, from this cookie up to that of the next page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    pub(crate) first_cookie: u64,
    pub(crate) blob: BlobRef,
    pub(crate) totals: Totals,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Its place in the listing of the original directory.
    pub(crate) cookie: u64,
    pub(crate) name: ValidName,
    pub(crate) node: Node,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeSettings {
    pub(crate) limits: VolumeLimits,
    pub(crate) quotas: BTreeMap<Account, VolumeLimits>,
    pub(crate) records_opens: bool,
    pub(crate) schedule: Option<Retention>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    File {
        length: u64,
        /// A hash of its data id and its version vector.
        stamp: [u8; 16],
        pieces: Pieces,
    },
    Directory {
        pages: Vec<Page>,
        volume: Option<Box<VolumeSettings>>,
    },
    Symlink(Vec<u8>),
    Special {
        kind: FileKind,
        rdev: u32,
    },
}

/// An inode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    pub(crate) inode: InodeId,
    pub(crate) change: u64,
    pub(crate) mode: u32,
    pub(crate) nlink: u32,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) atime: Timestamp,
    pub(crate) mtime: Timestamp,
    pub(crate) policy: Policy,
    /// The list that governs it, and whose it is. If that is as in its directory, the directory's
    /// list counts, which may be newer.
    pub(crate) access: Option<(InodeId, AccessList)>,
    pub(crate) xattrs: BTreeMap<Vec<u8>, Vec<u8>>,
    pub(crate) body: Body,
}

impl Node {
    pub const fn is_directory(&self) -> bool {
        matches!(self.body, Body::Directory { .. })
    }

    pub(crate) fn pages(&self) -> &[Page] {
        match &self.body {
            Body::Directory { pages, .. } => pages,
            _ => &[],
        }
    }

    pub(crate) const fn length(&self) -> u64 {
        match self.body {
            Body::File { length, .. } => length,
            _ => 0,
        }
    }

    pub(crate) fn is_same_inode(&self, other: &Self) -> bool {
        self.inode.original() == other.inode.original()
            && std::mem::discriminant(&self.body) == std::mem::discriminant(&other.body)
    }

    /// With everything below it.
    pub fn totals(&self) -> Totals {
        let own = Totals {
            entries: 1,
            bytes: self.length(),
        };
        self.pages().iter().map(|page| page.totals).chain([own]).sum()
    }
}

/// Complete segments of the audit trail, except in the last part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditPart {
    pub(crate) first: u64,
    pub(crate) count: u64,
    pub(crate) blob: BlobRef,
}

/// One backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// Its time and a random number. Ids sort by time.
    pub id: String,
    /// That of its snapshots.
    pub time: Timestamp,
    pub cluster: ClusterId,
    pub path: String,
    pub(crate) snapshots: Vec<Snapshot>,
    pub root: Node,
    /// The roles and groups, and the principals after those in `earlier_principals`.
    pub(crate) principals: BlobRef,
    /// Lists of principals, if there are too many for one blob. They then follow the manifest in
    /// its object.
    #[serde(skip)]
    pub(crate) earlier_principals: Vec<BlobRef>,
    /// The head of an exported trail, with a signed checkpoint.
    pub audit_header: Option<String>,
    pub(crate) audit: Vec<AuditPart>,
    /// Files that could not be read.
    pub skipped: u64,
    /// What this backup has added to the repository.
    pub added_bytes: u64,
}
