//! What a copy must have in common with its original, besides the content. Pure.

use std::collections::BTreeMap;

use dfs_common::wire::namespace::FileKind;
use dfs_common::{AccessList, InodeId, Owner, Policy, Timestamp};

use crate::format::{Body, Node, Totals, VolumeSettings};

/// Tells the inodes of one tree apart. It means nothing in another tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FileId {
    pub(crate) device: u64,
    pub(crate) inode: InodeId,
}

impl FileId {
    pub(crate) const fn in_cluster(inode: InodeId) -> Self {
        Self {
            device: 0,
            inode: inode.original(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    File { length: u64 },
    Directory,
    Symlink(Vec<u8>),
    Special { kind: FileKind, rdev: u32 },
}

/// The list that governs an inode, and its *guard*: the inode whose list that is.
pub(crate) type Access = Option<(InodeId, AccessList)>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inode {
    pub(crate) id: FileId,
    /// Some of them may be outside the tree.
    pub(crate) names: u32,
    pub(crate) kind: Kind,
    /// Rises with every reported change, within one cluster.
    pub(crate) change: Option<u64>,
    /// `None`: any will do.
    pub(crate) owner: Option<Owner>,
    pub(crate) mode: u32,
    pub(crate) atime: Timestamp,
    pub mtime: Timestamp,
    /// Known only of local files, and never copied.
    pub ctime: Option<Timestamp>,
    pub(crate) xattrs: BTreeMap<Vec<u8>, Vec<u8>>,
    pub(crate) policy: Option<Policy>,
    pub(crate) access: Access,
    pub(crate) volume: Option<Box<VolumeSettings>>,
}

impl Inode {
    pub(crate) fn of(node: &Node) -> Self {
        let (kind, volume) = match &node.body {
            Body::File { length, .. } => (Kind::File { length: *length }, None),
            Body::Directory { volume, .. } => (Kind::Directory, volume.clone()),
            Body::Symlink(target) => (Kind::Symlink(target.clone()), None),
            &Body::Special { kind, rdev } => (Kind::Special { kind, rdev }, None),
        };
        let (uid, gid) = (node.uid, node.gid);
        Self {
            id: FileId::in_cluster(node.inode),
            names: node.nlink,
            policy: matches!(kind, Kind::File { .. } | Kind::Directory).then_some(node.policy),
            kind,
            change: Some(node.change),
            owner: Some(Owner { uid, gid }),
            mode: node.mode,
            atime: node.atime,
            mtime: node.mtime,
            ctime: None,
            xattrs: node.xattrs.clone(),
            access: node.access.clone().map(|(guard, list)| (guard.original(), list)),
            volume,
        }
    }

    pub(crate) const fn is_directory(&self) -> bool {
        matches!(self.kind, Kind::Directory)
    }

    pub(crate) const fn is_file(&self) -> bool {
        matches!(self.kind, Kind::File { .. })
    }

    pub(crate) const fn is_symlink(&self) -> bool {
        matches!(self.kind, Kind::Symlink(_))
    }

    pub(crate) const fn has_other_names(&self) -> bool {
        !self.is_directory() && self.names > 1
    }

    /// 0 for everything but regular files.
    pub(crate) const fn length(&self) -> u64 {
        match self.kind {
            Kind::File { length } => length,
            _ => 0,
        }
    }

    /// Without what is below it.
    pub(crate) const fn totals(&self) -> Totals {
        Totals {
            entries: 1,
            bytes: self.length(),
        }
    }
}
