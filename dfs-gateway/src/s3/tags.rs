//! Tags of objects and buckets.

use std::collections::BTreeMap;

use hyper::HeaderMap;
use percent_encoding::percent_decode;
use s3s::dto::Tag;
use s3s::{S3Result, s3_error};

pub(super) const OF_OBJECT_MAX: usize = 10;
pub(super) const OF_BUCKET_MAX: usize = 50;

pub(super) type Tags = BTreeMap<String, String>;

fn checked(pairs: impl Iterator<Item = (String, String)>, limit: usize) -> S3Result<Tags> {
    let mut tags = Tags::new();
    for (key, value) in pairs {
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
    let text = headers
        .get("x-amz-tagging")
        .and_then(|it| it.to_str().ok())
        .unwrap_or_default()
        .replace('+', " ");
    let decode = |text: &str| percent_decode(text.as_bytes()).decode_utf8_lossy().into_owned();
    let pairs = text
        .split('&')
        .filter(|pair| !pair.is_empty())
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    checked(pairs.map(|(key, value)| (decode(key), decode(value))), OF_OBJECT_MAX)
}

pub(super) fn to_set(tags: &Tags) -> Vec<Tag> {
    tags.iter()
        .map(|(key, value)| Tag {
            key: Some(key.clone()),
            value: Some(value.clone()),
        })
        .collect()
}
