//! The checks of a signature that `s3s` leaves out.

use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, Method, Request};
use percent_encoding::percent_decode_str;
use s3s::{S3Error, S3Result, s3_error};

const PRESIGNED_MAX_SECONDS: u32 = 7 * 86_400;

/// What a request says about its signature.
struct SignatureScope {
    credential: String,
    headers: String,
}

fn parameter(query: &str, name: &str) -> Option<String> {
    let decode = |text| percent_decode_str(text).decode_utf8_lossy();
    let mut pairs = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs
        .find(|(key, _)| decode(key) == name)
        .map(|(_, value)| decode(value).into_owned())
}

fn version_2() -> S3Error {
    s3_error!(
        InvalidRequest,
        "The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256."
    )
}

fn stated<B>(request: &Request<B>) -> S3Result<Option<SignatureScope>> {
    let (query, header) = (
        request.uri().query().unwrap_or_default(),
        request.headers().get(AUTHORIZATION),
    );
    let header = header.map(|value| value.to_str().unwrap_or_default());
    if parameter(query, "Signature").is_some() || header.is_some_and(|header| header.starts_with("AWS ")) {
        return Err(version_2());
    }
    if parameter(query, "X-Amz-Signature").is_some() {
        let seconds = parameter(query, "X-Amz-Expires").and_then(|it| it.parse::<u32>().ok());
        if seconds.is_none_or(|seconds| seconds > PRESIGNED_MAX_SECONDS) {
            return Err(s3_error!(
                AccessDenied,
                "X-Amz-Expires must be between 0 and {PRESIGNED_MAX_SECONDS} seconds"
            ));
        }
        let part = |name| parameter(query, name).unwrap_or_default();
        return Ok(Some(SignatureScope {
            credential: part("X-Amz-Credential"),
            headers: part("X-Amz-SignedHeaders"),
        }));
    }
    Ok(header.map(|header| {
        let part = |name| {
            header
                .split([' ', ','])
                .find_map(|part| part.strip_prefix(name))
                .unwrap_or_default()
                .to_owned()
        };
        SignatureScope {
            credential: part("Credential="),
            headers: part("SignedHeaders="),
        }
    }))
}

pub(super) fn check<B>(request: &Request<B>, region: &str) -> S3Result<()> {
    let kind = request
        .headers()
        .get(CONTENT_TYPE)
        .map(|value| value.as_bytes().trim_ascii().to_ascii_lowercase());
    if request.method() == Method::POST && kind.is_some_and(|kind| kind.starts_with(b"multipart/form-data")) {
        return Err(s3_error!(
            NotImplemented,
            "Uploads from HTML forms are not supported; use a presigned PUT"
        ));
    }
    let Some(SignatureScope { credential, headers }) = stated(request)? else {
        return Ok(());
    };
    let [_, _, signed_region, "s3", _] = credential.split('/').collect::<Vec<_>>()[..] else {
        return Err(s3_error!(
            AuthorizationHeaderMalformed,
            "The credential must be KEY/DATE/REGION/s3/aws4_request"
        ));
    };
    if signed_region != region {
        let mut error = s3_error!(
            AuthorizationHeaderMalformed,
            "The region is wrong; expecting '{region}'"
        );
        let hint = HeaderValue::from_str(region)
            .map(|value| (hyper::header::HeaderName::from_static("x-amz-bucket-region"), value));
        error.set_headers(hint.into_iter().collect::<HeaderMap>());
        return Err(error);
    }
    // Otherwise whoever has a presigned PUT could turn it into a copy of any object.
    let names = request.headers().keys().map(hyper::header::HeaderName::as_str);
    let mut needed = names
        .filter(|name| name.starts_with("x-amz-") && *name != "x-amz-content-sha256")
        .chain(["host"]);
    match needed.find(|name| !headers.split(';').any(|signed| signed.eq_ignore_ascii_case(name))) {
        Some(name) => Err(s3_error!(AccessDenied, "The header {name} is not signed")),
        None => Ok(()),
    }
}
