//! Operations on the namespace, as clients request them.

use serde::{Deserialize, Serialize};

pub use super::access::{AccessAnswer, AccessExplained, SetAccess};
pub use super::attributes::{Attributes, FileKind, NewMode, SetAttributes, SetTime};
use super::clones::Share;
pub use super::file_attributes::FileAttributes;
pub use super::file_key::{NewData, NewKey, WrappedKey};
pub use super::reads::{
    DirectoryEntry, ENTRIES_MAX, ListedName, NAMES_MAX, NamespaceAnswer, NamespaceRead, READS_MAX, StatFs,
};
pub use super::write_commit::WriteCommit;
use crate::cut::{CutEpoch, CutKind};
use crate::id::{HoldEpoch, InodeId};
use crate::lock::{FileLock, LockOwner, LockRange, LockTable};
use crate::name::ValidName;
use crate::policy::PolicyChange;
use crate::time::Timestamp;
use crate::trash::TrashId;
use crate::volume::VolumeId;

/// The user on whose behalf the operation runs: owner of what it creates, and subject of the
/// server's permission checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Caller {
    pub uid: u32,
    pub gid: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RenameMode {
    Replace,
    NoReplace,
    Exchange,
    /// Leaves a whiteout under the old name: a character device 0:0, which overlayfs treats as a
    /// removed file.
    Whiteout,
    WhiteoutNoReplace,
}

impl RenameMode {
    #[must_use]
    pub const fn replaces(self) -> bool {
        matches!(self, Self::Replace | Self::Whiteout)
    }

    #[must_use]
    pub const fn leaves_whiteout(self) -> bool {
        matches!(self, Self::Whiteout | Self::WhiteoutNoReplace)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum XattrMode {
    Either,
    /// `EEXIST` if the attribute exists.
    Create,
    /// `ENODATA` if it does not exist.
    Replace,
}

/// Changes. Each is one command in the metadata log and takes effect exactly once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NamespaceOp {
    /// Creates a regular file. If the name exists, the result is `EEXIST` with `exclusive`, and the
    /// existing inode without it.
    Create {
        parent: InodeId,
        name: ValidName,
        mode: NewMode,
        exclusive: bool,
        key: NewKey,
    },
    /// Creates a regular file without a name (`O_TMPFILE`). It exists while the session has it
    /// open, or until `Link` gives it a name.
    CreateUnnamed {
        /// The directory from which it inherits its group and its policy.
        parent: InodeId,
        mode: NewMode,
        key: NewKey,
    },
    Mkdir {
        parent: InodeId,
        name: ValidName,
        mode: NewMode,
    },
    /// Creates a fifo, socket, device, or empty regular file (which needs a key).
    Mknod {
        parent: InodeId,
        name: ValidName,
        kind: FileKind,
        mode: NewMode,
        rdev: u32,
        key: Option<NewKey>,
    },
    Symlink {
        parent: InodeId,
        name: ValidName,
        target: Vec<u8>,
    },
    Link {
        inode: InodeId,
        parent: InodeId,
        name: ValidName,
    },
    Unlink {
        parent: InodeId,
        name: ValidName,
    },
    Rmdir {
        parent: InodeId,
        name: ValidName,
    },
    Rename {
        parent: InodeId,
        name: ValidName,
        new_parent: InodeId,
        new_name: ValidName,
        mode: RenameMode,
    },
    SetAttributes {
        inode: InodeId,
        set: SetAttributes,
        commit: Option<WriteCommit>,
    },
    /// Begins a cut: no one can extend the file before the cut ends or another one begins. The
    /// client then removes the data from the chunks, and ends the cut with `SetLength`.
    BeginCut {
        inode: InodeId,
        kind: CutKind,
        mtime: Option<Timestamp>,
        /// If this is not the present epoch, another client has cut the file in the meantime, and
        /// the operation is refused with `StaleCut`.
        only_in: Option<CutEpoch>,
    },
    /// Sets the exact length, which cannot be below the present one. The client has already removed
    /// the chunks' data beyond the present length.
    SetLength {
        inode: InodeId,
        length_bytes: u64,
        mtime: Option<Timestamp>,
        /// The cut that this operation ends; refused with `StaleCut` if it is not the present one.
        /// `None`: the session holds the file, so no other session can have written beyond its end.
        cut: Option<CutEpoch>,
    },
    CommitWrite {
        inode: InodeId,
        commit: WriteCommit,
    },
    SetXattr {
        inode: InodeId,
        name: Vec<u8>,
        value: Vec<u8>,
        mode: XattrMode,
    },
    RemoveXattr {
        inode: InodeId,
        name: Vec<u8>,
    },
    SetPolicy {
        inode: InodeId,
        change: PolicyChange,
    },
    /// Locks a range for an owner of this session. If no other session locks the file, the group
    /// delegates all its locks to this session ([`NamespaceChange::Locked`]), which then sends no
    /// more lock requests until it has returned the delegation.
    Lock {
        inode: InodeId,
        lock: FileLock,
        /// The call waits if the lock is not free, so it must not overtake calls that have waited
        /// longer.
        waits: bool,
    },
    Unlock {
        inode: InodeId,
        owner: LockOwner,
        range: LockRange,
    },
    /// Returns a delegation, so that the group grants the locks again. `locks` are those that the
    /// session has granted.
    ReturnLocks {
        inode: InodeId,
        locks: LockTable,
    },
    /// Gives a regular file in the trash a name again. Anything else is restored as a copy. A
    /// directory also stays in the trash, with its entries.
    Restore {
        id: TrashId,
        parent: InodeId,
        name: ValidName,
        /// For a regular file whose volume is gone: its key, wrapped for the volume of `parent`.
        key: Option<(VolumeId, WrappedKey)>,
    },
    /// Sets who may do what with a file or directory.
    SetAccess {
        inode: InodeId,
        access: SetAccess,
    },
    /// The session no longer holds these inodes. It has reported all its changes of them.
    ReturnHolds {
        epoch: HoldEpoch,
        inodes: Vec<InodeId>,
    },
    /// Makes the file a clone, or extends it as one.
    Share {
        inode: InodeId,
        share: Share,
    },
    /// Commits a transaction.
    Atomic(Box<super::transaction::Atomic>),
    /// Takes a step in the move of an inline file to its chain, unless the file is that far.
    /// `Chains` also makes a cold or leaving file writable.
    Place {
        inode: InodeId,
        placement: crate::inline::Placement,
    },
    /// Takes a step in the move of a file to another tier. Only hosts may.
    Move {
        inode: InodeId,
        change: u64,
        step: super::tiering::MoveStep,
    },
    /// Of a directory's new files. From protocol 37 on.
    SetClass {
        inode: InodeId,
        class: Option<crate::class::ClassName>,
    },
}

impl NamespaceOp {
    /// Whether it only announces a finished write, so that nothing is lost if it is refused.
    #[must_use]
    pub const fn is_announcement(&self) -> bool {
        matches!(self, Self::CommitWrite { commit, .. } if commit.is_announcement())
    }

    /// Whether a mount may make a change of this kind under its holds, and report it afterwards.
    #[must_use]
    pub const fn can_be_held(&self) -> bool {
        self.removes_names()
            || matches!(
                self,
                Self::Create { .. }
                    | Self::Mkdir { .. }
                    | Self::Symlink { .. }
                    | Self::Link { .. }
                    | Self::SetAttributes { .. }
                    | Self::SetLength { .. }
                    | Self::CommitWrite { .. }
            )
    }

    /// Whether it can take a name away from an inode.
    #[must_use]
    pub const fn removes_names(&self) -> bool {
        matches!(self, Self::Unlink { .. } | Self::Rmdir { .. } | Self::Rename { .. })
    }

    /// The directory in which this creates a regular file, if it does, and the file's key.
    pub const fn new_key(&mut self) -> Option<(InodeId, &mut NewKey)> {
        match self {
            Self::Create { parent, key, .. }
            | Self::CreateUnnamed { parent, key, .. }
            | Self::Mknod {
                parent, key: Some(key), ..
            } => Some((*parent, key)),
            _ => None,
        }
    }

    /// Whether the operation makes the metadata larger.
    #[must_use]
    pub fn takes_room(&self) -> bool {
        match self {
            Self::Create { .. }
            | Self::CreateUnnamed { .. }
            | Self::Mkdir { .. }
            | Self::Mknod { .. }
            | Self::Symlink { .. }
            | Self::Link { .. }
            | Self::Restore { .. }
            | Self::SetAccess { .. }
            | Self::Share { .. }
            | Self::Move { .. }
            | Self::SetXattr { .. } => true,
            Self::Atomic(atomic) => atomic.takes_room(),
            Self::Unlink { .. }
            | Self::Rmdir { .. }
            | Self::Rename { .. }
            | Self::SetAttributes { .. }
            | Self::BeginCut { .. }
            | Self::SetLength { .. }
            | Self::CommitWrite { .. }
            | Self::RemoveXattr { .. }
            | Self::SetPolicy { .. }
            | Self::SetClass { .. }
            | Self::Lock { .. }
            | Self::Unlock { .. }
            | Self::ReturnLocks { .. }
            | Self::Place { .. }
            | Self::ReturnHolds { .. } => false,
        }
    }

    /// Directories whose entries the operation changes. None if it changes only an inode.
    pub fn parents(&self) -> impl Iterator<Item = InodeId> {
        let mut parents = self.names().map(|(parent, _)| parent);
        let (first, second) = (parents.next(), parents.next());
        first.into_iter().chain(second.filter(|_| second != first))
    }

    /// The inode that it changes, if the request names it.
    #[must_use]
    pub const fn subject(&self) -> Option<InodeId> {
        match *self {
            Self::Link { inode, .. }
            | Self::SetAttributes { inode, .. }
            | Self::BeginCut { inode, .. }
            | Self::SetLength { inode, .. }
            | Self::CommitWrite { inode, .. }
            | Self::SetXattr { inode, .. }
            | Self::RemoveXattr { inode, .. }
            | Self::SetAccess { inode, .. }
            | Self::Share { inode, .. }
            | Self::Place { inode, .. }
            | Self::Move { inode, .. }
            | Self::SetClass { inode, .. }
            | Self::SetPolicy { inode, .. } => Some(inode),
            Self::Restore { id, .. } => Some(id.inode),
            // Locks are not attributes.
            Self::Lock { .. }
            | Self::Unlock { .. }
            | Self::ReturnLocks { .. }
            | Self::ReturnHolds { .. }
            | Self::Create { .. }
            | Self::CreateUnnamed { .. }
            | Self::Mkdir { .. }
            | Self::Mknod { .. }
            | Self::Symlink { .. }
            | Self::Unlink { .. }
            | Self::Rmdir { .. }
            | Self::Atomic(_)
            | Self::Rename { .. } => None,
        }
    }

    /// Names that it makes, removes or moves, with their directories.
    pub fn names(&self) -> impl Iterator<Item = (InodeId, &ValidName)> {
        let (first, second) = match self {
            Self::Create { parent, name, .. }
            | Self::Mkdir { parent, name, .. }
            | Self::Mknod { parent, name, .. }
            | Self::Symlink { parent, name, .. }
            | Self::Link { parent, name, .. }
            | Self::Restore { parent, name, .. }
            | Self::Unlink { parent, name }
            | Self::Rmdir { parent, name } => (Some((*parent, name)), None),
            Self::Rename {
                parent,
                name,
                new_parent,
                new_name,
                ..
            } => (Some((*parent, name)), Some((*new_parent, new_name))),
            Self::CreateUnnamed { .. }
            | Self::SetAttributes { .. }
            | Self::BeginCut { .. }
            | Self::SetLength { .. }
            | Self::CommitWrite { .. }
            | Self::SetXattr { .. }
            | Self::RemoveXattr { .. }
            | Self::SetPolicy { .. }
            | Self::SetClass { .. }
            | Self::SetAccess { .. }
            | Self::Share { .. }
            | Self::Place { .. }
            | Self::Move { .. }
            | Self::Lock { .. }
            | Self::Unlock { .. }
            | Self::ReturnLocks { .. }
            | Self::Atomic(_)
            | Self::ReturnHolds { .. } => (None, None),
        };
        first.into_iter().chain(second)
    }
}

/// Answer to a [`NamespaceOp`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NamespaceChange {
    /// The inode that was created, linked or changed, in its present state.
    Entry {
        attributes: Attributes,
        created: bool,
        /// The requesting session now holds the inode.
        held: bool,
    },
    /// For unlink, rmdir, and the target that a rename replaces: the inode that lost a name, and
    /// its remaining link count.
    Removed {
        inode: InodeId,
        nlink: u32,
    },
    /// A cut has begun. `before_bytes` is the previous length of the file.
    CutBegun {
        attributes: Attributes,
        before_bytes: u64,
    },
    Renamed {
        replaced: Option<(InodeId, u32)>,
    },
    /// The lock is granted or released. With `delegated`, the session must do it itself: it now has
    /// the delegation for all locks of the file.
    Locked {
        delegated: bool,
    },
    Done,
}

impl NamespaceChange {
    /// Whether two outcomes are equal, apart from how a file's key is wrapped. The key service
    /// changes that without telling the session that holds the file.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        self == other || self.without_key() == other.without_key()
    }

    fn without_key(&self) -> Self {
        let mut change = self.clone();
        if let Self::Entry { attributes, .. } | Self::CutBegun { attributes, .. } = &mut change
            && let Some(file) = &mut attributes.file
        {
            file.key = WrappedKey::default();
        }
        change
    }
}
