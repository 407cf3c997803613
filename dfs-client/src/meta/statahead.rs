//! Guesses which entries of a directory a program looks at next. Pure. (Lustre's clients do the
//! same under this name.)
//!
//! Programs like `du` and `rm -r` first read all names, then look at one after the other: in the
//! order of the listing or, in directories of more than 10,000 entries, by inode number, since that
//! is faster on a local disk. After two entries in one of these orders, the next ones are fetched
//! together.
//!
//! Names that do not exist any more do no harm: they are only questions.

#![deny(clippy::disallowed_types)]

use std::collections::BTreeMap;

use dfs_common::{InodeId, ValidName};
use dfs_lease::Page;
use indexmap::IndexMap;
use lru::LruCache;

/// Names of all directories: some 30 MiB. `rm -r` reads up to 100,000 before it looks at them.
const NAMES_MAX: usize = 1 << 18;

/// How many entries a program may skip without leaving the order. It does not ask for those that
/// its kernel knows.
const SKIPPED: usize = 4;

/// Entries that are fetched together, at most.
const FETCHED_MAX: usize = 128;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Order {
    Listing,
    Inode,
}

/// Places of entries in `Listed::names`.
#[derive(Clone, Copy, Debug)]
struct Way {
    /// The entry that the program looked at last.
    at: usize,
    /// The last one that was fetched.
    reached: usize,
}

#[derive(Debug, Default)]
struct Listed {
    names: IndexMap<ValidName, InodeId>,
    /// Places in `names`.
    by_inode: BTreeMap<InodeId, usize>,
    order: Option<Order>,
    way: Option<Way>,
    /// Entries to fetch together next. Halved each time that a program looks at an entry that was
    /// fetched before: other mounts have changed it since.
    amount: usize,
}

/// Names of directories that were listed lately.
#[derive(Debug)]
pub(super) struct Statahead {
    directories: LruCache<InodeId, Listed>,
    names: usize,
}

impl Default for Statahead {
    fn default() -> Self {
        Self {
            directories: LruCache::unbounded(),
            names: 0,
        }
    }
}

impl Listed {
    /// Places after this one.
    fn after(&self, at: usize, order: Order) -> Box<dyn Iterator<Item = usize> + '_> {
        match (order, self.names.get_index(at)) {
            (_, None) => Box::new(std::iter::empty()),
            (Order::Listing, _) => Box::new(at + 1..self.names.len()),
            (Order::Inode, Some((_, &inode))) => {
                let next = InodeId(inode.0.saturating_add(1));
                Box::new(self.by_inode.range(next..).map(|(_, &at)| at))
            }
        }
    }

    fn is_after(&self, at: usize, before: usize, order: Order) -> bool {
        match order {
            Order::Listing => at > before,
            Order::Inode => {
                self.names.get_index(at).map(|entry| entry.1) > self.names.get_index(before).map(|entry| entry.1)
            }
        }
    }

    /// Updates the order. `at`: the program looks at this entry.
    fn follow(&mut self, at: usize) {
        let Some(way) = self.way.replace(Way { at, reached: at }) else {
            return;
        };
        if way.at == at {
            self.way = Some(way);
            return;
        }
        let was_fetched = |&order: &Order| self.is_after(at, way.at, order) && !self.is_after(at, way.reached, order);
        if self.order.as_ref().is_some_and(was_fetched) {
            self.amount /= 2;
            self.way = Some(Way { at, ..way });
            return;
        }
        let is_next = |&order: &Order| self.after(way.reached, order).take(SKIPPED + 1).any(|next| next == at);
        let mut orders = self.order.into_iter().chain([Order::Listing, Order::Inode]);
        self.order = orders.find(is_next);
        self.amount = (self.amount * 2).clamp(1, FETCHED_MAX);
    }

    /// The entries after this one in the present order.
    fn next(&mut self, at: usize, most: usize) -> Vec<(ValidName, InodeId)> {
        let Some(order) = self.order else {
            return Vec::new();
        };
        let next: Vec<usize> = self.after(at, order).take(most).collect();
        if let Some(&reached) = next.last() {
            self.way = Some(Way { at, reached });
        }
        let entry = |at| self.names.get_index(at).map(|(name, &inode)| (name.clone(), inode));
        next.into_iter().filter_map(entry).collect()
    }

    fn add(&mut self, name: &ValidName, inode: InodeId) {
        let (at, replaced) = self.names.insert_full(name.clone(), inode);
        if let Some(old) = replaced.filter(|old| *old != inode) {
            self.by_inode.remove(&old);
        }
        self.by_inode.insert(inode, at);
    }

    fn forget_first_half(&mut self) {
        self.names.drain(..self.names.len().div_ceil(2));
        let places = self.names.values().enumerate();
        self.by_inode = places.map(|(at, &inode)| (inode, at)).collect();
        self.way = None;
    }
}

impl Statahead {
    /// A program has read these names.
    pub(super) fn listed<'a>(
        &mut self,
        directory: InodeId,
        page: Page<impl IntoIterator<Item = (&'a ValidName, InodeId)>>,
    ) {
        if page.cookie == 0
            && let Some(old) = self.directories.pop(&directory)
        {
            self.names -= old.names.len();
        }
        let mut names = page.names.into_iter().peekable();
        // A directory that fits into one answer is cached completely.
        if names.peek().is_none() || (page.cookie == 0 && page.is_last) {
            return;
        }
        let listed = self.directories.get_or_insert_mut(directory, || Listed {
            amount: FETCHED_MAX,
            ..Listed::default()
        });
        let before = listed.names.len();
        for (name, inode) in names {
            listed.add(name, inode);
        }
        self.names += listed.names.len() - before;
        while self.names > NAMES_MAX {
            if self.directories.len() > 1
                && let Some((_, oldest)) = self.directories.pop_lru()
            {
                self.names -= oldest.names.len();
            } else if let Some(last) = self.directories.get_mut(&directory) {
                let before = last.names.len();
                last.forget_first_half();
                self.names -= before - last.names.len();
            }
        }
    }

    /// A program looks at an entry that is not cached. Returns the entries that it probably looks
    /// at next.
    pub(super) fn looks_at(&mut self, directory: InodeId, name: &ValidName) -> Vec<(ValidName, InodeId)> {
        let Some(listed) = self.directories.get_mut(&directory) else {
            return Vec::new();
        };
        let Some(at) = listed.names.get_index_of(name) else {
            return Vec::new();
        };
        listed.follow(at);
        listed.next(at, listed.amount)
    }

    /// The entries that follow this one, if the program takes them by inode number. (The leader
    /// knows the order of the listing by itself.)
    pub(super) fn next_by_inode(&mut self, directory: InodeId, name: &ValidName, most: usize) -> Vec<ValidName> {
        let Some(listed) = self.directories.get_mut(&directory) else {
            return Vec::new();
        };
        let Some(at) = listed.names.get_index_of(name) else {
            return Vec::new();
        };
        listed.follow(at);
        if listed.order != Some(Order::Inode) {
            return Vec::new();
        }
        listed.next(at, most).into_iter().map(|(name, _)| name).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DIRECTORY: InodeId = InodeId(7);
    const FILES: u64 = 1_009;

    fn name(number: u64) -> ValidName {
        ValidName::new(format!("f{number}")).unwrap()
    }

    /// The listing has the names in an order that has nothing to do with their inodes.
    fn inode(number: u64) -> InodeId {
        InodeId(100 + number * 37 % FILES)
    }

    fn list(ahead: &mut Statahead, directory: InodeId, cookie: u64, numbers: std::ops::Range<u64>, end: bool) {
        let names: Vec<_> = numbers.map(|number| (name(number), inode(number))).collect();
        let page = Page {
            cookie,
            names: names.iter().map(|(name, inode)| (name, *inode)),
            is_last: end,
        };
        ahead.listed(directory, page);
    }

    fn looks_at(ahead: &mut Statahead, number: u64) -> Vec<ValidName> {
        let next = ahead.looks_at(DIRECTORY, &name(number));
        next.into_iter().map(|(name, _)| name).collect()
    }

    #[test]
    fn entries_are_fetched_in_the_order_in_which_a_program_looks_at_them() {
        let mut ahead = Statahead::default();
        list(&mut ahead, DIRECTORY, 0, 0..500, false);
        list(&mut ahead, DIRECTORY, 502, 500..FILES, true);
        let in_listing = |numbers: std::ops::Range<u64>| numbers.map(name).collect::<Vec<_>>();
        assert_eq!(looks_at(&mut ahead, 64), []);
        assert_eq!(looks_at(&mut ahead, 65), in_listing(66..194));
        // The kernel knows one.
        assert_eq!(looks_at(&mut ahead, 195), in_listing(196..324));
        assert_eq!(looks_at(&mut ahead, 800), [], "another order");
        assert_eq!(ahead.looks_at(InodeId(8), &name(1)), []);

        let mut by_inode: Vec<u64> = (0..FILES).collect();
        by_inode.sort_by_key(|&number| inode(number));
        let names = |places: std::ops::Range<usize>| by_inode[places].iter().map(|&n| name(n)).collect::<Vec<_>>();
        let next = |ahead: &mut Statahead, at: usize, most| ahead.next_by_inode(DIRECTORY, &name(by_inode[at]), most);
        assert_eq!(looks_at(&mut ahead, by_inode[0]), []);
        assert_eq!(next(&mut ahead, 0, 2), []);
        assert_eq!(looks_at(&mut ahead, by_inode[1]), names(2..130));
        assert_eq!(next(&mut ahead, 130, 100), names(131..231));
        assert_eq!(next(&mut ahead, 231, 5_000), names(232..1_009));
    }

    #[test]
    fn less_is_fetched_where_others_make_changes() {
        let mut ahead = Statahead::default();
        list(&mut ahead, DIRECTORY, 0, 0..FILES, false);
        let counts: Vec<usize> = (0..20).map(|number| looks_at(&mut ahead, number).len()).collect();
        assert_eq!(counts[..5], [0, 128, 64, 32, 16]);
        assert!(counts.iter().sum::<usize>() < 300, "{counts:?}");
    }

    #[test]
    fn no_more_than_some_names_are_remembered() {
        let mut ahead = Statahead::default();
        list(&mut ahead, InodeId(8), 0, 0..10, false);
        list(&mut ahead, InodeId(9), 0, 0..10, true);
        assert_eq!(
            (ahead.names, ahead.directories.len()),
            (10, 1),
            "a small one is cached as a whole"
        );
        let total = NAMES_MAX as u64 * 3;
        for from in (0..total).step_by(4_096) {
            list(
                &mut ahead,
                DIRECTORY,
                from + 2 * u64::from(from > 0),
                from..from + 4_096,
                false,
            );
            let count: usize = ahead.directories.iter().map(|(_, listed)| listed.names.len()).sum();
            assert!(count <= NAMES_MAX && count == ahead.names);
        }
        assert_eq!(ahead.directories.len(), 1);
        assert_eq!(looks_at(&mut ahead, total - 10), []);
        assert_eq!(looks_at(&mut ahead, total - 9).len(), 8);
        // Files are replaced all the time.
        for round in 1..4 {
            let names = [(name(0), InodeId(round))];
            let page = Page {
                cookie: 5,
                names: names.iter().map(|(name, inode)| (name, *inode)),
                is_last: false,
            };
            ahead.listed(DIRECTORY, page);
        }
        let listed = ahead.directories.get(&DIRECTORY).unwrap();
        assert!(listed.by_inode.len() <= listed.names.len());
        list(&mut ahead, DIRECTORY, 0, 0..1, false);
        assert_eq!(ahead.names, 1);
    }
}
