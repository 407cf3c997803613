//! Validates, stores and evaluates lifecycle rules. Times are seconds since 1970.
//!
//! Unknown fields make the stored rules unreadable: ignoring a condition would delete too much.

use std::collections::BTreeSet;

use dfs_common::UserId;
use md5::{Digest, Md5};
use s3s::dto::{self, TimestampFormat};
use s3s::{S3Result, s3_error};
use serde::{Deserialize, Serialize};

use crate::s3::echo;
use crate::s3::tags::{self, Tags};

const DAY_SECONDS: i64 = 86_400;
const RULES_MAX: usize = 1_000;
const ID_MAX_CHARACTERS: usize = 255;
/// This leaves room for the other attributes of the bucket.
const STORED_MAX_BYTES: usize = 48 << 10;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Configuration {
    pub(super) user: UserId,
    pub(super) rules: Vec<Rule>,
}

/// The element that held the conditions. Tools compare what they read with what they have set.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Form {
    Prefix,
    #[default]
    Filter,
    And,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Rule {
    id: String,
    enabled: bool,
    form: Form,
    #[serde(skip_serializing_if = "Option::is_none")]
    prefix: Option<String>,
    #[serde(skip_serializing_if = "Tags::is_empty")]
    tags: Tags,
    #[serde(skip_serializing_if = "Option::is_none")]
    larger_than: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    smaller_than: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    days: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    date: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    upload_days: Option<i32>,
    // The rest matches nothing, since buckets have no versions.
    #[serde(skip_serializing_if = "Option::is_none")]
    delete_markers: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    noncurrent_days: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    noncurrent_kept: Option<i32>,
}

fn midnight(date: &dto::Timestamp) -> S3Result<i64> {
    let mut text = Vec::new();
    date.format(TimestampFormat::EpochSeconds, &mut text)
        .ok()
        .and_then(|()| String::from_utf8_lossy(&text).parse::<i64>().ok())
        .filter(|seconds| seconds % DAY_SECONDS == 0)
        .ok_or_else(|| s3_error!(InvalidArgument, "A date must be at midnight UTC"))
}

/// S3 rounds up to the next midnight UTC.
fn days_after(time: i64, days: i32) -> i64 {
    (time.div_euclid(DAY_SECONDS) + i64::from(days) + 1).saturating_mul(DAY_SECONDS)
}

fn conditions(
    prefix: Option<String>,
    filter: Option<dto::LifecycleRuleFilter>,
) -> S3Result<(Form, dto::LifecycleRuleAndOperator)> {
    let form = match (&prefix, &filter) {
        (_, None) => Form::Prefix,
        (Some(_), Some(it)) if *it == dto::LifecycleRuleFilter::default() => Form::Prefix,
        (None, Some(_)) => Form::Filter,
        _ => {
            return Err(s3_error!(MalformedXML, "A Filter beside a Prefix must be empty"));
        }
    };
    let filter = filter.unwrap_or_default();
    let direct = dto::LifecycleRuleAndOperator {
        object_size_greater_than: filter.object_size_greater_than,
        object_size_less_than: filter.object_size_less_than,
        prefix: prefix.or(filter.prefix),
        tags: filter.tag.map(|tag| vec![tag]),
    };
    match filter.and {
        None => Ok((form, direct)),
        Some(and) if direct == dto::LifecycleRuleAndOperator::default() => Ok((Form::And, and)),
        Some(_) => Err(s3_error!(MalformedXML, "A Filter with And may have nothing else")),
    }
}

impl Rule {
    fn parse(wanted: dto::LifecycleRule) -> S3Result<Self> {
        let transitions = wanted.transitions.unwrap_or_default();
        for date in transitions.iter().filter_map(|it| it.date.as_ref()) {
            midnight(date)?;
        }
        if !transitions.is_empty() || wanted.noncurrent_version_transitions.is_some_and(|it| !it.is_empty()) {
            return Err(s3_error!(
                NotImplemented,
                "There is one storage class, and so no transition"
            ));
        }
        let enabled = match wanted.status.as_str() {
            "Enabled" => true,
            "Disabled" => false,
            _ => return Err(s3_error!(MalformedXML, "The Status must be Enabled or Disabled")),
        };
        let (form, filter) = conditions(wanted.prefix, wanted.filter)?;
        let (expiration, noncurrent) = (
            wanted.expiration.unwrap_or_default(),
            wanted.noncurrent_version_expiration,
        );
        let abort = wanted.abort_incomplete_multipart_upload;
        let rule = Self {
            id: wanted.id.unwrap_or_default(),
            enabled,
            form,
            prefix: filter.prefix,
            tags: tags::of_set(filter.tags.unwrap_or_default(), tags::OF_OBJECT_MAX)?,
            larger_than: filter.object_size_greater_than,
            smaller_than: filter.object_size_less_than,
            days: expiration.days,
            date: expiration.date.as_ref().map(midnight).transpose()?,
            upload_days: abort.map(|it| it.days_after_initiation.unwrap_or(0)),
            delete_markers: expiration.expired_object_delete_marker,
            noncurrent_days: noncurrent.as_ref().map(|it| it.noncurrent_days.unwrap_or(0)),
            noncurrent_kept: noncurrent.and_then(|it| it.newer_noncurrent_versions),
        };
        rule.check()?;
        Ok(rule)
    }

    fn check(&self) -> S3Result<()> {
        let periods = [self.days, self.upload_days, self.noncurrent_days];
        let (removes_markers, least) = (self.delete_markers == Some(true), self.larger_than.unwrap_or(0));
        let needs_object = !self.tags.is_empty() || self.larger_than.or(self.smaller_than).is_some();
        Err(if self.id.chars().count() > ID_MAX_CHARACTERS {
            s3_error!(InvalidArgument, "An ID may have {ID_MAX_CHARACTERS} characters")
        } else if periods.into_iter().flatten().any(|days| days < 1) {
            s3_error!(InvalidArgument, "A number of days must be positive")
        } else if least < 0 || self.smaller_than.is_some_and(|most| most <= least) {
            s3_error!(
                InvalidArgument,
                "No size may be negative, and the upper bound must be above the lower"
            )
        } else if self.days.and(self.date).is_some() || (removes_markers && self.expires_objects()) {
            s3_error!(
                MalformedXML,
                "An Expiration has one of Days, Date and ExpiredObjectDeleteMarker"
            )
        } else if self.form == Form::Prefix && self.prefix.is_none() && self.expires_objects() {
            s3_error!(
                MalformedXML,
                "An Expiration needs a Filter, which may be empty, or a Prefix"
            )
        } else if periods.iter().all(Option::is_none) && self.date.is_none() && self.delete_markers.is_none() {
            s3_error!(InvalidRequest, "A rule needs an action")
        } else if needs_object && (removes_markers || self.upload_days.is_some()) {
            s3_error!(
                InvalidRequest,
                "Uploads and delete markers cannot be filtered by tags or size"
            )
        } else {
            return Ok(());
        })
    }

    pub(super) fn render(self) -> dto::LifecycleRule {
        let (mut tags, prefix) = (tags::to_set(&self.tags), self.prefix.as_deref().map(echo::text));
        let filter = match self.form {
            Form::Prefix => None,
            Form::Filter => Some(dto::LifecycleRuleFilter {
                and: None,
                object_size_greater_than: self.larger_than,
                object_size_less_than: self.smaller_than,
                prefix: prefix.clone(),
                tag: tags.pop(),
            }),
            Form::And => Some(dto::LifecycleRuleFilter {
                and: Some(dto::LifecycleRuleAndOperator {
                    object_size_greater_than: self.larger_than,
                    object_size_less_than: self.smaller_than,
                    prefix: prefix.clone(),
                    tags: (!tags.is_empty()).then_some(tags),
                }),
                ..dto::LifecycleRuleFilter::default()
            }),
        };
        let date = |seconds: i64| dto::Timestamp::parse(TimestampFormat::EpochSeconds, &seconds.to_string()).ok();
        let expiration = dto::LifecycleExpiration {
            date: self.date.and_then(date),
            days: self.days,
            expired_object_delete_marker: self.delete_markers,
        };
        dto::LifecycleRule {
            abort_incomplete_multipart_upload: self.upload_days.map(|days| dto::AbortIncompleteMultipartUpload {
                days_after_initiation: Some(days),
            }),
            expiration: (expiration != dto::LifecycleExpiration::default()).then_some(expiration),
            filter,
            id: Some(echo::text(&self.id)),
            noncurrent_version_expiration: self.noncurrent_days.map(|days| dto::NoncurrentVersionExpiration {
                newer_noncurrent_versions: self.noncurrent_kept,
                noncurrent_days: Some(days),
            }),
            noncurrent_version_transitions: None,
            prefix: prefix.filter(|_| self.form == Form::Prefix),
            status: if self.enabled { "Enabled" } else { "Disabled" }.to_owned().into(),
            transitions: None,
        }
    }

    fn prefix(&self) -> &str {
        self.prefix.as_deref().unwrap_or_default()
    }

    const fn expires_objects(&self) -> bool {
        self.days.is_some() || self.date.is_some()
    }
}

impl Configuration {
    pub(super) fn new(user: UserId, wanted: Vec<dto::LifecycleRule>) -> S3Result<Self> {
        if !(1..=RULES_MAX).contains(&wanted.len()) {
            return Err(s3_error!(MalformedXML, "There must be 1 to {RULES_MAX} rules"));
        }
        let mut rules = wanted.into_iter().map(Rule::parse).collect::<S3Result<Vec<_>>>()?;
        let mut ids = BTreeSet::new();
        for (index, rule) in rules.iter_mut().enumerate() {
            if rule.id.is_empty() {
                let content = serde_json::to_vec(&(index, &*rule)).unwrap_or_default();
                rule.id = hex::encode(Md5::digest(content));
            }
            if !ids.insert(rule.id.clone()) {
                return Err(s3_error!(InvalidArgument, "Two rules have the same ID"));
            }
        }
        Ok(Self { user, rules })
    }

    /// The first line is the user's name, which the metadata group compares with the writer's.
    pub(super) fn encode(&self, user_name: &str) -> S3Result<Vec<u8>> {
        let mut bytes = format!("{user_name}\n").into_bytes();
        if serde_json::to_writer(&mut bytes, self).is_err() || bytes.len() > STORED_MAX_BYTES {
            return Err(s3_error!(
                InvalidRequest,
                "The rules of a bucket may take {STORED_MAX_BYTES} bytes"
            ));
        }
        Ok(bytes)
    }

    /// Also returns the user's name. The rules are checked again, since a mount can write them.
    pub(super) fn decode(bytes: &[u8]) -> S3Result<(&str, Self)> {
        let parts = str::from_utf8(bytes).ok().and_then(|text| text.split_once('\n'));
        parts
            .and_then(|(name, json)| Some((name, serde_json::from_str::<Self>(json).ok()?)))
            .filter(|(_, it)| it.rules.iter().all(|rule| rule.check().is_ok()))
            .ok_or_else(|| s3_error!(InvalidBucketState, "The lifecycle rules are unreadable; set them again"))
    }

    fn enabled(&self) -> impl Iterator<Item = &Rule> {
        self.rules.iter().filter(|rule| rule.enabled)
    }

    /// The prefixes under which objects can expire. None of them contains another.
    pub(super) fn prefixes(&self) -> Vec<&str> {
        let mut all: Vec<_> = self
            .enabled()
            .filter(|rule| rule.expires_objects())
            .map(Rule::prefix)
            .collect();
        all.sort_unstable();
        all.dedup_by(|later, earlier| later.starts_with(*earlier));
        all
    }

    pub(super) fn aborts_uploads(&self) -> bool {
        self.enabled().any(|rule| rule.upload_days.is_some())
    }

    pub(super) fn object_expiry(&self, key: &str, size: u64, tags: &Tags, modified: i64) -> Option<i64> {
        let size = i64::try_from(size).unwrap_or(i64::MAX);
        self.enabled()
            .filter(|rule| key.starts_with(rule.prefix()))
            .filter(|rule| rule.larger_than.is_none_or(|it| size > it) && rule.smaller_than.is_none_or(|it| size < it))
            .filter(|rule| rule.tags.iter().all(|(name, value)| tags.get(name) == Some(value)))
            .filter_map(|rule| rule.days.map(|days| days_after(modified, days)).or(rule.date))
            .min()
    }

    pub(super) fn upload_expiry(&self, key: &str, begun: i64) -> Option<i64> {
        let matching = self.enabled().filter(|rule| key.starts_with(rule.prefix()));
        Some(days_after(begun, matching.filter_map(|rule| rule.upload_days).min()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = concat!(
        "alice\n",
        r#"{"user":1001,"rules":["#,
        r#"{"id":"a","enabled":true,"form":"prefix","prefix":"log/","days":3,"upload_days":1},"#,
        r#"{"id":"b","enabled":true,"form":"and","prefix":"log/x","tags":{"k":"v"},"#,
        r#""larger_than":1,"smaller_than":3,"date":86400},"#,
        r#"{"id":"c","enabled":false,"form":"filter","days":1},"#,
        r#"{"id":"d","enabled":true,"form":"filter","delete_markers":true,"noncurrent_days":1,"noncurrent_kept":2}]}"#,
    );

    fn set_again(text: &str) -> S3Result<Vec<u8>> {
        let stored: Configuration = serde_json::from_str(text.split_once('\n').unwrap().1).unwrap();
        Configuration::new(stored.user, stored.rules.into_iter().map(Rule::render).collect())?.encode("alice")
    }

    #[test]
    fn the_stored_format_survives_a_get_and_a_put() {
        assert_eq!(set_again(STORED).unwrap(), STORED.as_bytes());
        assert!(Configuration::decode(STORED.replace("larger_than", "unknown").as_bytes()).is_err());
    }

    #[test]
    fn invalid_rules_get_the_codes_of_s3() {
        for (from, to, code) in [
            (r#""days":3"#, r#""days":0"#, "InvalidArgument"),
            (r#""b""#, r#""a""#, "InvalidArgument"),
            ("86400", "86401", "InvalidArgument"),
            ("86400", r#"0,"days":1"#, "MalformedXML"),
            ("86400", r#"0,"upload_days":1"#, "InvalidRequest"),
            ("86400", "null", "InvalidRequest"),
            (r#""log/""#, "null", "MalformedXML"),
            ("log/x", "x".repeat(STORED_MAX_BYTES).as_str(), "InvalidRequest"),
        ] {
            let error = set_again(&STORED.replace(from, to)).unwrap_err();
            assert_eq!(error.code().as_str(), code, "{to}");
        }
    }

    #[test]
    fn the_earliest_matching_rule_decides_and_days_round_up() {
        let (_, rules) = Configuration::decode(STORED.as_bytes()).unwrap();
        let tags = Tags::from([("k".to_owned(), "v".to_owned())]);
        let (early, late) = (Some(DAY_SECONDS), Some(4 * DAY_SECONDS));
        assert_eq!(
            [1, 2, 3].map(|size| rules.object_expiry("log/x", size, &tags, 1)),
            [late, early, late]
        );
        assert_eq!(rules.object_expiry("log/x", 2, &Tags::new(), DAY_SECONDS - 1), late);
        assert_eq!(rules.object_expiry("other", 2, &tags, 1), None);
        assert_eq!(
            ["log/x", "other"].map(|key| rules.upload_expiry(key, -1)),
            [early, None]
        );
        assert_eq!(rules.prefixes(), ["log/"]);
    }

    #[test]
    fn an_empty_or_missing_filter_widens_no_expiration() {
        let (form, all) = conditions(Some("a".to_owned()), Some(dto::LifecycleRuleFilter::default())).unwrap();
        assert!(form == Form::Prefix && all.prefix.as_deref() == Some("a"));
        let bare = STORED.replace(r#""prefix":"log/","days":3,"#, "");
        assert_eq!(set_again(&bare).unwrap(), bare.as_bytes());
    }
}
