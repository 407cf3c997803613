//! Why a call fails, in the terms of gRPC. Kubernetes decides by the code whether it tries again.

use std::fmt::Display;
use std::path::Path;

use dfs_command::{Failure, failure};
use dfs_common::{ErrorCode, RetryClass};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Code {
    InvalidArgument = 3,
    NotFound = 5,
    AlreadyExists = 6,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    Aborted = 10,
    OutOfRange = 11,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Status {
    pub(crate) code: Code,
    pub(crate) message: String,
}

pub(crate) type Answer<T> = Result<T, Status>;

impl Code {
    pub(crate) fn because(self, why: impl Display) -> Status {
        Status {
            code: self,
            message: why.to_string(),
        }
    }
}

impl From<Failure> for Status {
    fn from(failure: Failure) -> Self {
        let code = match (failure.code, failure.cause) {
            (_, Some(ErrorCode::NoSpace | ErrorCode::QuotaExceeded)) => Code::ResourceExhausted,
            (failure::Code::Unreachable, _) | (_, Some(ErrorCode::Busy)) => Code::Unavailable,
            (_, Some(cause)) if cause.retry_class() != RetryClass::Fatal => Code::Unavailable,
            (failure::Code::Usage, _) => Code::InvalidArgument,
            _ => Code::Internal,
        };
        code.because(failure.line())
    }
}

impl From<dfs_common::Error> for Status {
    fn from(error: dfs_common::Error) -> Self {
        Failure::from(error).into()
    }
}

pub(crate) fn required<'t>(name: &str, text: &'t str) -> Answer<&'t str> {
    if text.is_empty() {
        return Err(Code::InvalidArgument.because(format!("{name} is missing")));
    }
    Ok(text)
}

pub(crate) fn no_volume(id: impl Display) -> Status {
    Code::NotFound.because(format!("there is no volume {:?}", id.to_string()))
}

/// For the error of a system call on `path`.
pub(crate) fn failed<E: Display>(what: &str, path: &Path) -> impl FnOnce(E) -> Status {
    move |error| Code::Internal.because(format!("cannot {what} {}: {error}", path.display()))
}
