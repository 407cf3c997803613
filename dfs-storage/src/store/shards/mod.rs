//! The part of a large index that is on disk. Shards do not overlap, so a lookup takes one seek.
//! The kernel caches their pages.
//!
//! Questions to the index cannot fail. If a page is unreadable, the question gets a wrong answer,
//! but [`Shards::fault`] is set before that, for good. Invariant: whoever acts on an answer checks
//! the fault afterwards.

mod file;
mod filter;
mod manifest;

use std::io;
use std::ops::{Bound, Range};
use std::sync::{Arc, OnceLock};

use dfs_common::{Cause, ChainId, ChunkId, DiskCall, Meaning};
use dfs_disk::{Disk, meaning};

pub(super) use self::file::{Entries, MarkedChunks, Marks, Page, SHARD_PREFIX, Shard, ShardId, ShardWriter};
pub(super) use self::manifest::{Manifest, Tally};
use super::fault::Fault;
use super::places::{Place, Places};
use super::rows::{StoredEntry, unreadable};

/// A merge replaces it as a whole.
#[derive(Default)]
pub(super) struct Shards {
    /// In the order of their chunks.
    pub(super) all: Vec<Arc<Shard>>,
    pub(super) fault: Arc<OnceLock<Fault>>,
}

impl Shards {
    /// `None`: one of them is missing or damaged.
    pub(super) fn open(disk: &dyn Disk, ids: &[ShardId]) -> io::Result<Option<(Self, MarkedChunks)>> {
        let mut marked = Vec::new();
        let all = ids.iter().map(|&id| Shard::open(disk, id, &mut marked).map(Arc::new));
        match all.collect() {
            Ok(all) => Ok(Some((Self { all, ..Self::default() }, marked))),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidData) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(super) fn has_chain(&self, chain: ChainId) -> bool {
        self.all.iter().any(|it| it.first.0 == chain)
    }

    pub(super) fn may_have(&self, place: Place) -> bool {
        let shard = self.all.get(self.all.partition_point(|it| it.last < place));
        shard.is_some_and(|it| it.first.0 == place.0 && it.may_have(place.1))
    }

    /// Where a chunk may be.
    pub(super) fn places_of(&self, chunk: ChunkId) -> impl Iterator<Item = Place> {
        let shards = self.all.iter().filter(move |it| it.may_have(chunk));
        shards.map(move |it| (it.first.0, chunk))
    }

    /// The first page that may have some of these places.
    pub(super) fn first_page(&self, places: Places) -> Option<Page> {
        let later = &self.all[self.all.partition_point(|it| places.begins_after(it.last))..];
        let mut overlapping = later.iter().take_while(|it| it.first <= places.to);
        overlapping.find_map(|it| it.first_page(places))
    }

    pub(super) fn get(&self, place: Place) -> Option<StoredEntry> {
        let page = self.first_page(Places::only(place))?;
        match self.checked(&page, page.read()) {
            Some(mut entries) => Some(entries.pop()?.1),
            None => Some((&unreadable()).into()),
        }
    }

    /// Takes the result of [`Page::read`]. If that has failed, sets the fault.
    pub(super) fn checked(&self, page: &Page, read: io::Result<Entries>) -> Option<Entries> {
        let failed = |error| self.fail(&format!("reading {}", page.shard.id.name()), error);
        read.map_err(failed).ok()
    }

    pub(super) fn fail(&self, doing: &str, error: io::Error) {
        let condemned = meaning(DiskCall::Read, &error) == Meaning::Broken;
        let advice = "; if it stays so, remove chunks/index-* before you trust the store";
        let text = format!("{doing}: {error}{}", if condemned { advice } else { "" });
        let reason = Cause::described(text, error);
        let _ = self.fault.set(Fault { reason, condemned });
    }

    /// The shard into which a row at this place is merged: none, if its chain has none.
    pub(super) fn target_of(&self, place: Place) -> Range<usize> {
        let next = self.all.partition_point(|it| it.last < place);
        let mut near = [Some(next), next.checked_sub(1)].into_iter().flatten();
        let own = near.find(|&at| self.of_chain(at, place.0).is_some());
        own.map_or(next..next, |at| at..at + 1)
    }

    /// All places whose targets are these shards of the chain.
    pub(super) fn places_in(&self, chain: ChainId, shards: &Range<usize>) -> Places {
        let whole = Places::of_chain(chain);
        let before = shards.start.checked_sub(1).and_then(|at| self.of_chain(at, chain));
        Places {
            from: before.map_or(whole.from, |it| Bound::Excluded(it.last)),
            to: (self.of_chain(shards.end, chain)).map_or(whole.to, |_| self.all[shards.end - 1].last),
        }
    }

    pub(super) fn of_chain(&self, at: usize, chain: ChainId) -> Option<&Arc<Shard>> {
        self.all.get(at).filter(|it| it.first.0 == chain)
    }

    pub(super) fn replaced(&self, old: Range<usize>, new: Vec<Arc<Shard>>) -> Self {
        let (mut all, fault) = (self.all.clone(), Arc::clone(&self.fault));
        all.splice(old, new);
        Self { all, fault }
    }
}
