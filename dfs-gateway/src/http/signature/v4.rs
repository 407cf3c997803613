//! Signature Version 4, in a header, a query or a form.

use std::num::NonZeroUsize;
use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

use aws_lc_rs::{digest, hmac};
use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use lru::LruCache;
use parking_lot::Mutex;
use percent_encoding::{percent_decode_str, percent_encode, utf8_percent_encode};
use s3s::dto::{Timestamp, TimestampFormat};
use s3s::{S3Result, s3_error};

use crate::body::ChunkSigner;
use crate::http::head::{Head, PATH_ESCAPES, QUERY_ESCAPES, latin1, unicode};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const SIGNATURE: &str = "x-amz-signature";
const PAYLOAD: &str = "x-amz-content-sha256";
/// Both as in S3.
const SKEW_MAX: Duration = Duration::from_mins(15);
const PRESIGNED_MAX_SECONDS: u64 = 7 * 86_400;

/// Deriving a key takes five rounds of HMAC, and a caller signs with the same one all day.
static SIGNING_KEYS: LazyLock<Mutex<LruCache<String, hmac::Key>>> =
    LazyLock::new(|| Mutex::new(LruCache::new(SIGNING_KEYS_MAX)));
const SIGNING_KEYS_MAX: NonZeroUsize = NonZeroUsize::new(1_024).unwrap();

#[derive(Clone, Copy)]
pub(crate) enum Service<'a> {
    S3 { region: &'a str },
    Sts,
}

pub(super) fn sha256(bytes: &[u8]) -> String {
    hex::encode(digest::digest(&digest::SHA256, bytes))
}

/// Compares in constant time.
pub(crate) fn is_signed(key: &hmac::Key, text: &str, signature: &str) -> bool {
    hex::decode(signature).is_ok_and(|tag| hmac::verify(key, text.as_bytes(), &tag).is_ok())
}

pub(crate) struct Credential<'a> {
    pub(crate) access_key: &'a str,
    scope: &'a str,
}

impl<'a> Credential<'a> {
    pub(crate) fn parse(algorithm: &str, text: &'a str, service: Service<'_>) -> S3Result<Self> {
        let (access_key, scope) = text.split_once('/').unwrap_or_default();
        let parts: Vec<_> = scope.split('/').collect();
        match (service, &parts[..]) {
            (Service::S3 { region }, &[_, signed, "s3", _]) if signed != region => {
                let mut error = s3_error!(
                    AuthorizationHeaderMalformed,
                    "The region is wrong; expecting '{region}'"
                );
                let hint = HeaderValue::from_str(region).map(|it| (HeaderName::from_static("x-amz-bucket-region"), it));
                error.set_headers(hint.into_iter().collect::<HeaderMap>());
                Err(error)
            }
            (_, [_, _, _, _]) if algorithm != ALGORITHM => {
                Err(s3_error!(NotImplemented, "The algorithm must be {ALGORITHM}"))
            }
            (Service::S3 { .. }, [_, _, "s3", "aws4_request"]) | (Service::Sts, [_, _, "sts", "aws4_request"]) => {
                Ok(Self { access_key, scope })
            }
            _ => Err(s3_error!(
                AuthorizationHeaderMalformed,
                "The credential must be KEY/DATE/REGION/s3/aws4_request, with sts for STS"
            )),
        }
    }

    pub(crate) fn key(&self, secret: &str) -> hmac::Key {
        let key = |bytes: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, bytes);
        // A hash, so that the time of a search says nothing about a secret.
        let name = sha256(format!("{}\n{}{secret}", self.scope.len(), self.scope).as_bytes());
        if let Some(known) = SIGNING_KEYS.lock().get(&name) {
            return known.clone();
        }
        let first = key(format!("AWS4{secret}").as_bytes());
        let parts = self.scope.split('/');
        let derived = parts.fold(first, |last, part| key(hmac::sign(&last, part.as_bytes()).as_ref()));
        SIGNING_KEYS.lock().put(name, derived.clone());
        derived
    }

    /// Parses a time such as `20130524T000000Z`, which must be on the day of the scope.
    pub(crate) fn time(&self, text: &str) -> S3Result<Timestamp> {
        let invalid = || s3_error!(InvalidRequest, "x-amz-date is missing or invalid");
        if text.len() != 16 || !text.is_ascii() {
            return Err(invalid());
        }
        let long = format!(
            "{}-{}-{}:{}:{}",
            &text[..4],
            &text[4..6],
            &text[6..11],
            &text[11..13],
            &text[13..]
        );
        let time = Timestamp::parse(TimestampFormat::DateTime, &long).map_err(|_| invalid())?;
        if self.scope.split('/').next() != Some(&text[..8]) {
            return Err(s3_error!(
                SignatureDoesNotMatch,
                "The credential is of another day than x-amz-date"
            ));
        }
        Ok(time)
    }
}

/// What may stand for the body in the signature of a request to S3.
pub(super) fn payloads(head: &Head) -> S3Result<Vec<&str>> {
    let stated = head.header(PAYLOAD).or_else(|| head.parameter(PAYLOAD));
    let presigned = head.parameter(SIGNATURE).map(|_| "UNSIGNED-PAYLOAD");
    let all: Vec<_> = presigned.into_iter().chain(stated).collect();
    if all.is_empty() {
        return Err(s3_error!(InvalidRequest, "The header {PAYLOAD} is missing"));
    }
    Ok(all)
}

/// How a client has turned the bytes of a header into what it signed.
#[derive(Clone, Copy)]
enum Spelling {
    Bytes,
    /// Blanks outside ASCII are folded too.
    Unicode,
    /// Node and Python send Latin-1, and sign UTF-8.
    Latin1,
}

impl Spelling {
    fn canonical(self, value: &[u8]) -> Vec<u8> {
        let text = match self {
            Self::Bytes => {
                let words = value.split(u8::is_ascii_whitespace).filter(|it| !it.is_empty());
                return words.collect::<Vec<_>>().join(&b' ');
            }
            Self::Unicode => unicode(value),
            Self::Latin1 => latin1(value),
        };
        text.split_whitespace().collect::<Vec<_>>().join(" ").into_bytes()
    }
}

fn canonical_query(head: &Head) -> String {
    let encode = |text: &str| utf8_percent_encode(text, QUERY_ESCAPES).to_string();
    let signed = head.query.iter().filter(|it| !it.0.eq_ignore_ascii_case(SIGNATURE));
    let mut pairs: Vec<_> = signed.map(|(name, value)| [encode(name), encode(value)]).collect();
    pairs.sort_unstable();
    pairs.iter().map(|pair| pair.join("=")).collect::<Vec<_>>().join("&")
}

pub(super) struct Signature<'a> {
    pub(super) credential: Credential<'a>,
    time: &'a str,
    headers: Vec<String>,
    value: &'a str,
}

impl<'a> Signature<'a> {
    /// Checks all that needs no secret.
    pub(super) fn parse(head: &'a Head, service: Service<'_>, now: SystemTime) -> S3Result<Self> {
        let is_presigned = head.parameter(SIGNATURE).is_some();
        let parts = if is_presigned {
            [
                "x-amz-algorithm",
                "x-amz-credential",
                "x-amz-signedheaders",
                SIGNATURE,
                "x-amz-date",
            ]
            .map(|it| head.parameter(it))
        } else {
            let header = head.header("authorization").unwrap_or_default();
            let part = |name: &'static str| header.split([' ', ',']).find_map(|it| it.strip_prefix(name));
            [
                header.split(' ').next(),
                part("Credential="),
                part("SignedHeaders="),
                part("Signature="),
                head.header("x-amz-date"),
            ]
        };
        let [algorithm, credential, headers, value, time] = parts.map(Option::unwrap_or_default);
        let credential = Credential::parse(algorithm, credential, service)?;
        let mut headers: Vec<_> = headers.split(';').map(str::to_ascii_lowercase).collect();
        headers.sort_unstable();
        headers.dedup();
        // Otherwise whoever has a presigned PUT could turn it into a copy of any object.
        let names = head.headers.keys().map(HeaderName::as_str);
        let mut needed = names
            .filter(|name| name.starts_with("x-amz-") && *name != PAYLOAD)
            .chain(["host"]);
        if let Some(name) = needed.find(|&name| !headers.iter().any(|signed| signed == name)) {
            return Err(s3_error!(AccessDenied, "The header {name} is not signed"));
        }
        let signed_at = credential.time(time)?;
        if is_presigned {
            let seconds = head.parameter("x-amz-expires").and_then(|it| it.parse::<u64>().ok());
            let Some(seconds) = seconds.filter(|&it| it <= PRESIGNED_MAX_SECONDS) else {
                return Err(s3_error!(
                    AccessDenied,
                    "X-Amz-Expires must be between 0 and {PRESIGNED_MAX_SECONDS} seconds"
                ));
            };
            if signed_at < Timestamp::from(now - Duration::from_secs(seconds)) {
                return Err(s3_error!(AccessDenied, "Request has expired"));
            }
        }
        if signed_at > Timestamp::from(now + SKEW_MAX) || (!is_presigned && signed_at < Timestamp::from(now - SKEW_MAX))
        {
            return Err(s3_error!(
                RequestTimeTooSkewed,
                "The time of the request is too far from the gateway's"
            ));
        }
        Ok(Self {
            credential,
            time,
            headers,
            value,
        })
    }

    fn canonical_headers(&self, head: &Head, spelling: Spelling) -> Vec<u8> {
        let mut text = Vec::new();
        for name in &self.headers {
            text.extend_from_slice(name.as_bytes());
            text.push(b':');
            text.extend(spelling.canonical(&head.joined(name)));
            text.push(b'\n');
        }
        text
    }

    pub(super) fn verify(&self, head: &Head, secret: &str, payloads: &[&str]) -> S3Result<ChunkSigner> {
        let (key, context) = (
            self.credential.key(secret),
            format!("{}\n{}", self.time, self.credential.scope),
        );
        let decoded: Vec<u8> = percent_decode_str(head.uri.path()).collect();
        // Some clients sign the path as they send it, with characters such as `=` unescaped.
        let mut paths = vec![
            percent_encode(&decoded, PATH_ESCAPES).to_string(),
            head.uri.path().to_owned(),
        ];
        paths.dedup();
        let (query, names) = (canonical_query(head), self.headers.join(";"));
        for spelling in [Spelling::Bytes, Spelling::Unicode, Spelling::Latin1] {
            let headers = self.canonical_headers(head, spelling);
            let is_match = |path: &str, payload: &str| {
                let (start, end) = (
                    format!("{}\n{path}\n{query}\n", head.method),
                    format!("\n{names}\n{payload}"),
                );
                let hash = sha256(&[start.as_bytes(), headers.as_slice(), end.as_bytes()].concat());
                is_signed(&key, &format!("{ALGORITHM}\n{context}\n{hash}"), self.value)
            };
            if paths
                .iter()
                .any(|path| payloads.iter().any(|payload| is_match(path, payload)))
            {
                return Ok(ChunkSigner::new(key, context, self.value.to_owned()));
            }
        }
        Err(s3_error!(
            SignatureDoesNotMatch,
            "The signature does not match; check the secret key"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::head::tests::head;

    // The examples of AWS's documentation.
    const SECRET: &str = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
    const IN_HEADER: &str = "GET /test.txt\nhost: examplebucket.s3.amazonaws.com\nrange: bytes=0-9\n\
        x-amz-content-sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855\n\
        x-amz-date: 20130524T000000Z\n\
        authorization: AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request,\
        SignedHeaders=host;range;x-amz-content-sha256;x-amz-date,\
        Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41";
    const IN_QUERY: &str = "GET /test.txt?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Date=20130524T000000Z\
        &X-Amz-Credential=AKIAIOSFODNN7EXAMPLE%2F20130524%2Fus-east-1%2Fs3%2Faws4_request&X-Amz-Expires=86400\
        &X-Amz-SignedHeaders=host&X-Amz-Signature=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404\n\
        host: examplebucket.s3.amazonaws.com";

    #[test]
    fn a_remembered_key_signs_only_for_its_own_secret_and_scope() {
        let sign = |(scope, secret): (&str, &str)| {
            let access_key = "same";
            let key = Credential { access_key, scope }.key(secret);
            hex::encode(hmac::sign(&key, b"text"))
        };
        let all = [("a/b", "cd"), ("a/b", "ce"), ("a/c", "cd"), ("a/bc", "d")];
        let derived = all.map(sign);
        assert_eq!(all.map(sign), derived);
        assert_eq!(std::collections::BTreeSet::from(derived).len(), all.len());
    }

    fn outcome(text: &str, age: u64) -> String {
        let (head, now) = (
            head(text),
            SystemTime::UNIX_EPOCH + Duration::from_secs(1_369_353_600 + age),
        );
        Signature::parse(&head, Service::S3 { region: "us-east-1" }, now)
            .and_then(|it| it.verify(&head, SECRET, &payloads(&head)?))
            .map_or_else(|error| error.code().as_str().to_owned(), |_| "ok".to_owned())
    }

    #[test]
    fn a_signature_holds_only_unchanged_and_in_time() {
        for (text, lifetime, late) in [
            (IN_HEADER, 900, "RequestTimeTooSkewed"),
            (IN_QUERY, 86_400, "AccessDenied"),
        ] {
            assert_eq!(outcome(text, lifetime), "ok");
            assert_eq!(outcome(text, lifetime + 1), late);
            assert_eq!(outcome(&text.replace("test", "best"), 0), "SignatureDoesNotMatch");
            assert_eq!(
                outcome(&text.replace("east", "west"), 0),
                "AuthorizationHeaderMalformed"
            );
            assert_eq!(outcome(&format!("{text}\nx-amz-acl: private"), 0), "AccessDenied");
        }
    }

    #[test]
    fn latin1_is_signed_as_utf8() {
        assert_eq!(
            Spelling::Latin1.canonical(b"\xfc  a"),
            Spelling::Bytes.canonical("ü \ta".as_bytes())
        );
    }
}
