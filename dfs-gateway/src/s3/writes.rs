//! Writes and copies objects.

use std::time::SystemTime;

use dfs_client::staged::Staged;
use dfs_common::ErrorCode;
use dfs_common::grants::GRANTS_ATTRIBUTE;
use dfs_common::inline::INLINE_MAX_BYTES;
use dfs_common::wire::namespace::{SetAttributes, SetTime};
use dfs_common::wire::transaction::{Action, Content};
use hyper::HeaderMap;
use s3s::dto::{
    CopyObjectInput, CopyObjectOutput, CopyObjectResult, CopySource, ETag, ETagCondition, PutObjectInput,
    PutObjectOutput,
};
use s3s::{S3Request, S3Response, S3Result, s3_error};

use super::acl::{self, Exposure};
use super::bucket::{ATTEMPTS, Bucket, Object, set_xattr, step};
use super::checksum::Algorithm;
use super::customer::{Cipher, OF_SOURCE};
use super::encryption::CipherContext;
use super::error::{OrS3, keeps_changing};
use super::key::Key;
use super::protection::Protection;
use super::publish::Publication;
use super::reads::{Conditions, check_version};
use super::record::{self, Digests, Encryption, Record, made_up_etag, stamp_of};
use super::source::Source;
use super::tags::Tags;
use super::transfer::{CALLER, Digester, Sink, Upload};

/// A publication without conditions. `None`: of a directory.
pub(super) fn of_staged(staged: Option<&Staged>, record: Record) -> Publication<'_> {
    Publication {
        content: staged.map(|it| (Content::Staged(it.inode()), it.end())),
        record: Record {
            stamp: staged.map_or_default(|it| record::stamp(it.stamp())),
            ..record
        },
        staged,
        exposure: Exposure::Usual,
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
    let exposure = Exposure::of_request(bucket, &key, &request.headers).await?;
    // A form does not state its length.
    let keyed = CipherContext::wanted(bucket, &request.headers)
        .await?
        .of_parts([(super::transfer::BODY_MAX_BYTES, 0)]);
    let is_small = !key.is_directory && (1..=INLINE_MAX_BYTES.into()).contains(&upload.length);
    let mut staged = if is_small {
        None
    } else {
        stage(bucket, &key, upload.length).await?
    };
    let mut small = Vec::new();
    let sink = staged.as_mut().map_or(Sink::Memory(&mut small), Sink::File);
    let digests = upload.receive(&bucket.visitor, sink, None, keyed.cipher()?).await?;
    let keyed = keyed.of_parts([(staged.as_ref().map_or(small.len() as u64, Staged::end), 0)]);
    let mut response = keyed.answer(PutObjectOutput {
        e_tag: Some(ETag::Strong(digests.etag.clone())),

        ..PutObjectOutput::default()
    });
    response
        .headers
        .extend(digests.checksum.iter().flat_map(super::checksum::Checksum::headers));
    (record.digests, record.encryption) = (digests, keyed.encryption);
    let what = Publication {
        exposure,
        if_match: request.input.if_match.as_ref(),
        if_none_match: request.input.if_none_match.as_ref(),
        ..of_staged(staged.as_ref(), record)
    };
    if is_small {
        Box::pin(bucket.publish_small(&key, &small, what)).await?;
    } else {
        bucket.publish(&key, what).await?;
    }
    Ok(response)
}

/// With the exposure that a copy at `target` may have.
pub(super) async fn open_source(
    (bucket, target): (&Bucket, &Key),
    (source, headers): (&CopySource, &HeaderMap),
    conditions: &Conditions<'_>,
) -> S3Result<(Object, Option<Source>, Exposure)> {
    let CopySource::Bucket {
        bucket: name,
        key,
        version_id,
    } = source
    else {
        return Err(s3_error!(NotImplemented, "Access points are not supported"));
    };
    check_version(version_id.as_deref())?;
    let from = bucket.open(name).await?;
    let (mut object, mut source) = from.source(key, None).await?;
    let (_, cipher) = CipherContext::read(&from, &mut object, headers, OF_SOURCE).await?;
    if let Some(source) = &mut source {
        source.cipher = cipher;
    }
    conditions.check(&object).map_err(|_| s3_error!(PreconditionFailed))?;
    let exposure = acl::of_copy((&from, &Key::parse(key)?, &object), (bucket, target)).await?;
    Ok((object, source, exposure))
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
        && let Some(handle) = source.handle()
        && staged.share(CALLER, handle, object.size()).await?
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
    let stated = Exposure::of_request(bucket, &key, &request.headers).await?;
    let (object, source, inherited) =
        open_source((bucket, &key), (&input.copy_source, &request.headers), &conditions).await?;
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
        describe_again(bucket, (&key, &object), record, stated).await?;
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
            exposure: if stated == Exposure::Usual { inherited } else { stated },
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

pub(super) async fn set_tags(bucket: &Bucket, key: &str, tags: Tags) -> S3Result<()> {
    for _ in 0..ATTEMPTS {
        let (key, object) = bucket.object(key).await?;
        object.record.check()?;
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

/// Gives an object a new record for its present content. Its own grants end, as with any copy.
async fn describe_again(
    bucket: &Bucket,
    (key, object): (&Key, &Object),
    record: Record,
    exposure: Exposure,
) -> S3Result<()> {
    let record = Record {
        stamp: stamp_of(&object.attributes),
        digests: object.digests().cloned().unwrap_or_default(),
        written: Some((object.size(), crate::edge::unix_seconds())),
        ..record
    };
    let touch = Action::SetAttributes(SetAttributes {
        mtime: Some(SetTime::Now),
        ..SetAttributes::default()
    });
    let mut steps = vec![step(&key.names, record.store()), step(&key.names, touch)];
    let grants = Protection::of(bucket, object.attributes.inode).await.or_s3()?.grants;
    steps.extend(
        grants
            .opens()
            .then(|| set_xattr(&key.names, GRANTS_ATTRIBUTE, grants.revoked().value())),
    );
    steps.extend(acl::plan(bucket, key, exposure).await?.steps);
    bucket.commit(vec![object.unchanged()], steps).await.or_s3()
}
