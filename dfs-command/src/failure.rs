//! How a command ends. Scripts rely on the exit codes.

use std::process::ExitCode;

use dfs_common::ErrorCode;
use dfs_common::cause::with_sources;
use itertools::Itertools;

/// Exit codes of every command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Code {
    /// Done. For `health`: everything is well.
    Ok = 0,
    /// Failed, for the reason on stderr. For `chain verify`: replicas differ.
    Failed = 1,
    /// Called wrongly. Nothing was done.
    Usage = 2,
    /// The cluster answers but is not healthy.
    Degraded = 3,
    /// No metadata server could be reached.
    Unreachable = 4,
}

impl From<Code> for ExitCode {
    fn from(code: Code) -> Self {
        Self::from(code as u8)
    }
}

/// The message for stderr, and the exit code.
#[derive(Debug)]
pub struct Failure {
    pub code: Code,
    pub error: anyhow::Error,
    /// What kind of refusal it is, for programs.
    pub cause: Option<ErrorCode>,
}

pub type Outcome<T = Code> = Result<T, Failure>;

impl Failure {
    /// Whether the cluster refuses this program's credentials.
    pub fn is_lockout(&self) -> bool {
        let cause = self.error.downcast_ref::<dfs_common::Error>();
        cause.is_some_and(|cause| cause.code.is_lockout())
    }

    pub fn new(message: impl Into<String>) -> Self {
        Self {
            code: Code::Failed,
            error: anyhow::Error::msg(message.into()),
            cause: None,
        }
    }

    pub fn usage(message: impl Into<String>) -> Self {
        Self {
            code: Code::Usage,
            ..Self::new(message)
        }
    }

    /// An error of the cluster as people should see it, without its code. Network errors keep their
    /// exit code.
    pub fn plain(error: dfs_common::Error) -> Self {
        Self {
            error: anyhow::Error::msg(error.detail.clone()),
            ..Self::from(error)
        }
    }

    /// An argument names something that does not exist.
    pub fn unknown(message: impl Into<String>) -> Self {
        Self::usage(message).because(ErrorCode::NotFound)
    }

    #[must_use]
    pub const fn because(mut self, cause: ErrorCode) -> Self {
        self.cause = Some(cause);
        self
    }

    /// The message in one line: causes are joined, and line breaks in them are removed.
    pub fn line(&self) -> String {
        let text = with_sources(&*self.error);
        text.lines().map(str::trim).filter(|line| !line.is_empty()).join("; ")
    }
}

impl<E: Into<anyhow::Error>> From<E> for Failure {
    fn from(error: E) -> Self {
        let error = error.into();
        let cause = error.downcast_ref::<dfs_common::Error>().map(|error| error.code);
        let code = match cause {
            Some(ErrorCode::Unreachable | ErrorCode::Timeout) => Code::Unreachable,
            _ => Code::Failed,
        };
        Self { code, error, cause }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_one_line_with_a_code() {
        let failure = Failure::from(dfs_common::Error::new(ErrorCode::Unreachable, "a\n  b"));
        assert_eq!(failure.code, Code::Unreachable);
        assert_eq!(failure.line(), "a; b (Unreachable)");
        assert_eq!(Failure::usage("x").code, Code::Usage);
        assert_eq!(Failure::from(std::io::Error::other("y")).code, Code::Failed);
    }
}
