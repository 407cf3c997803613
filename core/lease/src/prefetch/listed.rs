//! The names that a directory had when it was listed, and the order in which a program visits them.
//!
//! Programs like `du` and `rm -r` first read all names, then visit one after the other: in the
//! order of the listing or, in directories of more than 10,000 entries, by inode number, since that
//! is faster on a local disk. Two entries in one of these orders establish it.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use dfs_common::wire::namespace::FileKind;
use dfs_common::{InodeId, ValidName};
use indexmap::IndexMap;

/// How many entries a program may skip without leaving the order. It does not ask for those that
/// its kernel knows.
pub(super) const SKIPPED: usize = 4;

/// Entries whose attributes are fetched together in an order, at most.
pub(super) const AMOUNT_MAX: usize = 128;

pub(super) type Entry = (ValidName, InodeId);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    Listing,
    Inode,
}

/// Places of entries in `ListedNames::names`.
#[derive(Clone, Copy, Debug)]
struct Way {
    /// The entry that the program visited last.
    at: usize,
    /// The last one that was fetched.
    reached: usize,
}

#[derive(Debug, Default)]
pub(super) struct ListedNames {
    names: IndexMap<ValidName, (InodeId, FileKind), lru::DefaultHasher>,
    /// Places in `names`. Many programs only list, so this is made when it is first needed.
    by_inode: OnceCell<BTreeMap<InodeId, usize>>,
    order: Option<Order>,
    way: Option<Way>,
    /// How often [`AMOUNT_MAX`] is halved: once for each visit of an entry that was fetched before,
    /// since other mounts have changed it.
    halvings: u32,
}

impl ListedNames {
    pub(super) fn len(&self) -> usize {
        self.names.len()
    }

    pub(super) fn has(&self, name: &ValidName) -> bool {
        self.names.contains_key(name)
    }

    /// A program visits this entry. Returns those that follow in its order, if it has one. `most`
    /// gets the usual amount.
    pub(super) fn visit(&mut self, name: &ValidName, most: impl FnOnce(usize) -> usize) -> Vec<Entry> {
        // In a small directory, any two entries may seem to be in order.
        let Some(at) = self.names.get_index_of(name).filter(|_| self.len() > AMOUNT_MAX) else {
            return Vec::new();
        };
        self.follow(at);
        let Some(order) = self.order else {
            return Vec::new();
        };
        let next: Vec<usize> = self.after(at, order).take(most(AMOUNT_MAX >> self.halvings)).collect();
        if let Some(&reached) = next.last() {
            self.way = Some(Way { at, reached });
        }
        let entry = |at| self.names.get_index(at).map(|(name, entry)| (name.clone(), entry.0));
        next.into_iter().filter_map(entry).collect()
    }

    /// The files among so many entries. A lease on a subdirectory would slow down another mount
    /// that works there.
    pub(super) fn files(&self, from: usize, most: usize) -> Vec<Entry> {
        let entries = self.names.iter().skip(from).take(most);
        let files = entries.filter(|(_, (_, kind))| *kind != FileKind::Directory);
        files.map(|(name, entry)| (name.clone(), entry.0)).collect()
    }

    /// The regular files after this one.
    pub(super) fn files_after(&self, file: InodeId, order: Order) -> impl Iterator<Item = InodeId> {
        let places = self
            .by_inode()
            .get(&file)
            .into_iter()
            .flat_map(move |&at| self.after(at, order));
        // A directory may have any number of other entries.
        let entries = places.take(AMOUNT_MAX).filter_map(|at| self.names.get_index(at));
        entries
            .filter(|(_, (_, kind))| *kind == FileKind::Regular)
            .map(|(_, entry)| entry.0)
    }

    fn by_inode(&self) -> &BTreeMap<InodeId, usize> {
        let places = self.names.values().enumerate().map(|(at, entry)| (entry.0, at));
        self.by_inode.get_or_init(|| places.collect())
    }

    fn inode(&self, at: usize) -> Option<InodeId> {
        self.names.get_index(at).map(|(_, entry)| entry.0)
    }

    /// Places after this one.
    fn after(&self, at: usize, order: Order) -> Box<dyn Iterator<Item = usize> + '_> {
        match (order, self.inode(at)) {
            (_, None) => Box::new(std::iter::empty()),
            (Order::Listing, _) => Box::new(at + 1..self.len()),
            (Order::Inode, Some(inode)) => {
                let next = InodeId(inode.0.saturating_add(1));
                Box::new(self.by_inode().range(next..).map(|(_, &at)| at))
            }
        }
    }

    fn is_after(&self, at: usize, before: usize, order: Order) -> bool {
        match order {
            Order::Listing => at > before,
            Order::Inode => self.inode(at) > self.inode(before),
        }
    }

    /// Updates the order.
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
            self.halvings = (self.halvings + 1).min(AMOUNT_MAX.ilog2() + 1);
            self.way = Some(Way { at, ..way });
            return;
        }
        let is_next = |&order: &Order| self.after(way.reached, order).take(SKIPPED + 1).any(|next| next == at);
        let mut orders = self.order.into_iter().chain([Order::Listing, Order::Inode]);
        self.order = orders.find(is_next);
        self.halvings = self.halvings.saturating_sub(1);
    }

    pub(super) fn add(&mut self, name: &ValidName, inode: InodeId, kind: FileKind) {
        let (at, replaced) = self.names.insert_full(name.clone(), (inode, kind));
        let Some(by_inode) = self.by_inode.get_mut() else {
            return;
        };
        if let Some((old, _)) = replaced.filter(|(old, _)| *old != inode) {
            by_inode.remove(&old);
        }
        by_inode.insert(inode, at);
    }

    pub(super) fn reserve(&mut self, names: usize) {
        self.names.reserve(names);
    }

    pub(super) fn forget_first_half(&mut self) {
        self.names.drain(..self.len().div_ceil(2));
        self.by_inode.take();
        self.way = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_replaced_all_the_time_takes_no_more_room() {
        let mut listed = ListedNames::default();
        for round in 1..4 {
            listed.add(&ValidName::new("f").unwrap(), InodeId(round), FileKind::Regular);
            assert_eq!((listed.len(), listed.by_inode().len()), (1, 1));
        }
    }
}
