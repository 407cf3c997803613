//! The digest by which two members of a chain confirm that they have the same blocks.

use super::storage::BlockRun;
use crate::units::SEAL_SIZE_BYTES;

/// Covers the number, length and seal of each block in the answer to a read. The seal has the tag
/// of the ciphertext, which the reader checks itself. Where the runs end makes no difference.
#[must_use]
pub fn digest_of_blocks(runs: &[BlockRun], mut payload: &[u8]) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    for run in runs {
        let seals = payload.chunks(SEAL_SIZE_BYTES).take(run.blocks as usize);
        for (at, seal) in (1..).zip(seals) {
            let is_short = at == run.blocks && run.last_length_bytes as usize != crate::units::BLOCK_SIZE_BYTES;
            hasher.update(&run.first.0.wrapping_add(at).to_le_bytes());
            hasher.update(&if is_short { run.last_length_bytes } else { u32::MAX }.to_le_bytes());
            hasher.update(seal);
        }
        payload = payload.get(run.payload_size_bytes()..).unwrap_or_default();
    }
    hasher.finalize().into()
}
