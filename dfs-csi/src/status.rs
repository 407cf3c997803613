//! Why a call fails, in the terms of gRPC. Kubernetes decides by the code whether it tries again.

use std::fmt::Display;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Code {
    InvalidArgument = 3,
    NotFound = 5,
    AlreadyExists = 6,
    Aborted = 10,
    OutOfRange = 11,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
}

#[derive(Debug)]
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

pub(crate) fn required<'t>(name: &str, text: &'t str) -> Answer<&'t str> {
    if text.is_empty() {
        return Err(Code::InvalidArgument.because(format!("{name} is missing")));
    }
    Ok(text)
}

/// For the error of a system call on `path`.
pub(crate) fn failed<E: Display>(what: &str, path: &std::path::Path) -> impl FnOnce(E) -> Status {
    move |error| Code::Internal.because(format!("cannot {what} {}: {error}", path.display()))
}
