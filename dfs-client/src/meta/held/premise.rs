//! On what a local change depends, in case the hold is taken before the change is reported.

use dfs_common::wire::meta::{InodeVersion, Premise};
use dfs_common::wire::namespace::NamespaceOp;

use super::HoldTable;

impl HoldTable {
    /// To be called before the change is made.
    pub(crate) fn premise(&self, op: &NamespaceOp) -> Premise {
        match op {
            // Written data stays valid if another mount has renamed the file or changed its mode.
            NamespaceOp::CommitWrite { .. } | NamespaceOp::SetLength { .. } => Premise::SoleWriter,
            NamespaceOp::SetAttributes {
                set, commit: Some(_), ..
            } if (set.mode, set.uid, set.gid) == (None, None, None) => Premise::SoleWriter,
            _ => {
                let named = op.names().filter_map(|(parent, name)| self.child(parent, name));
                let inodes = named.chain(op.subject()).filter_map(|inode| self.attributes(inode));
                Premise::Unchanged(inodes.map(InodeVersion::from).collect())
            }
        }
    }
}
