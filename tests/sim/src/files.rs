//! What is known about the files of a seed with tiering, and their bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use dfs_common::units::{BLOCK_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::{ErrorCode, InodeId, Result, SessionId};
use dfs_shard::BLOCK_BYTES;

use crate::schedule::FILES;

/// Each write replaces the whole file with the next value.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct File {
    /// `None` until its first write is acknowledged.
    pub(crate) inode: Option<InodeId>,
    pub(crate) acknowledged: u64,
    pub(crate) begun: u64,
    /// Stands in for the sessions' reports of open files.
    pub(crate) has_writer: bool,
    pub(crate) is_removed: bool,
    /// Rises when a truncation begins, and again when the file has its next value.
    pub(crate) truncations: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Files {
    pub(crate) all: [File; FILES],
    /// The tiers have their tables.
    pub(crate) is_ready: bool,
    /// The tasks that work on files, each with its session if that ends with the task.
    pub(crate) busy: BTreeMap<u64, Option<SessionId>>,
    /// The tasks of the writers that may crash, each with its file and its session.
    pub(crate) writers: BTreeMap<u64, (usize, SessionId)>,
    /// Storage nodes refuse their writes, and their copies are purged.
    pub(crate) ended: BTreeSet<SessionId>,
    /// The nodes that still have to scrub.
    pub(crate) unscrubbed: BTreeSet<usize>,
}

/// Files have up to ten blocks, so shards have up to three, and the last ones are padded.
pub(crate) const fn blocks_of(file: usize) -> u32 {
    [1, 4, 7, 10][file % 4]
}

/// Sealed blocks. Every byte depends on the file, the block and the value, and none is zero.
pub(crate) fn sealed(file: usize, blocks: Range<u32>, value: u64) -> Bytes {
    let word = |block: u32| {
        let mixed = (value << 16 | (file as u64) << 8 | u64::from(block)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (mixed | 0x0101_0101_0101_0101).to_le_bytes()
    };
    let mut bytes = Vec::with_capacity(blocks.len() * BLOCK_BYTES);
    for block in blocks.clone() {
        let seal = [value.to_le_bytes(), word(block), word(block), word(block)].concat();
        bytes.extend_from_slice(&seal[..SEAL_SIZE_BYTES]);
    }
    for block in blocks {
        bytes.extend_from_slice(&word(block).repeat(BLOCK_SIZE_BYTES / 8));
    }
    bytes.into()
}

/// Verifies the seals, and returns the value. Zeros are a hole, which has the value 0.
pub(crate) fn open(file: usize, blocks: Range<u32>, bytes: &[u8]) -> Result<u64> {
    let value = bytes.first_chunk().map_or(0, |word| u64::from_le_bytes(*word));
    if bytes == sealed(file, blocks, value) || bytes.iter().all(|&byte| byte == 0) {
        return Ok(value);
    }
    Err(ErrorCode::Corrupt.into())
}
