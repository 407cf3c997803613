//! Writes that a chain has acknowledged, as the mount that made them records them.

use std::ops::Range;
use std::sync::Arc;

use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::{BlockIndex, ChainId, ChunkIndex, ChunkVersion, CutEpoch};

use super::dirty::Slab;

/// Contiguous blocks of a chunk as one acknowledged mutation left them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenRun {
    pub chunk: ChunkIndex,
    pub first: BlockIndex,
    pub blocks: u32,
    pub version: ChunkVersion,
    /// What its partially written blocks were merged with.
    pub bases: Vec<Base>,
}

/// What a partially written block was merged with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Base {
    pub block: BlockIndex,
    pub version: ChunkVersion,
    pub length_bytes: usize,
}

/// A run that its chain has acknowledged.
#[derive(Clone, Debug)]
pub struct AcknowledgedRun {
    pub run: WrittenRun,
    /// The truncation epoch in which it was sent.
    pub cut: CutEpoch,
    /// Number of the acknowledgement, counted by the mount.
    pub number: u64,
}

/// What a write still needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lacks {
    /// A sync of its chain.
    pub sync: bool,
    /// A commit of the length that it gave the file.
    pub commit: bool,
}

/// One acknowledged write.
#[derive(Clone, Debug)]
pub struct Entry {
    pub chain: ChainId,
    pub number: u64,
    /// `None` if there was no room for its bytes.
    pub slab: Option<Arc<Slab>>,
    pub runs: Vec<WrittenRun>,
    /// The truncation epoch in which it was acknowledged.
    pub cut: CutEpoch,
    /// The group's epoch had not changed by the time the write was acknowledged, so every later cut
    /// came after this write.
    pub precedes_cuts: bool,
    /// Where it ends in the file.
    pub end: u64,
    /// When it was first sent, on the mount's clock.
    pub since_ms: u64,
    pub lacks: Lacks,
}

impl Entry {
    /// Removes what lies beyond `length`.
    pub fn truncate(&mut self, length: u64) {
        if self.end <= length {
            return;
        }
        self.end = length;
        match &mut self.slab {
            Some(slab) => {
                let slab = Arc::make_mut(slab);
                slab.erase(length, u64::MAX);
                if slab.extents.is_empty() {
                    self.lacks = Lacks {
                        sync: false,
                        commit: false,
                    };
                }
            }
            // Without the bytes nobody knows what is left, but all of it was there before the cut.
            None => self.lacks.commit &= length > 0,
        }
    }

    /// Removes the bytes of holes that were punched later.
    pub fn punch(&mut self, holes: &[Range<u64>], start: impl Fn(ChunkIndex, BlockIndex) -> u64) {
        if let Some(slab) = &mut self.slab {
            let slab = Arc::make_mut(slab);
            for hole in holes {
                slab.erase(hole.start, hole.end);
            }
            self.lacks.sync &= !slab.extents.is_empty();
        }
        let is_hole = |chunk, block| {
            let start = start(chunk, block);
            let end = start + BLOCK_SIZE_BYTES as u64;
            holes.iter().any(|hole| hole.start <= start && end <= hole.end)
        };
        let runs = std::mem::take(&mut self.runs);
        self.runs = runs
            .iter()
            .flat_map(|run| run.without(|block| is_hole(run.chunk, block)))
            .collect();
    }

    /// Whether this write's bytes are in the block as `run`, one of its runs, left it. They are if
    /// the run is the write itself, or was based on what the run before it had left. A truncation
    /// also counts as a run of the write; if it was based on another mount's version, the bytes may
    /// have been gone by then.
    pub fn is_held_by<'a>(&'a self, mut run: &'a WrittenRun, block: BlockIndex) -> bool {
        while let Some(base) = run.bases.iter().find(|base| base.block == block) {
            let earlier = self
                .runs
                .iter()
                .filter(|earlier| earlier.chunk == run.chunk && earlier.has(block) && earlier.version < run.version);
            match earlier.max_by_key(|earlier| earlier.version) {
                None => return true,
                Some(earlier) if earlier.version == base.version => run = earlier,
                Some(_) => return false,
            }
        }
        true
    }

    /// The version at which this write left a block, before any of it was rewritten.
    pub fn written_as(&self, chunk: ChunkIndex, block: BlockIndex) -> Option<ChunkVersion> {
        let runs = self.runs.iter().filter(|run| run.chunk == chunk && run.has(block));
        runs.map(|run| run.version).min()
    }

    /// Its last block.
    pub fn last_block(&self) -> Option<(ChunkIndex, BlockIndex)> {
        let ends = self
            .runs
            .iter()
            .map(|run| (run.chunk, BlockIndex(run.first.0 + run.blocks.saturating_sub(1))));
        ends.max()
    }

    pub fn size_bytes(&self) -> usize {
        self.slab.as_ref().map_or(0, |slab| slab.size_bytes)
    }

    pub fn chunks(&self) -> impl Iterator<Item = ChunkIndex> + '_ {
        self.runs.iter().map(|run| run.chunk)
    }
}

impl WrittenRun {
    pub fn has(&self, block: BlockIndex) -> bool {
        (self.first.0..self.first.0 + self.blocks).contains(&block.0)
    }

    /// The parts that remain without the blocks for which `is_gone` returns true.
    fn without(&self, is_gone: impl Fn(BlockIndex) -> bool) -> Vec<Self> {
        let blocks: Vec<u32> = (self.first.0..self.first.0 + self.blocks)
            .filter(|&block| !is_gone(BlockIndex(block)))
            .collect();
        let part = |blocks: &[u32]| {
            let mut part = Self {
                first: BlockIndex(blocks[0]),
                blocks: blocks.len() as u32,
                ..self.clone()
            };
            let bases = std::mem::take(&mut part.bases);
            part.bases = bases.into_iter().filter(|base| part.has(base.block)).collect();
            part
        };
        blocks.chunk_by(|a, b| a + 1 == *b).map(part).collect()
    }

    pub fn overlaps(&self, other: &Self) -> bool {
        let ends = |run: &Self| run.first.0 + run.blocks;
        self.chunk == other.chunk && self.first.0 < ends(other) && other.first.0 < ends(self)
    }
}

/// The short block at a file's end as this mount last wrote it. It is the base of the next append,
/// which saves a read.
#[derive(Clone, Debug)]
pub struct Tail {
    pub chunk: ChunkIndex,
    pub block: BlockIndex,
    pub version: ChunkVersion,
    pub content: Vec<u8>,
}
