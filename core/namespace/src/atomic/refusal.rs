//! Why a transaction is not committed.

use dfs_common::wire::transaction::{GUARDS_MAX, STEPS_MAX};
use dfs_common::{InodeId, ValidName};

#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal<'a> {
    #[error("inode {0} has changed since the transaction read it")]
    Changed(InodeId),
    #[error("{1:?} in directory {0} has changed since the transaction read it")]
    Renamed(InodeId, &'a ValidName),
    #[error("a transaction may make {STEPS_MAX} changes and read {GUARDS_MAX} things, and fewer in very deep trees")]
    TooLarge,
    #[error("a transaction changes only one volume")]
    Volumes,
    #[error("it has several names, and the others would keep the old content")]
    SeveralNames,
    #[error("it is not a regular file")]
    NotRegular,
    #[error("inode {0} is not a file that the caller has made for this")]
    NotStaged(InodeId),
    #[error("a transaction cannot move a directory")]
    MovesDirectory,
    #[error("others have changed what the transaction is about; it is tried again")]
    Unclaimed,
}

dfs_common::error_code!(Refusal<'_> {
    Changed | Renamed => ConditionFailed,
    TooLarge => ArgumentTooBig,
    Volumes => OtherVolume,
    SeveralNames => TooManyLinks,
    NotRegular => Exists,
    NotStaged => NotPermitted,
    MovesDirectory => NotSupported,
    Unclaimed => Overloaded,
});
