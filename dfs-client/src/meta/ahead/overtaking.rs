//! Questions to the leader may overtake the queue, unless a queued change would change the answer.

use dfs_common::InodeId;
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead};
use dfs_lease::Stamp;

use super::Ahead;

/// The changes that the group may not know when it answers a question: those after this moment, if
/// any were queued when the question was sent.
#[derive(Clone, Copy, Debug)]
pub(in crate::meta) struct Overtaken(Option<Stamp>);

impl Ahead {
    /// To be called before questions are sent.
    pub(in crate::meta) fn overtaken(&self) -> Overtaken {
        let queued = self.inner.lock().queued;
        Overtaken(Some(*self.reported.borrow()).filter(|&reported| reported < queued))
    }

    /// Whether one of these changes may affect the answers to these questions.
    pub(in crate::meta) fn may_change_question(&self, overtaken: Overtaken, reads: &[NamespaceRead]) -> bool {
        let asked = |read: &NamespaceRead| match read {
            NamespaceRead::Lookup { parent: inode, .. }
            | NamespaceRead::GetAttributes { inode }
            | NamespaceRead::ReadLink { inode }
            | NamespaceRead::ReadDirectory { inode, .. }
            | NamespaceRead::ReadNames { inode, .. }
            | NamespaceRead::ReadEntries { inode, .. }
            | NamespaceRead::Parent { inode }
            | NamespaceRead::GetXattr { inode, .. }
            | NamespaceRead::ListXattr { inode }
            | NamespaceRead::TestLock { inode, .. }
            | NamespaceRead::Access { inode, .. }
            | NamespaceRead::Locks { inode } => Some(*inode),
            NamespaceRead::StatFs { .. } => None,
        };
        reads
            .iter()
            .any(|read| asked(read).is_none_or(|inode| self.may_have_changed(overtaken, [inode])))
    }

    /// Whether one of these changes is about what the answers show.
    pub(in crate::meta) fn may_change_answer<E>(
        &self,
        overtaken: Overtaken,
        answers: &[Result<NamespaceAnswer, E>],
    ) -> bool {
        answers.iter().any(|answer| match answer {
            Ok(NamespaceAnswer::Attributes(attributes)) => self.may_have_changed(overtaken, [attributes.inode]),
            Ok(NamespaceAnswer::Directory { entries, .. }) => {
                self.may_have_changed(overtaken, entries.iter().map(|entry| entry.attributes.inode))
            }
            _ => false,
        })
    }

    /// Whether one of these changes is about one of these inodes.
    pub(in crate::meta) fn may_have_changed(
        &self,
        overtaken: Overtaken,
        inodes: impl IntoIterator<Item = InodeId>,
    ) -> bool {
        overtaken.0.is_some_and(|reported| {
            let changed = &self.inner.lock().changed;
            inodes.into_iter().any(|inode| changed.has_since(reported, &inode))
        })
    }
}
