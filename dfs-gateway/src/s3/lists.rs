//! The three forms in which S3 asks for a page of keys.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use s3s::dto::{
    self, CommonPrefix, EncodingType, ListObjectVersionsInput, ListObjectVersionsOutput, ListObjectsInput,
    ListObjectsOutput, ListObjectsV2Input, ListObjectsV2Output, ObjectStorageClass, ObjectVersion,
    ObjectVersionStorageClass,
};
use s3s::{S3Result, s3_error};

use super::bucket::Bucket;
use super::echo;
use super::listing::{PAGE_MAX, Page, Query, page};
use super::record::time;

const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Encoding {
    Plain,
    Url,
}

impl Encoding {
    pub(super) fn of(asked: Option<&EncodingType>) -> S3Result<Self> {
        match asked.map(EncodingType::as_str) {
            None => Ok(Self::Plain),
            Some("url") => Ok(Self::Url),
            Some(_) => Err(s3_error!(
                InvalidArgument,
                "Invalid Encoding Method specified in Request"
            )),
        }
    }

    pub(super) fn apply(self, text: &str) -> String {
        if self == Self::Url {
            utf8_percent_encode(text, ENCODED).collect()
        } else {
            echo::text(text)
        }
    }

    pub(super) fn unless_empty(self, text: &str) -> Option<String> {
        (!text.is_empty()).then(|| self.apply(text))
    }

    pub(super) fn prefixes(self, prefixes: &[String]) -> Vec<CommonPrefix> {
        prefixes
            .iter()
            .map(|prefix| CommonPrefix {
                prefix: Some(self.apply(prefix)),
            })
            .collect()
    }
}

fn contents(page: &Page, encoding: Encoding, owners: Option<&Bucket>) -> Vec<dto::Object> {
    let described = page.objects.iter().map(|(key, object)| dto::Object {
        e_tag: Some(object.etag()),
        key: Some(encoding.apply(key)),
        last_modified: Some(time(object.attributes.mtime)),
        owner: owners.map(|bucket| bucket.owner(object.attributes.uid)),
        size: Some(object.size().cast_signed()),
        storage_class: Some(ObjectStorageClass::from_static("STANDARD")),
        ..dto::Object::default()
    });
    described.collect()
}

pub(super) async fn first(bucket: &Bucket, input: ListObjectsInput) -> S3Result<ListObjectsOutput> {
    let query = Query::new(
        input.prefix.as_deref(),
        input.delimiter.as_deref(),
        input.marker.as_deref(),
        input.max_keys,
    )?;
    let (encoding, page) = (Encoding::of(input.encoding_type.as_ref())?, page(bucket, &query).await?);
    Ok(ListObjectsOutput {
        name: Some(input.bucket.clone()),
        // SDKs do not decode it in this version.
        prefix: Some(echo::text(query.prefix)),
        marker: Some(encoding.apply(query.after)),
        max_keys: input.max_keys.or(Some(PAGE_MAX)),
        is_truncated: Some(page.next.is_some()),
        contents: Some(contents(&page, encoding, Some(bucket))),
        common_prefixes: Some(encoding.prefixes(&page.prefixes)),
        delimiter: encoding.unless_empty(query.delimiter),
        next_marker: page.next.as_deref().map(|it| encoding.apply(it)),
        encoding_type: input.encoding_type.clone(),
        ..ListObjectsOutput::default()
    })
}

pub(super) async fn second(bucket: &Bucket, input: ListObjectsV2Input) -> S3Result<ListObjectsV2Output> {
    let decode = |token: &str| String::from_utf8(URL_SAFE_NO_PAD.decode(token).ok()?).ok();
    let token = input.continuation_token.as_deref().filter(|it| !it.is_empty());
    let after = token
        .map(|it| decode(it).ok_or_else(|| s3_error!(InvalidArgument, "The continuation token provided is incorrect")))
        .transpose()?;
    let query = Query::new(
        input.prefix.as_deref(),
        input.delimiter.as_deref(),
        after.as_deref().or(input.start_after.as_deref()),
        input.max_keys,
    )?;
    let (encoding, page) = (Encoding::of(input.encoding_type.as_ref())?, page(bucket, &query).await?);
    Ok(ListObjectsV2Output {
        name: Some(input.bucket.clone()),
        prefix: Some(encoding.apply(query.prefix)),
        max_keys: input.max_keys.or(Some(PAGE_MAX)),
        key_count: i32::try_from(page.objects.len() + page.prefixes.len()).ok(),
        continuation_token: input.continuation_token.clone(),
        is_truncated: Some(page.next.is_some()),
        next_continuation_token: page.next.as_ref().map(|it| URL_SAFE_NO_PAD.encode(it)),
        contents: Some(contents(
            &page,
            encoding,
            (input.fetch_owner == Some(true)).then_some(bucket),
        )),
        common_prefixes: Some(encoding.prefixes(&page.prefixes)),
        delimiter: encoding.unless_empty(query.delimiter),
        encoding_type: input.encoding_type.clone(),
        start_after: input.start_after.as_deref().map(|it| encoding.apply(it)),
        ..ListObjectsV2Output::default()
    })
}

/// Each object has the one version `null`, as in a bucket of S3 without versioning.
pub(super) async fn versions(bucket: &Bucket, input: ListObjectVersionsInput) -> S3Result<ListObjectVersionsOutput> {
    let query = Query::new(
        input.prefix.as_deref(),
        input.delimiter.as_deref(),
        input.key_marker.as_deref(),
        input.max_keys,
    )?;
    let (encoding, page) = (Encoding::of(input.encoding_type.as_ref())?, page(bucket, &query).await?);
    let version = |it: dto::Object| ObjectVersion {
        e_tag: it.e_tag,
        is_latest: Some(true),
        key: it.key,
        last_modified: it.last_modified,
        owner: it.owner,
        size: it.size,
        storage_class: Some(ObjectVersionStorageClass::from_static("STANDARD")),
        version_id: Some("null".to_owned()),
        ..ObjectVersion::default()
    };
    Ok(ListObjectVersionsOutput {
        common_prefixes: Some(encoding.prefixes(&page.prefixes)),
        delimiter: encoding.unless_empty(query.delimiter),
        encoding_type: input.encoding_type.clone(),
        is_truncated: Some(page.next.is_some()),
        key_marker: Some(encoding.apply(query.after)),
        max_keys: input.max_keys.or(Some(PAGE_MAX)),
        name: Some(input.bucket.clone()),
        next_key_marker: page.next.as_deref().map(|it| encoding.apply(it)),
        next_version_id_marker: page.next.as_ref().map(|_| "null".to_owned()),
        prefix: Some(encoding.apply(query.prefix)),
        version_id_marker: Some(input.version_id_marker.as_deref().map_or_default(echo::text)),
        versions: Some(
            contents(&page, encoding, Some(bucket))
                .into_iter()
                .map(version)
                .collect(),
        ),
        ..ListObjectVersionsOutput::default()
    })
}
