//! Reed-Solomon over sealed blocks, in GF(2^16) as `reed-solomon-simd` computes it.
//!
//! A payload is all seals, and then all ciphertexts. Block `n` of a parity shard depends only on
//! block `n` of each data shard, so any range of blocks can be decoded by itself.

use bytes::Bytes;
use dfs_common::Result;
use dfs_common::erasure::{DATA_SHARDS, PARITY_SHARDS, SHARDS};
use dfs_common::units::{BLOCK_SIZE_BYTES, SEAL_SIZE_BYTES};
use reed_solomon_simd::{ReedSolomonDecoder, ReedSolomonEncoder};

use crate::reason::Reason;

/// A seal and its ciphertext.
pub const BLOCK_BYTES: usize = SEAL_SIZE_BYTES + BLOCK_SIZE_BYTES;

/// The library takes the low bytes of 32 symbols, and then their high bytes.
const UNIT_BYTES: usize = 64;
const HALF_SEAL: usize = SEAL_SIZE_BYTES / 2;

/// Blocks that are coded at a time, so that the work stays in the processor's cache.
const STEP_BLOCKS: usize = 8;

/// The same blocks of each shard of a chunk. `None`: it is missing.
pub type Shards = [Option<Bytes>; SHARDS];

/// The blocks in each of these payloads.
fn count_blocks<'a>(mut payloads: impl Iterator<Item = &'a Bytes>) -> Result<usize> {
    let length = payloads.next().map_or(0, Bytes::len);
    if length == 0 || !length.is_multiple_of(BLOCK_BYTES) || payloads.any(|other| other.len() != length) {
        return Err(Reason::Lengths.into());
    }
    Ok(length / BLOCK_BYTES)
}

/// Some blocks of a payload as the library's input. Each seal gets a unit of its own, in which it
/// is 14 symbols. The rest of the unit is zero, and so is the rest of its parity.
fn gather(payload: &[u8], step: std::ops::Range<usize>, into: &mut Vec<u8>) {
    let (seals, data) = payload.split_at(payload.len() / BLOCK_BYTES * SEAL_SIZE_BYTES);
    into.clear();
    for half in seals[step.start * SEAL_SIZE_BYTES..step.end * SEAL_SIZE_BYTES].chunks(HALF_SEAL) {
        into.extend_from_slice(half);
        into.extend_from_slice(&[0; UNIT_BYTES / 2 - HALF_SEAL]);
    }
    into.extend_from_slice(&data[step.start * BLOCK_SIZE_BYTES..step.end * BLOCK_SIZE_BYTES]);
}

/// The reverse of [`gather`].
fn scatter(coded: &[u8], step: std::ops::Range<usize>, payload: &mut [u8]) {
    let (seals, data) = payload.split_at_mut(payload.len() / BLOCK_BYTES * SEAL_SIZE_BYTES);
    let (units, blocks) = coded.split_at(step.len() * UNIT_BYTES);
    let halves = seals[step.start * SEAL_SIZE_BYTES..].chunks_mut(HALF_SEAL);
    for (half, coded) in halves.zip(units.chunks(UNIT_BYTES / 2)) {
        half.copy_from_slice(&coded[..HALF_SEAL]);
    }
    data[step.start * BLOCK_SIZE_BYTES..step.end * BLOCK_SIZE_BYTES].copy_from_slice(blocks);
}

/// Steps of equal size. The last may overlap the one before.
fn steps(blocks: usize) -> (usize, impl Iterator<Item = std::ops::Range<usize>>) {
    let size = blocks.min(STEP_BLOCKS);
    let starts = (0..blocks).step_by(size).map(move |start| start.min(blocks - size));
    (
        size * (UNIT_BYTES + BLOCK_SIZE_BYTES),
        starts.map(move |start| start..start + size),
    )
}

/// All six shards, from the four data shards.
pub fn encode(data: [Bytes; DATA_SHARDS]) -> Result<[Bytes; SHARDS]> {
    let blocks = count_blocks(data.iter())?;
    let (step_bytes, steps) = steps(blocks);
    let mut encoder = ReedSolomonEncoder::new(DATA_SHARDS, PARITY_SHARDS, step_bytes).map_err(Reason::from)?;
    let (mut parity, mut input) = ([(); PARITY_SHARDS].map(|()| vec![0; blocks * BLOCK_BYTES]), Vec::new());
    for step in steps {
        for shard in &data {
            gather(shard, step.clone(), &mut input);
            encoder.add_original_shard(&input).map_err(Reason::from)?;
        }
        for (coded, payload) in encoder.encode().map_err(Reason::from)?.recovery_iter().zip(&mut parity) {
            scatter(coded, step.clone(), payload);
        }
    }
    let mut all = data.into_iter().chain(parity.map(Bytes::from));
    Ok(std::array::from_fn(|_| all.next().unwrap_or_default()))
}

/// The four data shards, from the first four shards that are there.
pub fn decode(shards: &Shards) -> Result<[Bytes; DATA_SHARDS]> {
    let present = shards
        .iter()
        .enumerate()
        .filter_map(|(at, shard)| Some((at, shard.as_ref()?)));
    let used: Vec<_> = present.take(DATA_SHARDS).collect();
    let blocks = count_blocks(used.iter().map(|it| it.1))?;
    let mut restored: [Vec<u8>; DATA_SHARDS] =
        std::array::from_fn(|at| vec![0; if shards[at].is_none() { blocks * BLOCK_BYTES } else { 0 }]);
    if shards[..DATA_SHARDS].iter().any(Option::is_none) {
        let ((step_bytes, steps), mut input) = (steps(blocks), Vec::new());
        let mut decoder = ReedSolomonDecoder::new(DATA_SHARDS, PARITY_SHARDS, step_bytes).map_err(Reason::from)?;
        for step in steps {
            for &(at, shard) in &used {
                gather(shard, step.clone(), &mut input);
                match at.checked_sub(DATA_SHARDS) {
                    None => decoder.add_original_shard(at, &input),
                    Some(parity) => decoder.add_recovery_shard(parity, &input),
                }
                .map_err(Reason::from)?;
            }
            for (at, coded) in decoder.decode().map_err(Reason::from)?.restored_original_iter() {
                scatter(coded, step.clone(), &mut restored[at]);
            }
        }
    }
    Ok(std::array::from_fn(|at| {
        shards[at]
            .clone()
            .unwrap_or_else(|| std::mem::take(&mut restored[at]).into())
    }))
}
