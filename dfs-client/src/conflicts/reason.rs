//! Why a conflict cannot be resolved.

use std::io;

use dfs_common::conflict::ConflictEntry;
use dfs_common::{ConflictId, ConflictState, Error, ErrorCode, InodeId, Resolution, Result};

#[derive(Debug, thiserror::Error)]
pub(super) enum Reason {
    #[error("conflict {0}: the other version is still being copied; try again in a moment")]
    NotSafeYet(ConflictId),
    #[error("conflict {id} is resolved already: {how}, by {by}; see: dfs conflicts show {id}")]
    Resolved {
        id: ConflictId,
        how: Resolution,
        by: String,
    },
    #[error("the file of conflict {0} is gone: nothing is left to do")]
    Gone(ConflictId),
    #[error("conflict {0}: nothing is left of the other version; resolve it: dfs conflicts resolve {0} --keep current")]
    OtherVersionLost(ConflictId),
    #[error("conflict {0}: it names blocks that no chunk of the file has")]
    NoSuchBlocks(ConflictId),
    #[error("inode {0} is not a regular file: it has no versions")]
    NotRegular(InodeId),
    #[error(
        "another mount wrote to the file in the meantime, so its length was not changed: check the file, and {again}"
    )]
    WrittenMeanwhile { again: &'static str },
    #[error("the file is not at {path} any more; look again: dfs conflicts list")]
    Moved { path: String },
    #[error("it exists already, and is not the other version; rename it, then resolve the conflict again")]
    NameTaken,
    #[error("the system provides no random numbers: {0}")]
    NoRandomness(getrandom::Error),
    #[error("copying the file failed: {0}")]
    Copy(io::Error),
}

dfs_common::error_code!(Reason {
    NotSafeYet | WrittenMeanwhile | Moved => Busy,
    Resolved | NotRegular => InvalidArgument,
    Gone => NotFound,
    OtherVersionLost => Corrupt,
    NoSuchBlocks => BadMessage,
    NameTaken => Exists,
    NoRandomness | Copy => Internal,
});

/// # Errors
/// `Busy` if the other version is not safe yet, `InvalidArgument` if the conflict is resolved
/// already.
pub(super) fn check_open(entry: &ConflictEntry) -> Result<()> {
    let id = entry.conflict.id;
    match &entry.conflict.state {
        ConflictState::Open => Ok(()),
        ConflictState::Found => Err(Reason::NotSafeYet(id).into()),
        ConflictState::Resolved { how, by, .. } => Err(Reason::Resolved {
            id,
            how: *how,
            by: by.clone(),
        }
        .into()),
    }
}

/// Turns an error about the file's inode into one about the conflict.
pub(super) fn or_gone(id: ConflictId) -> impl Fn(Error) -> Error {
    move |error| match error.code {
        ErrorCode::NotFound | ErrorCode::StaleInode => Reason::Gone(id).into(),
        _ => error.context(format_args!("conflict {id}")),
    }
}
