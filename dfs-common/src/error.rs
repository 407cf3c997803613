//! The error type that crosses the wire, with its errno and what a caller may do about it.
//!
//! Each crate lists what can go wrong in closed enums, which are [`Reason`]s. At a boundary, a
//! reason becomes an [`Error`]: a code for programs, and a sentence for people that names the
//! object, the cause and the next step.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Result with this crate's [`Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// What a caller may do after an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryClass {
    /// Send the same request again, after a pause.
    Retry,
    /// The caller's view of the cluster (leader, chain, epoch) is out of date: refresh it, then
    /// send the same request again.
    Refresh,
    /// Trying again cannot help.
    Fatal,
}

macro_rules! codes {
    ($($(#[$doc:meta])* $code:ident = $wire:literal, $errno:literal, $class:ident;)*) => {
        /// Kinds of failure. The number is sent on the wire and never changes its meaning.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
        #[serde(into = "u16", from = "u16")]
        #[repr(u16)]
        pub enum ErrorCode {
            $($(#[$doc])* $code = $wire,)*
        }

        impl ErrorCode {
            /// Every code, for tests and documentation.
            pub const EVERY: &'static [Self] = &[$(Self::$code),*];

            /// The Linux errno for this code. No other place maps them.
            #[must_use]
            pub const fn errno(self) -> i32 {
                match self {
                    $(Self::$code => $errno,)*
                }
            }

            /// What the caller may do.
            #[must_use]
            pub const fn retry_class(self) -> RetryClass {
                match self {
                    $(Self::$code => RetryClass::$class,)*
                }
            }
        }

        impl From<u16> for ErrorCode {
            fn from(code: u16) -> Self {
                match code {
                    $($wire => Self::$code,)*
                    _ => Self::Internal,
                }
            }
        }
    };
}

codes! {
    // Final results of namespace operations, with the errno that POSIX specifies.
    NotFound = 1, 2, Fatal;
    Exists = 2, 17, Fatal;
    NotDirectory = 3, 20, Fatal;
    IsDirectory = 4, 21, Fatal;
    NotEmpty = 5, 39, Fatal;
    NameTooLong = 6, 36, Fatal;
    InvalidArgument = 7, 22, Fatal;
    AccessDenied = 8, 13, Fatal;
    NotPermitted = 9, 1, Fatal;
    NoSpace = 10, 28, Fatal;
    TooManyLinks = 11, 31, Fatal;
    FileTooBig = 12, 27, Fatal;
    NoAttribute = 13, 61, Fatal;
    RangeTooSmall = 14, 34, Fatal;
    /// The inode no longer exists.
    StaleInode = 15, 116, Fatal;
    Busy = 16, 16, Fatal;
    NotSupported = 17, 95, Fatal;
    ArgumentTooBig = 18, 7, Fatal;
    Interrupted = 19, 4, Fatal;
    BadHandle = 20, 9, Fatal;
    Overflow = 21, 75, Fatal;
    /// A lock of another owner conflicts.
    LockConflict = 22, 11, Fatal;
    /// Waiting for the lock would never end: its owner is waiting, directly or through others, for
    /// the caller.
    Deadlock = 23, 35, Fatal;
    /// The file or the mount has reached its limit of locks.
    NoLocks = 24, 37, Fatal;
    /// The mount to which the file's locks are delegated does not answer.
    LocksUnknown = 25, 37, Fatal;
    /// A directory is too many levels below the root for this operation.
    TooDeep = 26, 40, Fatal;
    /// A program runs from the file.
    TextBusy = 27, 26, Fatal;
    /// A snapshot, or a standby cluster.
    ReadOnly = 28, 30, Fatal;

    // The caller's view of the cluster is out of date.
    /// This metadata server is not the leader. The response names the leader.
    NotLeader = 40, 5, Refresh;
    /// The request's epoch is not the chain's present epoch.
    StaleEpoch = 41, 5, Refresh;
    /// This node is not a serving member of the chain.
    NotInChain = 42, 5, Refresh;
    /// This node has lost its lease from the metadata group and must not serve until it has a new
    /// one.
    LeaseLost = 43, 5, Refresh;
    /// Fewer replicas are in sync than the level needs; the operation must wait for a repair.
    TooFewReplicas = 44, 5, Refresh;

    // Temporary failures.
    Unreachable = 60, 5, Retry;
    Timeout = 61, 110, Retry;
    Overloaded = 62, 11, Retry;
    /// A replica has not received the preceding version yet.
    OutOfOrder = 63, 5, Retry;
    /// Data that was acknowledged but not synced is lost: every replica that had it has lost it.
    UnsyncedLost = 67, 5, Fatal;
    /// This replica has an older version than the caller has seen; another replica can answer.
    Behind = 66, 5, Fatal;
    /// The sender must copy the whole chunk before it can forward writes to it.
    NeedsResync = 64, 5, Fatal;
    Cancelled = 65, 4, Retry;

    // Final failures of the system.
    /// A conditional write found another version than it expected: read again, merge, and write
    /// again.
    ConditionFailed = 80, 11, Fatal;
    SessionExpired = 81, 5, Fatal;
    /// Stored bytes do not match their checksum or cannot be decrypted.
    Corrupt = 82, 5, Fatal;
    /// The node's store had an I/O error and accepts nothing until it is rebuilt.
    Poisoned = 83, 5, Refresh;
    Unauthorized = 84, 13, Fatal;
    /// Wrong cluster, wrong role, or unknown version or format.
    Incompatible = 85, 71, Fatal;
    /// The message cannot be decoded or exceeds a size limit.
    BadMessage = 86, 71, Fatal;
    /// The session lost its hold before it reported this change, and other sessions may have
    /// changed the inode since.
    HoldLost = 88, 5, Fatal;
    /// The file was truncated, or garbage beyond its end was removed, since the sender last read
    /// its attributes: read them and write again.
    StaleCut = 89, 11, Fatal;
    /// A user's request to a storage node needs a capability that the node does not have: present
    /// it, then send the request again.
    NoCapability = 90, 13, Fatal;
    /// A volume has reached one of its limits.
    QuotaExceeded = 91, 122, Fatal;
    /// Inodes are not renamed or linked from one volume to another.
    OtherVolume = 92, 18, Fatal;
    /// A key was wrapped for another volume than the file's, or for a data id that is not free:
    /// wrap it again.
    KeyMisbound = 93, 5, Fatal;
    /// A key is destroyed or retired, or a key server cannot use its wrapper.
    NoKey = 94, 126, Fatal;
    Internal = 99, 5, Fatal;
}

impl From<ErrorCode> for u16 {
    fn from(code: ErrorCode) -> Self {
        code as Self
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// An error as it is sent on the wire and appears in a user's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{detail} ({code})")]
pub struct Error {
    pub code: ErrorCode,
    pub detail: String,
}

/// One of a closed list of things that can go wrong. Its text names the object, the cause and, if
/// there is one, the next step.
pub trait Reason: fmt::Display {
    fn code(&self) -> ErrorCode;
}

/// Implements [`Reason`], with one code for a whole type, or with a table of an enum's variants.
#[macro_export]
macro_rules! error_code {
    ($reason:ty => $code:ident) => {
        impl $crate::error::Reason for $reason {
            fn code(&self) -> $crate::error::ErrorCode {
                $crate::error::ErrorCode::$code
            }
        }
    };
    ($reason:ty { $($($variant:ident)|+ => $code:ident,)+ }) => {
        impl $crate::error::Reason for $reason {
            fn code(&self) -> $crate::error::ErrorCode {
                match self {
                    $($(Self::$variant { .. })|+ => $crate::error::ErrorCode::$code,)+
                }
            }
        }
    };
}

pub(crate) use error_code;

impl<R: Reason> From<R> for Error {
    fn from(reason: R) -> Self {
        Self {
            code: reason.code(),
            detail: reason.to_string(),
        }
    }
}

impl ErrorCode {
    /// The cluster forbids it until somebody decides otherwise, so waiting does not help.
    #[must_use]
    pub const fn is_forbidden(self) -> bool {
        matches!(
            self,
            Self::AccessDenied | Self::NotPermitted | Self::ReadOnly | Self::QuotaExceeded
        )
    }

    /// The cluster accepts no request with these credentials, or of this program.
    #[must_use]
    pub const fn is_lockout(self) -> bool {
        matches!(self, Self::Unauthorized | Self::Incompatible)
    }
}

impl Error {
    pub fn new(code: ErrorCode, detail: impl Into<String>) -> Self {
        Self {
            code,
            detail: detail.into(),
        }
    }

    #[must_use]
    pub const fn errno(&self) -> i32 {
        self.code.errno()
    }

    #[must_use]
    pub const fn retry_class(&self) -> RetryClass {
        self.code.retry_class()
    }

    /// The same error, prefixed with what was being done.
    #[must_use]
    pub fn context(self, doing: impl fmt::Display) -> Self {
        Self {
            code: self.code,
            detail: format!("{doing}: {}", self.detail),
        }
    }
}

/// Where the code says everything.
impl Reason for ErrorCode {
    fn code(&self) -> ErrorCode {
        *self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_becomes_its_code_and_its_text() {
        #[derive(thiserror::Error, Debug)]
        #[error("chunk {0} has no replica in sync: start the nodes that `dfs health` names")]
        struct NoReplica(u64);
        impl Reason for NoReplica {
            fn code(&self) -> ErrorCode {
                ErrorCode::TooFewReplicas
            }
        }
        let error = Error::from(NoReplica(7));
        assert_eq!(error.code, ErrorCode::TooFewReplicas);
        assert!(error.detail.starts_with("chunk 7 has no replica in sync"));
    }

    #[test]
    fn codes_survive_the_wire_and_unknown_ones_become_internal() {
        for &code in ErrorCode::EVERY {
            assert_eq!(ErrorCode::from(u16::from(code)), code);
            assert!(code.errno() > 0);
        }
        assert_eq!(ErrorCode::from(60000), ErrorCode::Internal);
    }
}
