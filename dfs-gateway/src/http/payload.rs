//! Prepares the body that `s3s` gets: content as a plain stream, and documents checked and whole.

use bytes::Bytes;
use hyper::header::{CONTENT_LENGTH, HeaderValue, TRANSFER_ENCODING};
use s3s::{Body, S3Result, s3_error};

use super::head::Head;
use super::operations::Payload;
use super::xml;
use crate::body::{self, ChunkSigner, Chunks, PayloadHash, Trailers};
use crate::s3::checksum;
use crate::s3::transfer::TRANSFER_BYTES;

/// The longest is the list of 10,000 parts with their checksums.
const XML_MAX_BYTES: u64 = 4 << 20;
/// S3 allows 20 KiB, not counting blanks.
const POLICY_MAX_BYTES: u64 = 64 << 10;

/// Takes the framing and the hash off a body, and their headers off the head. It reads nothing yet.
pub(super) fn decode(head: &mut Head, body: Body, signer: Option<Box<ChunkSigner>>) -> S3Result<Body> {
    let [kind, length] = ["x-amz-content-sha256", "x-amz-decoded-content-length"].map(|it| head.headers.remove(it));
    let signer = match kind.as_ref().map(|it| it.to_str().unwrap_or_default()) {
        Some("STREAMING-UNSIGNED-PAYLOAD-TRAILER") => None,
        Some("STREAMING-AWS4-HMAC-SHA256-PAYLOAD" | "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER")
            if signer.is_some() =>
        {
            signer
        }
        Some(kind) if kind.starts_with("STREAMING-") => {
            return Err(s3_error!(NotImplemented, "Signed chunks need AWS4-HMAC-SHA256"));
        }
        _ if length.is_some() => {
            return Err(s3_error!(
                InvalidRequest,
                "x-amz-content-sha256 must announce a body in aws-chunked encoding"
            ));
        }
        None | Some("UNSIGNED-PAYLOAD") => return Ok(body),
        Some(hash) => {
            let hash = PayloadHash::parse(hash)
                .ok_or_else(|| s3_error!(SignatureDoesNotMatch, "x-amz-content-sha256 is invalid"))?;
            return Ok(body::decode(Bytes::new(), body, Box::new(hash)));
        }
    };
    let Some(length) = length.and_then(|it| it.to_str().ok()?.parse::<u64>().ok()) else {
        return Err(s3_error!(
            MissingContentLength,
            "x-amz-decoded-content-length is missing or invalid"
        ));
    };
    let chunks = Chunks::new(length, signer, head.header("x-amz-trailer").unwrap_or_default());
    head.headers.insert(CONTENT_LENGTH, HeaderValue::from(length));
    head.extensions.insert(chunks.trailers());
    Ok(body::decode(Bytes::new(), body, Box::new(chunks)))
}

/// The most that a body can bring, which is refused at once if it announces more than `max_bytes`.
pub(super) fn bound(head: &Head, max_bytes: u64) -> S3Result<u64> {
    match head.length() {
        Some(length) if length > max_bytes => Err(s3_error!(
            MaxMessageLengthExceeded,
            "The body of this request may have {max_bytes} bytes"
        )),
        None if head.headers.contains_key(TRANSFER_ENCODING) => Ok(max_bytes),
        length => Ok(length.unwrap_or(0)),
    }
}

/// The memory that the request may take.
pub(super) fn memory(head: &Head, payload: Payload) -> S3Result<u64> {
    match payload {
        Payload::None => Ok(0),
        Payload::Content => Ok(head.length().unwrap_or(u64::MAX).min(TRANSFER_BYTES)),
        Payload::Copy => bound(head, 0).map(|_| TRANSFER_BYTES),
        Payload::Xml => bound(head, XML_MAX_BYTES),
        Payload::PartList => bound(head, XML_MAX_BYTES).map(|it| it + TRANSFER_BYTES),
        Payload::Policy => bound(head, POLICY_MAX_BYTES),
    }
}

/// Reads the body of an admitted request, unless it is content.
pub(super) async fn receive(head: &mut Head, body: Body, payload: Payload) -> S3Result<Body> {
    let max_bytes = match payload {
        Payload::None => return Ok(Body::empty()),
        Payload::Content => return Ok(body),
        Payload::Copy => return body::read(body, 0).await.map(Body::from),
        Payload::Xml | Payload::PartList => XML_MAX_BYTES,
        Payload::Policy => POLICY_MAX_BYTES,
    };
    let mut document = body::read(body, max_bytes).await?;
    checksum::verify_md5(&head.headers, &document)?;
    if payload != Payload::PartList {
        checksum::verify(&head.headers, head.extensions.get::<Trailers>(), &document)?;
    }
    if payload != Payload::Policy {
        document = xml::normalize(&document)?;
    }
    head.headers.insert(CONTENT_LENGTH, HeaderValue::from(document.len()));
    Ok(Body::from(document))
}
