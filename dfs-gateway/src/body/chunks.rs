//! Decodes `aws-chunked`: chunks of `SIZE[;chunk-signature=HEX]\r\nCONTENT\r\n`, one of size 0, and
//! then trailers.

use std::sync::{Arc, OnceLock};

use aws_lc_rs::{digest, hmac};
use bytes::{Buf, Bytes};

use super::decoder::Decoder;
use super::error::BodyError;

/// Of the line before a chunk, and of all trailers. Each has a signature and a checksum at most.
const FRAMING_MAX_BYTES: usize = 1_024;
const EMPTY_SHA256: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

/// The announced trailer of a request. It is there once the body has been read to its end.
#[derive(Clone, Debug, Default)]
pub(crate) struct Trailers(Arc<OnceLock<(String, String)>>);

impl Trailers {
    pub(crate) fn get(&self, name: &str) -> Option<Vec<u8>> {
        self.0
            .get()
            .filter(|it| it.0 == name)
            .map(|it| it.1.as_bytes().to_vec())
    }
}

/// Verifies a chain of signatures, each of which covers the one before it.
pub(crate) struct ChunkSigner {
    key: hmac::Key,
    /// The time and the scope of the request's signature, on two lines.
    context: String,
    previous: String,
    hash: digest::Context,
}

impl ChunkSigner {
    pub(crate) fn new(key: hmac::Key, context: String, seed: String) -> Self {
        Self {
            key,
            context,
            previous: seed,
            hash: digest::Context::new(&digest::SHA256),
        }
    }

    fn take_hash(&mut self) -> String {
        hex::encode(std::mem::replace(&mut self.hash, digest::Context::new(&digest::SHA256)).finish())
    }

    fn verify(&mut self, kind: &str, hashes: &str, signature: &str) -> Result<(), BodyError> {
        let text = format!("AWS4-HMAC-SHA256-{kind}\n{}\n{}\n{hashes}", self.context, self.previous);
        signature.clone_into(&mut self.previous);
        hmac::verify(&self.key, text.as_bytes(), &hex::decode(signature).unwrap_or_default())
            .map_err(|_| BodyError::Signature)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    Size,
    /// With the bytes that are left of the chunk.
    Content(u64),
    LineBreak,
    Trailer,
}

pub(crate) struct Chunks {
    signer: Option<Box<ChunkSigner>>,
    position: Position,
    framing: String,
    /// Of the present chunk.
    signature: String,
    /// The content that later chunks must bring.
    left: u64,
    trailer_name: String,
    trailers: Trailers,
}

impl Chunks {
    pub(crate) fn new(length: u64, signer: Option<Box<ChunkSigner>>, trailer_name: &str) -> Self {
        Self {
            signer,
            position: Position::Size,
            framing: String::new(),
            signature: String::new(),
            left: length,
            trailer_name: trailer_name.to_ascii_lowercase(),
            trailers: Trailers::default(),
        }
    }

    pub(crate) fn trailers(&self) -> Trailers {
        self.trailers.clone()
    }

    fn verify_chunk(&mut self) -> Result<(), BodyError> {
        let Some(signer) = &mut self.signer else { return Ok(()) };
        let hashes = format!("{EMPTY_SHA256}\n{}", signer.take_hash());
        signer.verify("PAYLOAD", &hashes, &self.signature)
    }

    fn end_line(&mut self) -> Result<Position, BodyError> {
        let framing = std::mem::take(&mut self.framing);
        let line = framing.strip_suffix("\r\n").ok_or(BodyError::Framing)?;
        if self.position == Position::LineBreak {
            self.verify_chunk()?;
            return line.is_empty().then_some(Position::Size).ok_or(BodyError::Framing);
        }
        let (size, extension) = line.split_once(';').unwrap_or((line, ""));
        let size = u64::from_str_radix(size, 16).map_err(|_| BodyError::Framing)?;
        self.left = self.left.checked_sub(size).ok_or(BodyError::Framing)?;
        extension
            .trim_start_matches("chunk-signature=")
            .clone_into(&mut self.signature);
        if size > 0 {
            return Ok(Position::Content(size));
        }
        self.verify_chunk().map(|()| Position::Trailer)
    }
}

impl Decoder for Chunks {
    fn step(&mut self, input: &mut Bytes) -> Result<Bytes, BodyError> {
        if let Position::Content(left) = self.position {
            let content = input.split_to(input.len().min(left as usize));
            if let Some(signer) = &mut self.signer {
                signer.hash.update(&content);
            }
            self.position = match left - content.len() as u64 {
                0 => Position::LineBreak,
                left => Position::Content(left),
            };
            return Ok(content);
        }
        self.framing.push(char::from(input.get_u8()));
        if self.framing.len() > FRAMING_MAX_BYTES {
            return Err(BodyError::Framing);
        }
        if self.framing.ends_with('\n') && self.position != Position::Trailer {
            self.position = self.end_line()?;
        }
        Ok(Bytes::new())
    }

    fn finish(&mut self) -> Result<(), BodyError> {
        if self.position != Position::Trailer || self.left > 0 {
            return Err(BodyError::Framing);
        }
        let mut signature = "";
        // SDKs differ in the line breaks between trailers.
        for line in self.framing.lines().filter(|line| !line.is_empty()) {
            let (name, value) = line.split_once(':').ok_or(BodyError::Trailer)?;
            let (name, value) = (name.trim().to_ascii_lowercase(), value.trim());
            if name == "x-amz-trailer-signature" {
                signature = value;
            } else if name != self.trailer_name || self.trailers.0.set((name, value.to_owned())).is_err() {
                return Err(BodyError::Trailer);
            }
        }
        if let (Some(signer), Some((name, value))) = (&mut self.signer, self.trailers.0.get()) {
            signer.hash.update(format!("{name}:{value}\n").as_bytes());
            let hash = signer.take_hash();
            signer.verify("TRAILER", &hash, signature)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::body::decoder::decode;
    use crate::body::decoder::tests::{outcome, pieces};

    fn run(chunks: Chunks, text: &str, size: usize) -> String {
        outcome(decode(Bytes::new(), pieces(text, size), Box::new(chunks)))
    }

    #[test]
    fn chunks_may_arrive_in_any_pieces() {
        let text = "a\r\n0123456789\r\n2\r\n\r\n\r\n0\r\nSum: AAAA\n\r\n\r\n";
        for size in 1..text.len() {
            let chunks = Chunks::new(12, None, "sum");
            let trailers = chunks.trailers();
            assert_eq!(run(chunks, text, size), "0123456789\r\n");
            assert_eq!(trailers.get("sum").unwrap(), b"AAAA");
        }
        assert_eq!(run(Chunks::new(12, None, "other"), text, 9), "InvalidRequest");
    }

    #[test]
    fn wrong_lengths_are_refused() {
        for text in [
            "2\r\nab\r\n",
            "1\r\na\r\n0\r\n",
            "2\r\nabc\r\n0\r\n",
            "ffffffffffffffff\r\n",
        ] {
            assert_eq!(run(Chunks::new(2, None, ""), text, 3), "IncompleteBody");
        }
    }

    #[test]
    fn the_signed_example_of_aws_passes_only_unchanged() {
        let check = |text: &str| {
            let key = hex::decode("dbb893acc010964918f1fd433add87c70e8b0db6be30c1fbeafefa5ec6ba8378").unwrap();
            let signer = ChunkSigner::new(
                hmac::Key::new(hmac::HMAC_SHA256, &key),
                "20130524T000000Z\n20130524/us-east-1/s3/aws4_request".to_owned(),
                "106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e".to_owned(),
            );
            run(
                Chunks::new(66_560, Some(Box::new(signer)), "x-amz-checksum-crc32c"),
                text,
                1_000,
            )
        };
        let text = format!(
            "10000;chunk-signature=b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2\r\n{}\r\n\
             400;chunk-signature=1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7\r\n{}\r\n\
             0;chunk-signature=2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992\r\n\
             x-amz-checksum-crc32c:sOO8/Q==\r\n\
             x-amz-trailer-signature:d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435\r\n\r\n",
            "a".repeat(65_536),
            "a".repeat(1_024)
        );
        assert_eq!(check(&text).len(), 66_560);
        for (from, to) in [("aaaa", "aaab"), ("2ca2", "2ca3"), ("sOO8", "sOO9")] {
            assert_eq!(check(&text.replacen(from, to, 1)), "SignatureDoesNotMatch");
        }
    }
}
