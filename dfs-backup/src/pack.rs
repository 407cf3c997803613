//! The bytes of a pack and of the other sealed objects. Pure.
//!
//! ```text
//! object  magic (8) | version (4) | body
//! pack    body: length of the table (4) | sealed table | sealed blobs
//! table   the length of each blob; 0 for one that was pruned
//! ```
//!
//! Each blob is compressed, and sealed together with its pack's id and its number.

use bytes::Bytes;
use dfs_common::codec;
use dfs_crypto::record::RecordSealer;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{Error, Result};
use crate::format::{BLOB_MAX_BYTES, BlobRef, FORMAT_VERSION, PackId};

const MAGIC: &[u8; 8] = b"DFSBACKP";
const HEAD_BYTES: usize = 12;
const TABLE_NUMBER: u32 = u32::MAX;
/// `.cargo/config.toml` leaves the compressors of higher levels out of the build.
const LEVEL: i32 = 3;

pub(crate) fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>> {
    Ok(codec::encode_within::<BLOB_MAX_BYTES, T>(value)?)
}

pub(crate) fn decode<T: DeserializeOwned>(object: &impl ToString, bytes: &[u8]) -> Result<T> {
    codec::decode_within::<BLOB_MAX_BYTES, T>(bytes).map_err(|_| Error::unreadable(object))
}

pub(crate) fn with_head(body: &[u8]) -> Vec<u8> {
    [&MAGIC[..], &FORMAT_VERSION.to_le_bytes(), body].concat()
}

/// The version and the body of an object.
pub(crate) fn split_head(bytes: &[u8]) -> Option<(u32, &[u8])> {
    let (version, body) = bytes.strip_prefix(MAGIC)?.split_first_chunk()?;
    Some((u32::from_le_bytes(*version), body))
}

/// The configuration says whether this program can read the repository. In any other object, an
/// unknown version is damage.
pub(crate) fn body_of<'a>(object: &impl ToString, bytes: &'a [u8]) -> Result<&'a [u8]> {
    match split_head(bytes) {
        Some((FORMAT_VERSION, body)) => Ok(body),
        _ => Err(Error::unreadable(object)),
    }
}

pub(crate) fn compress(plain: &[u8]) -> Result<Vec<u8>> {
    Ok(zstd::bulk::compress(plain, LEVEL)?)
}

pub(crate) fn decompress(object: &impl ToString, bytes: &[u8]) -> Result<Vec<u8>> {
    let length = zstd::zstd_safe::get_frame_content_size(bytes).ok().flatten();
    let length = length
        .and_then(|length| usize::try_from(length).ok())
        .filter(|&length| length <= BLOB_MAX_BYTES);
    length
        .and_then(|length| zstd::bulk::decompress(bytes, length).ok())
        .ok_or_else(|| Error::unreadable(object))
}

fn identity(blob: BlobRef) -> Vec<u8> {
    [&blob.pack.0[..], &blob.number.to_le_bytes()].concat()
}

const fn table_of(pack: PackId) -> BlobRef {
    BlobRef {
        pack,
        number: TABLE_NUMBER,
    }
}

pub(crate) fn seal_blob(sealer: &RecordSealer, blob: BlobRef, compressed: &[u8]) -> Result<Bytes> {
    Ok(sealer.seal(&identity(blob), compressed)?.into())
}

pub(crate) fn open_blob(sealer: &RecordSealer, blob: BlobRef, sealed: &[u8]) -> Result<Vec<u8>> {
    let compressed = sealer
        .open(&identity(blob), sealed)
        .map_err(|_| Error::unreadable(&blob.pack))?;
    decompress(&blob.pack, &compressed)
}

/// The parts of a pack with these sealed blobs.
pub(crate) fn assemble(sealer: &RecordSealer, pack: PackId, blobs: Vec<Bytes>) -> Result<Vec<Bytes>> {
    let lengths: Vec<u32> = blobs.iter().map(|blob| blob.len() as u32).collect();
    let table = seal_blob(sealer, table_of(pack), &compress(&encode(&lengths)?)?)?;
    let head = with_head(&(table.len() as u32).to_le_bytes());
    Ok([head.into(), table].into_iter().chain(blobs).collect())
}

/// Where the blobs of a pack begin, and where the last one ends.
#[derive(Debug)]
pub(crate) struct Table(Vec<u64>);

impl Table {
    /// How many of a pack's first bytes [`Self::read`] needs.
    pub(crate) fn end(pack: PackId, start: &[u8]) -> Result<usize> {
        let length = body_of(&pack, start)?
            .first_chunk()
            .map(|length| u32::from_le_bytes(*length) as usize);
        let length = length
            .filter(|&length| length <= BLOB_MAX_BYTES)
            .ok_or_else(|| Error::unreadable(&pack))?;
        Ok(HEAD_BYTES + 4 + length)
    }

    pub(crate) fn read(sealer: &RecordSealer, pack: PackId, start: &[u8]) -> Result<Self> {
        let end = Self::end(pack, start)?;
        let sealed = start.get(HEAD_BYTES + 4..end).ok_or_else(|| Error::unreadable(&pack))?;
        let lengths: Vec<u32> = decode(&pack, &open_blob(sealer, table_of(pack), sealed)?)?;
        let mut offsets = vec![end as u64];
        for length in lengths {
            offsets.push(offsets[offsets.len() - 1] + u64::from(length));
        }
        Ok(Self(offsets))
    }

    pub(crate) const fn count(&self) -> u32 {
        self.0.len() as u32 - 1
    }

    /// `None`: the pack does not have that blob.
    pub(crate) fn range(&self, number: u32) -> Option<std::ops::Range<u64>> {
        let range = *self.0.get(number as usize)?..*self.0.get(number as usize + 1)?;
        (!range.is_empty()).then_some(range)
    }

    /// A blob's part of the whole pack.
    pub(crate) fn slice(&self, pack: &Bytes, number: u32) -> Option<Bytes> {
        let range = self.range(number).filter(|range| range.end <= pack.len() as u64)?;
        Some(pack.slice(range.start as usize..range.end as usize))
    }
}
