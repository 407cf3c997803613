//! What the kernel of this machine may have cached from a mount's answers, and until when.
//!
//! The kernel keeps every answer for a short time. It drops attributes earlier if it is told
//! to, but not names. So a mount that must drop a name waits until that time is over.

use std::collections::{BTreeSet, VecDeque};

use dfs_common::InodeId;

/// One answer.
#[derive(Debug)]
struct Given {
    inode: InodeId,
    /// The directory of the name that led to the inode, if the answer was about one.
    parent: Option<InodeId>,
    until_ms: u64,
    /// Whether the inode and the directory have changed since. The name is wrong only if both have:
    /// removing or replacing a name changes both.
    changed: (bool, bool),
}

/// What the kernel has to drop.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outdated {
    /// Inodes whose attributes it may have, until the given time.
    pub attributes: Vec<(InodeId, u64)>,
    /// When it will have dropped the outdated names.
    pub names_until_ms: u64,
}

#[derive(Debug, Default)]
pub struct Shown {
    /// In the order of their times.
    given: VecDeque<Given>,
    /// Number of the first of them.
    first: u64,
    /// Answers with lower numbers were given before this mount renamed something.
    renamed: u64,
    latest_ms: u64,
}

impl Shown {
    /// Notes that the kernel may keep the attributes of this inode until `until_ms`, and so the
    /// name in `parent` that led to it.
    pub fn note(&mut self, now_ms: u64, until_ms: u64, inode: InodeId, parent: Option<InodeId>) {
        self.forget(now_ms);
        self.latest_ms = until_ms.max(self.latest_ms);
        self.given.push_back(Given {
            inode,
            parent,
            until_ms: self.latest_ms,
            changed: (false, false),
        });
    }

    fn forget(&mut self, now_ms: u64) {
        while self.given.pop_front_if(|given| given.until_ms <= now_ms).is_some() {
            self.first += 1;
        }
    }

    /// Notes that this mount has renamed something. The kernel keeps the names that it has cached,
    /// but moves them to other directories.
    pub fn renamed(&mut self) {
        self.renamed = self.first + self.given.len() as u64;
    }

    /// Notes that this mount no longer holds these inodes. It had no lease on their directories, so
    /// it may not be told when those change.
    pub fn released(&mut self, inodes: &BTreeSet<InodeId>) {
        for given in &mut self.given {
            given.changed.1 |= given.parent.is_some() && inodes.contains(&given.inode);
        }
    }

    /// Notes that these inodes have changed, and returns what the kernel has to drop.
    pub fn changed(&mut self, now_ms: u64, inodes: &[InodeId]) -> Outdated {
        self.forget(now_ms);
        let mut outdated = Outdated::default();
        for (number, given) in (self.first..).zip(&mut self.given) {
            let inode = inodes.contains(&given.inode);
            let parent = given.parent.is_some_and(|parent| inodes.contains(&parent));
            let was_moved = number < self.renamed;
            if inode {
                outdated.attributes.push((given.inode, given.until_ms));
            }
            given.changed = (given.changed.0 | inode, given.changed.1 | parent | was_moved);
            if (inode || parent) && given.changed == (true, true) {
                outdated.names_until_ms = given.until_ms;
            }
        }
        // Only the last answer about an inode counts.
        outdated.attributes.sort_unstable();
        outdated.attributes.reverse();
        outdated.attributes.dedup_by_key(|(inode, _)| *inode);
        outdated
    }

    /// When the kernel has forgotten everything.
    #[must_use]
    pub const fn all_forgotten_ms(&self) -> u64 {
        self.latest_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOP: InodeId = InodeId(1);
    const DIRECTORY: InodeId = InodeId(2);
    const FILE: InodeId = InodeId(3);

    fn outdated(attributes: &[(InodeId, u64)], names_until_ms: u64) -> Outdated {
        Outdated {
            attributes: attributes.to_vec(),
            names_until_ms,
        }
    }

    #[test]
    fn a_name_is_wrong_once_its_file_and_its_directory_have_changed() {
        let mut shown = Shown::default();
        shown.note(0, 20, DIRECTORY, Some(TOP));
        shown.note(1, 21, FILE, Some(DIRECTORY));
        shown.note(5, 25, FILE, None);
        // Another file was made.
        assert_eq!(shown.changed(6, &[DIRECTORY]), outdated(&[(DIRECTORY, 20)], 0));
        // This one was removed.
        assert_eq!(shown.changed(7, &[FILE]), outdated(&[(FILE, 25)], 21));
        // The directory was renamed.
        assert_eq!(shown.changed(8, &[TOP, DIRECTORY]), outdated(&[(DIRECTORY, 20)], 21));
        assert_eq!(shown.all_forgotten_ms(), 25);
        assert_eq!(shown.changed(22, &[TOP, DIRECTORY]), Outdated::default());
    }

    #[test]
    fn a_name_that_this_mount_has_moved_is_wrong_once_its_file_has_changed() {
        let mut shown = Shown::default();
        shown.note(0, 20, FILE, Some(DIRECTORY));
        shown.renamed();
        assert_eq!(shown.changed(1, &[TOP, FILE]), outdated(&[(FILE, 20)], 20));
    }

    #[test]
    fn an_answer_to_a_late_request_is_kept_no_less_long() {
        let mut shown = Shown::default();
        shown.note(10, 30, DIRECTORY, None);
        shown.note(5, 25, FILE, None);
        assert_eq!(shown.changed(26, &[FILE]), outdated(&[(FILE, 30)], 0));
    }
}
