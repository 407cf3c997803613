//! Settings of buckets and uploads: extended attributes with JSON.

use dfs_client::Client;
use dfs_common::{ErrorCode, InodeId, ValidName};
use s3s::dto::CORSRule;
use s3s::{S3Result, s3_error};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::bucket::{Bucket, set_xattr};
use super::error::OrS3;
use super::readable::readable;

pub(super) const CORS: &[u8] = b"user.s3.cors";
pub(super) const TAGS: &[u8] = b"user.s3.tags";
pub(super) const ENCRYPTION: &[u8] = b"user.s3.encryption";
pub(super) const PUBLIC_ACCESS_BLOCK: &[u8] = b"user.s3.public-access-block";
pub(super) const POLICY: &[u8] = b"user.s3.policy";
const CORS_RULES_MAX: usize = 100;

pub(super) async fn setting<T: DeserializeOwned>(client: &Client, bucket: InodeId, name: &[u8]) -> S3Result<Option<T>> {
    match client.get_xattr(bucket, name).await {
        Err(error) if error.code == ErrorCode::NoAttribute => Ok(None),
        bytes => Ok(serde_json::from_slice(&bytes.or_s3()?).ok()),
    }
}

/// For the caller to see. A session's caches would tell anybody that a bucket has no settings.
pub(super) async fn shown<T: DeserializeOwned>(bucket: &Bucket, name: &[u8]) -> S3Result<Option<T>> {
    readable(bucket).await?;
    setting(bucket.client(), bucket.inode, name).await
}

/// `None` removes it.
pub(super) async fn set<T: Serialize>(bucket: &Bucket, name: &[u8], value: Option<T>) -> S3Result<()> {
    let value = value.and_then(|value| serde_json::to_vec(&value).ok());
    bucket
        .commit(Vec::new(), vec![set_xattr(&[], name, value)])
        .await
        .or_s3()
}

pub(super) fn check_cors(rules: &[CORSRule]) -> S3Result<()> {
    let is_valid = |rule: &CORSRule| {
        let mut patterns = rule.allowed_origins.iter().chain(rule.allowed_headers.iter().flatten());
        rule.allowed_methods
            .iter()
            .all(|it| ["GET", "PUT", "HEAD", "POST", "DELETE"].contains(&it.as_str()))
            && patterns.all(|it| it.matches('*').count() <= 1)
    };
    if (1..=CORS_RULES_MAX).contains(&rules.len()) && rules.iter().all(is_valid) {
        return Ok(());
    }
    Err(s3_error!(
        InvalidRequest,
        "There must be 1 to {CORS_RULES_MAX} rules, with known methods and at most one * in a pattern"
    ))
}

/// For a caller who is not authenticated, so `host` is the gateway's own session.
pub(crate) async fn cors_rules(host: &Client, root: InodeId, bucket: &str) -> Vec<CORSRule> {
    let rules = async {
        let name = ValidName::new(bucket)
            .ok()
            .filter(|_| s3s::path::check_bucket_name(bucket))?;
        setting(host, host.child(root, &name).await.ok()?, CORS).await.ok()?
    };
    rules.await.unwrap_or_default()
}
