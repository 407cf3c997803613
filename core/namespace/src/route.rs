//! By which right a user makes a change.

use dfs_common::wire::namespace::NewMode;

use crate::rows::InodeRow;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Route {
    /// By modes and lists.
    #[default]
    Ordinary,
    Grant,
    /// By a grant, in a directory whose mode does not let the user write.
    ForOwner {
        passes_modes: bool,
    },
}

impl Route {
    /// Gives a new inode to the owner of its directory, who could otherwise not change it. One that
    /// the grant would not reach stays its creator's.
    pub(crate) fn settle(self, row: &mut InodeRow, directory: &InodeRow, asked: NewMode) {
        if self != Self::Ordinary {
            // A mount cannot predict what grants allow.
            row.hold = None;
        }
        if let Self::ForOwner { passes_modes } = self
            && (if passes_modes { asked.mode } else { row.mode }) & 0o004 != 0
            && (row.is_directory() || row.data().is_some())
            && directory.uid != 0
        {
            (row.uid, row.gid) = (directory.uid, directory.gid);
            // Such bits would outlast the grant. Those of a default list are the owner's wish.
            if row.xattr_bytes == 0 {
                row.mode &= directory.mode | !0o022;
            }
        }
    }
}
