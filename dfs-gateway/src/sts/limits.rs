//! Evaluates session policies. They only take away: the cluster still checks the user.

use hyper::HeaderMap;
use s3s::dto::CopySource;
use s3s::{S3Error, S3Result, s3_error};

use crate::iam::{self, Condition, Effect, Flaw, Statement};

const SNAPSHOTS: &str = ".snapshots/";
/// Parts of one key with that name. Each costs another evaluation.
const SNAPSHOT_PARTS_MAX: usize = 4;

/// An S3 request. Its names are decoded, and empty if it has none.
pub(crate) struct Call<'a> {
    /// As `s3s` names it.
    pub(crate) operation: &'a str,
    pub(crate) bucket: &'a str,
    pub(crate) key: &'a str,
    pub(crate) prefix: Option<&'a str>,
    pub(crate) delimiter: Option<&'a str>,
    pub(crate) headers: &'a HeaderMap,
}

/// What a request is about, within its bucket.
#[derive(Clone, Copy)]
enum Target<'a> {
    Bucket,
    /// The prefix and the delimiter.
    Listing(&'a str, &'a str),
    Object(&'a str),
}

impl<'a> Call<'a> {
    /// The action that IAM requires for the operation.
    fn action(&self) -> Option<(&'a str, Target<'a>)> {
        let (object, listing) = (
            Target::Object(self.key),
            Target::Listing(self.prefix.unwrap_or_default(), self.delimiter.unwrap_or_default()),
        );
        Some(match self.operation {
            "GetObject" | "HeadObject" | "GetObjectAttributes" => ("GetObject", object),
            "PutObject"
            | "PostObject"
            | "CopyObject"
            | "CreateMultipartUpload"
            | "UploadPart"
            | "UploadPartCopy"
            | "CompleteMultipartUpload" => ("PutObject", object),
            "ListParts" => ("ListMultipartUploadParts", object),
            "DeleteObject"
            | "AbortMultipartUpload"
            | "GetObjectAcl"
            | "PutObjectAcl"
            | "GetObjectTagging"
            | "PutObjectTagging"
            | "DeleteObjectTagging" => (self.operation, object),
            "ListObjects" | "ListObjectsV2" => ("ListBucket", listing),
            "ListObjectVersions" => ("ListBucketVersions", listing),
            "ListMultipartUploads" => ("ListBucketMultipartUploads", listing),
            other => (bucket_action(other)?, Target::Bucket),
        })
    }

    fn has_other_than(&self, header: &str, values: &[&str]) -> bool {
        self.headers
            .get_all(header)
            .iter()
            .any(|it| !values.iter().any(|value| it == value))
    }
}

fn bucket_action(operation: &str) -> Option<&str> {
    Some(match operation {
        "ListBuckets" => "ListAllMyBuckets",
        "HeadBucket" => "ListBucket",
        "DeleteBucketCors" => "PutBucketCors",
        "DeleteBucketTagging" => "PutBucketTagging",
        "GetBucketEncryption" => "GetEncryptionConfiguration",
        "PutBucketEncryption" | "DeleteBucketEncryption" => "PutEncryptionConfiguration",
        "GetBucketLifecycleConfiguration" => "GetLifecycleConfiguration",
        "PutBucketLifecycleConfiguration" | "DeleteBucketLifecycle" => "PutLifecycleConfiguration",
        "GetPublicAccessBlock" => "GetBucketPublicAccessBlock",
        "PutPublicAccessBlock" | "DeletePublicAccessBlock" => "PutBucketPublicAccessBlock",
        "GetObjectLockConfiguration" => "GetBucketObjectLockConfiguration",
        "CreateBucket"
        | "DeleteBucket"
        | "GetBucketLocation"
        | "GetBucketVersioning"
        | "GetBucketAcl"
        | "PutBucketAcl"
        | "GetBucketPolicy"
        | "PutBucketPolicy"
        | "DeleteBucketPolicy"
        | "GetBucketPolicyStatus"
        | "GetBucketOwnershipControls"
        | "GetBucketCors"
        | "PutBucketCors"
        | "GetBucketTagging"
        | "PutBucketTagging" => operation,
        _ => return None,
    })
}

fn is_met(condition: &Condition, target: Target<'_>) -> bool {
    let Target::Listing(prefix, delimiter) = target else {
        return condition.is_negated;
    };
    let sent = if condition.is_on_delimiter { delimiter } else { prefix };
    let fits = |value: &String| value == sent || (condition.has_wildcards && iam::matches(value, sent));
    condition.values.iter().any(fits) != condition.is_negated
}

/// The paths of which this one may be a snapshot. Any directory may be the root of a volume.
fn originals(path: &str) -> impl Iterator<Item = String> {
    path.match_indices(SNAPSHOTS).filter_map(move |(at, _)| {
        let (above, rest) = (&path[..at], &path[at + SNAPSHOTS.len()..]);
        let below = rest.split_once('/').map_or("", |(_, below)| below);
        (above.is_empty() || above.ends_with('/')).then(|| format!("{above}{below}"))
    })
}

/// Whether the pattern matches any text that continues `start`.
fn reaches_below(pattern: &str, start: &str) -> bool {
    let mut fixed = pattern.chars().take_while(|&it| it != '*').zip(start.chars());
    fixed.all(|(own, other)| own == '?' || own == other) && (pattern.contains('*') || pattern.len() > start.len())
}

fn denial(action: &str) -> S3Error {
    s3_error!(AccessDenied, "The session policy does not allow s3:{} here", action)
}

/// What temporary credentials may do. The default is all that their parent may.
#[derive(Debug, Default)]
pub(crate) struct Limits {
    /// Empty without a session policy.
    statements: Vec<Statement>,
}

impl Limits {
    pub(super) fn parse(policy: &str) -> Result<Self, Flaw> {
        let statements = iam::parse(policy)?;
        if statements.iter().any(|it| !it.principals.is_empty()) {
            return Err(Flaw::new("Principal", "has no meaning in a session policy"));
        }
        Ok(Self { statements })
    }

    fn says(&self, effect: Effect, action: &str, bucket: &str, target: Target<'_>) -> bool {
        let resource = match target {
            Target::Object(key) => format!("{bucket}/{key}"),
            Target::Bucket | Target::Listing(..) => bucket.to_owned(),
        };
        self.statements.iter().any(|statement| {
            statement.effect == effect
                && statement.actions.iter().any(|it| iam::matches_action(it, action))
                && statement.resources.iter().any(|it| iam::matches(it, &resource))
                && statement.conditions.iter().all(|it| is_met(it, target))
        })
    }

    fn check_denials(&self, action: &str, bucket: &str, target: Target<'_>) -> S3Result<()> {
        let denies = |target: Target<'_>| self.says(Effect::Deny, action, bucket, target);
        let denies_original = match target {
            Target::Bucket => false,
            Target::Listing(path, _) | Target::Object(path) if originals(path).nth(SNAPSHOT_PARTS_MAX).is_some() => {
                true
            }
            Target::Listing(prefix, delimiter) => originals(prefix).any(|it| denies(Target::Listing(&it, delimiter))),
            Target::Object(key) => originals(key).any(|it| denies(Target::Object(&it))),
        };
        if denies_original || denies(target) {
            return Err(denial(action));
        }
        Ok(())
    }

    fn require(&self, action: &str, bucket: &str, target: Target<'_>) -> S3Result<()> {
        if !self.says(Effect::Allow, action, bucket, target) {
            return Err(denial(action));
        }
        self.check_denials(action, bucket, target)
    }

    /// `DeleteObjects` passes, and needs [`Self::check_delete`] for each key.
    pub(crate) fn check(&self, call: &Call<'_>) -> S3Result<()> {
        if self.statements.is_empty() || call.operation == "DeleteObjects" {
            return Ok(());
        }
        let (action, target) = call.action().ok_or_else(|| denial(call.operation))?;
        self.require(action, call.bucket, target)?;
        if call.has_other_than("x-amz-acl", &["private", "bucket-owner-full-control"]) {
            let action = if matches!(target, Target::Object(_)) {
                "PutObjectAcl"
            } else {
                "PutBucketAcl"
            };
            self.require(action, call.bucket, target)?;
        }
        if call.has_other_than("x-amz-tagging", &[""]) {
            self.require("PutObjectTagging", call.bucket, target)?;
        }
        match call.operation {
            "CopyObject" | "UploadPartCopy" => self.check_source(call),
            "PutBucketLifecycleConfiguration" => self.check_expiry(call.bucket),
            "GetObjectAttributes" => self.check_denials(call.operation, call.bucket, target),
            _ => Ok(()),
        }
    }

    /// Lifecycle rules delete as the user, without the session policy.
    fn check_expiry(&self, bucket: &str) -> S3Result<()> {
        let root = format!("{bucket}/");
        let resources = |effect: Effect| {
            self.statements
                .iter()
                .filter(move |it| it.effect == effect)
                .filter(|it| it.actions.iter().any(|it| iam::matches_action(it, "DeleteObject")))
                .filter(|it| it.conditions.iter().all(|it| is_met(it, Target::Object(""))))
                .flat_map(|it| &it.resources)
        };
        if resources(Effect::Allow).any(|it| it.ends_with('*') && iam::matches(it, &root))
            && !resources(Effect::Deny).any(|it| reaches_below(it, &root))
        {
            return Ok(());
        }
        Err(s3_error!(
            AccessDenied,
            "Lifecycle rules need s3:DeleteObject on the whole bucket"
        ))
    }

    fn check_source(&self, call: &Call<'_>) -> S3Result<()> {
        let mut sources = call.headers.get_all("x-amz-copy-source").iter();
        let source = sources.next().and_then(|it| CopySource::parse(it.to_str().ok()?).ok());
        let (Some(CopySource::Bucket { bucket, key, .. }), None) = (source, sources.next()) else {
            return Err(s3_error!(InvalidArgument, "The source of a copy must be BUCKET/KEY"));
        };
        self.require("GetObject", &bucket, Target::Object(&key))?;
        // Whether the source has tags is not known yet, so only a Deny prevents copying them.
        if call.operation == "CopyObject"
            && call
                .headers
                .get("x-amz-tagging-directive")
                .is_none_or(|it| it != "REPLACE")
        {
            self.check_denials("GetObjectTagging", &bucket, Target::Object(&key))?;
            self.check_denials("PutObjectTagging", call.bucket, Target::Object(call.key))?;
        }
        Ok(())
    }

    pub(crate) fn check_delete(&self, bucket: &str, key: &str) -> S3Result<()> {
        if self.statements.is_empty() {
            return Ok(());
        }
        self.require("DeleteObject", bucket, Target::Object(key))
    }
}

#[cfg(test)]
mod tests {
    use hyper::header::HeaderValue;

    use super::*;

    const POLICY: &str = r#"{"Statement": [
        {"Effect": "Allow", "Action": "s3:???Object", "Resource": "arn:aws:s3:::bkt/*"},
        {"Effect": "Deny", "Action": "*", "Resource": "arn:aws:s3:::bkt/a/secret*"},
        {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"StringLike": {"s3:prefix": "a/*"}}}
    ]}"#;

    #[test]
    fn a_call_needs_all_its_actions() {
        let limits = Limits::parse(POLICY).unwrap();
        for (operation, key, header, is_allowed) in [
            ("HeadObject", ".snapshots/s/a/k", None, true),
            ("GetObject", "a/secret", None, false),
            ("GetObject", ".snapshots/s/a/secret", None, false),
            ("GetObject", "a/.snapshots/s/secret", None, false),
            ("ListObjectsV2", "a/", None, true),
            ("ListMultipartUploads", "", None, false),
            ("DeleteObject", "a/k", None, false),
            ("RenameObject", "a/k", None, false),
            ("PutObject", "k", Some(("x-amz-acl", "private")), true),
            ("PutObject", "k", Some(("x-amz-acl", "public-read")), false),
            ("CreateMultipartUpload", "k", Some(("x-amz-tagging", "a=b")), false),
            ("CopyObject", "k", Some(("x-amz-copy-source", "bkt/a/k")), true),
            (
                "UploadPartCopy",
                "k",
                Some(("x-amz-copy-source", "/bkt/a%2Fsecret")),
                false,
            ),
        ] {
            let mut headers = HeaderMap::new();
            if let Some((name, value)) = header {
                headers.insert(name, HeaderValue::from_static(value));
            }
            let call = Call {
                operation,
                bucket: "bkt",
                key,
                prefix: Some(key),
                delimiter: None,
                headers: &headers,
            };
            assert_eq!(limits.check(&call).is_ok(), is_allowed, "{operation} {key} {header:?}");
            assert!(Limits::default().check(&call).is_ok());
        }
        assert!(limits.check_delete("bkt", "a/k").is_err());
    }

    #[test]
    fn lifecycle_rules_need_the_right_to_delete_everything() {
        for (allowed, denied, is_allowed) in [
            ("b/*", "bb/*", true),
            ("b/a*", "c", false),
            ("b/?", "c", false),
            ("*", "b/k", false),
            ("*", "*.db", false),
        ] {
            let policy = serde_json::json!({"Statement": [
                {"Effect": "Allow", "Action": "*", "Resource": format!("arn:aws:s3:::{allowed}")},
                {"Effect": "Deny", "Action": "*", "Resource": format!("arn:aws:s3:::{denied}")}
            ]});
            let limits = Limits::parse(&policy.to_string()).unwrap();
            assert_eq!(limits.check_expiry("b").is_ok(), is_allowed, "{policy}");
        }
    }

    #[test]
    fn delimiters_count_and_other_services_allow_nothing() {
        let limits = Limits::parse(&POLICY.replace("s3:prefix", "s3:delimiter")).unwrap();
        assert!(limits.require("ListBucket", "b", Target::Listing("", "a/")).is_ok());
        assert!(limits.require("ListBucket", "b", Target::Listing("a/", "")).is_err());
        let other = r#"{"Statement": {"Effect": "Allow", "Action": "kms:*", "Resource": "*"}}"#;
        assert!(Limits::parse(other).unwrap().check_delete("b", "k").is_err());
    }
}
