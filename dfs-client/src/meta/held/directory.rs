//! What a mount has to know about a held directory that existed before.

use std::collections::BTreeSet;

use dfs_common::{InodeId, ValidName};

/// What is particular about a held directory that was not created here.
#[derive(Debug, Default)]
pub(super) struct Existing {
    /// Names that do not exist. `None`: the table has all names that do.
    pub(super) absent: Option<BTreeSet<ValidName>>,
    /// The directory above it, if that is known.
    pub(super) parent: Option<InodeId>,
}

/// What would have to be held to make a change here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Missing {
    pub(crate) directory: InodeId,
    pub(crate) file: Option<ValidName>,
}

/// Where a name leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Inode(InodeId),
    /// There is no such name.
    Nothing,
    Unknown,
}

/// Where names lead to that are not in the table. Found out beforehand, because nothing may be
/// asked of the leases while the table is locked.
pub(crate) type KnownTargets<'a> = [((InodeId, &'a ValidName), Target)];

impl Existing {
    pub(super) fn count_absent(&self) -> usize {
        self.absent.as_ref().map_or(0, BTreeSet::len)
    }
}
