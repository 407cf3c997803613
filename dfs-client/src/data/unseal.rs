//! Decrypts the blocks that a storage node has sent. The node is not trusted to describe them well.

use bytes::{Buf, Bytes, BytesMut};
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::storage::BlockRun;
use dfs_common::{BlockIndex, ChunkId, Error, Result};
use dfs_crypto::block::BlockCipher;

use crate::mount::reason::Reason;

/// Fewer blocks may lie in a buffer of the network, which the plaintext must not keep.
const IN_PLACE_BLOCKS_MIN: u32 = 32;

/// Like [`open`], but bulk data stays in the buffer that it came in.
pub(super) fn open_received(
    cipher: &BlockCipher,
    chunk: ChunkId,
    (first, blocks): (BlockIndex, u32),
    runs: &[BlockRun],
    payload: Bytes,
) -> Result<BytesMut> {
    let is_whole =
        |run: &BlockRun| (run.first, run.blocks, run.last_length_bytes as usize) == (first, blocks, BLOCK_SIZE_BYTES);
    if blocks < IN_PLACE_BLOCKS_MIN || !matches!(runs, [run] if is_whole(run)) {
        return open(cipher, chunk, (first, blocks), runs, &payload);
    }
    let mut bytes = BytesMut::from(payload);
    let seals_bytes = cipher.open_in_place(chunk.index, first, blocks, &mut bytes)?;
    bytes.advance(seals_bytes);
    Ok(bytes)
}

/// The plaintext of all requested blocks, with zeros where `runs` have none.
pub(crate) fn open(
    cipher: &BlockCipher,
    chunk: ChunkId,
    (first, blocks): (BlockIndex, u32),
    runs: &[BlockRun],
    payload: &[u8],
) -> Result<BytesMut> {
    let bad = || Error::from(Reason::Garbled);
    let mut plain = BytesMut::zeroed(blocks as usize * BLOCK_SIZE_BYTES);
    let mut at = 0_usize;
    let mut next = u64::from(first.0);
    let limit = next + u64::from(blocks);
    for run in runs {
        let sane = run.blocks > 0
            && (1..=BLOCK_SIZE_BYTES as u32).contains(&run.last_length_bytes)
            && u64::from(run.first.0) >= next
            && u64::from(run.first.0) + u64::from(run.blocks) <= limit;
        if !sane {
            return Err(bad());
        }
        next = u64::from(run.first.0) + u64::from(run.blocks);
        let sealed = payload.get(at..at + run.payload_size_bytes()).ok_or_else(bad)?;
        at += run.payload_size_bytes();
        let start = (run.first.0 - first.0) as usize * BLOCK_SIZE_BYTES;
        let target = plain.get_mut(start..start + run.data_size_bytes()).ok_or_else(bad)?;
        cipher
            .open(
                chunk.index,
                run.first,
                run.last_length_bytes,
                run.blocks,
                sealed,
                target,
            )
            .map_err(Error::from)?;
    }
    if at == payload.len() { Ok(plain) } else { Err(bad()) }
}
