//! The newest version that this mount has seen of each chunk, so that reads at ONE never go back in
//! time.
//!
//! Two generations bound the memory: when the younger is full, the older is dropped. From then on a
//! chunk that is not known here may have been forgotten, and the caller asks the head.

use std::collections::BTreeMap;

use dfs_common::{ChunkId, ChunkIndex, ChunkVersion, DataId};

/// Chunks in one generation, at some 40 bytes each.
const GENERATION: usize = 32 << 10;

#[derive(Debug, Default)]
pub struct SeenVersions {
    young: BTreeMap<ChunkId, ChunkVersion>,
    old: BTreeMap<ChunkId, ChunkVersion>,
    forgotten: bool,
}

impl SeenVersions {
    pub fn note(&mut self, chunk: ChunkId, version: ChunkVersion) {
        let known = self.of(chunk).unwrap_or_default();
        if self.young.len() >= GENERATION && !self.young.contains_key(&chunk) {
            self.forgotten |= !self.old.is_empty();
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(chunk, version.max(known));
    }

    pub fn of(&self, chunk: ChunkId) -> Option<ChunkVersion> {
        self.young.get(&chunk).or_else(|| self.old.get(&chunk)).copied()
    }

    /// All chunks of a file that are known here.
    pub fn of_data(&self, data: DataId) -> Vec<(ChunkIndex, ChunkVersion)> {
        let all = ChunkId::new(data, ChunkIndex(0))..=ChunkId::new(data, ChunkIndex(u32::MAX));
        let known = self.old.range(all.clone()).chain(self.young.range(all));
        let newest: BTreeMap<_, _> = known.map(|(chunk, &version)| (chunk.index, version)).collect();
        newest.into_iter().collect()
    }

    pub fn forget(&mut self, chunk: ChunkId) {
        self.young.remove(&chunk);
        self.old.remove(&chunk);
    }

    pub const fn has_forgotten(&self) -> bool {
        self.forgotten
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::Epoch;

    use super::*;

    #[test]
    fn the_newest_counts_and_forgetting_is_known() {
        let chunk = |n: usize| ChunkId::new(DataId::numbered(n as u64), ChunkIndex(0));
        let version = |counter| ChunkVersion {
            epoch: Epoch(1),
            counter,
        };
        let mut seen = SeenVersions::default();
        seen.note(chunk(0), version(5));
        seen.note(chunk(0), version(3));
        assert_eq!(seen.of(chunk(0)), Some(version(5)));
        for n in 1..2 * GENERATION {
            seen.note(chunk(n), version(1));
        }
        assert_eq!((seen.of(chunk(0)), seen.has_forgotten()), (Some(version(5)), false));
        // Seeing a chunk again moves it to the young generation.
        seen.note(chunk(0), version(2));
        for n in 2 * GENERATION..3 * GENERATION {
            seen.note(chunk(n), version(1));
        }
        assert_eq!((seen.of(chunk(0)), seen.has_forgotten()), (Some(version(5)), true));
        assert_eq!(seen.of(chunk(1)), None);
        seen.forget(chunk(0));
        assert_eq!(seen.of(chunk(0)), None);
    }
}
