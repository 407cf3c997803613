//! Bloom filters of the names in large directories.
//!
//! The table forgets the names of a directory when its hold ends. Without a filter, a mount that
//! fills a large directory would from then on have to ask the leader about each new name.
//!
//! Invariant: if a directory's change counter equals that of its filter, the filter has all its
//! names. The filter counts only this mount's changes, so after any other the two differ for good.

use dfs_common::wire::hold::HELD_TOGETHER;
use dfs_common::wire::namespace::{NamespaceChange, NamespaceOp};
use dfs_common::{InodeId, ValidName};

use super::HoldTable;
use super::name_filter::NameFilter;

/// Smaller directories get no filter: all their names will come with the next hold.
const NAMES_MIN: usize = HELD_TOGETHER / 2;

/// With more filters, the oldest is dropped.
const FILTERS_MAX: usize = 8;

impl HoldTable {
    /// Like [`HoldTable::clear`], but keeps filters of large directories. The group must have
    /// accepted every change that was made here.
    pub(crate) fn end_epoch(&mut self) {
        let large = self.names.iter().filter(|(_, names)| names.len() >= NAMES_MIN);
        for directory in large.map(|(&directory, _)| directory).collect::<Vec<_>>() {
            self.keep_filter(directory);
        }
        let filters = std::mem::take(&mut self.filters);
        self.clear();
        self.filters = filters;
    }

    /// Makes a filter of a large directory whose names are about to be forgotten.
    pub(super) fn keep_filter(&mut self, directory: InodeId) {
        let names = self.names.get(&directory);
        let names = names.filter(|names| names.len() >= NAMES_MIN && self.is_complete(directory));
        if let Some((names, attributes)) = names.zip(self.inodes.get(&directory)) {
            self.filters.retain(|filter| filter.directory != directory);
            self.filters.insert(0, NameFilter::of(attributes, names.keys()));
            self.filters.truncate(FILTERS_MAX);
        }
    }

    fn is_current(&self, filter: &NameFilter) -> bool {
        let directory = self.inodes.get(&filter.directory);
        directory.is_some_and(|directory| directory.change == filter.change)
    }

    /// Whether the filter of a held directory shows that it has no such name.
    pub(super) fn is_filtered_out(&self, directory: InodeId, name: &ValidName) -> bool {
        let filter = self.filters.iter().find(|filter| filter.directory == directory);
        filter.is_some_and(|filter| self.is_current(filter) && !filter.may_have(name))
    }

    /// Makes the change `op` here, by `make`. Filters that were current stay so.
    pub(super) fn keeping_filters<T>(&mut self, op: &NamespaceOp, make: impl FnOnce(&mut Self) -> T) -> T {
        let mut were_current = [false; FILTERS_MAX];
        for (was_current, filter) in were_current.iter_mut().zip(&self.filters) {
            *was_current = self.is_current(filter);
        }
        let made = make(self);
        for (was_current, filter) in were_current.into_iter().zip(&mut self.filters) {
            if was_current && let Some(directory) = self.inodes.get(&filter.directory) {
                filter.change = directory.change;
                filter.add_names_of(op);
            }
        }
        made
    }

    /// The group has made a change that this mount sent, as it does between two epochs.
    pub(super) fn count_in_filter(&mut self, op: &NamespaceOp, change: &NamespaceChange) {
        if !matches!(
            change,
            NamespaceChange::Entry { created: true, .. } | NamespaceChange::Removed { .. }
        ) {
            return;
        }
        for filter in &mut self.filters {
            if op.parents().any(|parent| parent == filter.directory) {
                filter.change += 1;
                filter.add_names_of(op);
            }
        }
    }
}
