//! Notices a program that reads the files of a directory one after the other, as `cp -r`, `tar` and
//! `grep -r` do.

use dfs_common::InodeId;

use super::listed::{ListedNames, Order, SKIPPED};

/// Files in a row that establish an order. Two are in some order too often by chance.
const IN_ORDER_MIN: usize = 3;

/// Most files that are fetched ahead.
const AHEAD_MAX: usize = 32;

#[derive(Debug, Default)]
pub(super) struct Scan {
    /// The last file that was read, after its directory.
    last: Option<(InodeId, InodeId)>,
    order: Option<Order>,
    /// Files that have followed the order. A scan keeps it from one directory to the next.
    in_order: usize,
    /// Files that may be read before more are fetched. Fetching several at once saves datagrams.
    supply: usize,
}

impl Scan {
    /// See [`super::Prefetcher::read_after`].
    pub(super) fn read(&mut self, (directory, listed): (InodeId, &ListedNames), file: InodeId) -> Vec<InodeId> {
        match self.last.replace((directory, file)) {
            Some((_, before)) if before == file => return Vec::new(),
            Some((same, before)) if same == directory => {
                let follows = |&order: &Order| {
                    listed
                        .files_after(before, order)
                        .take(SKIPPED + 1)
                        .any(|next| next == file)
                };
                let order = self
                    .order
                    .into_iter()
                    .chain([Order::Listing, Order::Inode])
                    .find(follows);
                if order.is_none() || order != self.order {
                    (self.order, self.in_order, self.supply) = (order, 1, 0);
                }
                self.in_order += usize::from(order.is_some());
            }
            // A program that reads one file of each directory soon loses its credit.
            _ => (self.in_order, self.supply) = (self.in_order.min(4 * AHEAD_MAX) * 3 / 4, 0),
        }
        self.supply = self.supply.saturating_sub(1);
        let Some(order) = self.order.filter(|_| self.in_order >= IN_ORDER_MIN && self.supply == 0) else {
            return Vec::new();
        };
        let ahead = (2 * self.in_order).min(AHEAD_MAX);
        self.supply = ahead / 2;
        listed.files_after(file, order).take(ahead).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use dfs_common::ValidName;
    use dfs_common::wire::namespace::FileKind;

    use super::*;

    /// The listing is in no order of inodes.
    fn listing() -> impl Iterator<Item = u64> + Clone {
        (0..500).map(|place| place * 73 % 500)
    }

    /// How many of these reads were foreseen, and how many files were fetched.
    fn foreseen(reads: impl Iterator<Item = u64>) -> (usize, usize) {
        let mut listed = ListedNames::default();
        for number in listing() {
            listed.add(
                &ValidName::new(format!("f{number}")).unwrap(),
                InodeId(number),
                FileKind::Regular,
            );
        }
        let (mut scan, mut fetched, mut hits) = (Scan::default(), BTreeSet::new(), 0);
        for file in reads.map(InodeId) {
            hits += usize::from(fetched.contains(&file));
            fetched.extend(scan.read((InodeId(1_000), &listed), file));
        }
        (hits, fetched.len())
    }

    #[test]
    fn files_are_fetched_ahead_in_both_orders_and_in_no_other() {
        assert_eq!(foreseen(listing()), (497, 497));
        assert_eq!(foreseen(0..500), (497, 497));
        assert_eq!(foreseen((0..500).map(|place| place * 211 % 500)), (0, 0));
    }

    #[test]
    fn a_short_scan_wastes_little() {
        assert_eq!(foreseen(0..2), (0, 0));
        assert_eq!(foreseen(0..3), (0, 6));
    }
}
