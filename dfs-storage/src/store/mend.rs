//! Mends a chunk: replaces its rotten blocks by a neighbour's copies while writes continue.
//!
//! One mutation wrote the same bytes of a block on every replica, so a neighbour's block of the
//! same version is what this store had. The copy is appended to the log, and takes effect only
//! where the chunk still has that version when its record is made. A block that was written, cut
//! off or removed meanwhile stays as it is.

use bytes::Bytes;
use dfs_common::units::{BLOCK_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::wire::storage::BlockRun;
use dfs_common::{BlockIndex, ChunkId, ChunkVersion};

use super::entry::{Extent, Health, replace, within};
use super::error::StoreError;
use super::format::{CHECKSUM_BYTES, block_checksum, blocks_of, payload_bytes};
use super::index::{IndexChange, SegmentFile};
use super::log::{Draft, Log};
use super::read::{locate, read_unchecked};
use super::types::{Selection, Urgency};

/// Blocks checked at a time, which bounds the memory.
const CHECK_BLOCKS: u32 = 256;

/// Bad blocks of one chunk that are reported at a time. The others are found when those are mended.
const MAX_BAD_BLOCKS: usize = 4_096;

/// Adds the blocks of one extent that do not match their checksums to `bad`.
fn bad_in(chunk: ChunkId, extent: &Extent, file: &SegmentFile, bad: &mut Vec<BlockRun>) -> Result<(), StoreError> {
    let mut payload = vec![0; extent.payload_bytes()];
    let sums = read_unchecked(extent, file, &mut payload)?;
    let blocks = blocks_of(&payload, u32::from(extent.blocks));
    for ((seal, ciphertext), (index, sum)) in blocks.zip((extent.first.0..).zip(sums.as_chunks::<CHECKSUM_BYTES>().0)) {
        let block = BlockIndex(index);
        if block_checksum(chunk, extent.version, block, seal, ciphertext).to_le_bytes() == *sum {
            continue;
        }
        let length = ciphertext.len() as u32;
        match bad.last_mut() {
            Some(run)
                if run.version == extent.version
                    && run.first.0 + run.blocks == index
                    && run.blocks < CHECK_BLOCKS
                    && run.last_length_bytes == BLOCK_SIZE_BYTES as u32 =>
            {
                run.blocks += 1;
                run.last_length_bytes = length;
            }
            _ => bad.push(BlockRun {
                first: block,
                blocks: 1,
                last_length_bytes: length,
                version: extent.version,
            }),
        }
    }
    Ok(())
}

impl Log {
    /// See [`super::ChunkStore::bad_blocks`].
    pub(super) fn bad_blocks(&self, chunk: ChunkId) -> Result<Vec<BlockRun>, StoreError> {
        let located = locate(self, chunk, Selection::All, 0..u32::MAX)?;
        let mut bad = Vec::new();
        for (whole, file) in &located.extents {
            let mut from = whole.first.0;
            while let Some(extent) = whole.cut(from, from.saturating_add(CHECK_BLOCKS)) {
                from = extent.end();
                bad_in(chunk, &extent, file, &mut bad)?;
                if bad.len() >= MAX_BAD_BLOCKS {
                    return Ok(bad);
                }
            }
        }
        Ok(bad)
    }

    /// See [`super::ChunkStore::mend`].
    pub(super) fn mend(&self, chunk: ChunkId, runs: &[BlockRun], payload: &Bytes) -> Result<u64, StoreError> {
        // Keeps segments from being given up while they contain blocks that nothing refers to yet.
        let _staging = self.staging.read();
        let mut rest = payload.clone();
        let mut copies = Vec::new();
        let chain = self.index_for(chunk).chain_of(chunk);
        let Some(chain) = chain else { return Ok(0) };
        for run in runs {
            let length = payload_bytes(run.blocks, run.last_length_bytes);
            if rest.len() < length {
                return Err(StoreError::Invalid {
                    chunk,
                    reason: format!("a neighbour's copy is {} bytes short", length - rest.len()),
                });
            }
            let bytes = rest.split_to(length);
            for (index, (seal, ciphertext)) in (run.first.0..).zip(blocks_of(&bytes, run.blocks)) {
                if !self.has_block(chunk, index, run.version, ciphertext.len()) {
                    continue;
                }
                let one = BlockRun {
                    first: BlockIndex(index),
                    blocks: 1,
                    last_length_bytes: ciphertext.len() as u32,
                    version: run.version,
                };
                let mut block = Vec::with_capacity(SEAL_SIZE_BYTES + ciphertext.len());
                block.extend_from_slice(seal);
                block.extend_from_slice(ciphertext);
                copies.push(self.append_data(chain, chunk, &one, &block, Urgency::Essential)?);
            }
        }
        if copies.is_empty() {
            return Ok(0);
        }
        let mut mended = 0;
        let mut left = Vec::new();
        self.append_state(Draft::state(chain, chunk, ChunkVersion::NONE), |draft, _, index| {
            let mut entry = index.get(chunk)?.into_owned();
            for copy in copies {
                let blocks = copy.first.0..copy.end();
                let is_same =
                    |there: &Extent| there.version == copy.version && there.last_length_bytes == copy.last_length_bytes;
                for layer in entry.layers_mut() {
                    let same = within(layer, blocks.clone()).find(is_same);
                    if let Some(there) = same {
                        left.push(there.sequence);
                        replace(layer, blocks.clone(), Some(copy));
                        mended += 1;
                    }
                }
            }
            if mended == 0 {
                return None;
            }
            if entry.health == Health::Rotten {
                entry.health = Health::Sound;
            }
            draft.version = entry.version;
            draft.chain = index.chain_of(chunk).unwrap_or(chain);
            Some((entry.seal_state(), IndexChange::State(entry)))
        })?;
        // The damaged blocks do not count any more, so their segments may be compacted again.
        let mut index = self.index.write();
        for sequence in left {
            if let Some(segment) = index.segments.get_mut(&sequence) {
                segment.rotten = false;
            }
        }
        Ok(mended)
    }

    /// Whether the chunk has this block with this version and length.
    fn has_block(&self, chunk: ChunkId, block: u32, version: ChunkVersion, length: usize) -> bool {
        let index = self.index_for(chunk);
        let there = index
            .get(chunk)
            .filter(|entry| entry.health != Health::Incomplete)
            .and_then(|entry| {
                entry
                    .select(Selection::WrittenBy(version), &(block..block.saturating_add(1)))
                    .pop()
            });
        there.is_some_and(|there| usize::from(there.last_length_bytes) == length)
    }
}
