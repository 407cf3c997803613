//! What can go wrong with a backup or a restore.

use std::io;

use dfs_common::{ErrorCode, RetryClass};

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Usage(String),
    #[error("{0} has no repository of backups; make one: dfs backup init")]
    NoRepository(String),
    #[error("{0} is not empty; choose a new directory or prefix")]
    NotEmpty(String),
    #[error("the passphrase does not open the repository at {0}")]
    WrongPassphrase(String),
    #[error("{object} has format {found}, which is newer than this program's; use a newer one")]
    Newer { object: String, found: u32 },
    #[error("{object} {fault}")]
    Damaged { object: String, fault: Fault },
    #[error("{url} failed: {reason}")]
    Store { url: String, reason: String },
    #[error("the repository is in use by {0}; try again when that has ended")]
    Locked(String),
    #[error("this program could not renew its lock on the repository in time; run it again")]
    LockLost,
    #[error("it exists already; to replace it, add --overwrite")]
    Exists,
    #[error("{0}")]
    Unrestorable(String),
    #[error(transparent)]
    Cluster(#[from] dfs_common::Error),
    #[error(transparent)]
    Crypto(#[from] dfs_crypto::CryptoError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    #[error("is missing")]
    Missing,
    #[error("is damaged")]
    Unreadable,
}

impl Error {
    pub(crate) fn unreadable(object: &impl ToString) -> Self {
        Self::Damaged {
            object: object.to_string(),
            fault: Fault::Unreadable,
        }
    }

    /// Whether it concerns one file, so that the work goes on with the others.
    pub(crate) fn is_local(&self) -> bool {
        use io::ErrorKind::{QuotaExceeded, ReadOnlyFilesystem, StorageFull};
        match self {
            Self::Damaged { .. } | Self::Exists | Self::Unrestorable(_) => true,
            Self::Cluster(error) => {
                let is_general = matches!(
                    error.code,
                    ErrorCode::NoSpace | ErrorCode::ReadOnly | ErrorCode::Unauthorized | ErrorCode::StaleInode
                );
                error.retry_class() == RetryClass::Fatal && !is_general
            }
            Self::Io(error) => !matches!(error.kind(), StorageFull | QuotaExceeded | ReadOnlyFilesystem),
            _ => false,
        }
    }

    pub(crate) fn is_taken(&self) -> bool {
        matches!(self, Self::Cluster(error) if error.code == ErrorCode::Exists)
            || matches!(self, Self::Io(error) if error.kind() == io::ErrorKind::AlreadyExists)
    }

    pub(crate) fn is_absent(&self) -> bool {
        matches!(self, Self::Cluster(error) if error.code == ErrorCode::NotFound)
            || matches!(self, Self::Io(error) if error.kind() == io::ErrorKind::NotFound)
    }
}

impl From<rustix::io::Errno> for Error {
    fn from(errno: rustix::io::Errno) -> Self {
        Self::Io(errno.into())
    }
}

impl From<ErrorCode> for Error {
    fn from(code: ErrorCode) -> Self {
        Self::Cluster(code.into())
    }
}
