//! Authenticates a request and counts it, before its body is read.

use std::sync::Arc;

use async_trait::async_trait;
use dfs_client::staged::STAGED_MEMORY_BYTES;
use dfs_common::wire::gateway::Credential;
use dfs_common::{ErrorCode, TokenId};
use hyper::HeaderMap;
use hyper::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use s3s::access::{S3Access, S3AccessContext};
use s3s::auth::{S3Auth, SecretKey};
use s3s::{S3Result, s3_error};

use super::error::{OrS3, slow_down};
use crate::edge::{Edge, Principal, Room, Visitor};

const CANNED_ACLS: [&str; 8] = [
    "private",
    "bucket-owner-full-control",
    "bucket-owner-read",
    "public-read",
    "public-read-write",
    "authenticated-read",
    "aws-exec-read",
    "log-delivery-write",
];

/// The token of a request without a signature.
#[derive(Clone)]
pub(crate) struct Bearer(pub(crate) String);

/// An admitted request has this among its extensions.
#[derive(Clone)]
pub(super) struct Admission {
    pub(super) visitor: Arc<Visitor>,
    _room: Arc<Room>,
}

#[derive(Clone)]
pub(super) struct Authenticator(pub(super) Arc<Edge>);

impl Authenticator {
    async fn key(&self, access_key: &str) -> S3Result<Principal> {
        let unknown = || s3_error!(InvalidAccessKeyId, "There is no such access key; see: dfs s3 key list");
        let id: TokenId = access_key.parse().map_err(|_| unknown())?;
        self.0
            .identify(&Credential::S3Key(id))
            .await
            .if_there()?
            .ok_or_else(unknown)
    }
}

#[async_trait]
impl S3Auth for Authenticator {
    async fn get_secret_key(&self, access_key: &str) -> S3Result<SecretKey> {
        Ok(self.key(access_key).await?.secret.into())
    }
}

/// Headers that ask for something which would be dangerous to ignore.
fn check_features(headers: &HeaderMap) -> S3Result<()> {
    if headers
        .get("x-amz-acl")
        .is_some_and(|it| !CANNED_ACLS.iter().any(|known| it == known))
    {
        return Err(s3_error!(InvalidArgument, "There is no such canned ACL"));
    }
    for (name, value) in headers {
        let is_met = match name.as_str().strip_prefix("x-amz-") {
            Some("acl") => value == "private" || value == "bucket-owner-full-control",

            Some("bucket-object-lock-enabled") => value.as_bytes().eq_ignore_ascii_case(b"false"),
            Some(name) => ![
                "grant-",
                "object-lock-",
                "server-side-encryption-context",
                "write-offset-",
                "website-",
            ]
            .iter()
            .any(|start| name.starts_with(start)),
            None => true,
        };
        if !is_met {
            return Err(s3_error!(
                NotImplemented,
                "The header {name} asks for something that dfs does not do"
            ));
        }
    }
    Ok(())
}

/// The memory that the request may take while its body is read.
fn memory(headers: &HeaderMap, operation: &str) -> u64 {
    let length = headers
        .get(CONTENT_LENGTH)
        .and_then(|it| it.to_str().ok()?.parse().ok());
    let is_unknown = headers.contains_key(TRANSFER_ENCODING)
        || matches!(operation, "CopyObject" | "UploadPartCopy" | "CompleteMultipartUpload");
    let length = if is_unknown { u64::MAX } else { length.unwrap_or(0) };
    length.min(STAGED_MEMORY_BYTES)
}

#[async_trait]
impl S3Access for Authenticator {
    async fn check(&self, context: &mut S3AccessContext<'_>) -> S3Result<()> {
        let bearer = context.extensions_mut().remove::<Bearer>();
        let identity = match (context.credentials(), bearer) {
            (Some(signed), _) => self.key(&signed.access_key).await?.identity,
            (None, Some(Bearer(token))) => match self.0.authenticate(&token).await {
                Err(error) if error.code == ErrorCode::NotFound => {
                    return Err(s3_error!(AccessDenied, "{}", error.detail));
                }
                identity => identity.or_s3()?,
            },
            (None, None) => return Err(s3_error!(AccessDenied, "A signature or a bearer token is required")),
        };
        self.0.admit(&identity).await.map_err(slow_down)?;
        check_features(context.headers())?;
        let visitor = self.0.visitor(&identity).await.or_s3()?;
        let room = visitor
            .room(memory(context.headers(), context.s3_op().name()))
            .await
            .or_s3()?;
        context.extensions_mut().insert(Admission {
            visitor,
            _room: Arc::new(room),
        });
        Ok(())
    }
}
