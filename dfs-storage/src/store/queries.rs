//! Questions about chunks that the index answers alone.

use dfs_common::planted::{self, Bug};
use dfs_common::units::{BLOCK_SIZE_BYTES, DEFAULT_CHUNK_SIZE_BYTES};
use dfs_common::wire::storage::{BlockRun, ChunkMemory, ChunkState, FileRun, FileRuns, RunsWanted};
use dfs_common::{
    BlockIndex, ChainId, ChunkId, ChunkIndex, ChunkVector, ChunkVersion, CutEpoch, DataId, HybridClock, LiveSnapshots,
    RequestId, SnapshotId,
};
use dfs_replica::RunsQuery;

use super::ChunkStore;
use super::entry::{self, Entry, Head, Health};
use super::error::StoreError;
use super::places::Places;
use super::types::Selection;

fn chain_after(chain: ChainId, after: Option<ChunkId>) -> Places {
    Places::of_chain(chain).after(after.map(|chunk| (chain, chunk)))
}

impl ChunkStore {
    fn head(&self, chunk: ChunkId) -> Option<Head> {
        self.log.index_for(chunk).head(chunk)
    }

    /// Whether part of the index is on disk, so that a question may have to wait for a seek.
    pub fn has_shards(&self) -> bool {
        !self.log.index.read().chunks.shards.all.is_empty()
    }

    /// Fails if a question may have got a wrong answer, because the index could not be read. Call
    /// it after the questions, and before anything that depends on them leaves the node.
    pub fn check_index(&self) -> Result<(), StoreError> {
        self.log.check_index()
    }

    /// Version of a chunk: `NONE` if it is unknown, the last one if it was removed.
    pub fn version(&self, chunk: ChunkId) -> ChunkVersion {
        self.head(chunk).map_or(ChunkVersion::NONE, |head| head.version)
    }

    /// Version of a chunk, unless it is unknown or damaged.
    pub fn sound_version(&self, chunk: ChunkId) -> Option<ChunkVersion> {
        let head = self.head(chunk)?;
        (head.health == Health::Sound).then_some(head.version)
    }

    /// Version of the mutation that wrote a block; `NONE` for a hole.
    pub fn block_version(&self, chunk: ChunkId, block: BlockIndex) -> ChunkVersion {
        let index = self.log.index_for(chunk);
        let end = block.0.saturating_add(1);
        let extent = index
            .get(chunk)
            .and_then(|entry| entry::within(&entry.extents, block.0..end).next());
        extent.map_or(ChunkVersion::NONE, |extent| extent.version)
    }

    /// Version that request `id` produced, if the chunk still remembers it.
    pub fn remembered(&self, chunk: ChunkId, id: RequestId) -> Option<ChunkVersion> {
        if planted::is(Bug::ChunkDedupeForgets) {
            return None;
        }
        self.log.index_for(chunk).stored(chunk)?.remembered(id)
    }

    /// What a copy of the chunk includes besides the data.
    pub fn memory(&self, chunk: ChunkId) -> ChunkMemory {
        self.history(chunk).0
    }

    /// The same, with the runs that each of its pins keeps.
    pub fn history(&self, chunk: ChunkId) -> (ChunkMemory, Vec<(SnapshotId, BlockRun)>) {
        let index = self.log.index_for(chunk);
        let Some(entry) = index.get(chunk).filter(|_| !planted::is(Bug::CopyWithoutMemory)) else {
            return Default::default();
        };
        let mut memory = entry.memory();
        if planted::is(Bug::CopyWithoutCut) {
            memory.cut = CutEpoch::NONE;
        }
        let kept = entry
            .pins
            .iter()
            .flat_map(|pin| pin.kept.iter().map(|extent| (pin.snapshot(), extent.run())));
        (memory, kept.collect())
    }

    /// When the chunk's newest version was assigned.
    pub fn stamp(&self, chunk: ChunkId) -> HybridClock {
        self.head(chunk).map_or_else(HybridClock::default, |head| head.stamp)
    }

    /// The last mutation that cut blocks off the chunk.
    pub fn trimmed(&self, chunk: ChunkId) -> ChunkVersion {
        self.head(chunk).map_or(ChunkVersion::NONE, |head| head.trimmed)
    }

    /// The newest truncation epoch that a mutation of the chunk came with.
    pub fn cut(&self, chunk: ChunkId) -> CutEpoch {
        self.head(chunk).map_or(CutEpoch::NONE, |head| head.cut)
    }

    /// Whether the chunk is a tombstone.
    pub fn is_removed(&self, chunk: ChunkId) -> bool {
        self.head(chunk).is_some_and(|head| head.removed)
    }

    /// Everything about a chunk except its data, some of which may be damaged. `None` if a mutation
    /// of the chunk is lost, so that its state is unknown.
    pub fn state(&self, chunk: ChunkId) -> Option<ChunkState> {
        let index = self.log.index_for(chunk);
        let entry = index.get(chunk);
        let entry = entry.as_deref();
        if entry.is_some_and(|entry| entry.health == Health::Incomplete) {
            return None;
        }
        Some(ChunkState {
            chunk,
            version: entry.map_or(ChunkVersion::NONE, |entry| entry.version),
            memory: entry.map_or_else(ChunkMemory::default, Entry::memory),
            runs: entry.map_or_else(Vec::new, Entry::runs),
        })
    }

    /// Whether a version is part of the chunk's history.
    pub fn has_version(&self, chunk: ChunkId, version: ChunkVersion) -> bool {
        let index = self.log.index_for(chunk);
        let entry = index.get(chunk);
        let entry = entry.as_deref();
        let earlier = entry.map_or(&[][..], |entry| &entry.earlier);
        let last = entry.map_or(ChunkVersion::NONE, |entry| entry.version);
        version == last || ChunkVector::new(earlier, last).has(version)
    }

    /// Chunks of a chain after `after` in order, tombstones included. A chunk that recovery found
    /// damaged is listed with version `NONE`, so that it is copied from a peer.
    pub fn list(&self, chain: ChainId, after: Option<ChunkId>, limit: usize) -> Vec<(ChunkId, ChunkVersion)> {
        self.log
            .collect(chain_after(chain, after), limit, |(_, chunk), stored| {
                match stored.head() {
                    head if head.health == Health::Sound => Some((chunk, head.version)),
                    _ => Some((chunk, ChunkVersion::NONE)),
                }
            })
    }

    /// `false` if the chain certainly has no chunks here. It reads no page.
    pub fn may_have_chunks(&self, chain: ChainId) -> bool {
        let chunks = &self.log.index.read().chunks;
        chunks.shards.has_chain(chain) || chunks.table.entries(Places::of_chain(chain)).next().is_some()
    }

    /// Chunks of all chains after `after`, without tombstones that keep no blocks.
    pub fn chunks_after(&self, after: Option<(ChainId, ChunkId)>, limit: usize) -> Vec<(ChainId, ChunkId)> {
        self.log.collect(Places::ALL.after(after), limit, |place, stored| {
            (!stored.head().removed || stored.entry().has_kept()).then_some(place)
        })
    }

    /// Tombstones of removed files in this chain, at most `limit`.
    pub fn gone(&self, chain: ChainId, limit: usize) -> Vec<(ChunkId, ChunkVersion)> {
        let places: Vec<_> = self
            .log
            .index
            .read()
            .gone
            .range(Places::of_chain(chain))
            .take(limit)
            .copied()
            .collect();
        let version = |chunk| Some(self.log.index_for(chunk).get(chunk).filter(|it| it.is_gone())?.version);
        places
            .into_iter()
            .filter_map(|(_, chunk)| Some((chunk, version(chunk)?)))
            .collect()
    }

    /// Like [`Self::list`], but without the tombstones of removed files. Members forget those at
    /// different times, so they would look like differences.
    pub fn list_kept(&self, chain: ChainId, after: Option<ChunkId>, limit: usize) -> Vec<ChunkId> {
        self.log
            .collect(chain_after(chain, after), limit, |(_, chunk), stored| {
                (!stored.head().is_purged()).then_some(chunk)
            })
    }

    /// Chunks of a data id at or after `from`, tombstones included.
    pub fn chunks_of(&self, chain: ChainId, data: DataId, from: ChunkIndex) -> Vec<ChunkId> {
        self.log
            .collect(Places::of_file(chain, data, from), usize::MAX, |(_, chunk), _| {
                Some(chunk)
            })
    }

    /// The file's last chunk at or after `from` that has data, and the number of bytes from its
    /// start to the end of the data. That is `u32::MAX` if a mutation of the chunk is lost, so that
    /// the end is unknown.
    pub fn file_end(&self, chain: ChainId, data: DataId, from: ChunkIndex) -> Option<(ChunkIndex, u32)> {
        let mut ends = self
            .log
            .collect(Places::of_file(chain, data, from), usize::MAX, |(_, chunk), stored| {
                let entry = stored.entry();
                if entry.removed {
                    return None;
                }
                if entry.health == Health::Incomplete {
                    return Some((chunk.index, u32::MAX));
                }
                let last = entry.extents.last()?;
                let before = (last.end() - 1) * BLOCK_SIZE_BYTES as u32;
                Some((chunk.index, before + u32::from(last.last_length_bytes)))
            });
        ends.pop()
    }

    /// The file's blocks that have data, or that have changed. `None`: a snapshot is gone.
    pub fn file_runs(&self, chain: ChainId, query: RunsQuery, live: &LiveSnapshots) -> Option<FileRuns> {
        let RunsQuery {
            data,
            from,
            wanted,
            snapshot,
        } = query;
        let selection = Selection::of(data, snapshot, live)?;
        let since = match wanted {
            RunsWanted::ChangedSince(slot) => Some(live.of_data(data, slot)?),
            RunsWanted::First | RunsWanted::Count => None,
        };
        let mut found = FileRuns::default();
        // Ends at the first chunk whose runs do not fit.
        self.log
            .collect(Places::of_file(chain, data, from.0), 1, |(_, chunk), stored| {
                let entry = stored.entry();
                let ranges = match since {
                    // Nobody knows what a lost mutation has changed.
                    Some(_) if entry.health == Health::Incomplete => {
                        std::iter::once(0..DEFAULT_CHUNK_SIZE_BYTES / BLOCK_SIZE_BYTES as u32).collect()
                    }
                    Some(since) => entry.changed(since, selection),
                    None => entry
                        .select(selection, &(0..u32::MAX))
                        .iter()
                        .map(|extent| extent.first.0..extent.end())
                        .collect(),
                };
                let least = if chunk.index == from.0 { from.1.0 } else { 0 };
                for range in ranges.into_iter().filter(|range| range.end > least) {
                    let first = range.start.max(least);
                    let run = FileRun {
                        chunk: chunk.index,
                        first: BlockIndex(first),
                        blocks: range.end - first,
                    };
                    if !found.add(wanted, run) {
                        return Some(());
                    }
                }
                None
            });
        Some(found)
    }
}
