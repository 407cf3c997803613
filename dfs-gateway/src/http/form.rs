//! Turns an upload from an HTML form into a PUT, if the form meets its signed policy.

use std::ops::RangeInclusive;
use std::time::SystemTime;

use hyper::header::{CONTENT_TYPE, ETAG, HeaderName, HeaderValue, LOCATION};
use hyper::{HeaderMap, Method, Response, StatusCode};
use percent_encoding::{CONTROLS, utf8_percent_encode};
use quick_xml::escape::partial_escape;
use s3s::dto::{Tagging, Timestamp};
use s3s::post_policy::{PostPolicy, PostPolicyCondition};
use s3s::xml::{Deserialize, Deserializer};
use s3s::{Body, S3Result, s3_error};

use super::head::{Head, PATH_ESCAPES, QUERY_ESCAPES, is_among, is_header};
use super::signature::{v2, v4};
use super::xml;
use crate::body::{Fields, Form, UnknownLength};
use crate::edge::Edge;
use crate::sts::{self, Signer};

/// The fields that need no condition. A checksum can only make an upload fail.
const EXEMPT: &str = "awsaccesskeyid policy signature x-amz-signature x-ignore-* x-amz-checksum-*";
const FILENAME: &str = "${filename}";
/// Bounds what replacing the variable adds to a form.
const FILENAME_MAX_BYTES: usize = 1_024;
/// All names and values, with the variable replaced.
const EXPANDED_MAX_BYTES: usize = 32 << 10;

pub(super) fn is_form(headers: &HeaderMap) -> bool {
    headers
        .get(CONTENT_TYPE)
        .is_some_and(|it| it.as_bytes().to_ascii_lowercase().starts_with(b"multipart/form-data"))
}

fn optional<'a>(fields: &'a Fields, name: &str) -> Option<&'a str> {
    fields.get(name).map(String::as_str).filter(|it| !it.is_empty())
}

fn required<'a>(fields: &'a Fields, name: &str) -> S3Result<&'a str> {
    optional(fields, name).ok_or_else(|| s3_error!(InvalidArgument, "The form needs the field {name} before its file"))
}

/// The age of the signature does not matter, because the policy has an expiration.
async fn authenticate(edge: &Edge, fields: &Fields, region: &str) -> S3Result<Signer> {
    if !fields.keys().any(|it| is_among(it, "policy signature x-amz-signature")) {
        return Err(s3_error!(AccessDenied, "A form needs a signed policy"));
    }
    let (policy, token) = (required(fields, "policy")?, optional(fields, "x-amz-security-token"));
    let signer = if fields.contains_key("awsaccesskeyid") {
        let signature = required(fields, "signature")?;
        let signer = sts::signer(edge, required(fields, "awsaccesskeyid")?, token).await?;
        v2::is_signed(&signer.secret, policy, signature).then_some(signer)
    } else {
        let (signature, algorithm) = (
            required(fields, "x-amz-signature")?,
            required(fields, "x-amz-algorithm")?,
        );
        let credential = v4::Credential::parse(
            algorithm,
            required(fields, "x-amz-credential")?,
            v4::Service::S3 { region },
        )?;
        credential.time(required(fields, "x-amz-date")?)?;
        let signer = sts::signer(edge, credential.access_key, token).await?;
        v4::is_signed(&credential.key(&signer.secret), policy, signature).then_some(signer)
    };
    signer.ok_or_else(|| s3_error!(SignatureDoesNotMatch, "The signature does not match the policy"))
}

fn expand(fields: &mut Fields, filename: &str) -> S3Result<()> {
    let mut total = 0;
    for (name, value) in fields {
        let count = value.matches(FILENAME).count();
        total += name.len() + value.len() - count * FILENAME.len() + count * filename.len();
        if total > EXPANDED_MAX_BYTES {
            return Err(s3_error!(
                MaxPostPreDataLengthExceededError,
                "The fields of a form may have {EXPANDED_MAX_BYTES} bytes"
            ));
        }
        *value = value.replace(FILENAME, filename);
    }
    Ok(())
}

/// Returns the lengths that the file may have.
fn check(policy: &PostPolicy, fields: &Fields, filename: &str, now: SystemTime) -> S3Result<RangeInclusive<u64>> {
    let denied = |why: &str| s3_error!(AccessDenied, "Invalid according to Policy: {why}");
    if policy.expiration <= Timestamp::from(now) {
        return Err(denied("Policy expired."));
    }
    let (mut least, mut most, mut covered) = (0_u64, u64::MAX, Vec::new());
    for condition in &policy.conditions {
        let (field, is_met) = match condition {
            PostPolicyCondition::Eq { field, value } => (
                field,
                value.replace(FILENAME, filename) == optional(fields, field).unwrap_or_default(),
            ),
            PostPolicyCondition::StartsWith { field, prefix } => {
                let (value, prefix) = (optional(fields, field).unwrap_or_default(), prefix.as_str());
                // Browsers go by the last of several types.
                let has_other = field == "content-type" && value.split(',').any(|it| !it.trim().starts_with(prefix));
                (field, value.starts_with(prefix) && !has_other)
            }
            PostPolicyCondition::ContentLengthRange { min, max } => {
                (least, most) = (least.max(*min), most.min(*max));
                continue;
            }
        };
        if !is_met {
            return Err(denied(&format!("Policy Condition failed: {field}")));
        }
        covered.push(field);
    }
    match fields
        .keys()
        .find(|name| !covered.contains(name) && !is_among(name, EXEMPT))
    {
        Some(name) => Err(denied(&format!("Extra input fields: {name}"))),
        None => Ok(least..=most),
    }
}

/// A form has its tags in XML.
fn tagging_header(document: &str) -> S3Result<String> {
    let plain = xml::normalize(document.as_bytes())?;
    let tagging = Tagging::deserialize(&mut Deserializer::new(&plain)).map_err(|_| s3_error!(MalformedXML))?;
    let pairs = tagging
        .tag_set
        .into_iter()
        .map(|it| (it.key.unwrap_or_default(), it.value.unwrap_or_default()));
    Ok(form_urlencoded::Serializer::new(String::new())
        .extend_pairs(pairs)
        .finish())
}

fn rewrite(head: &mut Head, fields: &Fields) -> S3Result<()> {
    let mut names = head
        .headers
        .keys()
        .map(HeaderName::as_str)
        .filter(|it| it.starts_with("x-amz-"));
    if let Some(name) = names.find(|it| !is_among(it, "x-amz-cf-id x-amz-content-sha256 x-amz-date x-amz-user-agent")) {
        return Err(s3_error!(
            AccessDenied,
            "The header {name} is not signed; make it a field"
        ));
    }
    // Conditions only restrict the PUT. The other headers describe the form, and not its file.
    let conditions = head.headers.iter().filter(|it| it.0.as_str().starts_with("if-"));
    head.headers = conditions.map(|(name, value)| (name.clone(), value.clone())).collect();
    head.method = Method::PUT;
    head.extensions.insert(UnknownLength);
    for (name, value) in fields {
        match name.as_str() {
            "acl" => head.add_header("x-amz-acl", value)?,
            "tagging" if !value.is_empty() => head.add_header("x-amz-tagging", &tagging_header(value)?)?,
            "x-amz-copy-source" => return Err(s3_error!(InvalidArgument, "A form cannot copy an object")),
            _ if is_header(name) || name.starts_with("if-") => head.add_header(name, value)?,
            _ => {}
        }
    }
    Ok(())
}

/// The answer that a form has asked for.
pub(super) struct Receipt {
    bucket: String,
    key: String,
    location: String,
    status: StatusCode,
    redirect: Option<String>,
}

impl Receipt {
    fn new(head: &Head, fields: &Fields, protocol: &str) -> Self {
        let (host, path) = (
            head.header("host").unwrap_or_default(),
            head.uri.path().trim_end_matches('/'),
        );
        let redirect = optional(fields, "success_action_redirect").or_else(|| optional(fields, "redirect"));
        Self {
            bucket: head.bucket.clone(),
            key: head.key.clone(),
            location: format!(
                "{protocol}://{host}{path}/{}",
                utf8_percent_encode(&head.key, PATH_ESCAPES)
            ),
            // S3 ignores other statuses, and redirects that are not URLs.
            status: match optional(fields, "success_action_status") {
                Some("200") => StatusCode::OK,
                Some("201") => StatusCode::CREATED,
                _ => StatusCode::NO_CONTENT,
            },
            redirect: redirect
                .filter(|it| is_among(it, "http://* https://*"))
                .map(|it| utf8_percent_encode(it, CONTROLS).to_string()),
        }
    }

    /// Changes the answer of a successful PUT.
    pub(super) fn apply(mut self, response: &mut Response<Body>) {
        let etag = response
            .headers()
            .get(ETAG)
            .and_then(|it| it.to_str().ok())
            .unwrap_or_default()
            .to_owned();
        let bucket = &self.bucket;
        if let Some(url) = &self.redirect {
            let (url, fragment) = url.split_at(url.find('#').unwrap_or(url.len()));
            let separator = if url.contains('?') { '&' } else { '?' };
            let [key, etag] = [&self.key, &etag].map(|it| utf8_percent_encode(it, QUERY_ESCAPES));
            self.location = format!("{url}{separator}bucket={bucket}&key={key}&etag={etag}{fragment}");
            self.status = StatusCode::SEE_OTHER;
        } else if self.status == StatusCode::CREATED {
            let [location, key] = [self.location.as_str(), self.key.as_str()].map(partial_escape);
            *response.body_mut() = Body::from(format!(
                "<?xml version=\"1.0\" encoding=\"UTF-8\"?><PostResponse><Location>{location}</Location>\
                 <Bucket>{bucket}</Bucket><Key>{key}</Key><ETag>{etag}</ETag></PostResponse>"
            ));
            response
                .headers_mut()
                .insert(CONTENT_TYPE, HeaderValue::from_static("application/xml"));
        }
        *response.status_mut() = self.status;
        if let Ok(location) = HeaderValue::try_from(self.location) {
            response.headers_mut().insert(LOCATION, location);
        }
    }
}

/// Reads a form up to its file, which it returns, and makes `head` that of the PUT.
pub(super) async fn open(
    edge: &Edge,
    head: &mut Head,
    body: Body,
    region: &str,
    protocol: &str,
) -> S3Result<(Signer, Body, Receipt)> {
    let mut form = Form::read(head.header("content-type").unwrap_or_default(), body).await?;
    let mut fields = std::mem::take(&mut form.fields);
    let signer = authenticate(edge, &fields, region).await?;
    let encoded: String = required(&fields, "policy")?.split_ascii_whitespace().collect();
    let policy = PostPolicy::from_base64(&encoded)
        .map_err(|error| s3_error!(InvalidPolicyDocument, "Invalid Policy: {error}"))?;
    if form.filename.len() > FILENAME_MAX_BYTES {
        return Err(s3_error!(
            KeyTooLongError,
            "A file's name may have {FILENAME_MAX_BYTES} bytes"
        ));
    }
    expand(&mut fields, &form.filename)?;
    if fields
        .insert("bucket".to_owned(), head.bucket.clone())
        .is_some_and(|it| it != head.bucket)
    {
        return Err(s3_error!(AccessDenied, "The form is for another bucket"));
    }
    required(&fields, "key")?.clone_into(&mut head.key);
    let lengths = check(&policy, &fields, &form.filename, SystemTime::now())?;
    let receipt = Receipt::new(head, &fields, protocol);
    rewrite(head, &fields)?;
    Ok((signer, form.into_file(lengths), receipt))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_condition_holds_and_every_field_has_one() {
        let text = r#"{"expiration": "2001-01-01T00:00:00Z", "conditions": [{"key": "a"},
            ["starts-with", "$Content-Type", "image/"],
            ["content-length-range", 1, 9], ["content-length-range", 0, 5]]}"#;
        let policy = PostPolicy::from_json(text).unwrap();
        let with = |name: &str, value: &str, now| {
            let pairs = [("key", "a"), ("content-type", "image/png"), (name, value)];
            let fields = Fields::from(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())));
            check(&policy, &fields, "", now).ok()
        };
        assert_eq!(with("x-ignore-a", "b", SystemTime::UNIX_EPOCH), Some(1..=5));
        assert_eq!(with("x-ignore-a", "b", SystemTime::now()), None);
        for (name, value) in [
            ("key", "ab"),
            ("acl", "public-read"),
            ("content-type", "image/png,text/html"),
        ] {
            assert_eq!(with(name, value, SystemTime::UNIX_EPOCH), None, "{name}");
        }
    }

    #[test]
    fn fields_are_measured_with_the_name_of_the_file() {
        let mut fields = Fields::from(["a", "b"].map(|it| (it.to_owned(), FILENAME.repeat(16))));
        assert!(expand(&mut fields.clone(), &"x".repeat(1_024)).is_err());
        expand(&mut fields, "x").unwrap();
        assert_eq!(fields["b"], "x".repeat(16));
    }
}
