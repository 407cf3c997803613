//! Finds out whether a file still has the content that its record describes.
//!
//! Another stamp does not say so: `cp -a` and a restore change it too, and must lose neither
//! metadata nor an object under a customer's key. In doubt, the content is compared with the ETag.

use std::sync::Arc;

use dfs_common::{ErrorCode, Result};
use md5::{Digest, Md5};
use s3s::S3Result;

use super::bucket::{Bucket, Object};
use super::customer::Cipher;
use super::error::OrS3;
use super::record::{Digests, stamp_of};
use super::source::Source;

/// Up to this size, a comparison is cheaper than a mistake.
const ALWAYS_COMPARED_BYTES: u64 = 64 << 20;
/// A commit sets the file's time up to this long after the record's.
const COMMIT_SECONDS: i64 = 2;
const PARTS_MAX: u64 = 10_000;

/// Tools keep times, hashes and keys in metadata of their own, so none of it can stay.
fn describes_content(header: &str) -> bool {
    header.starts_with("x-amz-meta-") || header == "content-encoding"
}

/// `false`: the content is another, and the object has lost the headers that described it.
pub(super) async fn reconcile(bucket: &Bucket, object: &mut Object, cipher: Option<Cipher>) -> S3Result<bool> {
    let matters = cipher.is_some() || object.record.headers.keys().any(|it| describes_content(it));
    if !matters || object.attributes.file.is_none() || object.record.stamp == stamp_of(&object.attributes) {
        return Ok(true);
    }
    let is_same = match evident(object, cipher.as_ref()) {
        Some(is_same) => is_same,
        None => compared(bucket, object, cipher).await.or_s3()?,
    };
    if !is_same {
        Arc::make_mut(&mut object.record)
            .headers
            .retain(|name, _| !describes_content(name));
    }
    Ok(is_same)
}

/// `None`: only a comparison can tell.
fn evident(object: &Object, cipher: Option<&Cipher>) -> Option<bool> {
    let (record, (origin, number, _)) = (&object.record, stamp_of(&object.attributes));
    let is_copy = (record.stamp.0, record.stamp.1) != (origin, number);
    let is_later = record
        .written
        .map(|(_, time)| object.attributes.mtime.to_parts().0 > time.saturating_add(COMMIT_SECONDS));
    let has_hash = record.digests.etag.len() == 32 || !record.digests.parts.is_empty();
    match is_later {
        _ if record.written.is_some_and(|(size, _)| size != object.size()) => Some(false),
        _ if !has_hash => Some(cipher.is_none() && is_copy && is_later != Some(true)),
        _ if cipher.is_some() || object.size() <= ALWAYS_COMPARED_BYTES => None,
        Some(true) if is_copy => None,
        _ => Some(is_copy),
    }
}

/// It goes on if the client gives up, so that a later attempt finds the verdict.
async fn compared(bucket: &Bucket, object: &Object, cipher: Option<Cipher>) -> Result<bool> {
    let (found, size) = (&object.attributes, object.size());
    let version = (found.inode, found.change, found.ctime.nanos);
    let verdict = Arc::clone(bucket.store.comparisons.lock().get_or_insert(version, Arc::default));
    let (visitor, record) = (Arc::clone(&bucket.visitor), Arc::clone(&object.record));
    let compare = async move {
        let mut source = Source::open(&visitor, version.0).await?;
        source.cipher = cipher;
        has_etag(&source, size, &record.digests).await
    };
    let task = dfs_tasks::spawn(async move { verdict.get_or_try_init(|| Box::pin(compare)).await.copied() });
    task.await.map_err(|_| ErrorCode::Internal)?
}

async fn has_etag(source: &Source, size: u64, digests: &Digests) -> Result<bool> {
    let whole = [(1, size)];
    let runs = if digests.parts.is_empty() {
        &whole[..]
    } else {
        &digests.parts
    };
    let count: u64 = runs.iter().map(|run| u64::from(run.0)).sum();
    if count > PARTS_MAX
        || runs
            .iter()
            .map(|run| u128::from(run.0) * u128::from(run.1))
            .sum::<u128>()
            != size.into()
    {
        return Ok(false);
    }
    let sizes: Vec<u64> = runs
        .iter()
        .flat_map(|run| std::iter::repeat_n(run.1, run.0 as usize))
        .collect();
    let (pace, mut range, mut of_parts) = (source.full_pace(), 0..0, Md5::new());
    for size in sizes {
        let mut md5 = Md5::new();
        range.end += size;
        while !range.is_empty() {
            md5.update(source.read(&mut range, &pace).await?);
        }
        let md5 = md5.finalize();
        let etag = source
            .cipher
            .as_ref()
            .map_or_else(|| hex::encode(md5), |cipher| cipher.etag(&md5));
        if digests.parts.is_empty() {
            return Ok(etag == digests.etag);
        }
        of_parts.update(hex::decode(etag).unwrap_or_default());
    }
    Ok(format!("{}-{count}", hex::encode(of_parts.finalize())) == digests.etag)
}
