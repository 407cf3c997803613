//! Takes in all names of a large held directory. Programs may then change its files in any order.
//!
//! Invariant: a listing is taken in only if the directory's change counter has not moved since
//! before the listing was asked for. Such a question waits for all changes that are queued.

use std::ops::Bound;

use dfs_common::units::DIRECTORY_ENTRY_BYTES;
use dfs_common::{HoldEpoch, InodeId, ValidName};

use super::HoldTable;

/// A larger directory would take too much of the table.
const ENTRIES_MAX: u64 = 1 << 14;

/// A held directory at the moment before its names are asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unlisted {
    directory: InodeId,
    epoch: HoldEpoch,
    change: u64,
}

impl HoldTable {
    fn count_entries(&self, directory: InodeId) -> Option<u64> {
        Some(self.inodes.get(&directory)?.length_bytes / DIRECTORY_ENTRY_BYTES)
    }

    /// `Some` if the table lacks names of this directory, and has room for them.
    pub(crate) fn begin_listing(&self, directory: InodeId) -> Option<Unlisted> {
        let is_wanted = !self.is_complete(directory) && self.count_entries(directory)? <= ENTRIES_MAX;
        self.unlisted(directory).filter(|_| is_wanted)
    }

    fn unlisted(&self, directory: InodeId) -> Option<Unlisted> {
        Some(Unlisted {
            directory,
            epoch: self.epoch?,
            change: self.inodes.get(&directory)?.change,
        })
    }

    /// Takes in all names of a directory.
    pub(crate) fn listed(&mut self, before: Unlisted, names: &[(ValidName, InodeId)]) {
        let directory = before.directory;
        if self.unlisted(directory) != Some(before) || self.count_entries(directory) != Some(names.len() as u64) {
            return;
        }
        let Some(existing) = self.existing.get_mut(&directory) else {
            return;
        };
        self.names_count -= existing.count_absent();
        existing.absent = None;
        for (name, inode) in names {
            self.insert_name((directory, name), *inode);
        }
    }

    /// Names of files that are not held, if the table has all names. They begin after this one in
    /// the order in which shells sort them.
    pub(crate) fn not_held(&self, directory: InodeId, after: &ValidName, most: usize) -> Option<Vec<ValidName>> {
        let is_listed = self.inodes.contains_key(&directory) && self.is_complete(directory);
        let names = self.names.get(&directory).filter(|_| is_listed)?;
        let later = names.range::<ValidName, _>((Bound::Excluded(after), Bound::Unbounded));
        let others = later.chain(names.range::<ValidName, _>(..after));
        let others = others.filter(|(_, inode)| !self.inodes.contains_key(inode));
        Some(others.take(most).map(|(name, _)| name.clone()).collect())
    }
}
