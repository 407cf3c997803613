//! The chunks that clients use: their names and their contents.

use bytes::Bytes;
use dfs_common::units::{BLOCK_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::{ChainId, ChunkId, ChunkIndex, ChunkVersion, DataId};
use dfs_storage::store::ChunkRead;

use crate::schedule::BLOCKS;

/// The chunk with this number. Each chain has every second one.
pub(crate) const fn chunk_id(chunk: u64) -> ChunkId {
    ChunkId::new(DataId::numbered(100 + chunk), ChunkIndex(0))
}

pub(crate) const fn chain_of(chunk: u64) -> ChainId {
    ChainId(1 + (chunk % 2) as u32)
}

/// Builds a payload. Each block names its chunk, its index and its value, in its seal and in its
/// data.
pub(crate) fn payload(chunk: u64, first: u32, blocks: u32, last: usize, value: u64) -> Bytes {
    let seals = blocks as usize * SEAL_SIZE_BYTES;
    let mut bytes = vec![0; seals + (blocks as usize - 1) * BLOCK_SIZE_BYTES + last];
    for at in 0..blocks {
        let mark = mark(chunk, first + at, value);
        let seal = at as usize * SEAL_SIZE_BYTES;
        bytes[seal..seal + 8].copy_from_slice(&value.to_le_bytes());
        bytes[seal + 8..seal + 16].copy_from_slice(&mark.to_le_bytes());
        let data = seals + at as usize * BLOCK_SIZE_BYTES;
        bytes[data..data + 8].copy_from_slice(&mark.to_le_bytes());
        bytes[data + 8..data + 16].copy_from_slice(&value.to_le_bytes());
    }
    Bytes::from(bytes)
}

const fn mark(chunk: u64, block: u32, value: u64) -> u64 {
    (chunk << 32 | block as u64 | 1 << 60) ^ value.rotate_left(17)
}

fn word(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(bytes.get(at..at + 8)?.try_into().ok()?))
}

/// Returns the value (0 for a hole) and the version of every block, or an error if the bytes are
/// wrong.
pub(crate) fn values(chunk: u64, read: &ChunkRead) -> Result<Vec<(u64, ChunkVersion)>, String> {
    let mut found = vec![(0, ChunkVersion::NONE); BLOCKS as usize];
    let mut rest = &read.payload[..];
    for run in &read.runs {
        let bytes = rest.get(..run.payload_size_bytes()).ok_or("a payload is short")?;
        rest = &rest[run.payload_size_bytes()..];
        let seals = run.blocks as usize * SEAL_SIZE_BYTES;
        for at in 0..run.blocks {
            let block = run.first.0 + at;
            let seal = at as usize * SEAL_SIZE_BYTES;
            let data = seals + at as usize * BLOCK_SIZE_BYTES;
            let value = word(bytes, seal).ok_or("a seal is short")?;
            let marks = [word(bytes, seal + 8), word(bytes, data)];
            if marks != [Some(mark(chunk, block, value)); 2] || word(bytes, data + 8) != Some(value) {
                return Err(format!(
                    "block {block} of chunk {chunk} holds bytes that nobody wrote there"
                ));
            }
            if let Some(place) = found.get_mut(block as usize) {
                *place = (value, run.version);
            }
        }
    }
    Ok(found)
}
