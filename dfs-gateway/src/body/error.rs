//! The ways in which a body fails, and their errors in S3.

use hyper::StatusCode;
use s3s::{S3Error, S3ErrorCode, StdError, s3_error};

#[derive(Debug, thiserror::Error)]
pub(crate) enum BodyError {
    #[error("The body has not arrived in time")]
    Timeout,
    #[error("The body is cut off: {0}")]
    Connection(#[from] hyper::Error),
    #[error("The body does not match x-amz-content-sha256")]
    Hash,
    #[error("A chunk or trailer does not match its signature")]
    Signature,
    #[error("The chunks are malformed, or do not add up to x-amz-decoded-content-length")]
    Framing,
    #[error("The body may have only the trailer that x-amz-trailer announces")]
    Trailer,
    #[error("The body must be multipart/form-data, with distinct fields in UTF-8 and then one named file")]
    Form,
    #[error("The fields of the form are too large")]
    FieldsTooLarge,
    #[error("The file is larger than the form's policy allows")]
    FileTooLarge,
    #[error("The file is smaller than the form's policy allows")]
    FileTooSmall,
}

impl From<BodyError> for S3Error {
    fn from(error: BodyError) -> Self {
        let code = match error {
            BodyError::Signature => return s3_error!(SignatureDoesNotMatch, "{error}"),
            BodyError::Timeout => S3ErrorCode::RequestTimeout,
            BodyError::Connection(_) | BodyError::Framing => S3ErrorCode::IncompleteBody,
            BodyError::Hash => S3ErrorCode::Custom("XAmzContentSHA256Mismatch".into()),
            BodyError::Trailer => S3ErrorCode::InvalidRequest,
            BodyError::Form => S3ErrorCode::MalformedPOSTRequest,
            BodyError::FieldsTooLarge => S3ErrorCode::MaxPostPreDataLengthExceededError,
            BodyError::FileTooLarge => S3ErrorCode::EntityTooLarge,
            BodyError::FileTooSmall => S3ErrorCode::EntityTooSmall,
        };
        let mut refusal = Self::with_message(code, error.to_string());
        refusal.set_status_code(StatusCode::BAD_REQUEST);
        refusal
    }
}

/// The answer to an error that came out of a body.
pub(crate) fn refusal(error: StdError) -> S3Error {
    match error.downcast::<BodyError>() {
        Ok(error) => S3Error::from(*error),
        Err(error) => s3_error!(IncompleteBody, "{error}"),
    }
}
