//! What can go wrong with a backup or a restore.

use std::io;

use dfs_common::{ErrorCode, RetryClass};
use rustix::io::Errno;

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
    #[error("there are {0} problems, so the rest is not tried")]
    TooManyProblems(usize),
    #[error("{object} {fault}")]
    Damaged { object: String, fault: Fault },
    #[error("{url} failed: {reason}")]
    Store { url: String, reason: String },
    #[error("the repository is in use by {0}; try again when that has ended")]
    Locked(String),
    #[error("this program has lost its lock on the repository, because the store was too slow; run it again")]
    LockLost,
    #[error("{0} was removed or replaced during the backup, which therefore does not count; run it again")]
    Vanished(String),
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error("another volume is there, which stays as it is")]
    OtherVolume,
    #[error("cannot be read: {0}")]
    Source(io::Error),
    #[error("cannot be read in the target: {0}")]
    ReadBack(io::Error),
    /// The content of one file in the target cannot be read.
    #[error(transparent)]
    UnreadableCopy(Box<Self>),
    #[error("{0}")]
    Unrestorable(String),
    #[error(transparent)]
    Cluster(#[from] dfs_common::Error),
    #[error(transparent)]
    Crypto(#[from] dfs_crypto::CryptoError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Why a copy leaves a name of its target as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("it exists already; to replace it, add --overwrite")]
    Exists,
    #[error("is a directory in the target, but not in the source; remove it there")]
    Directory,
    #[error("is different in the target, and is left as it is there; to replace it: --overwrite")]
    Changed,
    #[error("has an access list only in the target, and is left as it is there; to remove the list: --overwrite")]
    List,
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

    pub(crate) fn missing(object: &impl ToString) -> Self {
        let (object, fault) = (object.to_string(), Fault::Missing);
        Self::Damaged { object, fault }
    }

    pub(crate) fn of_store(location: &impl ToString, reason: &impl ToString) -> Self {
        let (url, reason) = (location.to_string(), reason.to_string());
        Self::Store { url, reason }
    }

    pub(crate) fn has_fault(&self, wanted: Fault) -> bool {
        matches!(self, Self::Damaged { fault, .. } if *fault == wanted)
    }

    /// For an error from reading a file of the target.
    pub(crate) fn of_copy(self) -> Self {
        if self.is_local() {
            Self::UnreadableCopy(Box::new(self))
        } else {
            self
        }
    }

    /// As it reads after the path that it concerns.
    pub fn for_path(self) -> String {
        match self {
            Self::Cluster(error) if !error.detail.is_empty() => error.detail,
            Self::Io(error) => format!("cannot be written to the target: {error}"),
            Self::UnreadableCopy(error) => error.for_path(),
            error => error.to_string(),
        }
    }

    /// Whether it concerns one file, so that the work goes on with the others.
    pub(crate) fn is_local(&self) -> bool {
        use Errno as E;
        const GENERAL: [Errno; 7] = [
            E::NOSPC,
            E::DQUOT,
            E::ROFS,
            E::IO,
            E::NOTCONN,
            E::TIMEDOUT,
            E::CONNABORTED,
        ];
        match self {
            Self::Damaged { .. }
            | Self::Refused(_)
            | Self::OtherVolume
            | Self::Unrestorable(_)
            | Self::UnreadableCopy(_) => true,
            Self::Source(error) | Self::ReadBack(error) => Errno::from_io_error(error) != Some(E::NOTCONN),
            Self::Cluster(error) => {
                let is_general = matches!(
                    error.code,
                    ErrorCode::NoSpace | ErrorCode::ReadOnly | ErrorCode::Unauthorized | ErrorCode::StaleInode
                );
                error.retry_class() == RetryClass::Fatal && !is_general && !error.code.is_lockout()
            }
            Self::Io(error) => !Errno::from_io_error(error).is_some_and(|errno| GENERAL.contains(&errno)),
            _ => false,
        }
    }

    pub(crate) fn is_taken(&self) -> bool {
        matches!(self, Self::Cluster(error) if error.code == ErrorCode::Exists)
            || matches!(self, Self::Io(error) if error.kind() == io::ErrorKind::AlreadyExists)
    }
}

/// `None` for an object of the repository that is damaged or missing.
pub(crate) fn unless_damaged<T>(outcome: Result<T>) -> Result<Option<T>> {
    match outcome {
        Err(Error::Damaged { .. }) => Ok(None),
        outcome => outcome.map(Some),
    }
}

impl From<Errno> for Error {
    fn from(errno: Errno) -> Self {
        Self::Io(errno.into())
    }
}

impl From<ErrorCode> for Error {
    fn from(code: ErrorCode) -> Self {
        Self::Cluster(code.into())
    }
}
