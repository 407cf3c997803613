//! Maps a file's bytes to chunks and chunks to chains. The mapping is computed, so finding data
//! needs no lookup.

use serde::{Deserialize, Serialize};

use crate::chain::{ChainTable, RoutingTable};
use crate::erasure::SHARDS;
use crate::error::{Error, ErrorCode};
use crate::id::{BlockIndex, ChainId, ChainTableId, ChunkId, ChunkIndex, DataId};
use crate::units::{BLOCK_SIZE_BYTES, DEFAULT_CHUNK_SIZE_BYTES, MAX_CHUNK_SIZE_BYTES};

/// The table that a cluster of three nodes begins with. Its files are on all its chains.
pub const FIRST_TABLE: ChainTableId = ChainTableId(1);

/// The chains of one file in every later table. A truncation, a purge and a search for holes ask
/// each chain that the file may be on, so their cost must not grow with the cluster.
pub const STRIPE_WIDTH: u64 = 16;

/// The same for the erasure sets of a cold base.
const CODED_WIDTH: u64 = 8;

/// Layout of one file. It is stored in the inode, and changes only with the data id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Layout {
    /// A power of two between one block and [`MAX_CHUNK_SIZE_BYTES`].
    pub chunk_size_bytes: u32,
    pub table: ChainTableId,
    /// Spreads files over the table; see [`Self::chain_of`].
    pub seed: u32,
}

/// A byte range within one chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChunkSpan {
    pub index: ChunkIndex,
    /// First byte, relative to the start of the chunk.
    pub offset_bytes: u32,
    pub length_bytes: u32,
}

impl Layout {
    /// The layout of every new file.
    #[must_use]
    pub const fn of(table: ChainTableId, data: DataId) -> Self {
        Self::new(table, data.spread())
    }

    #[must_use]
    pub const fn new(table: ChainTableId, seed: u32) -> Self {
        Self {
            chunk_size_bytes: DEFAULT_CHUNK_SIZE_BYTES,
            table,
            seed,
        }
    }

    /// # Errors
    /// `InvalidArgument` if the chunk size is not a power of two within the limits.
    pub fn check(&self) -> Result<(), Error> {
        let size = self.chunk_size_bytes;
        if size.is_power_of_two() && size as usize >= BLOCK_SIZE_BYTES && size <= MAX_CHUNK_SIZE_BYTES {
            return Ok(());
        }
        Err(Error::new(
            ErrorCode::InvalidArgument,
            format!("chunk size {size} is not a power of two from 4 KiB to 64 MiB"),
        ))
    }

    #[must_use]
    pub const fn blocks_per_chunk(&self) -> u32 {
        self.chunk_size_bytes / BLOCK_SIZE_BYTES as u32
    }

    /// The longest file that this layout can address, in bytes.
    #[must_use]
    pub const fn max_length_bytes(&self) -> u64 {
        self.chunk_size_bytes as u64 * u32::MAX as u64
    }

    /// The chunk that contains this byte.
    #[must_use]
    pub const fn chunk_of(&self, offset_bytes: u64) -> ChunkIndex {
        ChunkIndex((offset_bytes / self.chunk_size_bytes as u64) as u32)
    }

    /// Offset in the file of the chunk's first byte.
    #[must_use]
    pub const fn chunk_start(&self, index: ChunkIndex) -> u64 {
        index.0 as u64 * self.chunk_size_bytes as u64
    }

    /// Offset in the file of the block's first byte.
    #[must_use]
    pub const fn block_start(&self, index: ChunkIndex, block: BlockIndex) -> u64 {
        self.chunk_start(index) + block.0 as u64 * BLOCK_SIZE_BYTES as u64
    }

    /// The block, within its chunk, that contains this byte of the file.
    #[must_use]
    pub const fn block_of(&self, offset_bytes: u64) -> BlockIndex {
        BlockIndex((offset_bytes % self.chunk_size_bytes as u64 / BLOCK_SIZE_BYTES as u64) as u32)
    }

    /// The chain of a chunk, or of a shard. `None` if the table is empty, which no committed table
    /// is.
    #[must_use]
    pub fn chain_of(&self, table: &ChainTable, index: ChunkIndex) -> Option<ChainId> {
        let (seed, index) = (u64::from(self.seed), u64::from(index.0));
        // Later tables have a power of two of chains. An odd step makes files that are created in a
        // row begin on every one of them, and keeps their stripes apart.
        let at = match table.id {
            FIRST_TABLE => seed + index,
            _ if table.is_coded() => {
                let (chunk, shard) = (index / SHARDS as u64, index % SHARDS as u64);
                (seed * (CODED_WIDTH + 1) + chunk % CODED_WIDTH) * SHARDS as u64 + shard
            }
            _ => seed * (STRIPE_WIDTH + 1) + index % STRIPE_WIDTH,
        };
        let at = at.checked_rem(table.chains.len() as u64)?;
        table.chains.get(usize::try_from(at).ok()?).copied()
    }

    /// Every chain that may have a chunk of the file, in the order of its first chunks.
    pub fn chains<'a>(&self, table: &'a ChainTable) -> impl Iterator<Item = ChainId> + use<'a> {
        let width = match table.id {
            FIRST_TABLE => table.chains.len(),
            _ if table.is_coded() => table.chains.len().min(CODED_WIDTH as usize * SHARDS),
            _ => table.chains.len().min(STRIPE_WIDTH as usize),
        };
        let layout = *self;
        (0..width as u32).filter_map(move |index| layout.chain_of(table, ChunkIndex(index)))
    }

    /// Splits a byte range of the file at chunk boundaries.
    pub fn spans(&self, offset_bytes: u64, length_bytes: u64) -> impl Iterator<Item = ChunkSpan> + use<> {
        let layout = *self;
        let end = offset_bytes.saturating_add(length_bytes);
        let mut at = offset_bytes;
        std::iter::from_fn(move || {
            if at >= end {
                return None;
            }
            let size = u64::from(layout.chunk_size_bytes);
            let within = at % size;
            let length = (size - within).min(end - at);
            let span = ChunkSpan {
                index: layout.chunk_of(at),
                offset_bytes: within as u32,
                length_bytes: length as u32,
            };
            at += length;
            Some(span)
        })
    }
}

/// Whether the chain's table puts this chunk on another chain. Chunks that keep the other version
/// of a conflict are an exception: they are in the chain where the conflict arose.
#[must_use]
pub fn is_misplaced(routing: &RoutingTable, chunk: ChunkId, chain: ChainId) -> bool {
    let table = routing.table_of(chain);
    table.is_some_and(|table| Layout::of(table.id, chunk.data).chain_of(table, chunk.index) != Some(chain))
}

/// The chain of a chunk of a file that is created now. `None` before there is a table.
#[must_use]
pub fn chain_of(routing: &RoutingTable, chunk: ChunkId) -> Option<ChainId> {
    let table = routing.tables.get(&routing.default_table?)?;
    Layout::of(table.id, chunk.data).chain_of(table, chunk.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_cover_the_range_without_gap_or_overlap() {
        let layout = Layout {
            chunk_size_bytes: 8192,
            table: ChainTableId(1),
            seed: 5,
        };
        for (offset, length) in [(0_u64, 0_u64), (0, 1), (8191, 2), (5000, 40_000), (8192, 8192)] {
            let mut at = offset;
            for span in layout.spans(offset, length) {
                assert_eq!(layout.chunk_start(span.index) + u64::from(span.offset_bytes), at);
                assert!(span.offset_bytes + span.length_bytes <= 8192);
                at += u64::from(span.length_bytes);
            }
            assert_eq!(at, offset + length);
        }
    }

    #[test]
    fn chunks_walk_the_table() {
        let table = ChainTable {
            id: ChainTableId(1),
            chains: vec![ChainId(10), ChainId(11), ChainId(12)],
        };
        let layout = Layout::new(table.id, u32::MAX);
        let chains: Vec<_> = (0..4).filter_map(|i| layout.chain_of(&table, ChunkIndex(i))).collect();
        assert_eq!(chains, [ChainId(10), ChainId(11), ChainId(12), ChainId(10)]);
        assert_eq!(
            layout.chain_of(
                &ChainTable {
                    id: table.id,
                    chains: vec![]
                },
                ChunkIndex(0)
            ),
            None
        );
    }

    #[test]
    fn files_of_a_large_table_have_narrow_stripes_and_begin_everywhere() {
        let table = ChainTable {
            id: ChainTableId(2),
            chains: (7..7 + 256).map(ChainId).collect(),
        };
        let mut first = std::collections::BTreeSet::new();
        for seed in u32::MAX - 255..=u32::MAX {
            let layout = Layout::new(table.id, seed);
            let stripe: Vec<_> = layout.chains(&table).collect();
            assert_eq!(stripe.len() as u64, STRIPE_WIDTH);
            for index in [0, 15, 16, 1_000, u32::MAX] {
                assert!(stripe.contains(&layout.chain_of(&table, ChunkIndex(index)).unwrap()));
            }
            assert!(first.insert(stripe[0]));
        }
    }
}
