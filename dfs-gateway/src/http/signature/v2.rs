//! Signature Version 2 in a query or a form, which boto3 makes by default.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use s3s::{S3Result, s3_error};

use crate::http::head::{Head, is_among, unicode};

/// The parameters that the signature covers, besides those that stand for headers.
const SIGNED: &str = "accelerate acl analytics cors defaultObjectAcl delete inventory lifecycle location logging \
    metrics notification object-lock partNumber policy replication requestPayment restore select \
    response-cache-control response-content-disposition response-content-encoding response-content-language \
    response-content-type response-expires \
    select-type storageClass tagging torrent uploadId uploads versionId versioning versions website";

/// Compares in constant time.
pub(crate) fn is_signed(secret: &str, text: &str, signature: &str) -> bool {
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret.as_bytes());
    STANDARD
        .decode(signature)
        .is_ok_and(|tag| hmac::verify(&key, text.as_bytes(), &tag).is_ok())
}

/// Refuses an operation that anybody could select by adding a parameter to another URL.
pub(crate) fn check_selector(selector: &str) -> S3Result<()> {
    // Both versions of a listing show the same, and attributes need a header, which is signed.
    if matches!(selector, "" | "list-type" | "attributes") || is_among(selector, SIGNED) {
        return Ok(());
    }
    Err(s3_error!(
        AccessDenied,
        "Signature Version 2 does not cover ?{selector}; use Version 4"
    ))
}

/// The key of a URL that is complete and has not expired.
pub(super) fn access_key(head: &Head, now: SystemTime) -> S3Result<&str> {
    let expires = head.parameter("Expires").and_then(|it| it.parse::<u64>().ok());
    let (Some(key), Some(expires), Some(_)) = (head.parameter("AWSAccessKeyId"), expires, head.parameter("Signature"))
    else {
        return Err(s3_error!(
            AccessDenied,
            "The URL needs AWSAccessKeyId, Expires and Signature"
        ));
    };
    if now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default() > Duration::from_secs(expires) {
        return Err(s3_error!(AccessDenied, "Request has expired"));
    }
    Ok(key)
}

/// The lines before the resource. Of several values, it takes the one that `Head::normalize` keeps.
fn canonical_head(head: &Head) -> String {
    let sent = head
        .headers
        .keys()
        .map(|name| (name.to_string(), unicode(&head.joined(name.as_str()))));
    let mut headers: BTreeMap<_, _> = sent.collect();
    for (name, value) in &head.query {
        headers
            .entry(name.to_ascii_lowercase())
            .or_insert_with(|| value.trim_ascii().to_owned());
    }
    let mut lines = vec![head.method.to_string()];
    lines.extend(["content-md5", "content-type"].map(|name| headers.remove(name).unwrap_or_default()));
    lines.extend(head.parameter("Expires").map(str::to_owned));
    let custom = headers.iter().filter(|it| it.0.starts_with("x-amz-"));
    // A line break in a value could pose as the next header, and so remove that from the request.
    lines.extend(custom.map(|(name, value)| format!("{name}:{value}").replace('\n', " ")));
    lines.join("\n")
}

/// Values are signed decoded, so one could swallow the next parameter and keep the signature.
fn is_ambiguous(name: &str, value: &str) -> bool {
    let mut inner = value.split('&').skip(1).filter_map(|it| it.split('=').next());
    (name.starts_with("response-") && name.contains(['=', '&']))
        || (is_among(name, SIGNED) && inner.any(|it| it > name && is_among(it, SIGNED)))
}

pub(super) fn verify(head: &Head, secret: &str) -> S3Result<()> {
    if head.query.iter().any(|(name, value)| is_ambiguous(name, value)) {
        return Err(s3_error!(
            AccessDenied,
            "The query is ambiguous in Signature Version 2; use Version 4"
        ));
    }
    let mut query = String::new();
    for (name, value) in head.query.iter().filter(|it| is_among(it.0, SIGNED)) {
        query.extend([if query.is_empty() { "?" } else { "&" }, name.as_str()]);
        if !value.is_empty() || name.starts_with("response-") {
            query.extend(["=", value.as_str()]);
        }
    }
    let mut paths = vec![head.uri.path().to_owned()];
    if head.is_virtual_host {
        paths[0] = format!("/{}{}", head.bucket, head.uri.path());
    } else if head.key.is_empty() && !head.bucket.is_empty() {
        // botocore signs a slash that it does not send.
        paths.push(format!("/{}/", head.bucket));
    }
    let (start, signature) = (
        canonical_head(head),
        head.parameter("Signature").unwrap_or_default().replace(' ', "+"),
    );
    if paths
        .iter()
        .any(|path| is_signed(secret, &format!("{start}\n{path}{query}"), &signature))
    {
        return Ok(());
    }
    Err(s3_error!(
        SignatureDoesNotMatch,
        "The signature does not match; Version 2 also covers Content-Type"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::head::tests::head;

    #[test]
    fn urls_of_botocore_hold_only_unchanged() {
        for url in [
            "PUT /pics/a%20b%2B%C3%BC?Signature=xSSQxHHdfbjKWSfPqgpX9FUHtds%3D&content-type=a/b&x-amz-meta-a=x%20%20y",
            "GET /pics?list-type=2&prefix=a&Signature=%2FF%2BZNomqjrFYpMysE7KJ8SaeV%2FY%3D",
            "POST /pics/k?uploads&Signature=H%2FsE034iLd205JxxSqye7BQHpQc%3D",
            "PUT /k?uploadId=u&partNumber=1&Signature=rM%2FoBYaMAl0AhZtuE9fsKZqcOzQ%3D\nhost: pics.s3.amazonaws.com",
        ] {
            let with = |more: &str| head(&url.replace('?', &format!("?AWSAccessKeyId=K&Expires=1798898677&{more}")));
            verify(&with(""), "secret").unwrap();
            for more in ["%61cl&", "X-Amz-Acl=public-read&", "Content-Type=c&"] {
                assert!(verify(&with(more), "secret").is_err(), "{url} {more}");
            }
            assert!(access_key(&with(""), SystemTime::UNIX_EPOCH + Duration::from_secs(1_798_898_678)).is_err());
        }
        assert!(check_selector("publicAccessBlock").is_err());
    }

    #[test]
    fn a_parameter_cannot_swallow_another() {
        assert!(is_ambiguous("response-content-disposition=a; filename", "b"));
        assert!(is_ambiguous("response-cache-control", "a&response-content-type=b"));
        assert!(is_ambiguous("partNumber", "1&response-expires=0"));
        assert!(!is_ambiguous("response-content-disposition", "a; filename=R&D"));
    }
}
