//! Listings of directories, put together from the pages in which they were read.

use std::num::NonZeroUsize;

use dfs_common::InodeId;
use dfs_common::wire::namespace::ListedName;
use lru::LruCache;

/// Maximum number of directories with a cached listing.
const LISTINGS: NonZeroUsize = NonZeroUsize::new(1 << 11).unwrap();

/// Maximum number of names in all listings: some 10 MiB.
const ENTRIES: usize = 1 << 17;

/// One page of a listing, as it was read.
#[derive(Clone, Copy, Debug)]
pub struct Page<N> {
    /// The cookie that its names follow; 0 at the start of the directory.
    pub cookie: u64,
    pub names: N,
    /// No names follow these.
    pub is_last: bool,
}

/// The first names of a directory.
#[derive(Debug)]
struct Listing {
    /// See [`Listings::learn`].
    number: u64,
    entries: Vec<ListedName>,
    /// The directory has no others.
    is_whole: bool,
}

#[derive(Debug)]
pub(crate) struct Listings {
    listings: LruCache<InodeId, Listing>,
    entries: usize,
}

impl Default for Listings {
    fn default() -> Self {
        Self {
            listings: LruCache::new(LISTINGS),
            entries: 0,
        }
    }
}

impl Listings {
    /// Adds a page. `number` changes whenever the directory may have changed, so pages with
    /// different numbers do not belong together.
    pub(crate) fn learn(
        &mut self,
        (directory, number): (InodeId, u64),
        page: Page<impl IntoIterator<Item = ListedName>>,
    ) {
        let known = self.listings.peek(&directory);
        if page.cookie == 0 && known.is_none_or(|known| known.number != number) {
            self.forget(directory);
            let listing = Listing {
                number,
                entries: Vec::new(),
                is_whole: false,
            };
            if let Some((_, oldest)) = self.listings.push(directory, listing) {
                self.entries -= oldest.entries.len();
            }
        }
        let Some(listing) = self.listings.get_mut(&directory) else {
            return;
        };
        let last = listing.entries.last().map_or(0, |entry| entry.cookie);
        if listing.number != number || listing.is_whole || last < page.cookie {
            return;
        }
        let (before, names) = (listing.entries.len(), page.names.into_iter());
        listing.entries.reserve(names.size_hint().0);
        listing.entries.extend(names.filter(|entry| entry.cookie > last));
        listing.is_whole = page.is_last;
        self.entries += listing.entries.len() - before;
        while self.entries > ENTRIES
            && let Some((_, oldest)) = self.listings.pop_lru()
        {
            self.entries -= oldest.entries.len();
        }
    }

    pub(crate) fn has(&self, (directory, number): (InodeId, u64)) -> bool {
        self.listings.peek(&directory).is_some_and(|it| it.number == number)
    }

    /// Some entries after `cookie`, and whether these are all.
    pub(crate) fn page(
        &mut self,
        (directory, number): (InodeId, u64),
        cookie: u64,
        limit: usize,
    ) -> Option<(&[ListedName], bool)> {
        let listing = self
            .listings
            .get(&directory)
            .filter(|listing| listing.number == number)?;
        let after = listing.entries.partition_point(|entry| entry.cookie <= cookie);
        let left = &listing.entries[after..];
        let page = &left[..left.len().min(limit)];
        let end = listing.is_whole && page.len() == left.len();
        (end || !page.is_empty()).then_some((page, end))
    }

    pub(crate) fn forget(&mut self, directory: InodeId) {
        if let Some(listing) = self.listings.pop(&directory) {
            self.entries -= listing.entries.len();
        }
    }

    pub(crate) fn clear(&mut self) {
        self.listings.clear();
        self.entries = 0;
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::ValidName;
    use dfs_common::wire::namespace::FileKind;

    use super::*;

    const DIRECTORY: InodeId = InodeId(1);

    /// A page after `cookie`, with the names that have these cookies.
    fn page(cookie: u64, cookies: std::ops::Range<u64>) -> Page<Vec<ListedName>> {
        let entry = |cookie: u64| ListedName {
            cookie,
            name: ValidName::new(cookie.to_string()).unwrap(),
            inode: InodeId(cookie),
            kind: FileKind::Regular,
        };
        Page {
            cookie,
            names: cookies.map(entry).collect(),
            is_last: false,
        }
    }

    fn last_page(cookie: u64, cookies: std::ops::Range<u64>) -> Page<Vec<ListedName>> {
        Page {
            is_last: true,
            ..page(cookie, cookies)
        }
    }

    /// The cookies after `cookie`, and whether these are all.
    fn found(listings: &mut Listings, number: u64, cookie: u64, limit: usize) -> Option<(Vec<u64>, bool)> {
        let (page, end) = listings.page((DIRECTORY, number), cookie, limit)?;
        Some((page.iter().map(|entry| entry.cookie).collect(), end))
    }

    #[test]
    fn pages_are_put_together_in_their_order() {
        let mut listings = Listings::default();
        let place = (DIRECTORY, 1);
        listings.learn(place, page(0, 3..5));
        listings.learn(place, last_page(9, 10..12));
        assert_eq!(found(&mut listings, 1, 0, 10), Some((vec![3, 4], false)));
        assert_eq!(found(&mut listings, 1, 4, 10), None, "more may follow");
        listings.learn(place, page(4, 5..7));
        listings.learn(place, last_page(6, 7..7));
        assert_eq!(found(&mut listings, 1, 3, 2), Some((vec![4, 5], false)));
        assert_eq!(found(&mut listings, 1, 3, 3), Some((vec![4, 5, 6], true)));
        assert_eq!(found(&mut listings, 1, 6, 3), Some((vec![], true)));
        assert_eq!(found(&mut listings, 2, 0, 3), None, "the directory has changed");
        // Pages from before and after the change do not belong together.
        listings.learn((DIRECTORY, 2), page(0, 3..5));
        listings.learn(place, last_page(4, 5..7));
        assert_eq!(found(&mut listings, 2, 0, 10), Some((vec![3, 4], false)));
        listings.forget(DIRECTORY);
        assert_eq!((found(&mut listings, 2, 0, 10), listings.entries), (None, 0));
    }

    #[test]
    fn the_oldest_listings_go_first() {
        let mut listings = Listings::default();
        let half = ENTRIES as u64 / 2;
        for directory in 1..=4 {
            listings.learn((InodeId(directory), 1), last_page(0, 3..3 + half));
        }
        assert_eq!(listings.entries, ENTRIES);
        let kept = |listings: &mut Listings, directory| listings.page((InodeId(directory), 1), 0, 1).is_some();
        let kept: Vec<bool> = (1..=4).map(|directory| kept(&mut listings, directory)).collect();
        assert_eq!(kept, [false, false, true, true]);
    }
}
