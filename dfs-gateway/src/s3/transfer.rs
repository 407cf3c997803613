//! Moves bytes between bodies and files, in bounded memory.

use std::ops::Range;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use dfs_client::OpenMode;
use dfs_client::staged::Staged;
use dfs_common::units::MAX_IO_SIZE_BYTES;
use dfs_common::wire::namespace::{Attributes, Caller};
use dfs_common::{ErrorCode, FileHandleId, InodeId, Result};
use futures_util::{StreamExt, stream};
use hyper::{HeaderMap, StatusCode};
use md5::{Digest, Md5};
use s3s::checksum::ChecksumHasher;
use s3s::dto::StreamingBlob;
use s3s::{S3Error, S3Request, S3Result, StdError, TrailingHeaders, s3_error};

use super::checksum::Algorithm;
use super::customer::Cipher;
use super::error::{OrS3, custom};
use super::record::Digests;
use crate::edge::Visitor;

/// `s3s` passes on only the text of an error in a body.
pub(crate) const TOO_SLOW: &str = "the client is too slow";
/// Of a PUT and of a part, as in S3.
pub(super) const BODY_MAX_BYTES: u64 = 5 << 30;
/// The group takes the caller from the session.
pub(super) const CALLER: Caller = Caller {
    uid: u32::MAX,
    gid: u32::MAX,
};
const PIECE: u64 = MAX_IO_SIZE_BYTES as u64;

/// Computes the MD5 and one other checksum of a content, and encrypts it if there is a cipher.
pub(super) struct Digester {
    md5: Md5,
    cipher: Option<Cipher>,
    offset: u64,
    other: Option<(Algorithm, ChecksumHasher)>,
}

impl Digester {
    pub(super) fn new(algorithm: Option<Algorithm>, cipher: Option<Cipher>) -> Self {
        Self {
            cipher,
            offset: 0,
            md5: Md5::new(),
            other: algorithm.map(|it| (it, it.hasher())),
        }
    }

    /// Returns the bytes to store.
    fn pass(&mut self, bytes: Bytes) -> Result<Bytes> {
        self.md5.update(&bytes);
        if let Some((_, hasher)) = &mut self.other {
            hasher.update(&bytes);
        }
        let offset = self.offset;
        self.offset += bytes.len() as u64;
        match &self.cipher {
            Some(cipher) => cipher.apply(offset, &bytes),
            None => Ok(bytes),
        }
    }

    pub(super) fn finish(self) -> Digests {
        let md5 = self.md5.finalize();
        Digests {
            etag: self.cipher.map_or_else(|| hex::encode(md5), |cipher| cipher.etag(&md5)),
            checksum: self.other.map(|(algorithm, hasher)| algorithm.finish(hasher)),
            ..Digests::default()
        }
    }
}

/// A body, and what its request says about it.
pub(super) struct Upload {
    body: Option<StreamingBlob>,
    pub(super) length: u64,
    md5: Option<String>,
    pub(super) algorithm: Option<Algorithm>,
    checksum: Option<Vec<u8>>,
    trailers: Option<TrailingHeaders>,
}

fn broken(error: &StdError) -> S3Error {
    match error.to_string() {
        text if text.contains(TOO_SLOW) => s3_error!(RequestTimeout, "The body has not arrived in time"),
        text if text.contains("SignatureMismatch") => s3_error!(SignatureDoesNotMatch),
        text if text.contains("Sha256Mismatch") => custom(
            "XAmzContentSHA256Mismatch",
            StatusCode::BAD_REQUEST,
            "The body does not match x-amz-content-sha256",
        ),
        text => s3_error!(IncompleteBody, "{text}"),
    }
}

impl Upload {
    pub(super) fn new<T>(request: &S3Request<T>, body: Option<StreamingBlob>) -> S3Result<Self> {
        let headers: &HeaderMap = &request.headers;
        let name = if request.trailing_headers.is_some() {
            "x-amz-decoded-content-length"
        } else {
            "content-length"
        };
        let length = headers
            .get(name)
            .and_then(|it| it.to_str().ok()?.parse().ok())
            .ok_or_else(|| s3_error!(MissingContentLength))?;
        if length > BODY_MAX_BYTES {
            return Err(s3_error!(
                EntityTooLarge,
                "One request may send 5 GiB; use a multipart upload"
            ));
        }
        if request.trailing_headers.is_none() && headers.contains_key("x-amz-decoded-content-length") {
            return Err(s3_error!(
                InvalidRequest,
                "A body in aws-chunked encoding needs a signature in the Authorization header"
            ));
        }
        let md5 = headers.get("content-md5").map(|it| {
            STANDARD
                .decode(it)
                .ok()
                .filter(|bytes| bytes.len() == 16)
                .ok_or_else(|| s3_error!(InvalidDigest))
        });
        let algorithm = Algorithm::of_request(headers)?;
        let checksum = algorithm
            .and_then(|it| headers.get(it.header()))
            .map(|value| value.as_bytes().to_vec());
        Ok(Self {
            body,
            length,
            md5: md5.transpose()?.map(hex::encode),
            algorithm,
            checksum,
            trailers: request.trailing_headers.clone(),
        })
    }

    /// Returns when the body is durable in `staged`. It never writes more than the stated length.
    pub(super) async fn receive(
        mut self,
        mut staged: Option<&mut Staged>,
        otherwise: Option<Algorithm>,
        cipher: Option<Cipher>,
    ) -> S3Result<Digests> {
        let (mut hashing, mut left) = (Digester::new(self.algorithm.or(otherwise), cipher), self.length);
        let wrong_length = || s3_error!(IncompleteBody, "The body does not have the stated length");
        while let Some(body) = &mut self.body
            && let Some(bytes) = body.next().await
        {
            let bytes = bytes.map_err(|error| broken(&error))?;
            left = left.checked_sub(bytes.len() as u64).ok_or_else(wrong_length)?;
            let bytes = hashing.pass(bytes).or_s3()?;
            if let Some(staged) = &mut staged {
                staged.write(&bytes).await.or_s3()?;
            }
        }
        if left > 0 {
            return Err(wrong_length());
        }
        if self
            .md5
            .is_some_and(|md5| md5 != hex::encode(hashing.md5.clone().finalize()))
        {
            return Err(s3_error!(BadDigest, "The body does not match Content-MD5"));
        }
        let digests = hashing.finish();
        if let Some((algorithm, checksum)) = self.algorithm.zip(digests.checksum.as_ref()) {
            let trailing = || Some(self.trailers?.take()?.get(algorithm.header())?.as_bytes().to_vec());
            if self
                .checksum
                .or_else(trailing)
                .is_none_or(|stated| stated != checksum.1.as_bytes())
            {
                return Err(s3_error!(BadDigest, "The body does not match {}", algorithm.header()));
            }
        }
        if let Some(staged) = staged {
            staged.prepare().await.or_s3()?;
        }
        Ok(digests)
    }
}

/// A file that is open for reading.
pub(super) struct Source {
    visitor: Arc<Visitor>,
    pub(super) handle: FileHandleId,
    pub(super) attributes: Attributes,
    /// Decrypts what is read.
    pub(super) cipher: Option<Cipher>,
}

impl Drop for Source {
    fn drop(&mut self) {
        let _ = self.visitor.client.release(self.handle);
    }
}

impl Source {
    pub(super) async fn open(visitor: &Arc<Visitor>, inode: InodeId) -> Result<Self> {
        let mode = OpenMode {
            read: true,
            ..OpenMode::default()
        };
        let (attributes, handle, _) = visitor.client.open(inode, mode).await?;
        let source = Self {
            visitor: Arc::clone(visitor),
            handle,
            attributes,
            cipher: None,
        };
        let caller = Caller {
            uid: visitor.identity.uid,
            ..CALLER
        };
        visitor.client.report_open(caller, &source.attributes).await?;
        Ok(source)
    }

    /// Reads the beginning of the range, and removes it from that.
    async fn read(&self, range: &mut Range<u64>) -> Result<Bytes> {
        let size = (PIECE - range.start % PIECE).min(range.end - range.start);
        let mut bytes = self.visitor.client.read(self.handle, range.start, size as u32).await?;
        if let Some(cipher) = &self.cipher {
            bytes = cipher.apply(range.start, &bytes)?;
        }
        range.start += bytes.len() as u64;
        // A mount has truncated the file.
        if bytes.is_empty() {
            Err(ErrorCode::ConditionFailed.into())
        } else {
            Ok(bytes)
        }
    }

    pub(super) async fn copy(
        &self,
        mut range: Range<u64>,
        staged: &mut Staged,
        mut hashing: Option<&mut Digester>,
    ) -> Result<()> {
        while !range.is_empty() {
            let mut bytes = self.read(&mut range).await?;
            if let Some(hashing) = &mut hashing {
                bytes = hashing.pass(bytes)?;
            }
            staged.write(&bytes).await?;
        }
        Ok(())
    }

    /// An error in the first piece is still an answer. A later one breaks the connection off.
    pub(super) async fn into_body(self, mut range: Range<u64>) -> Result<StreamingBlob> {
        let room = self.visitor.room((range.end - range.start).min(3 * PIECE)).await?;
        let first = if range.is_empty() {
            Bytes::new()
        } else {
            self.read(&mut range).await?
        };
        if range.is_empty() {
            return Ok(s3s::Body::from(Bytes::from_owner(CountedBytes {
                bytes: first,
                _room: room,
            }))
            .into());
        }
        let (sender, mut pieces) = tokio::sync::mpsc::channel(1);
        dfs_tasks::spawn(dfs_tasks::trace::follow(async move {
            let (_room, mut next) = (room, Ok(first));
            loop {
                let is_last = next.is_err() || range.is_empty();
                if sender.send(next).await.is_err() || is_last {
                    return;
                }
                next = self
                    .read(&mut range)
                    .await
                    .inspect_err(|error| tracing::warn!(%error, "a download is broken off"));
            }
        }));
        Ok(StreamingBlob::wrap(stream::poll_fn(move |context| {
            pieces.poll_recv(context)
        })))
    }
}

/// Bytes that count against the gateway's memory until they are sent.
struct CountedBytes {
    bytes: Bytes,
    _room: crate::edge::Room,
}

impl AsRef<[u8]> for CountedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
