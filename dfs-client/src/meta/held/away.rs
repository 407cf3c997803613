//! Held inodes that are affected by a change that the group makes. They leave the table before the
//! change is sent, and come back with its answer.
//!
//! Invariant: an inode comes back only if no other change concerned it in the meantime. So the
//! answer has its present attributes, and the names of a directory are still complete.

use std::collections::btree_map::Entry;

use dfs_common::InodeId;
use dfs_common::wire::namespace::{Attributes, NamespaceChange, NamespaceOp};

use super::{Departure, HoldTable, Scope, is_usable};

impl HoldTable {
    pub(super) fn send_away(&mut self, op: &NamespaceOp) -> Departure {
        let affected = op.parents().chain(op.subject());
        let mut inodes: Vec<InodeId> = affected
            .filter(|inode| !self.away.remove(inode) && self.inodes.contains_key(inode))
            .collect();
        // For these, the answer does not say everything that the table has to know.
        let is_known = !matches!(
            op,
            NamespaceOp::Rename { .. }
                | NamespaceOp::Link { .. }
                | NamespaceOp::Mknod { .. }
                | NamespaceOp::SetAccess { .. }
        );
        inodes.retain(|_| is_known);
        let mut concerned: Vec<Scope> = op.parents().chain(op.subject()).map(Scope::Inode).collect();
        if matches!(op, NamespaceOp::Rename { .. }) {
            concerned.extend(op.parents().map(Scope::Children));
        }
        for scope in &concerned {
            *self.under_way.entry(scope.clone()).or_default() += 1;
        }
        Departure {
            epoch: self.epoch,
            inodes,
            concerned,
        }
    }

    /// The change is over.
    fn end(&mut self, departed: &Departure) {
        for scope in &departed.concerned {
            // Answers that are on their way may be older.
            self.events.record([scope.clone()]);
            if let Entry::Occupied(mut count) = self.under_way.entry(scope.clone()) {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        }
    }

    /// The change was made. `present` has the attributes of what it affected, as they are now.
    pub(crate) fn back(
        &mut self,
        departed: &Departure,
        op: &NamespaceOp,
        change: &NamespaceChange,
        present: &[Attributes],
    ) {
        self.end(departed);
        self.count_in_filter(op, change);
        if departed.epoch != self.epoch {
            return;
        }
        for inode in &departed.inodes {
            // The table knows no extended attributes, and the group purges files without a name.
            let found = present
                .iter()
                .find(|found| found.inode == *inode && !found.has_xattrs && found.nlink > 0 && is_usable(found));
            if self.away.remove(inode)
                && let Some(attributes) = found
            {
                self.inodes.insert(*inode, Box::new(attributes.clone()));
                if let (
                    NamespaceOp::Create { parent, name, .. }
                    | NamespaceOp::Mkdir { parent, name, .. }
                    | NamespaceOp::Symlink { parent, name, .. },
                    NamespaceChange::Entry { attributes, .. },
                ) = (op, change)
                {
                    self.insert_name((*parent, name), attributes.inode);
                }
                if let NamespaceOp::Unlink { parent, name } | NamespaceOp::Rmdir { parent, name } = op {
                    self.note_absent((*parent, name));
                }
            }
        }
    }

    /// The change was refused, or nobody knows whether it was made.
    pub(crate) fn lost(&mut self, departed: &Departure) {
        self.end(departed);
        if departed.epoch == self.epoch {
            for inode in &departed.inodes {
                self.away.remove(inode);
            }
        }
    }
}
