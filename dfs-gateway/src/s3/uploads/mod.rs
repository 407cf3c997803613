//! Multipart uploads. Each is a directory, so that any gateway can take any part:
//!
//! ```text
//! .dfs-uploads-UID/ID/          its attribute has the key and the headers
//!                     data      becomes the object; part N is at (N - 1) * size
//!                     size      a symlink to the size of the first full part
//!                     00001     a symlink to the description of that part
//!                     00001.own the part's data, if it is not in `data`
//! ```
//!
//! Invariant: the range of a part in `data` has one writer ever: the request that has created the
//! part's symlink, or else the completion. So a stalled request cannot damage a finished object.

mod complete;
pub(super) mod expiry;
mod parts;
mod state;

use std::collections::BTreeMap;
use std::time::SystemTime;

use dfs_common::ValidName;
use dfs_common::wire::namespace::{Attributes, FileKind, NewMode};
use dfs_common::wire::transaction::{Action, Content};
use s3s::dto::{
    CreateMultipartUploadInput, CreateMultipartUploadOutput, Initiator, ListMultipartUploadsInput,
    ListMultipartUploadsOutput, MultipartUpload,
};
use s3s::{S3Request, S3Response, S3Result, s3_error};

use self::state::{DATA, Description, Upload};
use super::acl::{Canned, Exposure};
use super::bucket::{Bucket, put_content, set_xattr, step};
use super::checksum::Algorithm;
use super::echo;
use super::encryption::CipherContext;
use super::error::OrS3;
use super::key::{Key, name};
use super::listing::{PAGE_MAX, Query};
use super::lists::Encoding;
use super::record::{IMPLICIT, Record, time};
use super::transfer::CALLER;
use crate::edge::unix_seconds;

pub(super) use self::complete::complete;
pub(super) use self::parts::{copy_part, list_parts, put_part};

/// An upload without a new part for this long is removed when its user begins another.
const ABANDONED_SECONDS: i64 = 7 * 86_400;

async fn make_directory(bucket: &Bucket, id: &str, description: &Description) -> S3Result<()> {
    let path = [state::home(bucket)?, name(id)?, name(DATA)?];
    let data = bucket.client().stage(CALLER, bucket.inode).await.or_s3()?;
    let (mode, mark) = (NewMode::from(0o700), IMPLICIT.to_vec());
    let steps = vec![
        step(&path[..1], Action::MkdirIfMissing { mode, mark }),
        step(&path[..2], Action::Mkdir(mode)),
        set_xattr(&path[..2], state::DESCRIPTION, serde_json::to_vec(description).ok()),
        put_content(&path, Content::Staged(data.inode()), 0, 0o600.into()),
    ];
    let commit = bucket.commit_staged(Vec::new(), steps, &[&data]);
    commit.await.or_s3()
}

pub(super) async fn create(
    bucket: &Bucket,
    request: &S3Request<CreateMultipartUploadInput>,
) -> S3Result<S3Response<CreateMultipartUploadOutput>> {
    let input = &request.input;
    let key = Key::parse(&input.key)?;
    if key.is_directory {
        return Err(s3_error!(
            InvalidArgument,
            "A key that ends with a slash is a directory, and has no content"
        ));
    }
    let algorithm = Algorithm::asked_for(input.checksum_algorithm.as_ref())?;
    let is_combined = input
        .checksum_type
        .as_ref()
        .map_or(algorithm == Some(Algorithm::Crc64nvme), |it| {
            it.as_str() == "FULL_OBJECT"
        });
    if is_combined && algorithm.and_then(Algorithm::crc).is_none() {
        return Err(s3_error!(InvalidRequest, "FULL_OBJECT needs a CRC as its algorithm"));
    }
    let keyed = CipherContext::wanted(bucket, &request.headers).await?;
    let description = Description {
        key: input.key.clone(),
        record: Record {
            encryption: keyed.encryption.clone(),
            ..Record::of_request(&request.headers)?
        },
        algorithm,
        is_combined,
        acl: Canned::of_request(&request.headers)?,
        conditions: ["if-match", "if-none-match"]
            .map(|name| Some(request.headers.get(name)?.to_str().unwrap_or_default().to_owned())),
    };
    Exposure::of_request(bucket, &key, &request.headers).await?;
    // Whoever may not write there is told before any part is sent.
    bucket.walk(&key.names).await.if_there()?;
    remove_abandoned(bucket).await?;
    // Ids begin with the time, so that they sort by it.
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let id = format!(
        "{:016x}{:016x}",
        now.as_nanos() as u64,
        getrandom::u64().map_err(|_| s3_error!(InternalError))?
    );
    make_directory(bucket, &id, &description).await?;
    Ok(keyed.answer(CreateMultipartUploadOutput {
        bucket: Some(input.bucket.clone()),
        checksum_algorithm: input.checksum_algorithm.clone(),
        checksum_type: algorithm.map(|_| if is_combined { "FULL_OBJECT" } else { "COMPOSITE" }.to_owned().into()),
        key: Some(input.key.clone()),
        upload_id: Some(id),
        ..CreateMultipartUploadOutput::default()
    }))
}

/// The directories of the caller's uploads, by their ids.
async fn directories(bucket: &Bucket) -> S3Result<BTreeMap<ValidName, Attributes>> {
    let (client, mut all, mut cookie) = (bucket.client(), BTreeMap::new(), 0);
    let Some(inode) = bucket.child(bucket.inode, &state::home(bucket)?).await? else {
        return Ok(all);
    };
    while let Some((entries, is_last)) = client.read_directory(inode, cookie, 1_000).await.if_there()? {
        cookie = entries.last().map_or(cookie, |entry| entry.cookie);
        all.extend(
            entries
                .into_iter()
                .filter(|it| it.attributes.kind == FileKind::Directory)
                .map(|entry| (entry.name, entry.attributes)),
        );
        if is_last {
            break;
        }
    }
    Ok(all)
}

async fn remove_abandoned(bucket: &Bucket) -> S3Result<()> {
    let now = unix_seconds();
    for (id, found) in directories(bucket).await? {
        if now - found.mtime.to_parts().0 > ABANDONED_SECONDS {
            let _ = state::remove(bucket, [state::home(bucket)?, id], found.inode).await;
        }
    }
    Ok(())
}

pub(super) async fn abort(bucket: &Bucket, key: &str, id: &str) -> S3Result<()> {
    let upload = Upload::find(bucket, key, id).await?;
    state::remove(bucket, upload.path, upload.inode)
        .await
        .if_there()
        .map(drop)
}

pub(super) async fn abort_all(bucket: &Bucket) -> S3Result<()> {
    for (id, found) in directories(bucket).await? {
        state::remove(bucket, [state::home(bucket)?, id], found.inode)
            .await
            .if_there()?;
    }
    Ok(())
}

/// The caller's own.
pub(super) async fn list(bucket: &Bucket, input: ListMultipartUploadsInput) -> S3Result<ListMultipartUploadsOutput> {
    let query = Query::new(
        input.prefix.as_deref(),
        input.delimiter.as_deref(),
        input.key_marker.as_deref(),
        input.max_uploads,
    )?;
    let (encoding, after_id) = (
        Encoding::of(input.encoding_type.as_ref())?,
        input.upload_id_marker.as_deref().filter(|it| !it.is_empty()),
    );
    // A common prefix has no id.
    let mut all = BTreeMap::new();
    for (id, found) in directories(bucket).await? {
        let id = String::from_utf8_lossy(id.as_bytes()).into_owned();
        let key = Upload::open(bucket, &id).await?.map(|it| it.description.key);
        let Some(key) = key.filter(|key| key.starts_with(query.prefix)) else {
            continue;
        };
        let (key, id) = query
            .group(&key)
            .map_or_else(|| (key.clone(), Some(id)), |group| (group.to_owned(), None));
        if key.as_str() > query.after || (key == query.after && after_id.is_some() && id.as_deref() > after_id) {
            all.insert((key, id), found);
        }
    }
    let is_truncated = all.len() > query.limit;
    let page: Vec<_> = all.into_iter().take(query.limit).collect();
    let (owner, last) = (
        bucket.owner(bucket.visitor.identity.uid),
        page.last().filter(|_| is_truncated).map(|(place, _)| place.clone()),
    );
    let upload = |((key, id), found): &((String, Option<String>), Attributes)| MultipartUpload {
        initiated: Some(time(found.crtime)),
        initiator: Some(Initiator {
            display_name: owner.display_name.clone(),
            id: owner.id.clone(),
        }),
        key: Some(encoding.apply(key)),
        owner: Some(owner.clone()),
        storage_class: Some("STANDARD".to_owned().into()),
        upload_id: id.clone(),
        ..MultipartUpload::default()
    };
    let prefixes: Vec<_> = page
        .iter()
        .filter(|((_, id), _)| id.is_none())
        .map(|((key, _), _)| key.clone())
        .collect();
    Ok(ListMultipartUploadsOutput {
        bucket: Some(input.bucket.clone()),
        common_prefixes: Some(encoding.prefixes(&prefixes)),
        delimiter: encoding.unless_empty(query.delimiter),
        encoding_type: input.encoding_type.clone(),
        is_truncated: Some(is_truncated),
        key_marker: Some(encoding.apply(query.after)),
        max_uploads: input.max_uploads.or(Some(PAGE_MAX)),
        next_key_marker: last.as_ref().map(|(key, _)| encoding.apply(key)),
        next_upload_id_marker: last.and_then(|(_, id)| id),
        prefix: encoding.unless_empty(query.prefix),
        upload_id_marker: Some(after_id.map_or_default(echo::text)),
        uploads: Some(page.iter().filter(|((_, id), _)| id.is_some()).map(upload).collect()),
        ..ListMultipartUploadsOutput::default()
    })
}
