//! Encrypts objects under a key that the client sends with each request (SSE-C).
//!
//! The cipher is AES-256-CTR, so sizes and offsets stay as they are. It needs no tag, because the
//! file is sealed with GCM like any other. Invariant: no two contents share a key and a nonce. Each
//! PUT and each upload has a key of its own, and each request for a part has a nonce of its own.

use aws_lc_rs::cipher::{AES_256, EncryptingKey, EncryptionContext, UnboundCipherKey};
use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf, Bytes};
use dfs_common::{ErrorCode, Result};
use hyper::HeaderMap;
use md5::{Digest, Md5};
use s3s::{S3Result, s3_error};
use serde::{Deserialize, Serialize};

use super::checksum::Checksum;
use super::error::OrS3;

/// How the headers with the key of a request's object begin.
pub(crate) const OWN: &str = "x-amz-server-side-encryption-customer-";
pub(crate) const OF_SOURCE: &str = "x-amz-copy-source-server-side-encryption-customer-";
const BLOCK_BYTES: u64 = 16;
/// With more, the record would not fit into its attribute.
const RUNS_MAX: usize = 500;
/// Less than any part but the last has.
const PART_MIN_BYTES: u64 = 1 << 20;

/// The key of a request. It is never stored.
pub(super) struct CustomerKey {
    key: hmac::Key,
    pub(super) md5: String,
}

impl CustomerKey {
    /// `start` is [`OWN`] or [`OF_SOURCE`].
    pub(super) fn of(headers: &HeaderMap, start: &str) -> S3Result<Option<Self>> {
        let [algorithm, key, md5] = ["algorithm", "key", "key-md5"].map(|end| headers.get(format!("{start}{end}")));
        if algorithm.or(key).or(md5).is_none() {
            return Ok(None);
        }
        let key = key
            .and_then(|key| STANDARD.decode(key).ok())
            .filter(|key| key.len() == 32 && algorithm.is_some_and(|it| it == "AES256"))
            .ok_or_else(|| {
                s3_error!(
                    InvalidArgument,
                    "{start}algorithm must be AES256, and {start}key 32 bytes in Base64"
                )
            })?;
        let actual = STANDARD.encode(Md5::digest(&key));
        if md5.is_none_or(|stated| *stated != actual) {
            return Err(s3_error!(
                InvalidArgument,
                "{start}key-md5 must be the MD5 of the key, in Base64"
            ));
        }
        Ok(Some(Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, &key),
            md5: actual,
        }))
    }

    fn derive(&self, purpose: &str, salt: &str) -> hmac::Tag {
        hmac::sign(&self.key, format!("dfs s3 {purpose} {salt}").as_bytes())
    }
}

/// Parts in a row that have one size, and nonces that count up: their number, the size, the first
/// nonce.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Run(u32, u64, u64);

/// What is stored of an object under a customer's key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Sealed {
    salt: String,
    /// Tells the right key from a wrong one.
    check: String,
    runs: Vec<Run>,
    /// Of the runs, since a wrong nonce gives wrong bytes.
    #[serde(default)]
    sum: Option<String>,
}

impl Sealed {
    /// It has no content yet.
    pub(super) fn new(key: &CustomerKey) -> S3Result<Self> {
        let mut salt = [0; 16];
        getrandom::fill(&mut salt).map_err(|_| s3_error!(InternalError))?;
        let salt = hex::encode(salt);
        Ok(Self {
            check: hex::encode(key.derive("check", &salt)),
            salt,
            runs: Vec::new(),
            sum: None,
        })
    }

    /// With a content of these parts, each a size and a nonce.
    pub(super) fn of_parts(&self, parts: impl IntoIterator<Item = (u64, u64)>) -> Self {
        let mut runs = Vec::new();
        for (size, nonce) in parts {
            match runs.last_mut() {
                Some(Run(count, same, first)) if *same == size && first.wrapping_add((*count).into()) == nonce => {
                    *count += 1;
                }
                _ => runs.push(Run(1, size, nonce)),
            }
        }
        Self {
            sum: Some(sum(&runs)),
            runs,
            ..self.clone()
        }
    }

    pub(super) fn is_whole(&self) -> bool {
        self.sum.as_ref().is_none_or(|it| *it == sum(&self.runs))
    }

    /// Whether the runs are few and long. Mounts can store any, and tiny parts are slow to decrypt.
    pub(super) fn is_bounded(&self) -> bool {
        let parts: u64 = self.runs.iter().map(|run| u64::from(run.0)).sum();
        let short = self
            .runs
            .iter()
            .filter(|run| run.1 < PART_MIN_BYTES)
            .map(|run| u64::from(run.0));
        self.runs.len() <= RUNS_MAX && parts > 0 && short.sum::<u64>() <= 1
    }

    pub(super) fn size(&self) -> u64 {
        let add = |all: u64, &Run(count, size, _): &Run| all.saturating_add(size.saturating_mul(count.into()));
        self.runs.iter().fold(0, add)
    }

    pub(super) fn unlock(&self, key: Option<&CustomerKey>) -> S3Result<Cipher> {
        let key = key.ok_or_else(|| {
            s3_error!(
                InvalidRequest,
                "The object is encrypted with a customer's key; send that key"
            )
        })?;
        // Whoever gets here may read the attribute, so the comparison need not take constant time.
        if hex::encode(key.derive("check", &self.salt)) != self.check {
            return Err(s3_error!(InvalidArgument, "The object is encrypted with another key"));
        }
        let data =
            UnboundCipherKey::new(&AES_256, key.derive("data", &self.salt).as_ref()).and_then(EncryptingKey::ctr);
        Ok(Cipher {
            data: data.map_err(|_| ErrorCode::Internal.into()).or_s3()?,
            etag: hmac::Key::new(hmac::HMAC_SHA256, key.derive("etag", &self.salt).as_ref()),
            runs: self.runs.clone(),
        })
    }
}

pub(super) struct Cipher {
    data: EncryptingKey,
    etag: hmac::Key,
    runs: Vec<Run>,
}

impl Cipher {
    /// The nonce of the part that has this offset, the offset in that part, and the bytes left
    /// there.
    fn place(&self, mut offset: u64) -> Option<(u64, u64, u64)> {
        for &Run(count, size, first) in &self.runs {
            let length = size.saturating_mul(count.into());
            if offset < length {
                return Some((first.wrapping_add(offset / size), offset % size, size - offset % size));
            }
            offset -= length;
        }
        None
    }

    /// Encrypts or decrypts the bytes at this offset of the content.
    pub(super) fn apply(&self, offset: u64, bytes: &[u8]) -> Result<Bytes> {
        // The library begins only at a block, so each piece is preceded by the start of its block.
        let (mut buffer, mut done) = (Vec::with_capacity(bytes.len() + BLOCK_BYTES as usize), 0);
        let mut pieces = Vec::new();
        while done < bytes.len() {
            let (nonce, within, left) = self.place(offset + done as u64).ok_or(ErrorCode::ConditionFailed)?;
            let (skipped, length) = ((within % BLOCK_BYTES) as usize, (bytes.len() - done).min(left as usize));
            buffer.resize(skipped, 0);
            buffer.extend_from_slice(&bytes[done..done + length]);
            let counter = (u128::from(nonce) << 64 | u128::from(within / BLOCK_BYTES)).to_be_bytes();
            self.data
                .less_safe_encrypt(&mut buffer, EncryptionContext::Iv128(counter.into()))
                .map_err(|_| ErrorCode::Internal)?;
            let mut piece = Bytes::from(std::mem::take(&mut buffer));
            piece.advance(skipped);
            pieces.push(piece);
            done += length;
        }
        Ok(if pieces.len() == 1 {
            pieces.remove(0)
        } else {
            pieces.concat().into()
        })
    }

    /// Encrypts or decrypts the checksum of the part with this nonce.
    pub(super) fn mask(&self, nonce: u64, checksum: &Checksum) -> Checksum {
        let pad = hmac::sign(&self.etag, &nonce.to_be_bytes());
        let bytes: Vec<u8> = checksum
            .bytes()
            .iter()
            .zip(pad.as_ref())
            .map(|(byte, pad)| byte ^ pad)
            .collect();
        Checksum(checksum.0, STANDARD.encode(bytes))
    }

    /// The MD5 itself would let anybody who lists the bucket test a guess of the content.
    pub(super) fn etag(&self, md5: &[u8]) -> String {
        hex::encode(&hmac::sign(&self.etag, md5).as_ref()[..16])
    }
}

fn sum(runs: &[Run]) -> String {
    hex::encode(&Md5::digest(serde_json::to_vec(runs).unwrap_or_default())[..4])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(byte: u8) -> CustomerKey {
        let headers = [
            ("algorithm", "AES256".to_owned()),
            ("key", STANDARD.encode([byte; 32])),
            ("key-md5", STANDARD.encode(Md5::digest([byte; 32]))),
        ];
        let headers = headers.map(|(end, value)| (format!("{OWN}{end}").parse().unwrap(), value.parse().unwrap()));
        CustomerKey::of(&HeaderMap::from_iter(headers), OWN).unwrap().unwrap()
    }

    #[test]
    fn any_range_of_the_parts_is_read_as_it_was_written() {
        let (key, parts) = (key(1), [(21, 1), (21, 2), (0, 3), (21, 99), (40, 100)]);
        let sealed = Sealed::new(&key).unwrap();
        let encrypt = |part: (u64, u64)| {
            let cipher = sealed.of_parts([part]).unlock(Some(&key)).unwrap();
            cipher.apply(0, &vec![7; part.0 as usize]).unwrap()
        };
        let stored = parts.map(encrypt).concat();
        assert_ne!(stored[..21], stored[21..42]);
        let whole = sealed.of_parts(parts);
        assert_eq!((whole.runs.len(), whole.size(), whole.is_bounded()), (4, 103, false));
        let cipher = whole.unlock(Some(&key)).unwrap();
        for start in 0..103 {
            for end in start..=103 {
                assert_eq!(
                    cipher.apply(start as u64, &stored[start..end]).unwrap(),
                    vec![7; end - start]
                );
            }
        }
        assert!(cipher.apply(103, &[0]).is_err());
    }

    #[test]
    fn only_the_same_key_opens_it() {
        let sealed = Sealed::new(&key(1)).unwrap();
        assert!(sealed.unlock(None).is_err() && sealed.unlock(Some(&key(2))).is_err());
    }

    /// Computed with `openssl dgst -sha256 -mac HMAC` and `openssl enc -aes-256-ctr`.
    #[test]
    fn the_stored_format_stays() {
        let stored = r#"{"salt":"00","check":"41d9d3a62b38dfa254a12ceca43d3db29024f6857dff808b51aba261a4d76584","runs":[[1,5,2]]}"#;
        let cipher = serde_json::from_str::<Sealed>(stored)
            .unwrap()
            .unlock(Some(&key(1)))
            .unwrap();
        assert_eq!(hex::encode(cipher.apply(0, b"hello").unwrap()), "ec78fb4fd5");
    }
}
