//! The errors of the API. Programs rely on their codes.

use dfs_command::{Code, Failure};
use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ProblemCode {
    Invalid,
    Unauthenticated,
    Forbidden,
    NotFound,
    WrongMethod,
    Exists,
    NotEmpty,
    NoSpace,
    Refused,
    TooLarge,
    KeyReused,
    Busy,
    Internal,
    Unavailable,
}

/// Each code with its HTTP status and its meaning.
pub(crate) const CODES: [(ProblemCode, u16, &str); 14] = [
    (ProblemCode::Invalid, 400, "a field is missing, unknown or wrong"),
    (ProblemCode::Unauthenticated, 401, "no valid certificate or token"),
    (ProblemCode::Forbidden, 403, "the caller may not do that"),
    (ProblemCode::NotFound, 404, "what it names does not exist"),
    (ProblemCode::WrongMethod, 405, "the route takes another method"),
    (ProblemCode::Exists, 409, "the name is taken"),
    (ProblemCode::NotEmpty, 409, "the directory has entries"),
    (ProblemCode::NoSpace, 409, "a limit is reached, or disks are full"),
    (ProblemCode::Refused, 409, "it has failed for the reason in the message"),
    (ProblemCode::TooLarge, 413, "the body has over 64 KiB"),
    (
        ProblemCode::KeyReused,
        422,
        "the idempotency key is that of another request",
    ),
    (ProblemCode::Busy, 429, "too much is running; try again"),
    (ProblemCode::Internal, 500, "a bug in dfs"),
    (
        ProblemCode::Unavailable,
        503,
        "the cluster does not answer; the effect is unknown",
    ),
];

#[derive(Clone, Debug, Serialize)]
pub struct Problem {
    pub code: ProblemCode,
    pub message: String,
}

impl ProblemCode {
    pub(crate) fn because(self, message: impl Into<String>) -> Problem {
        Problem {
            code: self,
            message: message.into(),
        }
    }

    pub(crate) const fn status(self) -> u16 {
        CODES[self as usize].1
    }
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        use dfs_backup::Error as Backup;
        use dfs_common::ErrorCode as E;
        let cause = match failure.error.downcast_ref() {
            Some(Backup::Cluster(error)) => return Failure::from(error.clone()).into(),
            Some(Backup::Usage(_) | Backup::WrongPassphrase(_)) => Some(E::InvalidArgument),
            Some(Backup::NoRepository(_)) => Some(E::NotFound),
            Some(Backup::NotEmpty(_)) => Some(E::NotEmpty),
            Some(Backup::Locked(_)) => return ProblemCode::Busy.because(failure.line()),
            _ => failure.cause,
        };
        let code = match (cause, failure.code) {
            (Some(E::Unauthorized | E::AccessDenied | E::NotPermitted), _) => ProblemCode::Forbidden,
            (Some(E::NotFound), _) => ProblemCode::NotFound,
            (Some(E::Exists), _) => ProblemCode::Exists,
            (Some(E::NotEmpty), _) => ProblemCode::NotEmpty,
            (Some(E::NoSpace | E::QuotaExceeded), _) => ProblemCode::NoSpace,
            (Some(E::InvalidArgument | E::NameTooLong | E::NotDirectory), _) | (_, Code::Usage) => ProblemCode::Invalid,
            (Some(E::NotLeader | E::Overloaded), _) | (_, Code::Unreachable) => ProblemCode::Unavailable,
            _ => ProblemCode::Refused,
        };
        code.because(failure.line())
    }
}
