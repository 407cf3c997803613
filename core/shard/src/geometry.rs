//! Which blocks of a chunk lie in which data shard.

use std::ops::Range;

use dfs_common::erasure::DATA_SHARDS;
use dfs_common::units::{BLOCK_SIZE_BYTES, DEFAULT_CHUNK_SIZE_BYTES};

pub const CHUNK_BLOCKS: u32 = DEFAULT_CHUNK_SIZE_BYTES / BLOCK_SIZE_BYTES as u32;
pub const SHARD_BLOCKS_MAX: u32 = CHUNK_BLOCKS / DATA_SHARDS as u32;

/// The blocks in each shard of a chunk of a base with this length. Those of the last chunk are
/// shorter, so that a small file also takes about one and a half times its size.
pub fn shard_blocks(length_bytes: u64, chunk: u32) -> u32 {
    let blocks = length_bytes.div_ceil(BLOCK_SIZE_BYTES as u64);
    let left = blocks.saturating_sub(u64::from(chunk) * u64::from(CHUNK_BLOCKS));
    (left.min(CHUNK_BLOCKS.into()) as u32).div_ceil(DATA_SHARDS as u32)
}

/// Consecutive blocks of one data shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    pub shard: usize,
    /// Within the shard.
    pub blocks: Range<u32>,
    /// The number of the first block within the chunk, to which its seal is bound.
    pub first: u32,
}

/// Splits blocks of a chunk whose shards have `width` blocks each.
pub fn pieces(width: u32, blocks: Range<u32>) -> impl Iterator<Item = Piece> {
    (0..DATA_SHARDS).filter_map(move |shard| {
        let start = shard as u32 * width;
        let (first, end) = (blocks.start.max(start), blocks.end.min(start + width));
        (first < end).then(|| Piece {
            shard,
            blocks: first - start..end - start,
            first,
        })
    })
}
