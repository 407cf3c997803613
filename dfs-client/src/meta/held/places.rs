//! Where programs have lately found files. A change of attributes names only an inode, but files
//! are held by their names.
//!
//! These are hints. If one is outdated, the mount holds files that it does not need.

use std::num::NonZeroUsize;

use dfs_common::wire::namespace::{Attributes, FileKind, NamespaceOp};
use dfs_common::{InodeId, Place, ValidName};
use lru::LruCache;

use super::Held;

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

impl Held {
    /// A program has found this inode under this name.
    pub(crate) fn found(&mut self, (directory, name): Place<'_>, attributes: &Attributes) {
        if attributes.kind != FileKind::Directory && !self.holds_data(attributes.inode) {
            self.places.files.put(attributes.inode, (directory, name.clone()));
        }
    }

    /// The file whose attributes this change sets, and where it was found.
    fn edited(&self, op: &NamespaceOp) -> Option<(InodeId, Place<'_>)> {
        let NamespaceOp::SetAttributes {
            inode, commit: None, ..
        } = op
        else {
            return None;
        };
        let (directory, name) = self.places.files.peek(inode)?;
        Some((*inode, (*directory, name)))
    }

    /// The name by which to ask for the file whose attributes this change sets. `None` unless it
    /// follows another file of its directory, as with `chown -R`.
    pub(super) fn place_to_hold(&self, op: &NamespaceOp) -> Option<Place<'_>> {
        let (inode, place) = self.edited(op)?;
        let follows_another = self.places.sent.peek(&place.0).is_some_and(|last| *last != inode);
        (follows_another && !self.inodes.contains_key(&inode)).then_some(place)
    }

    /// This change is sent to the group.
    pub(super) fn note_edit_sent(&mut self, op: &NamespaceOp) {
        if let Some((inode, (directory, _))) = self.edited(op) {
            self.places.sent.put(directory, inode);
            self.note_sent(directory);
        }
    }

    /// This change is made here.
    pub(super) fn note_edit_made(&mut self, op: &NamespaceOp) {
        if let Some((_, (directory, _))) = self.edited(op) {
            self.note_used(directory);
        }
    }
}
