//! Runs a body through a decoder. It holds no more than the piece that arrived last.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use aws_lc_rs::digest;
use bytes::Bytes;
use futures_util::StreamExt;
use hyper::body::Frame;
use s3s::{Body, S3Result, StdError, s3_error};

use super::error::{BodyError, refusal};

pub(crate) trait Decoder: Send + Sync {
    /// Consumes the beginning of `input`, and returns the content in it, which may be empty.
    fn step(&mut self, input: &mut Bytes) -> Result<Bytes, BodyError>;

    /// Checks that the body was complete and authentic.
    fn finish(&mut self) -> Result<(), BodyError>;
}

struct DecodedBody {
    source: Body,
    input: Bytes,
    /// `None` after the end.
    decoder: Option<Box<dyn Decoder>>,
}

impl hyper::body::Body for DecodedBody {
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        let this = self.get_mut();
        while let Some(decoder) = &mut this.decoder {
            while !this.input.is_empty() {
                let content = decoder.step(&mut this.input)?;
                if !content.is_empty() {
                    return Poll::Ready(Some(Ok(Frame::data(content))));
                }
            }
            // Even an empty slice keeps the connection's buffer from being reused.
            this.input = Bytes::new();
            if let Some(input) = ready!(this.source.poll_next_unpin(context)) {
                this.input = input?;
            } else {
                decoder.finish()?;
                this.decoder = None;
            }
        }
        Poll::Ready(None)
    }
}

/// Decodes `input`, which has already been read, and then the rest of `source`.
pub(crate) fn decode(input: Bytes, source: Body, decoder: Box<dyn Decoder>) -> Body {
    Body::http_body(DecodedBody {
        source,
        input,
        decoder: Some(decoder),
    })
}

/// Reads a whole body into memory.
pub(crate) async fn read(mut body: Body, max_bytes: u64) -> S3Result<Vec<u8>> {
    let mut all = Vec::new();
    while let Some(piece) = body.next().await {
        let piece = piece.map_err(refusal)?;
        if (all.len() + piece.len()) as u64 > max_bytes {
            return Err(s3_error!(
                MaxMessageLengthExceeded,
                "The body of this request may have {max_bytes} bytes"
            ));
        }
        all.extend_from_slice(&piece);
    }
    Ok(all)
}

/// Checks a body against its SHA-256.
pub(crate) struct PayloadHash {
    expected: [u8; 32],
    hash: digest::Context,
}

impl PayloadHash {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut expected = [0; 32];
        hex::decode_to_slice(text, &mut expected).ok()?;
        Some(Self {
            expected,
            hash: digest::Context::new(&digest::SHA256),
        })
    }
}

impl Decoder for PayloadHash {
    fn step(&mut self, input: &mut Bytes) -> Result<Bytes, BodyError> {
        self.hash.update(input);
        Ok(std::mem::take(input))
    }

    fn finish(&mut self) -> Result<(), BodyError> {
        let is_same = self.hash.clone().finish().as_ref() == self.expected.as_slice();
        is_same.then_some(()).ok_or(BodyError::Hash)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use futures_util::{FutureExt, stream};

    use super::*;

    /// A body that arrives in pieces of this size.
    pub(crate) fn pieces(text: &str, size: usize) -> Body {
        let frame = |piece: &[u8]| Ok::<_, StdError>(Frame::data(Bytes::copy_from_slice(piece)));
        let frames: Vec<_> = text.as_bytes().chunks(size).map(frame).collect();
        Body::http_body(http_body_util::StreamBody::new(stream::iter(frames)))
    }

    /// The content, or the code of the error.
    pub(crate) fn outcome(body: Body) -> String {
        match read(body, 1 << 20).now_or_never().unwrap() {
            Ok(content) => String::from_utf8(content).unwrap(),
            Err(error) => error.code().as_str().to_owned(),
        }
    }

    #[test]
    fn a_body_must_match_its_hash() {
        for (text, expected) in [("abc", "abc"), ("", "XAmzContentSHA256Mismatch")] {
            let hash = PayloadHash::parse("ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
            assert_eq!(
                outcome(decode(Bytes::new(), pieces(text, 2), Box::new(hash.unwrap()))),
                expected
            );
        }
    }
}
