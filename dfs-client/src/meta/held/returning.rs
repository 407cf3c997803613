//! Removes inodes from the table that another session needs. From then on others may rename and
//! remove them, so no name may lead to them that only their hold had kept valid.

use std::collections::BTreeSet;

use dfs_common::InodeId;

use super::{Departure, HoldTable, Scope};

impl HoldTable {
    /// The result must be passed to [`HoldTable::lost`] when the group has them back. Until then,
    /// no answer brings them into the table again.
    pub(crate) fn give_back(&mut self, inodes: &BTreeSet<InodeId>) -> Departure {
        for &inode in inodes {
            self.keep_filter(inode);
            self.drop_inode(inode);
            self.forget_existing(inode);
            self.names_only.remove(&inode);
            self.parents.remove(&inode);
            self.targets.remove(&inode);
            self.lists.remove(&inode);
            *self.under_way.entry(Scope::Inode(inode)).or_default() += 1;
        }
        let is_held = |inode: &InodeId| self.inodes.contains_key(inode) || self.away.contains(inode);
        self.names.retain(|directory, names| {
            let before = names.len();
            if inodes.contains(directory) {
                names.retain(|_, inode| is_held(inode));
            } else if !is_held(directory) {
                names.retain(|_, inode| !inodes.contains(inode));
            }
            self.names_count -= before - names.len();
            !names.is_empty()
        });
        Departure {
            epoch: self.epoch,
            inodes: Vec::new(),
            concerned: inodes.iter().copied().map(Scope::Inode).collect(),
        }
    }
}
