//! Reads an object or its attributes.

use std::ops::Range;

use dfs_common::ErrorCode;
use hyper::header::{CONTENT_TYPE, ETAG, HeaderName, HeaderValue, LAST_MODIFIED};
use hyper::{HeaderMap, StatusCode};
use s3s::dto::{
    self, ETagCondition, GetObjectAttributesInput, GetObjectAttributesOutput, GetObjectAttributesParts, GetObjectInput,
    GetObjectOutput, HeadObjectInput, HeadObjectOutput, ObjectPart, Timestamp, TimestampFormat,
};
use s3s::{S3Error, S3Request, S3Response, S3Result, s3_error};

use super::bucket::{ATTEMPTS, Bucket, Object};
use super::checksum::{Checksum, with_checksum};
use super::customer::OWN;
use super::encryption::CipherContext;
use super::error::{OrS3, keeps_changing};
use super::listing::PAGE_MAX;
use super::record::time;

#[allow(clippy::struct_field_names, reason = "those of the headers")]
pub(super) struct Conditions<'a> {
    pub(super) if_match: Option<&'a ETagCondition>,
    pub(super) if_none_match: Option<&'a ETagCondition>,
    pub(super) if_modified_since: Option<&'a Timestamp>,
    pub(super) if_unmodified_since: Option<&'a Timestamp>,
}

fn http_date(time: &Timestamp) -> Option<HeaderValue> {
    let mut text = Vec::new();
    time.format(TimestampFormat::HttpDate, &mut text).ok()?;
    HeaderValue::from_bytes(&text).ok()
}

impl Conditions<'_> {
    /// In the order of RFC 9110.
    pub(super) fn check(&self, object: &Object) -> S3Result<()> {
        let modified = time(object.attributes.mtime);
        if self.if_match.map_or_else(
            || self.if_unmodified_since.is_some_and(|since| modified > *since),
            |it| !object.matches(it),
        ) {
            return Err(s3_error!(PreconditionFailed));
        }
        if self.if_none_match.map_or_else(
            || self.if_modified_since.is_some_and(|since| modified <= *since),
            |it| object.matches(it),
        ) {
            let mut error: S3Error = s3_error!(NotModified);
            let headers = [
                (ETAG, object.etag().to_http_header().ok()),
                (LAST_MODIFIED, http_date(&modified)),
            ];
            error.set_headers(
                headers
                    .into_iter()
                    .filter_map(|(name, value)| Some((name, value?)))
                    .collect(),
            );
            return Err(error);
        }
        Ok(())
    }
}

/// There are no versions, and S3 calls the only one `null`.
pub(super) fn check_version(version: Option<&str>) -> S3Result<()> {
    version.filter(|it| *it != "null").map_or(Ok(()), |_| {
        Err(s3_error!(InvalidArgument, "Invalid version id specified"))
    })
}

fn parts_count(object: &Object) -> Option<i32> {
    let parts = &object.digests()?.parts;
    let count = parts.iter().fold(0_u32, |all, (count, _)| all.saturating_add(*count));
    i32::try_from(count).ok().filter(|&count| count > 0)
}

fn range_of_part(object: &Object, number: i32) -> Option<Range<u64>> {
    let (mut before, mut start) = (u32::try_from(number).ok()?.checked_sub(1)?, 0_u64);
    let whole = [(1, object.size())];
    let parts = object.digests().map(|it| &it.parts[..]).filter(|it| !it.is_empty());
    for &(count, size) in parts.unwrap_or(&whole) {
        start = start.checked_add(size.checked_mul(before.min(count).into())?)?;
        if before < count {
            return Some(start..start.checked_add(size)?).filter(|range| range.end <= object.size());
        }
        before -= count;
    }
    None
}

fn checksum_of_part(object: &Object, number: i32) -> Option<Checksum> {
    let digests = object.digests()?;
    let value = digests
        .part_checksums
        .get(usize::try_from(number).ok()?.checked_sub(1)?)?;
    Some(Checksum(digests.checksum.as_ref()?.0, value.clone()))
}

/// A part has a value of its own, and the type of the whole.
fn checksum_headers(object: &Object, part: Option<i32>) -> HeaderMap {
    let Some(whole) = object.digests().and_then(|it| it.checksum.as_ref()) else {
        return HeaderMap::new();
    };
    match part.filter(|_| parts_count(object).is_some()) {
        Some(number) => checksum_of_part(object, number)
            .iter()
            .flat_map(|it| it.headers_as(whole.kind()))
            .collect(),
        None if part.is_some() && object.etag().value().contains('-') => HeaderMap::new(),
        None => whole.headers().collect(),
    }
}

fn page_of_parts(object: &Object, input: &GetObjectAttributesInput) -> Option<GetObjectAttributesParts> {
    let (count, after) = (parts_count(object)?, input.part_number_marker.unwrap_or(0).max(0));
    let limit = input.max_parts.unwrap_or(PAGE_MAX).clamp(0, PAGE_MAX);
    let last = after.saturating_add(limit).min(count);
    let part = |before: i32| {
        let (range, checksum) = (range_of_part(object, before + 1)?, checksum_of_part(object, before + 1));
        Some(with_checksum!(
            checksum.as_ref(),
            ObjectPart {
                part_number: Some(before + 1),
                size: Some((range.end - range.start).cast_signed())
            }
        ))
    };
    Some(GetObjectAttributesParts {
        is_truncated: Some(last < count),
        max_parts: Some(limit),
        next_part_number_marker: Some(last),
        part_number_marker: Some(after),
        parts: Some((after..last).filter_map(part).collect()),
        total_parts_count: Some(count),
    })
}

/// `None`: the whole object.
fn range(object: &Object, range: Option<dto::Range>, part: Option<i32>) -> S3Result<Option<Range<u64>>> {
    let range = match (range, part) {
        (Some(_), Some(_)) => return Err(s3_error!(InvalidRequest, "Cannot specify both Range and partNumber")),
        (Some(range), None) => range.check(object.size())?,
        (None, Some(part)) => {
            range_of_part(object, part).ok_or_else(|| s3_error!(InvalidPart, "The object has no such part"))?
        }
        (None, None) => return Ok(None),
    };
    Ok(Some(range).filter(|range| !range.is_empty()))
}

/// GET and HEAD have types of their own with the same fields. Returns the response and its range.
macro_rules! respond {
    ($input:expr, $object:expr, $keyed:expr, $output:ident) => {{
        let (input, object): (_, &Object) = ($input, $object);
        check_version(input.version_id.as_deref())?;
        let conditions = Conditions {
            if_match: input.if_match.as_ref(),
            if_none_match: input.if_none_match.as_ref(),
            if_modified_since: input.if_modified_since.as_ref(),
            if_unmodified_since: input.if_unmodified_since.as_ref(),
        };
        conditions.check(object)?;
        let part = range(object, input.range, input.part_number)?;
        let whole = part.clone().unwrap_or(0..object.size());
        let mut response = S3Response::new($output {
            accept_ranges: Some("bytes".to_owned()),
            content_length: Some((whole.end - whole.start).cast_signed()),
            content_range: part
                .as_ref()
                .map(|it| format!("bytes {}-{}/{}", it.start, it.end - 1, object.size())),
            e_tag: Some(object.etag()),
            last_modified: Some(time(object.attributes.mtime)),
            parts_count: input.part_number.and_then(|_| parts_count(object)),
            ..$output::default()
        });
        response.status = part.as_ref().map(|_| StatusCode::PARTIAL_CONTENT);

        response.headers = headers(object);
        response.headers.extend($keyed.headers());
        if input.checksum_mode.is_some() && input.range.is_none() {
            response.headers.extend(checksum_headers(object, input.part_number));
        }
        (response, whole)
    }};
}

fn headers(object: &Object) -> HeaderMap {
    let mut headers = object.record.response_headers();
    headers
        .entry(CONTENT_TYPE)
        .or_insert(HeaderValue::from_static("binary/octet-stream"));

    let tags = Some(object.record.tags.len())
        .filter(|&count| count > 0)
        .map(HeaderValue::from);
    headers.extend(tags.map(|count| (HeaderName::from_static("x-amz-tagging-count"), count)));
    headers
}

pub(super) async fn get(root: &Bucket, request: &S3Request<GetObjectInput>) -> S3Result<S3Response<GetObjectOutput>> {
    for _ in 0..ATTEMPTS {
        let (bucket, fetched) = root.open_and_fetch(&request.input.bucket, &request.input.key).await?;
        let (mut object, source) = bucket.source(&request.input.key, fetched).await?;
        let (keyed, cipher) = CipherContext::read(&bucket, &mut object, &request.headers, OWN).await?;
        let (mut response, range) = respond!(&request.input, &object, keyed, GetObjectOutput);
        if let Some(mut source) = source {
            source.cipher = cipher;
            match source.into_body(range).await {
                // A mount has truncated the file, and nothing is sent yet.
                Err(error) if error.code == ErrorCode::ConditionFailed => continue,
                body => response.output.body = Some(body.or_s3()?),
            }
        }
        return Ok(response);
    }
    Err(keeps_changing())
}

pub(super) async fn head(
    bucket: &Bucket,
    request: &S3Request<HeadObjectInput>,
) -> S3Result<S3Response<HeadObjectOutput>> {
    let (_, mut object) = bucket.object(&request.input.key).await?;
    let (keyed, _) = CipherContext::read(bucket, &mut object, &request.headers, OWN).await?;
    Ok(respond!(&request.input, &object, keyed, HeadObjectOutput).0)
}

pub(super) async fn attributes(
    bucket: &Bucket,
    request: &S3Request<GetObjectAttributesInput>,
) -> S3Result<GetObjectAttributesOutput> {
    use s3s::dto::Checksum as Sums;
    let input = &request.input;
    check_version(input.version_id.as_deref())?;
    let (_, mut object) = bucket.object(&input.key).await?;
    CipherContext::read(bucket, &mut object, &request.headers, OWN).await?;
    let wants = |name: &str| {
        input
            .object_attributes
            .iter()
            .flat_map(|it| it.as_str().split(','))
            .any(|it| it.trim() == name)
    };
    let checksum = object
        .digests()
        .and_then(|it| it.checksum.as_ref())
        .filter(|_| wants("Checksum"));

    Ok(GetObjectAttributesOutput {
        checksum: checksum.map(|it| {
            with_checksum!(
                checksum,
                Sums {
                    checksum_type: Some(it.kind().to_owned().into())
                }
            )
        }),
        e_tag: wants("ETag").then(|| object.etag()),
        last_modified: Some(time(object.attributes.mtime)),
        object_parts: page_of_parts(&object, input).filter(|_| wants("ObjectParts")),
        object_size: wants("ObjectSize").then(|| object.size().cast_signed()),
        storage_class: wants("StorageClass").then(|| "STANDARD".to_owned().into()),
        ..GetObjectAttributesOutput::default()
    })
}
