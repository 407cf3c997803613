//! Writes, copies and removes objects.

use std::time::SystemTime;

use dfs_client::staged::Staged;
use dfs_common::ErrorCode;
use dfs_common::wire::namespace::{FileKind, SetAttributes, SetTime};
use dfs_common::wire::transaction::{Action, Content, Guard};
use futures_util::{StreamExt, stream};
use hyper::HeaderMap;
use s3s::dto::{
    self, CopyObjectInput, CopyObjectOutput, CopyObjectResult, CopySource, Delete, DeleteObjectsOutput, DeletedObject,
    ETag, ETagCondition, ObjectIdentifier, PutObjectInput, PutObjectOutput,
};
use s3s::{S3Request, S3Response, S3Result, s3_error};

use super::bucket::{ATTEMPTS, Bucket, Object, Publication, prune, set_xattr, step};
use super::checksum::Algorithm;
use super::customer::{Cipher, OF_SOURCE};
use super::encryption::CipherContext;
use super::error::{OrS3, keeps_changing};
use super::key::{Key, SNAPSHOTS};
use super::reads::{Conditions, check_version};
use super::record::{self, Digests, Encryption, IMPLICIT, RECORD, Record, made_up_etag, stamp_of, time};
use super::tags::Tags;
use super::transfer::{CALLER, Digester, Source, Upload};

const REMOVED_MAX: usize = 1_000;
const REMOVED_TOGETHER: usize = 32;

/// A publication without conditions. `None`: of a directory.
pub(super) fn of_staged(staged: Option<&Staged>, record: Record) -> Publication<'_> {
    Publication {
        content: staged.map(|it| (Content::Staged(it.inode()), it.end())),
        record: Record {
            stamp: staged.map(|it| record::stamp(it.stamp())).unwrap_or_default(),
            ..record
        },
        staged,
        if_match: None,
        if_none_match: None,
        guard: None,
    }
}

async fn stage(bucket: &Bucket, key: &Key, length: u64) -> S3Result<Option<Staged>> {
    match key.is_directory {
        true if length > 0 => Err(s3_error!(
            InvalidArgument,
            "A key that ends with a slash is a directory, and has no content"
        )),
        true => Ok(None),
        false => bucket.stage(key, length).await.map(Some),
    }
}

pub(super) async fn put(
    bucket: &Bucket,
    mut request: S3Request<PutObjectInput>,
) -> S3Result<S3Response<PutObjectOutput>> {
    let body = request.input.body.take();
    let key = Key::parse(&request.input.key)?;
    let mut record = Record::of_request(&request.headers)?;
    let upload = Upload::new(&request, body)?;
    let keyed = CipherContext::wanted(bucket, &request.headers)
        .await?
        .of_parts([(upload.length, 0)]);
    let mut staged = stage(bucket, &key, upload.length).await?;
    let digests = upload.receive(staged.as_mut(), None, keyed.cipher()?).await?;
    let mut response = keyed.answer(PutObjectOutput {
        e_tag: Some(ETag::Strong(digests.etag.clone())),

        ..PutObjectOutput::default()
    });
    response
        .headers
        .extend(digests.checksum.iter().flat_map(super::checksum::Checksum::headers));
    (record.digests, record.encryption) = (digests, keyed.encryption);
    let what = Publication {
        if_match: request.input.if_match.as_ref(),
        if_none_match: request.input.if_none_match.as_ref(),
        ..of_staged(staged.as_ref(), record)
    };
    bucket.publish(&key, what).await?;
    Ok(response)
}

pub(super) async fn open_source(
    bucket: &Bucket,
    (source, headers): (&CopySource, &HeaderMap),
    conditions: &Conditions<'_>,
) -> S3Result<(Object, Option<Source>)> {
    let CopySource::Bucket {
        bucket: name,
        key,
        version_id,
    } = source
    else {
        return Err(s3_error!(NotImplemented, "Access points are not supported"));
    };
    check_version(version_id.as_deref())?;
    let (object, mut source) = bucket.open(name).await?.source(key).await?;
    let (_, cipher) = CipherContext::read(&object, headers, OF_SOURCE)?;
    if let Some(source) = &mut source {
        source.cipher = cipher;
    }
    conditions.check(&object).map_err(|_| s3_error!(PreconditionFailed))?;
    Ok((object, source))
}

fn condition(headers: &HeaderMap, name: &str) -> S3Result<Option<ETagCondition>> {
    headers
        .get(name)
        .map(|it| {
            ETagCondition::parse_http_header(it.as_bytes())
                .map_err(|_| s3_error!(InvalidArgument, "{name} is not an ETag"))
        })
        .transpose()
}

/// Clones the source if it is large, in the same volume, and needs no new checksum or cipher.
async fn fill(
    bucket: &Bucket,
    staged: &mut Staged,
    (object, source): (&Object, &Source),
    algorithm: Option<Algorithm>,
    cipher: Option<Cipher>,
) -> dfs_common::Result<Digests> {
    let known = object.digests().cloned().unwrap_or_default();
    let has_checksum = algorithm.is_none() || algorithm == known.checksum.as_ref().map(|it| it.0);
    let is_plain = cipher.is_none() && source.cipher.is_none();
    if has_checksum
        && is_plain
        && object.size() >= 1 << 20
        && staged.share(CALLER, source.handle, object.size()).await?
    {
        let is_same =
            stamp_of(&bucket.client().attributes(object.attributes.inode).await?) == stamp_of(&object.attributes);
        return Ok(if is_same {
            Digests { upload: None, ..known }
        } else {
            Digests::default()
        });
    }
    let mut hashing = Digester::new(algorithm.or(known.checksum.map(|it| it.0)), cipher);
    source.copy(0..object.size(), staged, Some(&mut hashing)).await?;
    staged.prepare().await?;
    Ok(hashing.finish())
}

fn replaces_metadata(input: &CopyObjectInput) -> bool {
    input
        .metadata_directive
        .as_ref()
        .is_some_and(|it| it.as_str() == "REPLACE")
}

/// The source's, with the headers and tags that the request replaces.
fn record_of_copy(request: &S3Request<CopyObjectInput>, source: &Object) -> S3Result<Record> {
    let (stated, mut record) = (Record::of_request(&request.headers)?, Record::clone(&source.record));
    if replaces_metadata(&request.input) {
        record.headers = stated.headers;
    }
    if request
        .input
        .tagging_directive
        .as_ref()
        .is_some_and(|it| it.as_str() == "REPLACE")
    {
        record.tags = stated.tags;
    }
    Ok(record)
}

pub(super) async fn copy(
    bucket: &Bucket,
    request: &S3Request<CopyObjectInput>,
) -> S3Result<S3Response<CopyObjectOutput>> {
    let (input, key) = (&request.input, Key::parse(&request.input.key)?);
    let conditions = Conditions {
        if_match: input.copy_source_if_match.as_ref(),
        if_none_match: input.copy_source_if_none_match.as_ref(),
        if_modified_since: input.copy_source_if_modified_since.as_ref(),
        if_unmodified_since: input.copy_source_if_unmodified_since.as_ref(),
    };
    let (if_match, if_none_match) = (
        condition(&request.headers, "if-match")?,
        condition(&request.headers, "if-none-match")?,
    );
    let (object, source) = open_source(bucket, (&input.copy_source, &request.headers), &conditions).await?;
    let keyed = CipherContext::wanted(bucket, &request.headers)
        .await?
        .of_parts([(object.size(), 0)]);
    let has_cipher = keyed.sealed().is_some() || matches!(object.record.encryption, Some(Encryption::Customer(_)));
    let mut record = Record {
        encryption: keyed.encryption.clone(),
        ..record_of_copy(request, &object)?
    };
    let is_replaced = replaces_metadata(input);
    let is_own = matches!(&input.copy_source, CopySource::Bucket { bucket, key, .. } if **bucket == input.bucket && **key == input.key);
    let etag = if is_own && !is_replaced && !has_cipher && input.server_side_encryption.is_none() {
        return Err(s3_error!(
            InvalidRequest,
            "A copy of an object to itself must replace its metadata or its encryption"
        ));
    } else if is_own && !has_cipher && if_match.is_none() && if_none_match.is_none() {
        let touch = Action::SetAttributes(SetAttributes {
            mtime: Some(SetTime::Now),
            ..SetAttributes::default()
        });
        bucket
            .commit(
                vec![object.unchanged()],
                vec![step(&key.names, record.store()), step(&key.names, touch)],
            )
            .await
            .or_s3()?;
        object.etag()
    } else {
        let mut staged = stage(bucket, &key, object.size()).await?;
        let algorithm = Algorithm::asked_for(input.checksum_algorithm.as_ref())?;
        record.digests = match staged.as_mut().zip(source.as_ref()) {
            Some((staged, source)) => fill(bucket, staged, (&object, source), algorithm, keyed.cipher()?)
                .await
                .or_s3()?,
            None => Digester::new(algorithm, keyed.cipher()?).finish(),
        };
        let what = Publication {
            if_match: if_match.as_ref(),
            if_none_match: if_none_match.as_ref(),
            guard: is_own.then(|| object.unchanged()),
            ..of_staged(staged.as_ref(), record)
        };
        let etag = Some(what.record.digests.etag.clone())
            .filter(|it| !it.is_empty())
            .unwrap_or_else(|| made_up_etag(what.record.stamp));
        bucket.publish(&key, what).await?;
        ETag::Strong(etag)
    };
    let result = CopyObjectResult {
        e_tag: Some(etag),
        last_modified: Some(SystemTime::now().into()),
        ..CopyObjectResult::default()
    };
    Ok(keyed.answer(CopyObjectOutput {
        copy_object_result: Some(result),
        ..CopyObjectOutput::default()
    }))
}

fn is_meant(object: &Object, which: &ObjectIdentifier) -> bool {
    which
        .e_tag
        .as_ref()
        .is_none_or(|etag| etag.value() == "*" || etag.weak_cmp(&object.etag()))
        && which.size.is_none_or(|size| size == object.size().cast_signed())
        && which
            .last_modified_time
            .as_ref()
            .is_none_or(|at| *at == time(object.attributes.mtime))
}

/// Succeeds if there is no such object. Directories that existed only for it go too.
pub(super) async fn remove(bucket: &Bucket, which: &ObjectIdentifier) -> S3Result<()> {
    check_version(which.version_id.as_deref())?;
    let Ok(key) = Key::parse(&which.key) else { return Ok(()) };
    if which.key.starts_with(SNAPSHOTS)
        && bucket
            .find(&key)
            .await?
            .is_some_and(|it| it.attributes.inode.snapshot() != bucket.inode.snapshot())
    {
        return Err(s3_error!(AccessDenied, "A snapshot is read-only"));
    }
    let is_conditional = which.e_tag.is_some() || which.size.is_some() || which.last_modified_time.is_some();
    for _ in 0..ATTEMPTS {
        let (mut guards, mut steps) = (Vec::new(), Vec::new());
        if is_conditional {
            match bucket.find(&key).await? {
                Some(object) if is_meant(&object, which) => guards.push(object.unchanged()),
                Some(_) => return Err(s3_error!(PreconditionFailed)),
                None => return Ok(()),
            }
        }
        if !key.is_directory {
            steps.push(step(&key.names, Action::RemoveIfThere));
        } else if let Some(guard) = removable_directory(bucket, &key).await? {
            guards.push(guard);
            steps.push(set_xattr(&key.names, RECORD, None));
            steps.push(set_xattr(&key.names, IMPLICIT, Some(Vec::new())));
            steps.push(prune(&key.names));
        }
        steps.extend((1..key.names.len()).rev().map(|depth| prune(&key.names[..depth])));
        match bucket.commit(guards, steps).await {
            Err(error) if error.code == ErrorCode::ConditionFailed => {}
            done => return done.if_there().map(drop),
        }
    }
    Err(keeps_changing())
}

/// A directory of a mount is left as it is, unless it is empty.
async fn removable_directory(bucket: &Bucket, key: &Key) -> S3Result<Option<Guard>> {
    let Some(inode) = bucket.resolve(&key.names).await? else {
        return Ok(None);
    };
    let Some(found) = bucket.stat(inode).await?.filter(|it| it.kind == FileKind::Directory) else {
        return Ok(None);
    };
    let is_removable = found.length_bytes == 0 || bucket.find(key).await?.is_some();
    Ok(is_removable.then(|| Guard::Unchanged((&found).into())))
}

pub(super) async fn remove_all(bucket: &Bucket, delete: Delete) -> S3Result<DeleteObjectsOutput> {
    if delete.objects.len() > REMOVED_MAX {
        return Err(s3_error!(MalformedXML, "One request may remove {REMOVED_MAX} objects"));
    }
    let removals: Vec<_> = delete.objects.iter().map(|which| remove(bucket, which)).collect();
    let outcomes: Vec<_> = stream::iter(removals).buffered(REMOVED_TOGETHER).collect().await;
    let (mut deleted, mut errors) = (Vec::new(), Vec::new());
    for (which, outcome) in delete.objects.into_iter().zip(outcomes) {
        let (key, version_id) = (Some(which.key), which.version_id);
        match outcome {
            Ok(()) if delete.quiet == Some(true) => {}
            Ok(()) => deleted.push(DeletedObject {
                key,
                version_id,
                ..DeletedObject::default()
            }),
            Err(error) => {
                errors.push(dto::Error {
                    code: Some(error.code().as_str().to_owned()),
                    key,
                    message: error.message().map(str::to_owned),
                    version_id,
                });
            }
        }
    }
    Ok(DeleteObjectsOutput {
        deleted: Some(deleted),
        errors: Some(errors),
        ..DeleteObjectsOutput::default()
    })
}

pub(super) async fn set_tags(bucket: &Bucket, key: &str, tags: Tags) -> S3Result<()> {
    for _ in 0..ATTEMPTS {
        let (key, object) = bucket.object(key).await?;
        let record = Record {
            tags: tags.clone(),
            ..Record::clone(&object.record)
        };
        match bucket
            .commit(vec![object.unchanged()], vec![step(&key.names, record.store())])
            .await
        {
            Err(error) if error.code == ErrorCode::ConditionFailed => {}
            done => return done.or_s3(),
        }
    }
    Err(keeps_changing())
}
