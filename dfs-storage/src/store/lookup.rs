//! Locks the index for a question. Pages of shards are read before that, because all writers wait
//! for the lock.

use std::ops::{Bound, Deref};
use std::sync::Arc;

use dfs_common::ChunkId;

use super::index::Index;
use super::log::Log;
use super::places::{Place, Places};
use super::rows::StoredEntry;
use super::shards::Entries;

/// Returns the locked index, the beginning of `places`, and all that the shards have there.
fn first_part<G: Deref<Target = Index>>(places: Places, lock: impl Fn() -> G) -> (G, Places, Entries) {
    let mut index = lock();
    while let Some(page) = index.chunks.shards.first_page(places) {
        let shards = Arc::clone(&index.chunks.shards);
        drop(index);
        let read = page.read();
        index = lock();
        // Otherwise a merge has come between, and may have removed the file.
        if Arc::ptr_eq(&shards, &index.chunks.shards) {
            return (index, page.places, shards.checked(&page, read).unwrap_or_default());
        }
    }
    (index, places, Vec::new())
}

impl Log {
    /// For questions about one chunk. They find its page in the kernel's cache.
    pub(super) fn index_for(&self, chunk: ChunkId) -> impl Deref<Target = Index> {
        let index = self.index.read();
        if index.chunks.is_at_hand(chunk) {
            return index;
        }
        let shards = Arc::clone(&index.chunks.shards);
        drop(index);
        let pages = shards
            .places_of(chunk)
            .filter_map(|it| shards.first_page(Places::only(it)));
        pages.for_each(|page| drop(page.read()));
        self.index.read()
    }

    /// What `pick` returns for the chunks at these places, in order, until there are `limit`.
    pub(super) fn collect<T>(
        &self,
        mut places: Places,
        limit: usize,
        mut pick: impl FnMut(Place, &StoredEntry) -> Option<T>,
    ) -> Vec<T> {
        let mut found = Vec::new();
        loop {
            let (index, part, on_disk) = first_part(places, || self.index.read());
            let picked = index
                .chunks
                .join(part, on_disk)
                .filter_map(|(place, it)| pick(place, &it));
            found.extend(picked.take(limit - found.len()));
            if found.len() == limit || part.to == places.to {
                return found;
            }
            places = places.after(Some(part.to));
        }
    }

    /// Settles these places, as far as this many pages go. Returns whether some may be left.
    pub(super) fn settle(&self, places: Places, pages: usize) -> bool {
        (0..pages).all(|_| {
            let Some(first) = self.index.read().unsettled.range(places).next().copied() else {
                return false;
            };
            let from = Bound::Included(first);
            let (mut index, part, on_disk) = first_part(Places { from, ..places }, || self.index.write());
            index.settle_all(part, &on_disk);
            true
        })
    }
}
