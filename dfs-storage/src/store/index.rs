//! The index: maps each block of each chunk to its place in a segment. Pure data; its callers do
//! the I/O.
//!
//! The index is a function of the log: records are published to it strictly in log order, at run
//! time and in recovery alike, so that a checkpoint and a replay agree.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::{Bound, Range};
use std::sync::Arc;

use dfs_common::wire::storage::{Origin, PinMark};
use dfs_common::{ChainId, ChunkId, ChunkVersion};
use dfs_disk::DiskFile;

use super::entry::{Entry, Extent, Head, Health, replace};
use super::format::{Lsn, RECORD_HEADER_BYTES, Sequence};
use super::table::{StoredEntry, Table};

/// A segment in use.
pub(super) struct SegmentFile {
    pub(super) slot: u32,
    pub(super) sequence: Sequence,
    pub(super) file: Arc<dyn DiskFile>,
}

pub(super) struct Segment {
    pub(super) file: Arc<SegmentFile>,
    pub(super) live_bytes: u64,
    /// `Some` once nothing more is appended to it.
    pub(super) sealed: Option<SegmentEnd>,
    /// Extents of staged copies in this segment.
    pub(super) staged: u32,
    /// The segment has known damage. It is not compacted, so that its sound data stays where it is.
    pub(super) rotten: bool,
}

impl Segment {
    pub(super) const fn new(file: Arc<SegmentFile>) -> Self {
        Self {
            file,
            live_bytes: 0,
            sealed: None,
            staged: 0,
            rotten: false,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentEnd {
    /// Where its records end.
    pub(super) end: u32,
    pub(super) last: Lsn,
}

/// What a record does to the index.
#[derive(Clone, Debug)]
pub(super) enum IndexChange {
    Write(Extent),
    /// These blocks become holes.
    Punch(Range<u32>),
    Remove,
    State(Entry),
    Drop,
    /// Nothing yet: a later `State` refers to these blocks.
    Data,
}

/// A record as the index sees it.
#[derive(Clone, Debug)]
pub(super) struct Publication {
    pub(super) chain: ChainId,
    pub(super) chunk: ChunkId,
    pub(super) lsn: Lsn,
    pub(super) sequence: Sequence,
    pub(super) version: ChunkVersion,
    pub(super) origin: Origin,
    pub(super) effect: IndexChange,
}

/// What a mutation has done to its entry.
struct EntryChange {
    taken: Vec<Extent>,
    put: Vec<Extent>,
    /// The part of `taken` that a pin keeps.
    kept: Vec<Extent>,
    was_removed: bool,
    is_removed: bool,
    is_gone: bool,
}

impl Entry {
    fn mutate(&mut self, (lsn, origin, version): (Lsn, Origin, ChunkVersion), effect: &IndexChange) -> EntryChange {
        let was_removed = self.removed;
        self.lsn = lsn;
        self.advance(origin, version);
        if !matches!(effect, IndexChange::Write(_)) {
            self.trimmed = version;
        }
        let (blocks, new) = match effect {
            IndexChange::Write(extent) => (extent.first.0..extent.end(), Some(*extent)),
            IndexChange::Punch(blocks) => (blocks.clone(), None),
            _ => (0..u32::MAX, None),
        };
        let generation = origin.generation;
        let kept = self.preserve(PinMark { generation, version }, blocks.clone());
        let (taken, put) = replace(&mut self.extents, blocks, new);
        self.removed = matches!(effect, IndexChange::Remove) || (self.removed && new.is_none());
        // Damage may concern what snapshots show.
        if matches!(effect, IndexChange::Remove) && self.pins.is_empty() {
            self.health = Health::Sound;
        }
        EntryChange {
            taken,
            put,
            kept,
            was_removed,
            is_removed: self.removed,
            is_gone: self.is_gone(),
        }
    }
}

#[derive(Default)]
pub(super) struct Index {
    chunks: Table,
    pub(super) segments: BTreeMap<Sequence, Segment>,
    live_bytes: u64,
    live_chunks: u64,
    /// Chunks of `chunks` that are tombstones of removed files.
    gone: BTreeSet<(ChainId, ChunkId)>,
    /// Those that keep blocks for snapshots.
    pinned: BTreeSet<(ChainId, ChunkId)>,
}

impl Index {
    pub(super) fn chain_of(&self, chunk: ChunkId) -> Option<ChainId> {
        Some(self.chunks.find(chunk)?.0)
    }

    pub(super) fn stored(&self, chunk: ChunkId) -> Option<&StoredEntry> {
        Some(self.chunks.find(chunk)?.1)
    }

    pub(super) fn get(&self, chunk: ChunkId) -> Option<Cow<'_, Entry>> {
        self.stored(chunk).map(StoredEntry::entry)
    }

    /// Cheaper than [`Self::get`].
    pub(super) fn head(&self, chunk: ChunkId) -> Option<Head> {
        self.stored(chunk).map(StoredEntry::head)
    }

    /// The chunks that have lost a mutation.
    pub(super) fn incomplete(&self) -> impl Iterator<Item = ChunkId> {
        let all = self.after(None);
        all.filter_map(|(_, chunk, stored)| (stored.head().health == Health::Incomplete).then_some(chunk))
    }

    pub(super) fn edit_health(&mut self, chunk: ChunkId, change: impl FnOnce(&mut Health)) {
        if let Some(chain) = self.chain_of(chunk) {
            self.chunks.edit(chain, chunk, |entry| change(&mut entry.health));
        }
    }

    pub(super) fn gone(&self, chain: ChainId) -> impl Iterator<Item = (ChunkId, ChunkVersion)> {
        let of_chain = self.gone.range((chain, ChunkId::default())..);
        of_chain
            .take_while(move |(of, _)| *of == chain)
            .filter_map(|key| Some((key.1, self.head(key.1)?.version)))
    }

    pub(super) fn pinned_after(
        &self,
        after: Option<(ChainId, ChunkId)>,
    ) -> impl Iterator<Item = (ChainId, ChunkId, Cow<'_, Entry>)> {
        let keys = self
            .pinned
            .range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        keys.filter_map(|key| Some((key.0, key.1, self.get(key.1)?)))
    }

    pub(super) const fn live_bytes(&self) -> u64 {
        self.live_bytes
    }

    pub(super) const fn live_chunks(&self) -> u64 {
        self.live_chunks
    }

    pub(super) fn len(&self) -> usize {
        self.chunks.len()
    }

    /// Chunks after `after`, in order of chain and id.
    pub(super) fn after(
        &self,
        after: Option<(ChainId, ChunkId)>,
    ) -> impl Iterator<Item = (ChainId, ChunkId, &StoredEntry)> {
        self.chunks.from(after.map_or(Bound::Unbounded, Bound::Excluded))
    }

    /// Chunks of one chain after `after`.
    pub(super) fn chain_after(
        &self,
        chain: ChainId,
        after: Option<ChunkId>,
    ) -> impl Iterator<Item = (ChunkId, &StoredEntry)> {
        self.chain_from(chain, after.map_or(Bound::Unbounded, Bound::Excluded))
    }

    /// Chunks of one chain from this bound on.
    pub(super) fn chain_from(
        &self,
        chain: ChainId,
        from: Bound<ChunkId>,
    ) -> impl Iterator<Item = (ChunkId, &StoredEntry)> {
        let from = match from {
            Bound::Unbounded => Bound::Included((chain, ChunkId::default())),
            bound => bound.map(|chunk| (chain, chunk)),
        };
        self.chunks
            .from(from)
            .take_while(move |(of, ..)| *of == chain)
            .map(|(_, chunk, stored)| (chunk, stored))
    }

    fn account<'a>(&mut self, taken: impl IntoIterator<Item = &'a Extent>, put: impl IntoIterator<Item = &'a Extent>) {
        for extent in put {
            self.add_live(extent.sequence, extent.cost_bytes());
        }
        for extent in taken {
            self.remove_live(extent.sequence, extent.cost_bytes());
        }
    }

    /// Counts bytes of a segment as live.
    fn add_live(&mut self, sequence: Sequence, bytes: u64) {
        self.live_bytes += bytes;
        if let Some(segment) = self.segments.get_mut(&sequence) {
            segment.live_bytes += bytes;
        }
    }

    /// Counts bytes of a segment as dead.
    fn remove_live(&mut self, sequence: Sequence, bytes: u64) {
        self.live_bytes = self.live_bytes.saturating_sub(bytes);
        if let Some(segment) = self.segments.get_mut(&sequence) {
            segment.live_bytes = segment.live_bytes.saturating_sub(bytes);
        }
    }

    /// Recomputes all counts of live data. Call it after a recovery, when all segments are known.
    /// Returns the chunks that have blocks in a missing segment.
    pub(super) fn recount(&mut self) -> Vec<ChunkId> {
        // There is a lookup for every extent, and this is quicker than the tree.
        let mut live: HashMap<Sequence, u64> = self.segments.keys().map(|&sequence| (sequence, 0)).collect();
        let mut lost = Vec::new();
        (self.live_bytes, self.live_chunks) = (0, 0);
        for (_, chunk, stored) in self.chunks.from(Bound::Unbounded) {
            let entry = stored.entry();
            let mut count = |sequence, bytes| {
                self.live_bytes += bytes;
                live.get_mut(&sequence).map(|live| *live += bytes)
            };
            count(entry.base, u64::from(entry.base_bytes));
            let missing = entry
                .all_extents()
                .filter(|it| count(it.sequence, it.cost_bytes()).is_none());
            if missing.count() > 0 {
                lost.push(chunk);
            }
            self.live_chunks += u64::from(!entry.removed);
        }
        for (sequence, segment) in &mut self.segments {
            segment.live_bytes = live[sequence];
        }
        lost
    }

    /// Inserts a chunk from a checkpoint or a `State` record.
    pub(super) fn restore(&mut self, chain: ChainId, chunk: ChunkId, entry: &Entry) {
        self.live_chunks += u64::from(!entry.removed);
        if entry.is_gone() {
            self.gone.insert((chain, chunk));
        }
        if entry.has_kept() {
            self.pinned.insert((chain, chunk));
        }
        self.chunks.insert(chain, chunk, entry);
    }

    /// Applies one record. Records have to come in log order.
    pub(super) fn publish(&mut self, publication: Publication) {
        let Publication {
            chain,
            chunk,
            lsn,
            sequence,
            version,
            origin,
            effect,
        } = publication;
        match effect {
            IndexChange::Data => {}
            IndexChange::Drop => self.forget(chunk),
            IndexChange::State(mut entry) => {
                self.forget(chunk);
                entry.version = version;
                entry.lsn = lsn;
                entry.base = sequence;
                self.account([], entry.all_extents());
                self.add_live(sequence, u64::from(entry.base_bytes));
                self.restore(chain, chunk, &entry);
            }
            IndexChange::Write(_) | IndexChange::Punch(_) | IndexChange::Remove => {
                // A chunk belongs to one chain; the caller has checked that.
                let known = self.chain_of(chunk);
                let chain = known.unwrap_or(chain);
                let mutate = |entry: &mut Entry| entry.mutate((lsn, origin, version), &effect);
                let change = self.chunks.edit(chain, chunk, mutate).unwrap_or_else(|| {
                    let mut entry = Entry {
                        base: sequence,
                        base_bytes: RECORD_HEADER_BYTES as u32,
                        ..Entry::default()
                    };
                    let change = mutate(&mut entry);
                    self.chunks.insert(chain, chunk, &entry);
                    self.add_live(sequence, RECORD_HEADER_BYTES as u64);
                    change
                });
                if !change.kept.is_empty() {
                    self.pinned.insert((chain, chunk));
                }
                if change.is_gone {
                    self.gone.insert((chain, chunk));
                } else {
                    self.gone.remove(&(chain, chunk));
                }
                let was_live = known.is_some() && !change.was_removed;
                self.live_chunks = self.live_chunks + u64::from(!change.is_removed) - u64::from(was_live);
                self.account(&change.taken, change.put.iter().chain(&change.kept));
            }
        }
    }

    pub(super) fn forget(&mut self, chunk: ChunkId) {
        let Some((chain, stored)) = self.chunks.remove(chunk) else {
            return;
        };
        self.gone.remove(&(chain, chunk));
        self.pinned.remove(&(chain, chunk));
        let entry = stored.entry();
        self.live_chunks -= u64::from(!entry.removed);
        self.account(entry.all_extents(), []);
        self.remove_live(entry.base, u64::from(entry.base_bytes));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunk_of_the_checkpoint_is_counted_until_it_is_dropped() {
        let mut index = Index::default();
        let (chain, chunk) = (
            ChainId(1),
            ChunkId::new(dfs_common::DataId::numbered(7), dfs_common::ChunkIndex(0)),
        );
        index.restore(chain, chunk, &Entry::default());
        assert_eq!(index.live_chunks(), 1);
        index.forget(chunk);
        assert_eq!(index.live_chunks(), 0);
    }
}
