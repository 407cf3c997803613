//! Receives a body into a file, in bounded memory.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use dfs_client::staged::Staged;
use dfs_common::wire::namespace::Caller;
use dfs_common::{ErrorCode, Result};
use futures_util::StreamExt;
use hyper::HeaderMap;
use md5::{Digest, Md5};
use s3s::dto::StreamingBlob;
use s3s::{S3Error, S3Request, S3Result, s3_error};

use super::checksum::{Algorithm, Hasher};
use super::customer::Cipher;
use super::error::OrS3;
use super::record::Digests;
use crate::body::{self, Trailers, UnknownLength};
use crate::edge::Visitor;
use crate::edge::pace::{Pace, in_turn};

/// The memory of a transfer without a lane.
pub(crate) const TRANSFER_BYTES: u64 = 128 << 10;
/// What an upload collects before it writes: without a lane, and with one.
const BATCH_BYTES: [usize; 2] = [64 << 10, 512 << 10];
const BATCH_PIECES_MAX: usize = 64;
/// Bytes a second from which an upload gets a lane.
const FAST: u32 = 2 << 20;
/// Of a PUT and of a part, as in S3.
pub(super) const BODY_MAX_BYTES: u64 = 5 << 30;
/// The group takes the caller from the session.
pub(super) const CALLER: Caller = Caller {
    uid: u32::MAX,
    gid: u32::MAX,
};

/// Where the bytes of a body go.
pub(super) enum Sink<'a> {
    /// For a short body of a stated length.
    Memory(&'a mut Vec<u8>),
    File(&'a mut Staged),
}

/// Computes the MD5 and one other checksum of a content, and encrypts it if there is a cipher.
pub(super) struct Digester {
    md5: Md5,
    cipher: Option<Cipher>,
    offset: u64,
    other: Option<(Algorithm, Hasher)>,
}

impl Digester {
    /// Passes and writes the pieces. Many are hashed on another thread, since one serves all
    /// requests of a small machine.
    async fn store(mut self: Box<Self>, pieces: Vec<Bytes>, sink: &mut Sink<'_>) -> Result<Box<Self>> {
        let is_long = pieces.iter().map(Bytes::len).sum::<usize>() >= BATCH_BYTES[1];
        let pass = move || {
            (
                pieces.into_iter().map(|it| self.pass(it)).collect::<Result<Vec<_>>>(),
                self,
            )
        };
        let (passed, this) = if is_long {
            tokio::task::spawn_blocking(pass)
                .await
                .map_err(|_| ErrorCode::Internal)?
        } else {
            pass()
        };
        for bytes in passed? {
            match sink {
                Sink::Memory(kept) => kept.extend_from_slice(&bytes),
                Sink::File(staged) => staged.write(&bytes).await?,
            }
        }
        Ok(this)
    }

    pub(super) fn new(algorithm: Option<Algorithm>, cipher: Option<Cipher>) -> Self {
        Self {
            cipher,
            offset: 0,
            md5: Md5::new(),
            other: algorithm.map(|it| (it, it.hasher())),
        }
    }

    /// Returns the bytes to store.
    pub(super) fn pass(&mut self, bytes: Bytes) -> Result<Bytes> {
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
    trailers: Option<Trailers>,
    /// Otherwise `length` is 0, as for a form.
    has_length: bool,
}

impl Upload {
    pub(super) fn new<T>(request: &S3Request<T>, body: Option<StreamingBlob>) -> S3Result<Self> {
        let headers: &HeaderMap = &request.headers;
        let has_length = request.extensions.get::<UnknownLength>().is_none();
        let stated = headers
            .get("content-length")
            .and_then(|it| it.to_str().ok()?.parse().ok());
        let length = if has_length {
            stated.ok_or_else(|| s3_error!(MissingContentLength))?
        } else {
            0
        };
        if length > BODY_MAX_BYTES {
            return Err(too_large());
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
            trailers: request.extensions.get::<Trailers>().cloned(),
            has_length,
        })
    }

    /// It never writes more than the stated length.
    async fn pour(
        &mut self,
        visitor: &Visitor,
        mut hashing: Box<Digester>,
        sink: &mut Sink<'_>,
    ) -> S3Result<Box<Digester>> {
        let wrong_length = || s3_error!(IncompleteBody, "The body does not have the stated length");
        let is_exact = self.has_length || matches!(sink, Sink::Memory(_));
        let mut left = if is_exact { self.length } else { BODY_MAX_BYTES };
        let (mut pace, mut batch, mut unsent) = (Pace::new(&visitor.lanes, FAST), Vec::new(), 0);
        pace.trust();
        while let Some(body) = &mut self.body {
            let lost_lane = match pace.wait(body.next()).await {
                Ok(None) => break,
                Ok(Some(bytes)) => {
                    let bytes = bytes.map_err(body::refusal)?;
                    left = left
                        .checked_sub(bytes.len() as u64)
                        .ok_or_else(|| if is_exact { wrong_length() } else { too_large() })?;
                    pace.moved(bytes.len());
                    unsent += bytes.len();
                    batch.push(bytes);
                    None
                }
                Err(lane) => Some(lane),
            };
            let is_due = unsent >= BATCH_BYTES[usize::from(pace.has_lane())] || lost_lane.is_some();
            // Even a short piece keeps a whole buffer of the connection.
            if is_due || !pace.has_lane() || batch.len() >= BATCH_PIECES_MAX {
                hashing = hashing.store(std::mem::take(&mut batch), sink).await.or_s3()?;
            }
            if is_due {
                unsent = 0;
                if let Sink::File(staged) = sink
                    && !pace.has_lane()
                {
                    in_turn(&visitor.turns, staged.drain()).await.or_s3()?;
                }
            }
        }
        if is_exact && left > 0 {
            return Err(wrong_length());
        }
        hashing.store(batch, sink).await.or_s3()
    }

    /// A file is durable when this returns.
    pub(super) async fn receive(
        mut self,
        visitor: &Visitor,
        mut sink: Sink<'_>,
        otherwise: Option<Algorithm>,
        cipher: Option<Cipher>,
    ) -> S3Result<Digests> {
        let hashing = Box::new(Digester::new(self.algorithm.or(otherwise), cipher));
        let hashing = self.pour(visitor, hashing, &mut sink).await?;
        if self
            .md5
            .is_some_and(|md5| md5 != hex::encode(hashing.md5.clone().finalize()))
        {
            return Err(s3_error!(BadDigest, "The body does not match Content-MD5"));
        }
        let digests = hashing.finish();
        if let Some((algorithm, checksum)) = self.algorithm.zip(digests.checksum.as_ref()) {
            let trailing = || self.trailers?.get(algorithm.header());
            if self
                .checksum
                .or_else(trailing)
                .is_none_or(|stated| stated != checksum.1.as_bytes())
            {
                return Err(s3_error!(BadDigest, "The body does not match {}", algorithm.header()));
            }
        }
        if let Sink::File(staged) = sink {
            staged.prepare().await.or_s3()?;
        }
        Ok(digests)
    }
}

fn too_large() -> S3Error {
    s3_error!(EntityTooLarge, "One request may send 5 GiB; use a multipart upload")
}
