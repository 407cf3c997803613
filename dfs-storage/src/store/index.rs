//! The index: maps each block of each chunk to its place in a segment, and counts the live bytes of
//! each segment.
//!
//! The index is a function of the log: the records of a chunk are published to it strictly in log
//! order, at run time and in recovery alike, so that a checkpoint and a replay agree.
//!
//! A start reads no entries of shards. So it counts both the rows in memory and the entries that
//! they replace, and such places are *unsettled*: the counts are too high until the entry is read.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::sync::Arc;

use dfs_common::wire::storage::Origin;
use dfs_common::{ChainId, ChunkId, ChunkVersion};
use dfs_disk::DiskFile;

use super::change::{BlockChange, EntryChange, LoggedMutation};
use super::entry::{Entry, Extent, Head, Health};
use super::format::{Lsn, RECORD_HEADER_BYTES, Sequence};
use super::layers::{Layers, is_worth_a_patch};
use super::patch::Patch;
use super::places::{Place, Places};
use super::rows::{Row, StoredEntry};
use super::shards::{Entries, MarkedChunks, Marks, Shards, Tally};

/// A segment in use.
pub(super) struct SegmentFile {
    pub(super) slot: u32,
    pub(super) sequence: Sequence,
    pub(super) file: Arc<dyn DiskFile>,
}

/// What the copy of a segment takes besides its live bytes. With small chunks, that can make the
/// copy larger than the segment. It is unknown until the segment is a victim.
#[derive(Clone, Copy, Debug)]
pub(super) struct Overhead {
    /// `State` records and padding, in thousandths of the live bytes.
    pub(super) permille: u64,
    /// `Drop` records, which only the oldest segment does not pass on.
    pub(super) drop_bytes: u64,
}

impl Overhead {
    const NONE: Self = Self {
        permille: 0,
        drop_bytes: 0,
    };
}

pub(super) struct Segment {
    pub(super) file: Arc<SegmentFile>,
    pub(super) live_bytes: u64,
    pub(super) overhead: Overhead,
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
            overhead: Overhead::NONE,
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
    Mutate(BlockChange),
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

#[derive(Default)]
pub(super) struct Index {
    pub(super) chunks: Layers,
    pub(super) segments: BTreeMap<Sequence, Segment>,
    /// Of all entries in shards, also those that rows replace.
    pub(super) on_disk: Tally,
    pub(super) unsettled: BTreeSet<Place>,
    live_bytes: u64,
    live_chunks: u64,
    /// Tombstones of removed files. This set and the next may be wrong about unsettled places.
    pub(super) gone: BTreeSet<Place>,
    /// Chunks that keep blocks for snapshots.
    pub(super) pinned: BTreeSet<Place>,
}

impl Index {
    pub(super) fn chain_of(&self, chunk: ChunkId) -> Option<ChainId> {
        Some(self.chunks.find(chunk)?.0)
    }

    pub(super) fn stored(&self, chunk: ChunkId) -> Option<Cow<'_, StoredEntry>> {
        Some(self.chunks.find(chunk)?.1)
    }

    pub(super) fn get(&self, chunk: ChunkId) -> Option<Cow<'_, Entry>> {
        Some(match self.stored(chunk)? {
            Cow::Borrowed(stored) => stored.entry(),
            Cow::Owned(stored) => Cow::Owned(stored.into_entry()),
        })
    }

    /// Cheaper than [`Self::get`].
    pub(super) fn head(&self, chunk: ChunkId) -> Option<Head> {
        Some(self.stored(chunk)?.head())
    }

    /// The chunks in memory that have lost a mutation.
    pub(super) fn incomplete(&self) -> impl Iterator<Item = ChunkId> {
        let all = self.chunks.table.entries(Places::ALL);
        all.filter_map(|((_, chunk), stored)| (stored.head().health == Health::Incomplete).then_some(chunk))
    }

    /// Makes a chunk's health at least this bad. Its entry is in memory afterwards.
    pub(super) fn worsen(&mut self, chunk: ChunkId, health: Health) {
        let Some(chain) = self.chain_of(chunk) else { return };
        self.settle((chain, chunk));
        let mut entry = self.get(chunk).unwrap_or_default().into_owned();
        entry.health = entry.health.max(health);
        self.chunks.put((chain, chunk), &entry);
    }

    pub(super) const fn live_bytes(&self) -> u64 {
        self.live_bytes
    }

    pub(super) const fn live_chunks(&self) -> u64 {
        self.live_chunks
    }

    /// Chunks and tombstones, of which those at unsettled places may count twice.
    pub(super) fn len(&self) -> u64 {
        let on_disk = self.chunks.shards.all.iter().map(|it| u64::from(it.entries));
        self.chunks.table.entries(Places::ALL).count() as u64 + on_disk.sum::<u64>()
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

    fn uncount(&mut self, entry: &Entry) {
        self.live_chunks = self.live_chunks.saturating_sub((!entry.removed).into());
        entry
            .costs()
            .for_each(|(sequence, bytes)| self.remove_live(sequence, bytes));
    }

    fn count_change(&mut self, change: &EntryChange) {
        let chunks = self.live_chunks + u64::from(!change.is_removed);
        self.live_chunks = chunks.saturating_sub((!change.was_removed).into());
        self.account(&change.taken, change.put.iter().chain(&change.kept));
    }

    fn mark(&mut self, place: Place, marks: Marks) {
        for (set, is_in) in [(&mut self.gone, marks.is_gone), (&mut self.pinned, marks.has_kept)] {
            if is_in {
                set.insert(place);
            } else {
                set.remove(&place);
            }
        }
    }

    /// Puts the shards below the rows, and computes all counts. Call it after a replay, when all
    /// segments are known. Returns the chunks in memory that lack a segment or a record.
    pub(super) fn recount(&mut self, shards: Arc<Shards>, marked: &MarkedChunks) -> Vec<ChunkId> {
        // There is a lookup for every extent, and this is quicker than the tree.
        let mut live: HashMap<Sequence, u64> = self.segments.keys().map(|&sequence| (sequence, 0)).collect();
        let (mut lost, mut marks, mut unsettled, mut total) = (Vec::new(), Vec::new(), Vec::new(), 0_u64);
        let mut count = |sequence, bytes| {
            total = total.saturating_add(bytes);
            live.get_mut(&sequence)
                .map(|live| *live = live.saturating_add(bytes))
                .is_none()
        };
        for (&sequence, bytes) in &self.on_disk.bytes {
            count(sequence, bytes.unsigned_abs());
        }
        self.live_chunks = self.on_disk.chunks.unsigned_abs();
        for (place, row) in self.chunks.table.rows(Places::ALL) {
            let mut count_missing = |it: &&Extent| count(it.sequence, it.cost_bytes());
            let is_lost = match row {
                Row::Entry(stored) => {
                    let entry = stored.entry();
                    let missing = entry.all_extents().filter(&mut count_missing).count();
                    count(entry.base, entry.base_bytes.into());
                    self.live_chunks += u64::from(!entry.removed);
                    marks.extend(Some((place, Marks::of(&entry))).filter(|it| it.1 != Marks::default()));
                    missing > 0
                }
                Row::Patch(bytes) => {
                    let patch = Patch::of(bytes);
                    // Compaction replaces a patch before it frees the segment of one of its writes.
                    patch.written().filter(&mut count_missing).count() > 0 || patch.health == Health::Incomplete
                }
                Row::Dropped => false,
            };
            lost.extend(is_lost.then_some(place.1));
            unsettled.extend(shards.may_have(place).then_some(place));
        }
        for (sequence, segment) in &mut self.segments {
            segment.live_bytes = live[sequence];
        }
        (self.live_bytes, self.unsettled, self.chunks.shards) = (total, BTreeSet::from_iter(unsettled), shards);
        marks.extend(marked.iter().filter(|it| self.chunks.shows_shard(it.0)));
        (self.gone, self.pinned) = Default::default();
        for (place, marks) in marks {
            self.mark(place, marks);
            if marks.is_incomplete {
                self.worsen(place.1, Health::Sound);
            }
        }
        lost
    }

    /// Settles one place. A lost record condemns the store, because others may be lost with it.
    pub(super) fn settle(&mut self, place: Place) {
        if self.unsettled.contains(&place) {
            let base = self.chunks.shards.get(place).map(|it| (place, it));
            self.settle_all(Places::only(place), &Vec::from_iter(base));
        }
    }

    /// The same for all of these places, given what the shards have there.
    pub(super) fn settle_all(&mut self, places: Places, on_disk: &Entries) {
        if let Some(chunk) = self.settle_and_find_losses(places, on_disk).pop() {
            let error = io::Error::other("one of its records is lost");
            self.chunks.shards.fail(&format!("checking chunk {chunk}"), error);
        }
    }

    fn settle_and_find_losses(&mut self, places: Places, on_disk: &Entries) -> Vec<ChunkId> {
        let mut lost = Vec::new();
        while let Some(&place) = self.unsettled.range(places).next() {
            self.unsettled.remove(&place);
            let at = on_disk.binary_search_by_key(&place, |it| it.0).ok();
            let base = at.map(|at| on_disk[at].1.entry().into_owned());
            let Some(patch) = self.chunks.patch(place) else {
                base.inspect(|base| self.uncount(base));
                continue;
            };
            let was_incomplete = base.as_ref().is_some_and(|it| it.health == Health::Incomplete);
            self.live_chunks += u64::from(base.is_none());
            let entry = patch.apply(base, |change| self.count_change(&change));
            self.account(patch.written(), []);
            self.mark(place, Marks::of(&entry));
            if entry.health != Health::Sound || !is_worth_a_patch(&patch.pack(), &entry) {
                self.chunks.put(place, &entry);
            }
            lost.extend((entry.health == Health::Incomplete && !was_incomplete).then_some(place.1));
        }
        lost
    }

    /// Reads all shards and settles everything, for a start that has found damage. Returns the
    /// chunks that lack a segment or a record.
    pub(super) fn check_shards(&mut self) -> Vec<ChunkId> {
        let (shards, mut rest, mut lost) = (Arc::clone(&self.chunks.shards), Places::ALL, Vec::new());
        while let Some(page) = shards.first_page(rest)
            && let Some(entries) = shards.checked(&page, page.read())
        {
            lost.extend(self.settle_and_find_losses(page.places, &entries));
            let is_missing = |it: &Extent| !self.segments.contains_key(&it.sequence);
            let all = self.chunks.join(page.places, entries);
            lost.extend(all.filter_map(|(place, it)| it.entry().all_extents().any(is_missing).then_some(place.1)));
            rest = rest.after(Some(page.places.to));
        }
        lost
    }

    /// Inserts a row of a checkpoint. [`Self::recount`] has to follow.
    pub(super) fn restore(&mut self, place: Place, row: Row) {
        self.chunks.table.set(place, Some(row));
    }

    /// Applies one record. The records of a chunk have to come in log order.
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
                (entry.version, entry.lsn, entry.base) = (version, lsn, sequence);
                self.insert((chain, chunk), &entry);
            }
            IndexChange::Mutate(blocks) => {
                let mutation = LoggedMutation {
                    lsn,
                    version,
                    origin,
                    blocks,
                };
                self.mutate((chain, chunk), sequence, &mutation);
            }
        }
    }

    fn insert(&mut self, place: Place, entry: &Entry) {
        self.live_chunks += u64::from(!entry.removed);
        entry
            .costs()
            .for_each(|(sequence, bytes)| self.add_live(sequence, bytes));
        self.mark(place, Marks::of(entry));
        self.chunks.put(place, entry);
    }

    /// The place of a chunk that is about to change. A patch can be settled only as the start has
    /// counted it.
    fn place_to_change(&mut self, chunk: ChunkId) -> Option<Place> {
        let place = (self.chain_of(chunk)?, chunk);
        if !self.unsettled.is_empty() && matches!(self.chunks.table.get(place), Some(Row::Patch(_))) {
            self.settle(place);
        }
        Some(place)
    }

    fn mutate(&mut self, new: Place, sequence: Sequence, mutation: &LoggedMutation) {
        // A chunk belongs to one chain; the caller has checked that.
        let known = self.place_to_change(new.1);
        let Some((place, change)) = known.and_then(|it| Some((it, self.chunks.mutate(it, mutation)?))) else {
            let mut entry = Entry {
                base: sequence,
                base_bytes: RECORD_HEADER_BYTES as u32,
                ..Entry::default()
            };
            entry.mutate(mutation);
            return self.insert(new, &entry);
        };
        if !change.kept.is_empty() {
            self.pinned.insert(place);
        }
        if change.is_gone {
            self.gone.insert(place);
        } else {
            self.gone.remove(&place);
        }
        self.count_change(&change);
    }

    pub(super) fn forget(&mut self, chunk: ChunkId) {
        let Some(place) = self.place_to_change(chunk) else {
            return;
        };
        let entry = self.get(chunk).unwrap_or_default().into_owned();
        self.uncount(&entry);
        self.mark(place, Marks::default());
        self.chunks.remove(place);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunk_of_the_checkpoint_is_counted_until_it_is_dropped() {
        let mut index = Index::default();
        let chunk = ChunkId::new(dfs_common::DataId::numbered(7), dfs_common::ChunkIndex(0));
        index.restore((ChainId(1), chunk), Row::Entry((&Entry::default()).into()));
        index.recount(Arc::default(), &Vec::new());
        assert_eq!(index.live_chunks(), 1);
        index.forget(chunk);
        assert_eq!(index.live_chunks(), 0);
    }
}
