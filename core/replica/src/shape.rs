//! Checks that a message is well-formed, whatever the state of the chain.

use bytes::Bytes;
use dfs_common::units::{BLOCK_SIZE_BYTES, MAX_CHUNK_BLOCKS, MAX_PAYLOAD_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::wire::storage::Mutation;
use dfs_common::{BlockIndex, ChunkVersion};

#[derive(Debug, thiserror::Error)]
pub(super) enum ShapeError {
    #[error("a write of {blocks} blocks from {first} is outside a chunk")]
    WriteOutside { blocks: u32, first: BlockIndex },
    #[error("a last block of {0} bytes")]
    LastBlock(u32),
    #[error("a write of {blocks} blocks has {size_bytes} bytes, but its payload has {payload_bytes}")]
    PayloadSize {
        blocks: u32,
        size_bytes: usize,
        payload_bytes: usize,
    },
    #[error("{conditions} conditions on {blocks} blocks")]
    Conditions { conditions: usize, blocks: u32 },
    #[error("an unexpected payload of {0} bytes")]
    NeedlessPayload(usize),
    #[error("a hole of {blocks} blocks from {first} is outside a chunk")]
    HoleOutside { blocks: u32, first: BlockIndex },
    #[error("version {version} does not follow {before}")]
    Versions {
        before: ChunkVersion,
        version: ChunkVersion,
    },
}

dfs_common::error_code!(ShapeError => BadMessage);

/// Checks that the mutation is well-formed and that its payload has the length that this implies.
pub(super) fn check_shape(mutation: &Mutation, payload: &Bytes) -> Result<(), ShapeError> {
    match *mutation {
        Mutation::Write {
            first,
            blocks,
            last_length_bytes,
            ref conditions,
        } => {
            if blocks == 0 || !is_in_chunk(first, blocks) {
                return Err(ShapeError::WriteOutside { blocks, first });
            }
            if last_length_bytes == 0 || last_length_bytes as usize > BLOCK_SIZE_BYTES {
                return Err(ShapeError::LastBlock(last_length_bytes));
            }
            let size_bytes = blocks as usize * SEAL_SIZE_BYTES
                + (blocks as usize - 1) * BLOCK_SIZE_BYTES
                + last_length_bytes as usize;
            let payload_bytes = payload.len();
            if size_bytes != payload_bytes || size_bytes > MAX_PAYLOAD_SIZE_BYTES {
                return Err(ShapeError::PayloadSize {
                    blocks,
                    size_bytes,
                    payload_bytes,
                });
            }
            let conditions = conditions.len();
            if conditions > blocks as usize {
                return Err(ShapeError::Conditions { conditions, blocks });
            }
            Ok(())
        }
        Mutation::Punch { .. } | Mutation::Remove if !payload.is_empty() => {
            Err(ShapeError::NeedlessPayload(payload.len()))
        }
        // A truncation at the end of the largest chunk removes nothing.
        Mutation::Punch { first, blocks }
            if !is_in_chunk(first, blocks) || (blocks == 0 && first.0 < MAX_CHUNK_BLOCKS) =>
        {
            Err(ShapeError::HoleOutside { blocks, first })
        }
        Mutation::Punch { .. } | Mutation::Remove => Ok(()),
    }
}

fn is_in_chunk(first: BlockIndex, blocks: u32) -> bool {
    u64::from(first.0) + u64::from(blocks) <= u64::from(MAX_CHUNK_BLOCKS)
}

/// Checks that a head could have assigned this pair of versions.
pub(super) fn check_versions(before: ChunkVersion, version: ChunkVersion) -> Result<(), ShapeError> {
    if version > before && version.counter == before.counter.wrapping_add(1) {
        return Ok(());
    }
    Err(ShapeError::Versions { before, version })
}
