//! Brings the names of one file together, whichever tasks meet them, and keeps those of two files
//! apart.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::ends::Anchor;
use super::inode::{FileId, Inode};

/// Its lock is held while a name is copied, so that the first exists before the others.
pub(super) type SharedAnchor = Arc<tokio::sync::Mutex<Option<Anchor>>>;

#[derive(Debug, Default)]
pub(super) struct Links {
    /// Files of the source with the number of names that are still to come.
    wanted: Mutex<HashMap<FileId, (u32, SharedAnchor)>>,
    /// Inodes of the target with several names, and the file of the source that each stands for.
    claims: Mutex<HashMap<FileId, FileId>>,
}

impl Links {
    /// Counts one name of a file that has several. The file is forgotten at its last.
    pub(super) fn meet(&self, wanted: &Inode) -> SharedAnchor {
        let mut all = self.wanted.lock();
        let (left, anchor) = all.entry(wanted.id).or_insert_with(|| (wanted.names, Arc::default()));
        *left -= 1;
        let anchor = Arc::clone(anchor);
        if *left == 0 {
            all.remove(&wanted.id);
        }
        anchor
    }

    /// Returns `false` if another file has the present inode already.
    pub(super) fn claim(&self, present: &Inode, wanted: &Inode) -> bool {
        !present.has_other_names() || *self.claims.lock().entry(present.id).or_insert(wanted.id) == wanted.id
    }

    pub(super) fn has_unmet_names(&self) -> bool {
        !self.wanted.lock().is_empty()
    }
}
