//! Lifecycle rules, which expire objects and abort old uploads. They are an attribute of the
//! bucket, and run with the permissions of the user who has set them.

mod rules;
mod sweep;

use dfs_common::ErrorCode;
use dfs_common::grants::LIFECYCLE_ATTRIBUTE;
use s3s::{S3Result, dto, s3_error};

use self::rules::{Configuration, Rule};
pub(crate) use self::sweep::run;
use super::bucket::{Bucket, set_xattr};
use super::error::{OrS3, needs_finalize, not_set};

/// `None` removes the rules.
pub(super) async fn set(bucket: &Bucket, wanted: Option<dto::BucketLifecycleConfiguration>) -> S3Result<()> {
    sweep::check_owner(bucket).await?;
    if wanted.is_some() && !bucket.visitor.has_grants().await.or_s3()? {
        return Err(needs_finalize());
    }
    let user = &bucket.visitor.identity;
    let value = wanted.map(|it| Configuration::new(user.id, it.rules)?.encode(&user.name.to_string()));
    let steps = vec![set_xattr(&[], LIFECYCLE_ATTRIBUTE, value.transpose()?)];
    bucket.commit(Vec::new(), steps).await.or_s3()?;
    bucket.store.new_rules.notify_one();
    Ok(())
}

pub(super) async fn get(bucket: &Bucket) -> S3Result<Vec<dto::LifecycleRule>> {
    let bytes = match bucket.client().get_xattr(bucket.inode, LIFECYCLE_ATTRIBUTE).await {
        Err(error) if error.code == ErrorCode::NoAttribute => return Err(not_set("NoSuchLifecycleConfiguration")),
        bytes => bytes.if_there()?.ok_or_else(|| s3_error!(NoSuchBucket))?,
    };
    let (_, configuration) = Configuration::decode(&bytes)?;
    Ok(configuration.rules.into_iter().map(Rule::render).collect())
}
