//! Writes and lists the parts of an upload.

use std::time::SystemTime;

use dfs_client::staged::Staged;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::transaction::{Action, Content};
use dfs_common::{ErrorCode, Timestamp};
use s3s::dto::{
    self, CopyPartResult, ETag, Initiator, ListPartsInput, ListPartsOutput, UploadPartCopyInput, UploadPartCopyOutput,
    UploadPartInput, UploadPartOutput,
};
use s3s::{S3Request, S3Response, S3Result, s3_error};

use super::state::{DATA, PART_MIN_BYTES, Part, Place, SIZE, Upload, own_name, part_name};
use crate::edge::unix_seconds;
use crate::s3::bucket::{ATTEMPTS, Bucket, put_content, step};
use crate::s3::checksum::with_checksum;
use crate::s3::encryption::CipherContext;
use crate::s3::error::{OrS3, is_gone, keeps_changing};
use crate::s3::key::{Key, name};
use crate::s3::listing::PAGE_MAX;
use crate::s3::reads::Conditions;
use crate::s3::record::{Digests, Encryption, time};
use crate::s3::transfer::{self, BODY_MAX_BYTES, CALLER, Digester, Sink};
use crate::s3::writes::open_source;

const PARTS_MAX: u32 = 10_000;
/// `data` counts against quotas up to its last part, so a part that comes far too early is kept
/// apart.
const AHEAD_MAX: u64 = 256;

/// A part that is being written.
struct OpenPart {
    number: u32,
    place: Place,
    size: u64,
    nonce: u64,
    staged: Staged,
}

/// Creates the part's symlink if there is none, and so decides where its data goes.
async fn claim(bucket: &Bucket, upload: &Upload, number: u32, length: u64) -> S3Result<Place> {
    let (part, link) = (part_name(number), |target: String| Action::Symlink {
        target: target.into_bytes(),
    });
    for _ in 0..ATTEMPTS {
        let mut size = upload.size(bucket).await?;
        let mut guards = vec![upload.is_at(DATA, Some(upload.data.inode))?, upload.is_at(&part, None)?];
        let mut steps = vec![step(&upload.entry(&part)?, link("unfinished".to_owned()))];
        if size.is_none() && length >= PART_MIN_BYTES && length.is_multiple_of(BLOCK_SIZE_BYTES as u64) {
            size = Some(length);
            guards.push(upload.is_at(SIZE, None)?);
            steps.push(step(&upload.entry(SIZE)?, link(length.to_string())));
        }
        match bucket.commit(guards, steps).await {
            Ok(()) => {
                let size = size.filter(|&size| (1..=size).contains(&length) && size <= BODY_MAX_BYTES);
                let offset = size.map(|size| (u64::from(number - 1) * size, size));
                return Ok(offset
                    .filter(|&(at, size)| at <= upload.data.length_bytes + AHEAD_MAX * size)
                    .map_or(Place::Own, |(at, _)| Place::Data(at)));
            }
            Err(error) if error.code == ErrorCode::ConditionFailed => {
                if bucket.child(upload.inode, &name(DATA)?).await?.is_none() {
                    return Err(s3_error!(NoSuchUpload));
                }
                if bucket.child(upload.inode, &name(&part)?).await?.is_some() {
                    return Ok(Place::Repeated);
                }
            }
            failed => return failed.map(|()| Place::Own).or_s3(),
        }
    }
    Err(keeps_changing())
}

async fn begin(bucket: &Bucket, upload: &Upload, number: i32, size: u64) -> S3Result<OpenPart> {
    let number = u32::try_from(number).ok().filter(|it| (1..=PARTS_MAX).contains(it));
    let number = number.ok_or_else(|| {
        s3_error!(
            InvalidArgument,
            "Part number must be an integer between 1 and {PARTS_MAX}"
        )
    })?;
    bucket.check_room(upload.inode, size).await.or_s3()?;
    let place = claim(bucket, upload, number, size).await?;
    let staged = match place {
        Place::Data(offset) => bucket.client().stage_into(upload.data.inode, offset).await,
        Place::Own | Place::Repeated => bucket.client().stage(CALLER, upload.inode).await,
    };
    // Only one request ever claims a part. The others must not use its nonce for another content.
    let nonce = match place {
        Place::Repeated => getrandom::u64().map_err(|_| s3_error!(InternalError))? | 1 << 63,
        _ => number.into(),
    };
    Ok(OpenPart {
        number,
        nonce,
        place,
        size,
        staged: staged.if_there()?.ok_or_else(|| s3_error!(NoSuchUpload))?,
    })
}

async fn finish(
    bucket: &Bucket,
    upload: &Upload,
    writing: OpenPart,
    digests: &Digests,
    keyed: &CipherContext,
) -> S3Result<()> {
    let part = Part {
        place: writing.place,
        size: writing.size,
        etag: digests.etag.clone(),
        checksum: match keyed.cipher()? {
            Some(cipher) => digests.checksum.as_ref().map(|it| cipher.mask(writing.nonce, it)),
            None => digests.checksum.clone(),
        },
        time: Timestamp::from_parts(unix_seconds(), 0),
        nonce: writing.nonce,
    };
    let (number, staged) = (writing.number, &writing.staged);
    let (path, own) = (upload.entry(&part_name(number))?, upload.entry(&own_name(number))?);
    let content = match part.place {
        Place::Data(_) => {
            let length_bytes = staged.end();
            step(&upload.entry(DATA)?, Action::Extend { length_bytes })
        }
        _ => put_content(&own, Content::Staged(staged.inode()), part.size, 0o600.into()),
    };
    let target = serde_json::to_vec(&part).unwrap_or_default();
    let steps = vec![
        content,
        step(&path, Action::Remove),
        step(&path, Action::Symlink { target }),
    ];
    let guards = vec![upload.is_at(DATA, Some(upload.data.inode))?];
    let commit = bucket.commit_staged(guards, steps, &[staged]);
    match commit.await {
        Err(error) if error.code == ErrorCode::ConditionFailed || is_gone(&error) => Err(s3_error!(NoSuchUpload)),
        done => done.or_s3(),
    }
}

pub(crate) async fn put_part(
    bucket: &Bucket,
    mut request: S3Request<UploadPartInput>,
) -> S3Result<S3Response<UploadPartOutput>> {
    let body = request.input.body.take();
    let (input, body) = (&request.input, transfer::Upload::new(&request, body)?);
    let upload = Upload::find(bucket, &input.key, &input.upload_id).await?;
    let algorithm = upload.description.algorithm;
    if algorithm
        .zip(body.algorithm)
        .is_some_and(|(wanted, sent)| wanted != sent)
    {
        return Err(s3_error!(
            InvalidRequest,
            "The part has another checksum algorithm than its upload"
        ));
    }
    let keyed = upload.keyed(&request.headers)?;
    keyed.cipher()?;
    let mut writing = begin(bucket, &upload, input.part_number, body.length).await?;
    let keyed = keyed.of_parts([(writing.size, writing.nonce)]);
    let digests = body
        .receive(
            &bucket.visitor,
            Sink::File(&mut writing.staged),
            algorithm,
            keyed.cipher()?,
        )
        .await?;
    finish(bucket, &upload, writing, &digests, &keyed).await?;
    Ok(keyed.answer(with_checksum!(
        digests.checksum.as_ref(),
        UploadPartOutput {
            e_tag: Some(ETag::Strong(digests.etag.clone())),
            ..UploadPartOutput::default()
        }
    )))
}

pub(crate) async fn copy_part(
    bucket: &Bucket,
    request: &S3Request<UploadPartCopyInput>,
) -> S3Result<S3Response<UploadPartCopyOutput>> {
    let input = &request.input;
    let upload = Upload::find(bucket, &input.key, &input.upload_id).await?;
    let keyed = upload.keyed(&request.headers)?;
    keyed.cipher()?;
    let conditions = Conditions {
        if_match: input.copy_source_if_match.as_ref(),
        if_none_match: input.copy_source_if_none_match.as_ref(),
        if_modified_since: input.copy_source_if_modified_since.as_ref(),
        if_unmodified_since: input.copy_source_if_unmodified_since.as_ref(),
    };
    let key = Key::parse(&input.key)?;
    let (object, source, exposure) =
        open_source((bucket, &key), (&input.copy_source, &request.headers), &conditions).await?;
    let range = match input.copy_source_range.as_deref().map(dto::Range::parse) {
        None => 0..object.size(),
        Some(Ok(dto::Range::Int {
            first,
            last: Some(last),
        })) if last < object.size() => first..last + 1,
        Some(Ok(dto::Range::Int { last: Some(_), .. })) => return Err(s3_error!(InvalidRange)),
        Some(_) => {
            return Err(s3_error!(
                InvalidArgument,
                "x-amz-copy-source-range must be bytes=FIRST-LAST"
            ));
        }
    };
    if range.end - range.start > BODY_MAX_BYTES {
        return Err(s3_error!(EntityTooLarge, "A part may have 5 GiB"));
    }
    upload.limit_exposure(bucket, exposure).await?;
    let mut writing = begin(bucket, &upload, input.part_number, range.end - range.start).await?;
    let keyed = keyed.of_parts([(writing.size, writing.nonce)]);
    let mut hashing = Digester::new(upload.description.algorithm, keyed.cipher()?);
    if let Some(source) = source {
        source
            .copy(range, &mut writing.staged, Some(&mut hashing))
            .await
            .or_s3()?;
    }
    writing.staged.prepare().await.or_s3()?;
    let digests = hashing.finish();
    finish(bucket, &upload, writing, &digests, &keyed).await?;
    let result = with_checksum!(
        digests.checksum.as_ref(),
        CopyPartResult {
            e_tag: Some(ETag::Strong(digests.etag.clone())),
            last_modified: Some(SystemTime::now().into())
        }
    );
    Ok(keyed.answer(UploadPartCopyOutput {
        copy_part_result: Some(result),
        ..UploadPartCopyOutput::default()
    }))
}

pub(crate) async fn list_parts(bucket: &Bucket, input: ListPartsInput) -> S3Result<ListPartsOutput> {
    use s3s::dto::Part as Listed;
    let upload = Upload::find(bucket, &input.key, &input.upload_id).await?;
    let (after, limit) = (
        input.part_number_marker.unwrap_or(0),
        input.max_parts.unwrap_or(PAGE_MAX).clamp(0, PAGE_MAX),
    );
    let all = upload.parts(bucket).await?.into_iter();
    let mut later = all
        .filter_map(|(number, part)| Some((number.cast_signed(), part?)))
        .filter(|&(number, _)| number > after);
    let is_masked = matches!(upload.description.record.encryption, Some(Encryption::Customer(_)));
    let listed = |(number, part): (i32, Part)| {
        with_checksum!(
            part.checksum.as_ref().filter(|_| !is_masked),
            Listed {
                e_tag: Some(ETag::Strong(part.etag.clone())),
                last_modified: Some(time(part.time)),
                part_number: Some(number),
                size: Some(part.size.cast_signed())
            }
        )
    };
    let parts: Vec<_> = later.by_ref().take(limit.unsigned_abs() as usize).map(listed).collect();
    let owner = bucket.owner(bucket.visitor.identity.uid);
    Ok(ListPartsOutput {
        bucket: Some(input.bucket),
        checksum_algorithm: upload.description.algorithm.map(|it| it.name().into()),
        initiator: Some(Initiator {
            display_name: owner.display_name.clone(),
            id: owner.id.clone(),
        }),
        is_truncated: Some(later.next().is_some()),
        key: Some(input.key),
        max_parts: Some(limit),
        next_part_number_marker: parts.last().and_then(|last| last.part_number),
        owner: Some(owner),
        part_number_marker: Some(after),
        parts: Some(parts),
        storage_class: Some("STANDARD".to_owned().into()),
        upload_id: Some(input.upload_id),
        ..ListPartsOutput::default()
    })
}
