//! Answers and errors as STS writes them.

use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use s3s::{Body, S3Error, S3ErrorCode};

use super::request::VERSION;

pub(super) fn element(name: &str, xml: &str) -> String {
    format!("<{name}>{xml}</{name}>")
}

/// An element for each name and text.
pub(super) fn fields(all: &[(&str, &str)]) -> String {
    let mut xml = String::new();
    for (name, text) in all {
        let text = text.replace(|it: char| it.is_control() || matches!(it, '\u{fffe}' | '\u{ffff}'), "?");
        xml.push_str(&element(name, &quick_xml::escape::escape(text.as_str())));
    }
    xml
}

fn request_id() -> String {
    element("RequestId", &format!("{:016X}", getrandom::u64().unwrap_or_default()))
}

fn document(name: &str, parts: &[String]) -> Response<Body> {
    let xml = parts.concat();
    let text = format!(r#"<{name}Response xmlns="https://sts.amazonaws.com/doc/{VERSION}/">{xml}</{name}Response>"#);
    let mut response = Response::new(Body::from(text));
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("text/xml"));
    response
}

pub(super) fn success(action: &str, xml: &str) -> Response<Body> {
    let result = element(&format!("{action}Result"), xml);
    document(action, &[result, element("ResponseMetadata", &request_id())])
}

pub(crate) fn refusal(error: &S3Error) -> Response<Body> {
    let status = error.status_code().unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let (code, status) = match error.code() {
        S3ErrorCode::InvalidAccessKeyId | S3ErrorCode::InvalidToken => ("InvalidClientTokenId", StatusCode::FORBIDDEN),
        S3ErrorCode::SlowDown => ("Throttling", status),
        other => (other.as_str(), status),
    };
    let side = if status.is_server_error() { "Receiver" } else { "Sender" };
    let xml = fields(&[
        ("Type", side),
        ("Code", code),
        ("Message", error.message().unwrap_or(code)),
    ]);
    let mut response = document("Error", &[element("Error", &xml), request_id()]);
    *response.status_mut() = status;
    response
        .headers_mut()
        .extend(error.headers().cloned().unwrap_or_default());
    response
}
