//! Why a process does not get a lock.

use dfs_common::{InodeId, LockRefusal};

#[derive(Debug, thiserror::Error)]
pub(crate) enum Reason {
    #[error("inode {inode} is locked by process {process}")]
    Conflict { inode: InodeId, process: u32 },
    #[error("inode {0} has too many locks")]
    Full(InodeId),
    #[error("process {process} waits for a lock whose owner waits for it")]
    Deadlock { process: u32 },
    #[error("the metadata group has not confirmed an earlier unlock of inode {0}; see: dfs health")]
    StillUnlocking(InodeId),
}

impl Reason {
    pub(crate) const fn of(inode: InodeId, refusal: &LockRefusal) -> Self {
        match refusal {
            LockRefusal::Conflict(held) => Self::Conflict {
                inode,
                process: held.process,
            },
            LockRefusal::Full => Self::Full(inode),
        }
    }
}

dfs_common::error_code!(Reason {
    Conflict => LockConflict,
    Full => NoLocks,
    Deadlock => Deadlock,
    StillUnlocking => Timeout,
});
