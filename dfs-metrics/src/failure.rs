//! Which errors count as errors of dfs.

use dfs_common::{ErrorCode, RetryClass};

/// Why an operation did not do what its caller asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The caller may not do this.
    Denied,
    /// The caller has to look again or to ask another server. This is part of normal operation.
    Redirected,
    /// dfs could not do it.
    Failed,
}

/// Whether a program that gets this error was let down by dfs.
#[must_use]
pub const fn is_failure(code: ErrorCode) -> bool {
    matches!(Failure::of(code), Some(Failure::Failed | Failure::Redirected))
}

impl Failure {
    pub(crate) const EVERY: [Self; 3] = [Self::Denied, Self::Redirected, Self::Failed];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Denied => "denied",
            Self::Redirected => "redirected",
            Self::Failed => "failed",
        }
    }

    /// `None`: the error is a correct answer, such as "no such file".
    pub(crate) const fn of(code: ErrorCode) -> Option<Self> {
        match code {
            ErrorCode::AccessDenied | ErrorCode::NotPermitted | ErrorCode::Unauthorized => Some(Self::Denied),
            ErrorCode::NotFound
            | ErrorCode::Exists
            | ErrorCode::NotDirectory
            | ErrorCode::IsDirectory
            | ErrorCode::NotEmpty
            | ErrorCode::NameTooLong
            | ErrorCode::InvalidArgument
            | ErrorCode::NoSpace
            | ErrorCode::QuotaExceeded
            | ErrorCode::OtherVolume
            | ErrorCode::TooManyLinks
            | ErrorCode::FileTooBig
            | ErrorCode::NoAttribute
            | ErrorCode::RangeTooSmall
            | ErrorCode::StaleInode
            | ErrorCode::Busy
            | ErrorCode::NotSupported
            | ErrorCode::ArgumentTooBig
            | ErrorCode::Interrupted
            | ErrorCode::BadHandle
            | ErrorCode::Overflow
            | ErrorCode::LockConflict
            | ErrorCode::Deadlock
            | ErrorCode::NoLocks
            | ErrorCode::TooDeep
            | ErrorCode::TextBusy
            | ErrorCode::Cancelled => None,
            ErrorCode::OutOfOrder
            | ErrorCode::Behind
            | ErrorCode::NeedsResync
            | ErrorCode::ConditionFailed
            | ErrorCode::StaleCut
            | ErrorCode::NoCapability => Some(Self::Redirected),
            ErrorCode::Poisoned | ErrorCode::TooFewReplicas => Some(Self::Failed),
            other => match other.retry_class() {
                RetryClass::Refresh => Some(Self::Redirected),
                RetryClass::Retry | RetryClass::Fatal => Some(Self::Failed),
            },
        }
    }
}
