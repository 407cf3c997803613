//! Tags of objects and buckets.

use std::collections::BTreeMap;

use hyper::HeaderMap;
use hyper::header::HeaderValue;
use s3s::dto::Tag;
use s3s::{S3Result, s3_error};

use super::echo;
use super::key::is_printable;

pub(super) const OF_OBJECT_MAX: usize = 10;
pub(super) const OF_BUCKET_MAX: usize = 50;

pub(super) type Tags = BTreeMap<String, String>;

fn checked(pairs: impl Iterator<Item = (String, String)>, limit: usize) -> S3Result<Tags> {
    let mut tags = Tags::new();
    for (key, value) in pairs {
        if ![&key, &value]
            .iter()
            .all(|it| it.split(['\t', '\n', '\r']).all(is_printable))
        {
            return Err(s3_error!(
                InvalidTag,
                "A tag may not have characters that XML cannot carry"
            ));
        }
        let fits = (1..=128).contains(&key.chars().count()) && value.chars().count() <= 256;
        if !fits || tags.insert(key, value).is_some() || tags.len() > limit {
            return Err(s3_error!(
                InvalidTag,
                "There may be {limit} tags, with different keys of up to 128 characters and values of up to 256"
            ));
        }
    }
    Ok(tags)
}

pub(super) fn of_set(set: Vec<Tag>, limit: usize) -> S3Result<Tags> {
    checked(
        set.into_iter()
            .map(|tag| (tag.key.unwrap_or_default(), tag.value.unwrap_or_default())),
        limit,
    )
}

pub(super) fn of_header(headers: &HeaderMap) -> S3Result<Tags> {
    let text = headers.get("x-amz-tagging").map_or_default(HeaderValue::as_bytes);
    checked(form_urlencoded::parse(text).into_owned(), OF_OBJECT_MAX)
}

pub(super) fn to_set(tags: &Tags) -> Vec<Tag> {
    tags.iter()
        .map(|(key, value)| Tag {
            key: Some(echo::text(key)),
            value: Some(echo::text(value)),
        })
        .collect()
}
