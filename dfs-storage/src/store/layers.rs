//! The entries of all chunks: rows in memory, over the [shards](super::shards) on disk. A store
//! whose index fits into memory has no shards.

use std::borrow::Cow;
use std::num::NonZeroUsize;
use std::sync::Arc;

use dfs_common::{ChainId, ChunkId};
use itertools::{EitherOrBoth, merge_join_by};
use lru::LruCache;
use parking_lot::Mutex;

use super::change::{EntryChange, LoggedMutation};
use super::entry::Entry;
use super::patch::Patch;
use super::places::{Place, Places};
use super::rows::{Row, StoredEntry, is_small};
use super::shards::{Entries, Shards};
use super::table::Table;

/// If every block has its own extent, they take 90 MiB.
const RECENT_MAX: NonZeroUsize = NonZeroUsize::new(2_048).unwrap();

/// Each mutation encodes the whole patch again. So a busy chunk gets its entry back into memory.
const PATCH_MAX_BYTES: usize = 4 << 10;

pub(super) struct Layers {
    pub(super) table: Table,
    pub(super) shards: Arc<Shards>,
    /// The present state of chunks that have no entry in `table`, and were used lately.
    recent: Mutex<LruCache<ChunkId, Option<(ChainId, StoredEntry)>>>,
    /// Any row may be on its way into a shard.
    pub(super) is_merging: bool,
    /// A row has been set to [`Row::Dropped`] since this was last cleared.
    pub(super) has_dropped: bool,
}

impl Default for Layers {
    fn default() -> Self {
        let mut recent = LruCache::unbounded();
        recent.resize(RECENT_MAX);
        Self {
            table: Table::default(),
            shards: Arc::default(),
            recent: Mutex::new(recent),
            is_merging: false,
            has_dropped: true,
        }
    }
}

/// Whether a patch takes less than the entry that it leads to.
pub(super) fn is_worth_a_patch(packed: &[u8], entry: &Entry) -> bool {
    packed.len() <= PATCH_MAX_BYTES && !is_small(entry)
}

impl Layers {
    pub(super) fn replace_shards(&mut self, shards: Shards) {
        // Without shards, changes do not update it.
        if shards.all.is_empty() {
            self.recent.lock().clear();
        }
        self.shards = Arc::new(shards);
    }

    /// Whether [`Self::find`] reads no page.
    pub(super) fn is_at_hand(&self, chunk: ChunkId) -> bool {
        self.shards.all.is_empty()
            || matches!(self.table.find(chunk), Some((_, Row::Entry(_))))
            || self.recent.lock().contains(&chunk)
    }

    pub(super) fn find(&self, chunk: ChunkId) -> Option<(ChainId, Cow<'_, StoredEntry>)> {
        let row = self.table.find(chunk);
        if let Some((chain, Row::Entry(stored))) = row {
            return Some((chain, Cow::Borrowed(stored)));
        }
        if self.shards.all.is_empty() {
            return None;
        }
        let known = self.recent.lock().get(&chunk).cloned();
        let found = known.unwrap_or_else(|| {
            let found = self.load(chunk, row);
            self.recent.lock().put(chunk, found.clone());
            found
        });
        found.map(|(chain, stored)| (chain, Cow::Owned(stored)))
    }

    fn load(&self, chunk: ChunkId, patch: Option<(ChainId, &Row)>) -> Option<(ChainId, StoredEntry)> {
        if let Some((chain, patch)) = patch {
            return Some((chain, patch.over(self.shards.get((chain, chunk)))?.into_owned()));
        }
        let mut places = self.shards.places_of(chunk).filter(|&it| self.table.get(it).is_none());
        places.find_map(|it| Some((it.0, StoredEntry::Whole(self.shards.get(it)?.into_entry().into()))))
    }

    /// The chunks at these places, given all that the shards have there.
    pub(super) fn join(&self, places: Places, on_disk: Entries) -> impl Iterator<Item = (Place, Cow<'_, StoredEntry>)> {
        let pairs = merge_join_by(self.table.rows(places), on_disk, |row, entry| row.0.cmp(&entry.0));
        pairs.filter_map(|pair| match pair {
            EitherOrBoth::Left((place, row)) => Some((place, row.over(None)?)),
            EitherOrBoth::Both((place, row), (_, base)) => Some((place, row.over(Some(base))?)),
            EitherOrBoth::Right((place, stored)) => Some((place, Cow::Owned(stored))),
        })
    }

    fn forget_recent(&self, chunk: ChunkId) {
        if !self.shards.all.is_empty() {
            self.recent.lock().pop(&chunk);
        }
    }

    /// Sets the entry of a chunk that is in no other chain.
    pub(super) fn put(&mut self, place: Place, entry: &Entry) {
        self.forget_recent(place.1);
        self.table.set(place, Some(Row::Entry(entry.into())));
    }

    pub(super) fn remove(&mut self, place: Place) {
        self.forget_recent(place.1);
        let may_be_on_disk = self.is_merging || self.shards.may_have(place);
        self.has_dropped |= may_be_on_disk;
        self.table.set(place, may_be_on_disk.then_some(Row::Dropped));
    }

    /// Whether the entry that a shard may have at this place still counts.
    pub(super) fn shows_shard(&self, place: Place) -> bool {
        matches!(self.table.get(place), None | Some(Row::Patch(_)))
    }

    pub(super) fn patch(&self, place: Place) -> Option<Patch> {
        match self.table.get(place)? {
            Row::Patch(bytes) => Some(Patch::of(bytes)),
            Row::Entry(_) | Row::Dropped => None,
        }
    }

    /// `None`: there is no such chunk.
    pub(super) fn mutate(&mut self, place: Place, mutation: &LoggedMutation) -> Option<EntryChange> {
        if let Some(change) = self.table.edit(place, |entry| entry.mutate(mutation)) {
            return Some(change);
        }
        let stored = self.find(place.1)?.1.into_owned();
        // So that the entry is not shared, and need not be copied.
        self.forget_recent(place.1);
        let mut entry = stored.into_entry();
        let mut patch = self.patch(place).unwrap_or(Patch::after(entry.version));
        patch.mutations.push(mutation.clone());
        let (change, packed) = (entry.mutate(mutation), patch.pack());
        if is_worth_a_patch(&packed, &entry) {
            self.table.set(place, Some(Row::Patch(packed)));
            let present = StoredEntry::Whole(entry.into());
            self.recent.lock().put(place.1, Some((place.0, present)));
        } else {
            self.put(place, &entry);
        }
        Some(change)
    }
}
