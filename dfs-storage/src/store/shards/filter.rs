//! A Bloom filter of the chunks in a shard. Pure.
//!
//! It is stored, so its hash never changes. All bits of a key are in one cache line.

use dfs_common::{ChunkId, ChunkIndex, DataId};

/// One of a hundred chunks that a shard lacks then costs a read.
const BITS_A_KEY: usize = 10;
const BITS_SET: u32 = 7;
const BLOCK_BYTES: usize = 64;

/// Stands for a file whose chunk 0 is not in the shard.
const LATER_CHUNKS: u64 = u64::MAX;

/// The finalizer of `SplitMix64`.
const fn mix(value: u64) -> u64 {
    let value = (value ^ value >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ value >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ value >> 31
}

const fn hash(data: DataId, part: u64) -> u64 {
    mix(mix(mix(data.origin.0).wrapping_add(data.number)).wrapping_add(part))
}

#[derive(Debug)]
pub(super) struct Filter(Box<[u8]>);

impl Filter {
    /// The chunks must be in order.
    pub(super) fn of(chunks: &[ChunkId]) -> Self {
        let files = chunks.chunk_by(|one, other| one.data == other.data);
        let later = files.map(|all| all[0]).filter(|first| first.index != ChunkIndex(0));
        let blocks = ((chunks.len() + later.clone().count()) * BITS_A_KEY / 8).div_ceil(BLOCK_BYTES);
        let mut filter = Self(vec![0; blocks.max(1) * BLOCK_BYTES].into());
        let own = chunks.iter().map(|it| hash(it.data, it.index.0.into()));
        for hash in own.chain(later.map(|it| hash(it.data, LATER_CHUNKS))) {
            filter.bits(hash).for_each(|(byte, bit)| filter.0[byte] |= bit);
        }
        filter
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        (!bytes.is_empty() && bytes.len().is_multiple_of(BLOCK_BYTES)).then(|| Self(bytes.into()))
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }

    fn bits(&self, hash: u64) -> impl Iterator<Item = (usize, u8)> + use<> {
        let (block, bits) = ((hash % (self.0.len() / BLOCK_BYTES) as u64) as usize, mix(hash));
        let bits = (0..BITS_SET).map(move |at| (bits >> (9 * at)) as usize % (8 * BLOCK_BYTES));
        bits.map(move |bit| (block * BLOCK_BYTES + bit / 8, 1 << (bit % 8)))
    }

    fn has(&self, hash: u64) -> bool {
        self.bits(hash).all(|(byte, bit)| self.0[byte] & bit != 0)
    }

    pub(super) fn may_have(&self, chunk: ChunkId) -> bool {
        self.has(hash(chunk.data, chunk.index.0.into()))
    }

    pub(super) fn may_have_file(&self, data: DataId) -> bool {
        self.has(hash(data, 0)) || self.has(hash(data, LATER_CHUNKS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_has_all_of_its_chunks_and_files_and_few_others() {
        let chunk = |number: u64| ChunkId::new(DataId::numbered(number), ChunkIndex(number as u32 % 3));
        let own: Vec<_> = (0..20_000).step_by(2).map(chunk).collect();
        let filter = Filter::of(&own);
        assert!(
            own.iter()
                .all(|it| filter.may_have(*it) && filter.may_have_file(it.data))
        );
        let others = (1..20_000).step_by(2).map(chunk);
        assert!(others.clone().filter(|it| filter.may_have(*it)).count() < 150);
        assert!(others.filter(|it| filter.may_have_file(it.data)).count() < 300);
    }
}
