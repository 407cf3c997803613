//! Questions to the leader may overtake the queue, unless a queued change would change the answer.

use dfs_common::InodeId;
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead};

use super::last_changes::REMEMBERED;
use super::{Ahead, MAX_QUEUED};

/// After this many changes since a question was sent, its answer counts as outdated in any case.
/// Each change concerns up to five inodes.
const TOO_MANY: u64 = REMEMBERED.get() as u64 / 5 - MAX_QUEUED as u64;

/// The changes that the group may not know when it answers a question: those with a number above
/// `reported`, up to `queued`.
#[derive(Clone, Copy, Debug)]
pub(in crate::meta) struct Overtaken {
    reported: u64,
    queued: u64,
}

impl Ahead {
    /// To be called before questions are sent.
    pub(in crate::meta) fn overtaken(&self) -> Overtaken {
        let queued = self.inner.lock().queued;
        Overtaken {
            reported: *self.reported.borrow(),
            queued,
        }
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
        let Overtaken { reported, queued } = overtaken;
        if reported >= queued {
            return false;
        }
        let inner = self.inner.lock();
        let is_among = |inode| {
            let last = inner.last_changes.0.peek(&inode);
            last.is_some_and(|&number| number > reported)
        };
        inner.queued - queued > TOO_MANY || inodes.into_iter().any(is_among)
    }
}
