//! Why an operation did not happen: an error, or an obstacle that the leader can remove.

use dfs_common::{DataId, Error, Hold, InodeId, Layout, Reason, SessionId};
use serde::{Deserialize, Serialize};

use crate::store::StoreError;

/// What must happen before a request can look at an inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Obstacle {
    /// Its volume has promised the last inodes to this epoch, which must end.
    Allowance(Hold),
    /// Its length must be found.
    Growing(Growing),
    /// This session decides about its locks, and must return that delegation.
    Locks { inode: InodeId, session: SessionId },
    /// Another session holds it, and must return it.
    Held { inode: InodeId, hold: Hold },
}

/// A file whose writer is gone and did not report its final length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Growing {
    pub inode: InodeId,
    /// The writer's hold, which has ended.
    pub hold: Hold,
    pub data: DataId,
    pub layout: Layout,
    /// The file has at least this length.
    pub length_bytes: u64,
}

/// Why an operation did not happen: an answer for its caller, an obstacle, or an error of the
/// store, after which no answer may be given.
#[derive(Debug, thiserror::Error)]
pub enum OpError {
    #[error(transparent)]
    Answer(Error),
    #[error("an obstacle must be removed first: {0:?}")]
    Obstructed(Obstacle),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl<R: Reason> From<R> for OpError {
    fn from(reason: R) -> Self {
        Self::Answer(reason.into())
    }
}

pub type OpResult<T> = Result<T, OpError>;

/// The answer, or the obstacle that must be removed before it can be given.
pub(crate) fn answer_or_obstacle<T>(result: OpResult<T>) -> Result<Result<T, Error>, Obstacle> {
    match result {
        Ok(answer) => Ok(Ok(answer)),
        Err(OpError::Answer(error)) => Ok(Err(error)),
        Err(OpError::Store(error)) => Ok(Err(error.into())),
        Err(OpError::Obstructed(obstacle)) => Err(obstacle),
    }
}
