//! Values of the namespace's rows. `dfs_common::codec` encodes them; `store::keys` defines their
//! keys.

use dfs_common::clone::{Backing, Holes, Layer, Layers};
use dfs_common::inline::Placement;
use dfs_common::inode_rules::MODE_BITS;
use dfs_common::units::DIRECTORY_ENTRY_BYTES;
use dfs_common::wire::namespace::{Attributes, FileAttributes, FileKind, NamespaceChange, WrappedKey};
use dfs_common::{
    AccessEpoch, CutEpoch, DataId, Hold, HoldEpoch, InodeId, LastCuts, Layout, LockTable, Policy, SessionId, Timestamp,
    UserId, ValidName, VersionVector, VolumeId,
};
use serde::{Deserialize, Serialize};

use crate::home::Home;
use crate::obstacle::Growing;
use crate::store::{self, Rows, StoreError, keys};

/// Whether the holder of a regular file writes to it without reporting its length. The file is then
/// *growing*, and `length_bytes` is only a lower bound. The holder itself ignores this. When its
/// hold has ended, nobody can look at the file before its length is found.
///
/// Up to metadata format 23 this was a `bool`, with the same bytes for the first two.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "u8", try_from = "u8")]
pub enum Growth {
    Reported,
    Unbounded,
    /// By at most `GROWTH_BYTES`, which its volume counts in advance.
    Bounded,
}

impl From<Growth> for u8 {
    fn from(growth: Growth) -> Self {
        growth as Self
    }
}

impl TryFrom<u8> for Growth {
    type Error = &'static str;

    fn try_from(byte: u8) -> Result<Self, Self::Error> {
        let known = [Self::Reported, Self::Unbounded, Self::Bounded];
        known.get(usize::from(byte)).copied().ok_or("unknown kind of growth")
    }
}

/// Everything about an inode except its names and extended attributes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InodeRow {
    /// Permission bits with setuid, setgid and sticky.
    pub mode: u32,
    pub nlink: u32,
    pub uid: u32,
    pub gid: u32,
    pub atime: Timestamp,
    pub mtime: Timestamp,
    pub ctime: Timestamp,
    pub crtime: Timestamp,
    pub change: u64,
    pub policy: Policy,
    /// Bytes of the names and values of all extended attributes.
    pub xattr_bytes: u32,
    /// The session that holds the inode, as long as it is in that epoch; see [`HoldRow`].
    pub hold: Option<Hold>,
    pub growth: Growth,
    /// The inode whose access list governs this one: this one itself, or a directory from which it
    /// was inherited. `None`: there is none.
    pub guard: Option<InodeId>,
    pub(crate) home: Home,
    pub volume: VolumeId,
    pub body: Body,
}

/// What depends on the kind of the inode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    Regular {
        length_bytes: u64,
        data: DataId,
        layout: Layout,
        key: WrappedKey,
        versions: VersionVector,
        /// See [`CutEpoch`].
        cut: CutEpoch,
        cuts: LastCuts,
        backing: Backing,
    },
    Directory {
        /// The root's parent is the root.
        parent: InodeId,
        /// Slot of its entry there (see [`Slot`](crate::store::keys::Slot)).
        place: u64,
        entries: u64,
    },
    Symlink {
        target: Vec<u8>,
    },
    Special {
        kind: FileKind,
        rdev: u32,
    },
}

impl Body {
    pub fn kind(&self) -> FileKind {
        match *self {
            Self::Regular { .. } => FileKind::Regular,
            Self::Directory { .. } => FileKind::Directory,
            Self::Symlink { .. } => FileKind::Symlink,
            Self::Special { kind, .. } => kind,
        }
    }
}

/// One name in a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DentryRow {
    pub inode: InodeId,
    pub name: ValidName,
    /// The kind of the inode, which never changes.
    pub kind: FileKind,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct XattrRow {
    pub name: Vec<u8>,
    pub value: Vec<u8>,
}

/// A regular file without a name. It exists while somebody has it open, and until its chunks are
/// removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrphanRow {
    pub unlinked_at: Timestamp,
    /// It never had a name (`O_TMPFILE`), and may still get one.
    pub linkable: bool,
}

/// The source of a clone, as it was when its data was kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BaseRow {
    /// Without key and ranges, which each clone has for itself.
    pub layer: Layer,
    pub below: Layers,
    /// The source's ctime, the sum of its versions and its truncation epoch.
    pub stamp: (Timestamp, u64, CutEpoch),
}

/// A file may show a base, which stays as long as it has such a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CloneRow {
    pub(crate) volume: VolumeId,
    pub(crate) since: Timestamp,
}

/// Something in the trash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrashRow {
    /// The directory from which it was removed.
    pub directory: InodeId,
    pub name: ValidName,
    pub removed_at: Timestamp,
    pub removed_by_uid: u32,
}

/// A directory from which something went to the trash, or that is there itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TrashParentRow {
    /// When the last of its entries leaves the trash.
    pub(crate) until: Timestamp,
    /// The name that it had. `None`: it is not removed.
    pub(crate) name: Option<ValidName>,
}

/// The epoch of a session's holds, and its reserved inode numbers. The session holds all inodes
/// that name its present epoch, so raising the epoch releases them all at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldRow {
    pub epoch: HoldEpoch,
    /// Inode numbers that the session may still use: `first..end`.
    pub first: InodeId,
    pub end: InodeId,
}

/// The secret of the [`AccessKey`](dfs_common::AccessKey).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SecretRow {
    pub(crate) secret: [u8; 32],
    /// When the last epoch began, except for epochs that began because a user was added.
    pub(crate) since: Timestamp,
}

/// The key that signs tokens, as PKCS #8.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SignerRow {
    pub(crate) key: Vec<u8>,
}

/// Who decides about the locks of a file. A file without this row has no locks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LocksRow {
    /// This session, which is the only one that has locked the file.
    Delegated(SessionId),
    /// The group, since several sessions lock the file. Never empty.
    Shared(LockTable),
}

/// Counters, so that nobody has to scan rows for these numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// The first user has the number [`FIRST_USER`](dfs_common::access::FIRST_USER).
    pub next_user: UserId,
    pub access_epoch: AccessEpoch,
    /// Users have lost permissions since the epoch began, so the next one is due.
    pub capabilities_are_stale: bool,
    /// Rises when mounts may have cached more than their users may now see.
    pub access_changes: u64,
    /// The first one is [`VolumeId::FIRST`].
    pub next_volume: VolumeId,
    /// Tokens that have not been revoked or dropped.
    pub tokens: u64,
    /// It never decreases, so no number is used twice.
    pub next_inode: InodeId,
    pub next_session: SessionId,
    /// Inodes that have a name.
    pub inodes: u64,
    pub orphans: u64,
    pub sessions: u64,
    /// The segment of the audit trail to which records are added.
    pub audit_segment: u64,
}

impl InodeRow {
    /// Reads the row of an inode, and refuses one that no operation can have written.
    pub(crate) fn get<R: Rows + ?Sized>(rows: &R, inode: InodeId) -> Result<Option<Self>, StoreError> {
        Self::inspect(rows, inode, Self::clone)
    }

    /// The same without a copy.
    pub(crate) fn inspect<R: Rows + ?Sized, T>(
        rows: &R,
        inode: InodeId,
        look: impl FnOnce(&Self) -> T,
    ) -> Result<Option<T>, StoreError> {
        let value = Self::shared(rows, inode)?;
        value.map(|value| Self::of(inode, &value).map(look)).transpose()
    }

    pub(crate) fn shared<R: Rows + ?Sized>(rows: &R, inode: InodeId) -> Result<Option<store::Value>, StoreError> {
        rows.value(&keys::inode_array(inode))
    }

    /// The row in a value that [`Self::shared`] has returned.
    pub(crate) fn of(inode: InodeId, value: &store::Value) -> Result<&Self, StoreError> {
        let row: &Self = store::decode_often(b"i", value)?;
        match row.flaw() {
            Some(flaw) => Err(StoreError::Broken(format!("inode {inode} {flaw}"))),
            None => Ok(row),
        }
    }

    /// Programs can use a regular file without a name. Anything else without one is in the trash.
    pub(crate) const fn is_usable(&self) -> bool {
        self.nlink > 0 || matches!(self.body, Body::Regular { .. })
    }

    /// The value to store. Operations change rows that [`Self::get`] has checked, and validate what
    /// clients send, so a flaw here is a bug.
    pub(crate) fn encode(&self) -> Result<Vec<u8>, StoreError> {
        assert_eq!(self.flaw(), None, "an operation has damaged an inode");
        store::encode(self)
    }

    /// Like [`Self::encode`], for a row that will be read soon.
    pub(crate) fn to_value(&self) -> Result<store::Value, StoreError> {
        assert_eq!(self.flaw(), None, "an operation has damaged an inode");
        store::encode_kept(self)
    }

    /// What makes this row impossible, if anything. Every server applies the same commands, so a
    /// rule that a client could break would stop them all: add only what holds by construction.
    const fn flaw(&self) -> Option<&'static str> {
        match self.body {
            _ if self.mode & !MODE_BITS != 0 => Some("has a mode with bits that are not permissions"),
            Body::Regular { .. } => None,
            _ if self.is_growing() => Some("is growing, but is not a regular file"),
            Body::Directory { .. } if self.nlink == 1 => Some("is a directory with one link"),
            Body::Special {
                kind: FileKind::Regular | FileKind::Directory | FileKind::Symlink,
                ..
            } => Some("is a special file of an ordinary kind"),
            _ => None,
        }
    }

    pub fn kind(&self) -> FileKind {
        self.body.kind()
    }

    pub fn is_directory(&self) -> bool {
        matches!(self.body, Body::Directory { .. })
    }

    /// The data of a regular file.
    pub const fn data(&self) -> Option<DataId> {
        match self.body {
            Body::Regular { data, .. } => Some(data),
            _ => None,
        }
    }

    /// The data id to which a regular file's key is bound.
    pub fn identity(&self) -> Option<DataId> {
        match &self.body {
            Body::Regular { data, backing, .. } => Some(backing.origin.unwrap_or(*data)),
            _ => None,
        }
    }

    pub const fn placement(&self) -> Placement {
        match &self.body {
            Body::Regular { backing, .. } => backing.placement,
            _ => Placement::Chains,
        }
    }

    /// What a clone shows of other files.
    pub const fn layers(&self) -> Option<&Layers> {
        match &self.body {
            Body::Regular { backing, .. } => Some(&backing.layers),
            _ => None,
        }
    }

    /// The directory through which a user reaches the inode. The root's is the root.
    pub(crate) const fn above(&self) -> Option<InodeId> {
        match self.body {
            Body::Directory { parent, .. } => Some(parent),
            _ => self.home.directory(),
        }
    }

    pub const fn is_growing(&self) -> bool {
        !matches!(self.growth, Growth::Reported)
    }

    /// What must be found out about a growing file whose hold has ended.
    pub fn left_growing(&self, inode: InodeId) -> Option<Growing> {
        match (&self.body, self.hold) {
            (
                Body::Regular {
                    length_bytes,
                    data,
                    layout,
                    ..
                },
                Some(hold),
            ) if self.is_growing() => Some(Growing {
                inode,
                hold,
                data: *data,
                layout: *layout,
                length_bytes: *length_bytes,
            }),
            _ => None,
        }
    }

    /// Records a change of the inode itself.
    pub fn touch_ctime(&mut self, now: Timestamp) {
        self.ctime = now;
        self.change += 1;
    }

    /// Records a change of the content.
    pub fn touch_mtime(&mut self, now: Timestamp) {
        self.mtime = now;
        self.touch_ctime(now);
    }

    pub fn attributes(&self, inode: InodeId) -> Attributes {
        let (length_bytes, rdev, file) = match &self.body {
            Body::Regular {
                length_bytes,
                data,
                layout,
                key,
                versions,
                cut,
                cuts,
                backing,
            } => {
                let file = FileAttributes {
                    data: *data,
                    layout: *layout,
                    key: key.clone(),
                    versions: versions.clone(),
                    cut: *cut,
                    cuts: cuts.clone(),
                    sparse: backing.holes == Holes::Possible,
                    layers: backing.layers.clone(),
                    placement: backing.placement,
                    origin: backing.origin,
                };
                (*length_bytes, 0, Some(file))
            }
            Body::Directory { entries, .. } => (entries * DIRECTORY_ENTRY_BYTES, 0, None),
            Body::Symlink { target } => (target.len() as u64, 0, None),
            Body::Special { rdev, .. } => (0, *rdev, None),
        };
        Attributes {
            inode,
            kind: self.kind(),
            mode: self.mode,
            nlink: self.nlink,
            uid: self.uid,
            gid: self.gid,
            rdev,
            length_bytes,
            atime: self.atime,
            mtime: self.mtime,
            ctime: self.ctime,
            crtime: self.crtime,
            change: self.change,
            file,
            policy: self.policy,
            has_xattrs: self.xattr_bytes > 0,
            volume: self.volume,
            rights: None,
        }
    }

    /// The answer to an operation that has found or changed this inode, but not created it.
    pub(crate) fn existing_entry(&self, inode: InodeId) -> NamespaceChange {
        NamespaceChange::Entry {
            attributes: self.attributes(inode),
            created: false,
            held: false,
        }
    }
}
