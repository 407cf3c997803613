//! The head of a request, decoded once. `s3s` gets a URI that is rebuilt from it, so it cannot see
//! another bucket, key or operation than the one that was checked.

use std::collections::BTreeMap;

use hyper::header::{HOST, HeaderName, HeaderValue};
use hyper::http::Extensions;
use hyper::http::request::Parts;
use hyper::{HeaderMap, Method, Request, Uri};
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use s3s::path::{ParseS3PathError, check_bucket_name, parse_virtual_hosted_style};
use s3s::{Body, S3Result, s3_error};

use crate::s3::STORED_HEADERS;
use crate::s3::access::HiddenHeaders;

pub(super) const QUERY_ESCAPES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
pub(super) const PATH_ESCAPES: &AsciiSet = &QUERY_ESCAPES.remove(b'/');
/// The JavaScript SDK puts it into presigned URLs, without having seen the body.
const EMPTY_CRC32: (&str, &str) = ("x-amz-checksum-crc32", "AAAAAA==");

/// Whether a list of words has the name. A word that ends with `*` is a prefix.
pub(super) fn is_among(name: &str, words: &str) -> bool {
    words.split_ascii_whitespace().any(|word| {
        word.strip_suffix('*')
            .map_or(word == name, |start| name.starts_with(start))
    })
}

/// Whether objects keep this header.
fn is_metadata(name: &str) -> bool {
    name.starts_with("x-amz-meta-") || STORED_HEADERS.contains(&name)
}

/// Whether a parameter or a field of this name stands for a header.
pub(super) fn is_header(name: &str) -> bool {
    name.starts_with("x-amz-") || name == "content-md5" || is_metadata(name)
}

pub(super) fn latin1(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

/// Reads a header as UTF-8 if it can be, and else as Latin-1.
pub(super) fn unicode(bytes: &[u8]) -> String {
    str::from_utf8(bytes).map_or_else(|_| latin1(bytes), str::to_owned)
}

/// The bucket of `BUCKET.DOMAIN`. As in S3, a host outside the domain is itself a bucket's name.
pub(super) fn bucket_of_host(headers: &HeaderMap, domain: Option<&str>) -> Option<String> {
    let domain = domain?.to_ascii_lowercase();
    let host = headers.get(HOST)?.to_str().ok()?.to_ascii_lowercase();
    let bucket = host
        .strip_suffix(domain.as_str())
        .and_then(|it| it.strip_suffix('.'))
        .map(str::to_owned);
    bucket.or_else(|| (host != domain && check_bucket_name(&host)).then_some(host))
}

#[derive(Clone)]
pub(super) struct Head {
    pub(super) method: Method,
    /// As it was sent.
    pub(super) uri: Uri,
    pub(super) is_virtual_host: bool,
    /// Empty if the request names none, like the key.
    pub(super) bucket: String,
    pub(super) key: String,
    pub(super) query: BTreeMap<String, String>,
    pub(super) headers: HeaderMap,
    pub(super) extensions: Extensions,
}

impl Head {
    pub(super) fn parse(parts: Parts, domain: Option<&str>) -> S3Result<Self> {
        let by_host = bucket_of_host(&parts.headers, domain);
        let path = percent_decode_str(parts.uri.path())
            .decode_utf8()
            .map_err(|_| s3_error!(InvalidURI))?
            .into_owned();
        let path = parse_virtual_hosted_style(by_host.as_deref(), &path).map_err(|error| match error {
            ParseS3PathError::InvalidPath => s3_error!(InvalidURI),
            ParseS3PathError::InvalidBucketName => s3_error!(InvalidBucketName),
            ParseS3PathError::KeyTooLong => s3_error!(KeyTooLongError),
        })?;
        let mut query = BTreeMap::new();
        for (name, value) in form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes()) {
            if query.insert(name.to_string(), value.into_owned()).is_some() {
                return Err(s3_error!(InvalidRequest, "The parameter {name} is repeated"));
            }
        }
        Ok(Self {
            method: parts.method,
            uri: parts.uri,
            is_virtual_host: by_host.is_some(),
            bucket: path.get_bucket_name().unwrap_or_default().to_owned(),
            key: path.get_object_key().unwrap_or_default().to_owned(),
            query,
            headers: parts.headers,
            extensions: Extensions::new(),
        })
    }

    /// A value outside ASCII reads as `?`, so that it counts as invalid and not as absent.
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|it| it.to_str().unwrap_or("?"))
    }

    /// All values of a header, separated by commas.
    pub(super) fn joined(&self, name: &str) -> Vec<u8> {
        let values: Vec<_> = self.headers.get_all(name).iter().map(HeaderValue::as_bytes).collect();
        values.join(&b',')
    }

    /// Finds a parameter in any case.
    pub(super) fn parameter(&self, name: &str) -> Option<&str> {
        self.query
            .iter()
            .find(|it| it.0.eq_ignore_ascii_case(name))
            .map(|it| it.1.as_str())
    }

    pub(super) fn length(&self) -> Option<u64> {
        self.header("content-length")?.parse().ok()
    }

    fn set_header(&mut self, name: &str, value: &[u8]) -> S3Result<()> {
        let pair = HeaderName::try_from(name).ok().zip(HeaderValue::from_bytes(value).ok());
        let inserted = pair.and_then(|(name, value)| self.headers.try_insert(name, value).ok());
        inserted
            .map(drop)
            .ok_or_else(|| s3_error!(InvalidArgument, "{name} has a character that no header may have"))
    }

    /// Adds a header that came as a parameter or a field.
    pub(super) fn add_header(&mut self, name: &str, value: &str) -> S3Result<()> {
        let value = value.trim_ascii();
        if !self.headers.contains_key(name) {
            return self.set_header(name, value.as_bytes());
        }
        // Browsers send headers such as Content-Type unasked, and S3 goes by those.
        if is_among(name, "x-amz-* content-md5") && unicode(&self.joined(name)) != value {
            return Err(s3_error!(InvalidArgument, "The request has two values for {name}"));
        }
        Ok(())
    }

    /// Removes the signature, and leaves each header in one place with one value.
    pub(super) fn normalize(&mut self) -> S3Result<()> {
        for (name, value) in std::mem::take(&mut self.query) {
            let lower = name.to_ascii_lowercase();
            if is_among(&lower, "awsaccesskeyid signature expires x-amz-date") || (&*lower, &*value) == EMPTY_CRC32 {
                continue;
            }
            if is_header(&lower) {
                self.add_header(&lower, &value)?;
            } else {
                self.query.insert(name, value);
            }
        }
        let names: Vec<_> = self.headers.keys().cloned().collect();
        for name in names.iter().map(HeaderName::as_str) {
            let is_of_signature = is_among(
                name,
                "authorization x-amz-algorithm x-amz-credential x-amz-date x-amz-expires x-amz-security-token \
                 x-amz-signature x-amz-signedheaders",
            );
            // rclone sends settings that are not set as empty headers.
            if is_of_signature || (is_among(name, "x-amz-acl x-amz-storage-class") && self.joined(name).is_empty()) {
                self.headers.remove(name);
            } else if self.headers.get_all(name).iter().count() > 1 && is_header(name) {
                if !is_metadata(name) && !name.ends_with("-object-attributes") {
                    return Err(s3_error!(InvalidRequest, "The header {name} is repeated"));
                }
                self.set_header(name, &self.joined(name))?;
            } else if is_among(name, "x-amz-copy-source x-amz-tagging") {
                let escaped = utf8_percent_encode(&unicode(&self.joined(name)), CONTROLS).to_string();
                self.set_header(name, escaped.as_bytes())?;
            }
        }
        Ok(())
    }

    /// Takes the `response-*` parameters out of the query, since `s3s` accepts only ASCII there.
    pub(super) fn take_overrides(&mut self) -> S3Result<HeaderMap> {
        let mut overrides = HeaderMap::new();
        for name in STORED_HEADERS {
            if let Some(value) = self.query.remove(&format!("response-{name}")) {
                let value = HeaderValue::from_bytes(value.as_bytes())
                    .map_err(|_| s3_error!(InvalidRequest, "response-{name} has a control character"))?;
                overrides.insert(name, value);
            }
        }
        Ok(overrides)
    }

    /// The request for `s3s`, always in path style.
    pub(super) fn into_request(mut self, body: Body) -> S3Result<Request<Body>> {
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(&self.query)
            .finish();
        let slash = if self.key.is_empty() { "" } else { "/" };
        let uri = format!(
            "/{}{slash}{}?{query}",
            self.bucket,
            utf8_percent_encode(&self.key, PATH_ESCAPES)
        );
        let metadata = self.headers.iter().filter(|(name, _)| is_metadata(name.as_str()));
        let hidden: HeaderMap = metadata.map(|(name, value)| (name.clone(), value.clone())).collect();
        for name in hidden.keys() {
            self.headers.remove(name);
        }
        self.headers.remove(HOST);
        self.extensions.insert(HiddenHeaders(hidden));
        let mut request = Request::new(body);
        *request.uri_mut() = Uri::try_from(uri).map_err(|_| s3_error!(InvalidURI))?;
        *request.method_mut() = self.method;
        *request.headers_mut() = self.headers;
        *request.extensions_mut() = self.extensions;
        Ok(request)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Parses `METHOD URI`, followed by a line for each header.
    pub(crate) fn head(text: &str) -> Head {
        let (method, uri) = text.lines().next().unwrap().split_once(' ').unwrap();
        let mut request = Request::builder().method(method).uri(uri);
        for (name, value) in text.lines().filter_map(|line| line.split_once(": ")) {
            request = request.header(name, value.as_bytes());
        }
        Head::parse(request.body(()).unwrap().into_parts().0, Some("s3.amazonaws.com")).unwrap()
    }

    #[test]
    fn s3s_gets_a_plain_request() {
        let mut head = head(
            "PUT /a%3F+?X-Amz-Copy-Source=b/%C3%BC&X-Amz-Signature=0&x-amz-checksum-crc32=AAAAAA==&uploadId=u\n\
             host: pics.s3.amazonaws.com\ncontent-disposition: ü",
        );
        head.normalize().unwrap();
        let request = head.into_request(Body::empty()).unwrap();
        assert_eq!(request.uri(), "/pics/a%3F%2B?uploadId=u");
        assert_eq!(request.headers().len(), 1);
        assert_eq!(request.headers()["x-amz-copy-source"], "b/%C3%BC");
    }

    #[test]
    fn conflicting_and_impossible_headers_are_refused() {
        for query in [
            "x-amz-acl=a&X-Amz-Acl=b",
            "x-amz-acl=a\nx-amz-acl: b",
            "x-amz-meta-a=1%0A2",
        ] {
            assert!(head(&format!("PUT /pics/a?{query}")).normalize().is_err(), "{query}");
        }
    }
}
