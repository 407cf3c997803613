//! Which inodes an answer about the namespace describes.

use dfs_common::InodeId;
use dfs_common::wire::namespace::{DirectoryEntry, FileKind, NamespaceAnswer, NamespaceRead};

/// Inodes on which a session needs a lease to cache this answer. A name that does not exist needs a
/// lease on its directory.
pub fn subjects<'a, E>(
    read: &'a NamespaceRead,
    answer: &'a Result<NamespaceAnswer, E>,
) -> impl Iterator<Item = InodeId> + 'a {
    let asked = match read {
        NamespaceRead::Lookup { parent: inode, .. }
        | NamespaceRead::ReadLink { inode }
        | NamespaceRead::ReadDirectory { inode, .. }
        | NamespaceRead::ReadNames { inode, .. }
        | NamespaceRead::ReadEntries { inode, .. }
        | NamespaceRead::Parent { inode } => Some(*inode),
        NamespaceRead::GetAttributes { .. }
        | NamespaceRead::GetXattr { .. }
        | NamespaceRead::ListXattr { .. }
        | NamespaceRead::TestLock { .. }
        | NamespaceRead::Locks { .. }
        | NamespaceRead::Access { .. }
        | NamespaceRead::StatFs { .. } => None,
    };
    let (one, listed): (_, &[DirectoryEntry]) = match answer {
        Ok(NamespaceAnswer::Attributes(attributes)) => (Some(attributes.inode), &[]),
        Ok(NamespaceAnswer::Directory { entries, .. }) => (None, entries),
        _ => (None, &[]),
    };
    let listed = listed.iter().filter(|entry| is_certain(entry));
    asked
        .into_iter()
        .chain(one)
        .chain(listed.map(|entry| entry.attributes.inode))
}

/// How many of a mount's questions a program waits for. A listing that follows a lookup in the same
/// directory is a guess, and no reason to take a file from its holder.
#[must_use]
pub fn count_needed(reads: &[NamespaceRead]) -> usize {
    match reads {
        [
            NamespaceRead::Lookup { parent, .. },
            NamespaceRead::ReadDirectory { inode, .. },
        ] if parent == inode => 1,
        _ => reads.len(),
    }
}

/// Regular files whose attributes these answers state as true.
pub fn files<E>(answers: &[Result<NamespaceAnswer, E>]) -> Vec<InodeId> {
    let file = |answer: &Result<NamespaceAnswer, E>| match answer {
        Ok(NamespaceAnswer::Attributes(attributes)) if attributes.kind == FileKind::Regular => Some(attributes.inode),
        _ => None,
    };
    answers.iter().filter_map(file).collect()
}

/// Whether a listing has the true attributes of this entry. It shows a file that another mount
/// writes to, or whose writer vanished, as it was last known, with change 0. Only a question about
/// the file itself determines its length.
pub const fn is_certain(entry: &DirectoryEntry) -> bool {
    entry.attributes.change > 0
}
