//! What the kernel of this machine may have cached from a mount's answers, and until when.
//!
//! The kernel drops attributes when it is told to. To expire a name it needs the directory's lock,
//! and the call that has that lock may be waiting for the change that waits for the name. So where
//! names have just changed, answers are *brief*, and the mount waits until the kernel has forgotten
//! them. Elsewhere they are *lasting*, and the mount has them expired.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dfs_common::wire::namespace::NamespaceOp;
use dfs_common::{InodeId, ValidName};

/// A name in a directory.
pub type Name = (InodeId, ValidName);

/// How long answers stay brief after another mount's change, and after one by this mount.
const BUSY_ELSEWHERE_MS: u64 = 5_000;
const BUSY_HERE_MS: u64 = 1_000;

/// With more busy inodes than this, all count as busy.
const BUSY_MAX: usize = 4_096;

/// One answer.
#[derive(Debug)]
struct ShownAnswer {
    inode: InodeId,
    /// The directory of the name that led to the inode, if the answer was about one.
    parent: Option<InodeId>,
    /// That name, if the answer is lasting.
    name: Option<ValidName>,
    at_ms: u64,
    until_ms: u64,
    /// How many renames this mount had made before.
    renames: u64,
    /// The name is wrong only if both have changed since, as when it is removed or replaced.
    has_inode_changed: bool,
    has_parent_changed: bool,
}

/// What the kernel has to drop.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Invalidations {
    /// Inodes whose attributes it may have, until the given time.
    pub attributes: BTreeMap<InodeId, u64>,
    /// When it has forgotten the brief answers that cannot be dropped.
    pub brief_until_ms: u64,
    /// Lasting names, and when it has forgotten them by itself.
    pub names: BTreeSet<Name>,
    pub names_until_ms: u64,
    /// When the last of all these answers was given.
    pub last_ms: u64,
}

impl Invalidations {
    fn add_attributes(&mut self, given: &ShownAnswer) {
        let until_ms = self.attributes.entry(given.inode).or_default();
        *until_ms = given.until_ms.max(*until_ms);
        self.last_ms = self.last_ms.max(given.at_ms);
    }

    fn add_name(&mut self, given: &ShownAnswer) {
        if let Some(name) = given.parent.zip(given.name.clone()) {
            self.names.insert(name);
            self.names_until_ms = self.names_until_ms.max(given.until_ms);
            self.last_ms = self.last_ms.max(given.at_ms);
        } else if given.parent.is_some() {
            self.brief_until_ms = self.brief_until_ms.max(given.until_ms);
        }
    }
}

#[derive(Debug, Default)]
pub struct KernelAnswers {
    /// Each in the order of their times.
    brief: VecDeque<ShownAnswer>,
    lasting: VecDeque<ShownAnswer>,
    renames: u64,
    /// Renames that may have moved a lasting name, with the time at which that name is forgotten.
    moves: VecDeque<(Name, Name, u64)>,
    /// Until when answers about an inode, or about the names in it, must be brief.
    busy: BTreeMap<InodeId, u64>,
    all_busy_until_ms: u64,
}

impl KernelAnswers {
    /// The kernel may keep the attributes of this inode until `until_ms`, and so the name in
    /// `parent` that led to it.
    pub fn note_brief(&mut self, now_ms: u64, until_ms: u64, inode: InodeId, parent: Option<InodeId>) {
        let given = self.given(now_ms, until_ms, inode, parent);
        push(&mut self.brief, given);
    }

    /// The same for a lasting answer.
    pub fn note_lasting(&mut self, now_ms: u64, until_ms: u64, inode: InodeId, name: Option<Name>) {
        let (parent, name) = name.unzip();
        let given = self.given(now_ms, until_ms, inode, parent);
        push(&mut self.lasting, ShownAnswer { name, ..given });
    }

    fn given(&mut self, now_ms: u64, until_ms: u64, inode: InodeId, parent: Option<InodeId>) -> ShownAnswer {
        self.forget(now_ms);
        ShownAnswer {
            inode,
            parent,
            name: None,
            at_ms: now_ms,
            until_ms,
            renames: self.renames,
            has_inode_changed: false,
            has_parent_changed: false,
        }
    }

    fn forget(&mut self, now_ms: u64) {
        for answers in [&mut self.brief, &mut self.lasting] {
            while answers.pop_front_if(|given| given.until_ms <= now_ms).is_some() {}
        }
        while self.moves.pop_front_if(|(.., until_ms)| *until_ms <= now_ms).is_some() {}
    }

    /// Whether answers about this inode and the names in it must be brief.
    #[must_use]
    pub fn is_busy(&self, now_ms: u64, inode: InodeId) -> bool {
        now_ms < self.busy.get(&inode).map_or(0, |&it| it).max(self.all_busy_until_ms)
    }

    fn note_busy(&mut self, now_ms: u64, inode: InodeId, until_ms: u64) {
        if self.busy.len() >= BUSY_MAX {
            self.busy.retain(|_, until_ms| now_ms < *until_ms);
            if self.busy.len() > BUSY_MAX / 2 {
                self.all_busy_until_ms = std::mem::take(&mut self.busy).into_values().max().unwrap_or(0);
            }
        }
        let known_ms = self.busy.entry(inode).or_default();
        *known_ms = until_ms.max(*known_ms);
    }

    /// Another mount is about to change these inodes, and may well do so again.
    pub fn recalled(&mut self, now_ms: u64, inodes: &[InodeId]) {
        for &inode in inodes {
            self.note_busy(now_ms, inode, now_ms + BUSY_ELSEWHERE_MS);
        }
    }

    /// This mount has made a change. After a rename the kernel keeps the name that it has cached,
    /// but in another place.
    pub fn changed_here(&mut self, now_ms: u64, op: &NamespaceOp) {
        self.forget(now_ms);
        for parent in op.parents() {
            self.note_busy(now_ms, parent, now_ms + BUSY_HERE_MS);
        }
        if let NamespaceOp::Rename {
            parent,
            name,
            new_parent,
            new_name,
            ..
        } = op
        {
            self.renames += 1;
            if let Some(last) = self.lasting.back() {
                let (from, to) = ((*parent, name.clone()), (*new_parent, new_name.clone()));
                self.moves.push_back((from, to, last.until_ms));
            }
        }
    }

    /// This mount no longer holds these inodes. It had no lease on their directories, so it may not
    /// be told when those change.
    pub fn released(&mut self, inodes: &BTreeSet<InodeId>) {
        for given in self.brief.iter_mut().chain(&mut self.lasting) {
            given.has_parent_changed |= given.parent.is_some() && inodes.contains(&given.inode);
        }
    }

    /// Notes that these inodes have changed, and returns what the kernel has to drop.
    pub fn changed(&mut self, now_ms: u64, inodes: &[InodeId]) -> Invalidations {
        let mut outdated = Invalidations::default();
        if inodes.is_empty() {
            return outdated;
        }
        self.forget(now_ms);
        let inodes: BTreeSet<_> = inodes.iter().copied().collect();
        for given in self.brief.iter_mut().chain(&mut self.lasting) {
            let is_inode = inodes.contains(&given.inode);
            let is_parent = given.parent.is_some_and(|parent| inodes.contains(&parent));
            if is_inode {
                outdated.add_attributes(given);
            }
            given.has_inode_changed |= is_inode;
            given.has_parent_changed |= is_parent || given.renames < self.renames;
            if (is_inode || is_parent) && given.has_inode_changed && given.has_parent_changed {
                outdated.add_name(given);
            }
        }
        outdated
    }

    /// Everything that the kernel may have.
    pub fn all(&mut self, now_ms: u64) -> Invalidations {
        self.forget(now_ms);
        let mut outdated = Invalidations {
            brief_until_ms: self.brief.back().map_or(0, |given| given.until_ms),
            ..Invalidations::default()
        };
        for given in &self.lasting {
            outdated.add_attributes(given);
            outdated.add_name(given);
        }
        outdated
    }

    /// The lasting names that led to these inodes.
    #[must_use]
    pub fn names_of(&self, inodes: &BTreeMap<InodeId, u64>) -> Vec<Name> {
        let given = self.lasting.iter().filter(|given| inodes.contains_key(&given.inode));
        given.filter_map(|given| given.parent.zip(given.name.clone())).collect()
    }

    /// These names, and every place to which this mount's renames may have moved them.
    #[must_use]
    pub fn with_moves(&self, mut names: BTreeSet<Name>) -> BTreeSet<Name> {
        for (from, to, _) in &self.moves {
            // An exchange moves both.
            if names.contains(from) {
                names.insert(to.clone());
            } else if names.contains(to) {
                names.insert(from.clone());
            }
        }
        names
    }
}

/// An answer to a late request is kept no less long than those before it.
fn push(answers: &mut VecDeque<ShownAnswer>, mut given: ShownAnswer) {
    given.until_ms = answers.back().map_or(0, |last| last.until_ms).max(given.until_ms);
    answers.push_back(given);
}

#[cfg(test)]
mod tests {
    use dfs_common::wire::namespace::RenameMode;

    use super::*;

    const TOP: InodeId = InodeId(1);
    const DIRECTORY: InodeId = InodeId(2);
    const FILE: InodeId = InodeId(3);

    fn name(parent: InodeId, text: &str) -> Name {
        (parent, ValidName::new(text).unwrap())
    }

    fn rename((parent, name): Name, (new_parent, new_name): Name) -> NamespaceOp {
        NamespaceOp::Rename {
            parent,
            name,
            new_parent,
            new_name,
            mode: RenameMode::Replace,
        }
    }

    /// The attributes to drop, and until when the mount has to wait.
    fn changed(shown: &mut KernelAnswers, now_ms: u64, inodes: &[InodeId]) -> (Vec<(InodeId, u64)>, u64) {
        let outdated = shown.changed(now_ms, inodes);
        (outdated.attributes.into_iter().collect(), outdated.brief_until_ms)
    }

    #[test]
    fn a_name_is_wrong_once_its_file_and_its_directory_have_changed() {
        let mut shown = KernelAnswers::default();
        shown.note_brief(0, 20, DIRECTORY, Some(TOP));
        shown.note_brief(1, 21, FILE, Some(DIRECTORY));
        shown.note_brief(5, 25, FILE, None);
        // Another file was made.
        assert_eq!(changed(&mut shown, 6, &[DIRECTORY]), (vec![(DIRECTORY, 20)], 0));
        // This one was removed.
        assert_eq!(changed(&mut shown, 7, &[FILE]), (vec![(FILE, 25)], 21));
        // The directory was renamed.
        assert_eq!(changed(&mut shown, 8, &[TOP, DIRECTORY]), (vec![(DIRECTORY, 20)], 21));
        assert_eq!(shown.all(8).brief_until_ms, 25);
        assert_eq!(shown.changed(22, &[TOP, DIRECTORY]), Invalidations::default());
    }

    #[test]
    fn a_name_that_this_mount_has_moved_is_wrong_once_its_file_has_changed() {
        let mut shown = KernelAnswers::default();
        shown.note_brief(0, 20, FILE, Some(DIRECTORY));
        shown.changed_here(0, &rename(name(DIRECTORY, "a"), name(TOP, "b")));
        assert_eq!(changed(&mut shown, 1, &[TOP, FILE]), (vec![(FILE, 20)], 20));
    }

    #[test]
    fn an_answer_to_a_late_request_is_kept_no_less_long() {
        let mut shown = KernelAnswers::default();
        shown.note_brief(10, 30, DIRECTORY, None);
        shown.note_brief(5, 25, FILE, None);
        assert_eq!(changed(&mut shown, 26, &[FILE]), (vec![(FILE, 30)], 0));
    }

    #[test]
    fn a_lasting_name_is_expired_wherever_it_was_moved() {
        let mut shown = KernelAnswers::default();
        shown.note_lasting(0, 600, FILE, Some(name(DIRECTORY, "a")));
        shown.note_brief(1, 21, DIRECTORY, Some(TOP));
        shown.changed_here(2, &rename(name(DIRECTORY, "a"), name(DIRECTORY, "b")));
        shown.changed_here(3, &rename(name(DIRECTORY, "x"), name(DIRECTORY, "y")));
        shown.changed_here(4, &rename(name(TOP, "c"), name(DIRECTORY, "b")));
        let outdated = shown.changed(5, &[FILE, DIRECTORY]);
        assert_eq!((outdated.brief_until_ms, outdated.names_until_ms), (21, 600));
        let places = [name(TOP, "c"), name(DIRECTORY, "a"), name(DIRECTORY, "b")];
        assert_eq!(shown.with_moves(outdated.names), places.into());
        assert_eq!(shown.all(599).names, [name(DIRECTORY, "a")].into());
        assert_eq!(shown.all(600), Invalidations::default());
        assert!(shown.moves.is_empty());
    }

    #[test]
    fn answers_are_brief_for_a_while_where_something_has_changed() {
        let mut shown = KernelAnswers::default();
        shown.recalled(0, &[FILE]);
        shown.changed_here(0, &rename(name(DIRECTORY, "a"), name(DIRECTORY, "b")));
        let busy = |shown: &KernelAnswers, now_ms| [TOP, DIRECTORY, FILE].map(|inode| shown.is_busy(now_ms, inode));
        assert_eq!(busy(&shown, 1), [false, true, true]);
        assert_eq!(busy(&shown, BUSY_HERE_MS), [false, false, true]);
        assert_eq!(busy(&shown, BUSY_ELSEWHERE_MS), [false; 3]);
        let many: Vec<_> = (10..10 + 3 * BUSY_MAX as u64).map(InodeId).collect();
        shown.recalled(10_000, &many);
        assert!(shown.busy.len() <= BUSY_MAX && many.iter().all(|&inode| shown.is_busy(10_001, inode)));
    }
}
