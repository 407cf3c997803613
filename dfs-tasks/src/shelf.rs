//! A bounded queue of numbered items, from which readers take pages without removing them.

use std::collections::VecDeque;
use std::time::{SystemTime, UNIX_EPOCH};

use dfs_common::Timestamp;

/// A page fits into the header of a message, even with one large item beyond this.
pub(crate) const PAGE_BYTES: usize = 512 << 10;

pub(crate) fn wall_clock() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_nanos(i64::try_from(since.as_nanos()).unwrap_or(i64::MAX))
}

/// The number after `last`; see `dfs_common::wire::observe`.
pub(crate) fn next_number(last: u64) -> u64 {
    u64::try_from(wall_clock().nanos).unwrap_or(0).max(last + 1)
}

/// The oldest items go when all together are larger than the bound.
#[derive(Debug)]
pub struct Shelf<T> {
    /// Number, size in bytes, and item.
    items: VecDeque<(u64, usize, T)>,
    bytes: usize,
    bytes_max: usize,
    last: u64,
    count: u64,
}

impl<T> Shelf<T> {
    #[must_use]
    pub const fn new(bytes_max: usize) -> Self {
        Self {
            items: VecDeque::new(),
            bytes: 0,
            bytes_max,
            last: 0,
            count: 0,
        }
    }

    /// `make` gets the item's number.
    pub fn push(&mut self, bytes: usize, make: impl FnOnce(u64) -> T) {
        let number = next_number(self.last);
        self.push_as(number, bytes, make(number));
    }

    pub(crate) fn push_as(&mut self, number: u64, bytes: usize, item: T) {
        self.items.push_back((number, bytes, item));
        (self.bytes, self.last, self.count) = (self.bytes + bytes, number, self.count + 1);
        while self.bytes > self.bytes_max
            && let Some((_, bytes, _)) = self.items.pop_front()
        {
            self.bytes -= bytes;
        }
    }

    /// How many items it has ever had.
    pub(crate) const fn count(&self) -> u64 {
        self.count
    }

    pub(crate) fn after(&self, after: u64) -> impl Iterator<Item = &(u64, usize, T)> {
        self.items
            .range(self.items.partition_point(|(number, ..)| *number <= after)..)
    }

    /// The first wanted items with numbers above `after`, as many as fit into an answer.
    pub fn page(&self, after: u64, wanted: impl Fn(&T) -> bool) -> Vec<T>
    where
        T: Clone,
    {
        page(self.after(after).filter(|(.., item)| wanted(item)))
    }
}

pub(crate) fn page<'a, T: Clone + 'a>(items: impl Iterator<Item = &'a (u64, usize, T)>) -> Vec<T> {
    let mut total = 0;
    let fitting = items.take_while(|(_, bytes, _)| {
        total += bytes;
        total - bytes < PAGE_BYTES
    });
    fitting.map(|(.., item)| item.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_continue_each_other_and_the_oldest_items_go() {
        let mut shelf = Shelf::new(5 * PAGE_BYTES / 2);
        (0..9).for_each(|index| shelf.push(PAGE_BYTES / 2, |number| (index, number)));
        let (mut after, mut pages) = (0, Vec::new());
        while let page @ [.., (_, last)] = &shelf.page(after, |_| true)[..] {
            after = *last;
            pages.push(page.iter().map(|(index, _)| *index).collect::<Vec<_>>());
        }
        assert_eq!(pages, [vec![4, 5], vec![6, 7], vec![8]]);
    }
}
