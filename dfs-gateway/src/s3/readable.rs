//! Checks that a caller may see a bucket and its settings.

use dfs_common::wire::namespace::{Attributes, NamespaceRead};
use s3s::{S3Result, s3_error};

use super::bucket::Bucket;
use super::error::OrS3;
use super::record::may_read;

/// Fails unless the caller may list the bucket.
pub(super) async fn readable(bucket: &Bucket) -> S3Result<Attributes> {
    let found = bucket
        .stat(bucket.inode)
        .await?
        .ok_or_else(|| s3_error!(NoSuchBucket))?;
    let inode = bucket.inode;
    let found = bucket
        .confirmed(found, NamespaceRead::GetAttributes { inode })
        .await
        .or_s3()?;
    if !may_read(&found) {
        // The group refuses that, and records the refusal.
        let read = [NamespaceRead::ReadNames {
            inode,
            cookie: 0,
            limit: 1,
        }];
        bucket
            .client()
            .read_uncached(&read)
            .await
            .or_s3()?
            .pop()
            .transpose()
            .or_s3()?;
    }
    Ok(found)
}
