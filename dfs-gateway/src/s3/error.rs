//! Errors of the cluster as errors of S3.

use dfs_common::{Error, ErrorCode, RetryClass};
use hyper::header::{HeaderValue, RETRY_AFTER};
use hyper::{HeaderMap, StatusCode};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};

use super::echo;

/// An error for which `s3s` has no code.
pub(crate) fn custom(code: &'static str, status: StatusCode, message: impl Into<String>) -> S3Error {
    let mut error = S3Error::with_message(S3ErrorCode::Custom(code.into()), message.into());
    error.set_status_code(status);
    error
}

pub(crate) fn slow_down(seconds: u64) -> S3Error {
    let mut error = s3_error!(SlowDown, "Please reduce your request rate.");
    error.set_headers(HeaderMap::from_iter([(RETRY_AFTER, HeaderValue::from(seconds))]));
    error
}

pub(super) fn keeps_changing() -> S3Error {
    custom(
        "ConditionalRequestConflict",
        StatusCode::CONFLICT,
        "Others keep changing the object; try again",
    )
}

/// Whether a path leads nowhere, or no longer.
pub(super) const fn is_gone(error: &Error) -> bool {
    matches!(
        error.code,
        ErrorCode::NotFound | ErrorCode::StaleInode | ErrorCode::NotDirectory
    )
}

#[allow(clippy::needless_pass_by_value, reason = "it is made for map_err")]
pub(super) fn of_cluster(error: Error) -> S3Error {
    let detail = echo::text(&error.detail.replace(char::is_control, "?"));
    let code = match error.code {
        ErrorCode::AccessDenied | ErrorCode::NotPermitted | ErrorCode::Unauthorized | ErrorCode::ReadOnly => {
            S3ErrorCode::AccessDenied
        }
        ErrorCode::NotFound | ErrorCode::StaleInode => S3ErrorCode::NoSuchKey,
        ErrorCode::NameTooLong => S3ErrorCode::KeyTooLongError,
        ErrorCode::FileTooBig => S3ErrorCode::EntityTooLarge,
        ErrorCode::NoKey => S3ErrorCode::InvalidObjectState,
        ErrorCode::OtherVolume | ErrorCode::ArgumentTooBig => S3ErrorCode::InvalidRequest,
        ErrorCode::QuotaExceeded => {
            let why = Some(detail)
                .filter(|it| !it.is_empty())
                .unwrap_or_else(|| "The volume has no room for this object".to_owned());
            return custom("QuotaExceeded", StatusCode::FORBIDDEN, why);
        }
        ErrorCode::NoSpace => return custom("InsufficientStorage", StatusCode::INSUFFICIENT_STORAGE, detail),
        ErrorCode::IsDirectory | ErrorCode::NotDirectory | ErrorCode::Exists | ErrorCode::TooManyLinks => {
            return custom(
                "KeyConflict",
                StatusCode::CONFLICT,
                format!("A key cannot be a file and a directory, nor replace a link: {detail}"),
            );
        }
        ErrorCode::ConditionFailed => return keeps_changing(),
        ErrorCode::Overloaded => {
            dfs_metrics::Count::GatewayThrottled.add(1);
            return slow_down(1);
        }
        code => {
            tracing::warn!(%error, "a request has failed");
            let code = if code.retry_class() == RetryClass::Fatal && code != ErrorCode::SessionExpired {
                S3ErrorCode::InternalError
            } else {
                S3ErrorCode::ServiceUnavailable
            };
            return S3Error::with_message(code, public_message(&error));
        }
    };
    S3Error::with_message(code, detail)
}

/// What any caller may learn of a failure. Its detail can name servers and their addresses.
pub(crate) fn public_message(error: &Error) -> String {
    format!(
        "The request has failed ({}); the gateway's log has the cause",
        error.code
    )
}

pub(crate) trait OrS3<T> {
    fn or_s3(self) -> S3Result<T>;

    /// `None` if it is gone.
    fn if_there(self) -> S3Result<Option<T>>;
}

impl<T> OrS3<T> for Result<T, Error> {
    fn or_s3(self) -> S3Result<T> {
        self.map_err(of_cluster)
    }

    fn if_there(self) -> S3Result<Option<T>> {
        match self {
            Err(error) if is_gone(&error) => Ok(None),
            other => other.map(Some).or_s3(),
        }
    }
}

pub(super) fn not_set(code: &'static str) -> S3Error {
    custom(code, StatusCode::NOT_FOUND, "The bucket has none")
}

pub(crate) fn needs_finalize() -> S3Error {
    s3_error!(NotImplemented, "This needs an upgraded cluster: dfs upgrade finalize")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_of_the_cluster_shows_no_server() {
        for (code, wanted) in [
            (ErrorCode::Unreachable, S3ErrorCode::ServiceUnavailable),
            (ErrorCode::Timeout, S3ErrorCode::ServiceUnavailable),
            (ErrorCode::Incompatible, S3ErrorCode::InternalError),
        ] {
            let shown = of_cluster(Error::from(code).context("keys-1 at 192.0.2.1:7300"));
            assert_eq!(*shown.code(), wanted);
            let message = shown.message().unwrap();
            assert!(
                !message.contains("keys-1") && !message.contains("192.0.2.1"),
                "{message}"
            );
        }
    }
}
