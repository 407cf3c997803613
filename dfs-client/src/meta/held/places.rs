//! Where programs have lately found files. A change of attributes names only an inode, but files
//! are held by their names.
//!
//! These are hints. If one is outdated, the mount holds files that it does not need.

use std::num::NonZeroUsize;

use dfs_common::wire::namespace::NamespaceOp;
use dfs_common::{InodeId, Place, ValidName};
use lru::LruCache;

/// Two pages of a listing.
const FILES: NonZeroUsize = NonZeroUsize::new(1_024).unwrap();

/// Enough for that many programs at once.
const DIRECTORIES: NonZeroUsize = NonZeroUsize::new(64).unwrap();

#[derive(Debug)]
pub(super) struct Places {
    files: LruCache<InodeId, (InodeId, ValidName)>,
    /// By directory, the last file whose attributes were changed at the group.
    sent: LruCache<InodeId, InodeId>,
}

impl Default for Places {
    fn default() -> Self {
        Self {
            files: LruCache::new(FILES),
            sent: LruCache::new(DIRECTORIES),
        }
    }
}

impl Places {
    pub(super) fn found(&mut self, (directory, name): Place<'_>, file: InodeId) {
        self.files.put(file, (directory, name.clone()));
    }

    /// The file whose attributes this change sets, and where it was found.
    pub(super) fn edited(&self, op: &NamespaceOp) -> Option<(InodeId, Place<'_>)> {
        let NamespaceOp::SetAttributes {
            inode, commit: None, ..
        } = op
        else {
            return None;
        };
        let (directory, name) = self.files.peek(inode)?;
        Some((*inode, (*directory, name)))
    }

    /// Like [`Places::edited`], if the file follows another one of its directory, as with
    /// `chown -R`.
    pub(super) fn edited_next(&self, op: &NamespaceOp) -> Option<(InodeId, Place<'_>)> {
        let (inode, place) = self.edited(op)?;
        (*self.sent.peek(&place.0)? != inode).then_some((inode, place))
    }

    /// This change is sent to the group. Returns the directory of the file whose attributes it
    /// sets.
    pub(super) fn send(&mut self, op: &NamespaceOp) -> Option<InodeId> {
        let (inode, (directory, _)) = self.edited(op)?;
        self.sent.put(directory, inode);
        Some(directory)
    }
}
