//! Decides what happened to acknowledged writes that may have to be sent again, from what their
//! blocks should contain and what was found there.

use std::collections::BTreeMap;

use dfs_common::planted::{self, Bug};
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::{BlockIndex, ChunkIndex, ChunkVersion, Epoch};

use super::acknowledged::{Entry, WrittenRun};
use super::dirty::{Slab, SlabIndex};
use super::spans::KeptSpans;

/// Merges writes, given oldest first, into one set of slabs, with the newer bytes on top. `None` if
/// bytes are missing.
pub fn merged(entries: &[Entry], slab_size_bytes: u64) -> Option<BTreeMap<SlabIndex, Slab>> {
    let mut slabs: BTreeMap<SlabIndex, Slab> = BTreeMap::new();
    let oldest_wins = planted::is(Bug::OldestWins);
    for at in 0..entries.len() {
        let entry = &entries[if oldest_wins { entries.len() - 1 - at } else { at }];
        for (&offset, bytes) in &entry.slab.as_ref()?.extents {
            slabs.entry(offset / slab_size_bytes).or_default().write(offset, bytes);
        }
    }
    Some(slabs)
}

/// What is known of a block that acknowledged writes have touched.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BlockFate {
    /// The newest version at which one of the writes left it.
    pub newest: ChunkVersion,
    /// The oldest epoch of those writes that were not completely overwritten since.
    pub oldest: Epoch,
    /// One of the writes was lost before a later one was made.
    pub lost: bool,
    /// Another mount's version between two of the writes. Nobody can tell whether the earlier write
    /// was lost before it.
    pub between: Option<ChunkVersion>,
}

impl BlockFate {
    /// Whether the block is as this mount last left it, with everything that this mount wrote there
    /// before.
    pub fn is_newest(&self, version: ChunkVersion) -> bool {
        version == self.newest && !self.lost && self.between.is_none()
    }

    /// Whether the mount that left the block at this version wrote on top of everything that this
    /// mount had written there. A chain applies writes in the order of their versions, so this
    /// holds if the chain had lost nothing by then. Later losses do not matter, because that
    /// version is still there.
    pub fn is_under(&self, version: ChunkVersion, spans: &KeptSpans) -> bool {
        let had_all = spans.cover(self.oldest, version.epoch);
        version > self.newest && had_all && !self.lost && self.between.is_none()
    }
}

/// What is known of each block of these writes. `uncut_bytes` returns how many bytes at the start
/// of a block no cut has touched since.
pub fn touched(
    entries: &[Entry],
    uncut_bytes: impl Fn(ChunkIndex, BlockIndex) -> usize,
    spans: &KeptSpans,
) -> BTreeMap<(ChunkIndex, BlockIndex), BlockFate> {
    // A run that was sent again belongs to several writes, and came after all of them.
    let mut runs: Vec<&WrittenRun> = entries.iter().flat_map(|entry| &entry.runs).collect();
    runs.sort_by_key(|run| (run.chunk, run.version));
    runs.dedup();
    let mut blocks: BTreeMap<_, BlockFate> = BTreeMap::new();
    for run in runs {
        for block in (run.first.0..run.first.0 + run.blocks).map(BlockIndex) {
            let touched = blocks.entry((run.chunk, block)).or_default();
            let base = run.bases.iter().find(|base| base.block == block);
            match base.filter(|_| touched.newest != ChunkVersion::NONE) {
                // The whole block was written, or this mount had nothing there.
                None => {
                    *touched = BlockFate {
                        oldest: run.version.epoch,
                        ..BlockFate::default()
                    };
                }
                Some(base) if base.version < touched.newest => touched.lost = true,
                Some(base) if base.version == touched.newest => {}
                Some(base) if touched.is_under(base.version, spans) => {
                    let uncut = uncut_bytes(run.chunk, block);
                    if uncut >= BLOCK_SIZE_BYTES {
                        // Another mount wrote on top of it, and `KeptWrites::found` has taken in
                        // those bytes.
                    } else if base.length_bytes <= uncut {
                        // The block was cut, and nothing was written there until this mount wrote
                        // again.
                        touched.lost = true;
                    } else {
                        touched.between = Some(base.version);
                    }
                }
                Some(base) => touched.between = Some(base.version),
            }
            touched.newest = run.version;
        }
    }
    blocks
}

/// The bytes of a write from an offset on that newer writes did not overwrite. `None` if bytes are
/// missing.
pub fn uncovered(entry: &Entry, newer: &[Entry], from: u64) -> Option<Slab> {
    let mut left = Slab::clone(entry.slab.as_ref()?);
    left.erase(0, from);
    for entry in newer {
        for (&at, bytes) in &entry.slab.as_ref()?.extents {
            left.erase(at, at + bytes.len() as u64);
        }
    }
    Some(left)
}

/// What happened to a block of acknowledged writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The block has their bytes.
    There,
    /// The block is older than the writes, which must be sent again.
    Lost,
    /// The block was cut, and nobody has written there since. What the writes had from the cut on
    /// must be sent again.
    Cut,
    /// Another mount wrote to the block later, and may not have seen the writes. Nobody can tell
    /// whose bytes are which.
    Mixed,
}

/// A block as it was found on the chain.
#[derive(Clone, Copy, Debug)]
pub struct FoundBlock {
    /// `NONE` for a hole.
    pub version: ChunkVersion,
    pub length_bytes: usize,
    /// Whether it has all bytes of the writes.
    pub is_whole: bool,
    /// How many of its first bytes no cut has touched since the writes.
    pub uncut_bytes: usize,
}

/// Decides what happened to a block. A mount that wrote part of the block after this one may have
/// read the rest of it when that was already lost.
pub fn fate(found: FoundBlock, ours: BlockFate, spans: &KeptSpans) -> Fate {
    let is_under = ours.is_under(found.version, spans);
    if found.is_whole || (is_under && found.uncut_bytes >= BLOCK_SIZE_BYTES) {
        Fate::There
    } else if is_under && found.length_bytes <= found.uncut_bytes {
        Fate::Cut
    } else if found.version > ours.newest || ours.between.is_some_and(|between| found.version >= between) {
        Fate::Mixed
    } else {
        Fate::Lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(counter: u64) -> ChunkVersion {
        let epoch = Epoch(1);
        ChunkVersion { epoch, counter }
    }

    #[test]
    fn every_fate() {
        let ours = |between| BlockFate {
            newest: version(5),
            oldest: Epoch(1),
            lost: false,
            between,
        };
        let found = |version, is_whole, uncut_bytes| FoundBlock {
            version,
            length_bytes: 100,
            is_whole,
            uncut_bytes,
        };
        let (uncut, cut) = (BLOCK_SIZE_BYTES, 0);
        let spans = KeptSpans::default();
        let fate = |found, ours| super::fate(found, ours, &spans);
        for version in [ChunkVersion::NONE, version(1), version(5), version(6)] {
            assert_eq!(
                fate(found(version, true, cut), ours(Some(self::version(4)))),
                Fate::There
            );
        }
        assert_eq!(fate(found(ChunkVersion::NONE, false, uncut), ours(None)), Fate::Lost);
        assert_eq!(fate(found(version(4), false, uncut), ours(None)), Fate::Lost);
        // This mount's own later write replaced what was lost without knowing of the loss.
        assert_eq!(fate(found(version(5), false, uncut), ours(None)), Fate::Lost);
        // Another mount's write did, or overwrote what was there.
        assert_eq!(
            fate(found(version(5), false, uncut), ours(Some(version(4)))),
            Fate::Mixed
        );
        assert_eq!(
            fate(found(version(3), false, uncut), ours(Some(version(4)))),
            Fate::Lost
        );
        // Within one epoch nothing can have been lost, but it may have been cut.
        assert_eq!(fate(found(version(6), false, uncut), ours(None)), Fate::There);
        assert_eq!(fate(found(version(6), false, cut), ours(None)), Fate::Mixed);
        // The mount that cut it has rewritten what was left, and nobody has written beyond that.
        assert_eq!(fate(found(version(6), false, 100), ours(None)), Fate::Cut);
        assert_eq!(fate(found(version(6), false, 99), ours(None)), Fate::Mixed);
        assert_eq!(fate(found(version(4), false, 100), ours(None)), Fate::Lost);
        let later = ChunkVersion {
            epoch: Epoch(2),
            counter: 1,
        };
        assert_eq!(fate(found(later, false, uncut), ours(None)), Fate::Mixed);
        assert_eq!(fate(found(later, false, 100), ours(None)), Fate::Mixed);
        // It is different if the chain is known to have lost nothing until then.
        let mut spans = KeptSpans::default();
        spans.learn(Epoch(1), Epoch(2));
        assert_eq!(super::fate(found(later, false, uncut), ours(None), &spans), Fate::There);
        assert_eq!(super::fate(found(later, false, 100), ours(None), &spans), Fate::Cut);
        let lost = BlockFate {
            lost: true,
            ..ours(None)
        };
        assert_eq!(
            fate(found(version(6), false, uncut), lost),
            Fate::Mixed,
            "it had been lost before"
        );
        assert_eq!(fate(found(version(5), false, uncut), lost), Fate::Lost);
    }
}
