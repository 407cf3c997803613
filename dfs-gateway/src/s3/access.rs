//! What a request brings to its handler besides the input that `s3s` has parsed.

use std::sync::Arc;

use dfs_common::RetryClass;
use dfs_common::wire::gateway::Identity;
use hyper::HeaderMap;
use s3s::{S3Request, S3Result, s3_error};

use super::error::{OrS3, slow_down};
use crate::edge::{Edge, Room, Visitor, Work};
use crate::sts::Limits;

/// An admitted request has this among its extensions.
#[derive(Clone)]
pub(crate) struct Admission {
    pub(super) visitor: Arc<Visitor>,
    /// Of temporary credentials.
    pub(super) limits: Option<Arc<Limits>>,
    _room: Arc<Room>,
}

impl Admission {
    /// Waits for the caller's rate, a session, and `memory` bytes.
    pub(crate) async fn acquire(
        edge: &Edge,
        identity: &Identity,
        limits: Option<Arc<Limits>>,
        (work, memory): (Work, u64),
    ) -> S3Result<Self> {
        edge.admit(identity).await.map_err(slow_down)?;
        let visitor = match edge.caller(identity, work).await {
            // A cluster has no anonymous user before its upgrade is finalized.
            Err(error) if identity.is_anonymous() && error.retry_class() == RetryClass::Fatal => {
                return Err(s3_error!(AccessDenied, "A signature or a bearer token is required"));
            }
            visitor => visitor.or_s3()?,
        };
        let room = visitor.room(memory).await.or_s3()?;
        Ok(Self {
            visitor,
            limits,
            _room: Arc::new(room),
        })
    }
}

/// The headers that objects keep. They bypass `s3s`, which refuses values that S3 accepts, such as
/// text outside ASCII and `Expires: 0`.
#[derive(Clone)]
pub(crate) struct HiddenHeaders(pub(crate) HeaderMap);

pub(super) fn restore_headers<T>(request: &mut S3Request<T>) {
    if let Some(HiddenHeaders(headers)) = request.extensions.remove::<HiddenHeaders>() {
        request.headers.extend(headers);
    }
}
