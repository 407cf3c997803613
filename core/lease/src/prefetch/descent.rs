//! Follows a program that lists a whole tree, depth first, as `du`, `find` and `rsync` do.
//!
//! Only subdirectories of what the program has listed are guessed, and only those that follow the
//! one that it asks for. So a walk with a limit on its depth causes no listing below that.

use dfs_common::InodeId;

/// Beyond this, the directories that would be listed last are forgotten.
const PENDING_MAX: usize = 4_096;

/// A person who looks around lists a few directories in a row, too.
const STEPS_MIN: usize = 4;

const GUESSES_MAX: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Descent {
    /// Directories that were seen and not listed. The next one is last.
    pending: Vec<InodeId>,
    /// The directory that was listed last, and where its subdirectories begin in `pending`.
    current: Option<(InodeId, usize)>,
    /// Pending directories that were listed in a row.
    steps: usize,
}

impl Descent {
    fn place(&self, directory: InodeId) -> Option<usize> {
        self.pending.iter().rposition(|&it| it == directory)
    }

    /// The program begins to list this directory. It has skipped those that come before.
    pub(super) fn enter(&mut self, directory: InodeId) {
        match (self.current, self.place(directory)) {
            (Some((current, children)), _) if current == directory => self.pending.truncate(children),
            (_, Some(place)) => {
                self.pending.truncate(place);
                self.steps = self.steps.saturating_add(1);
            }
            (_, None) => self.steps = 0,
        }
        self.current = Some((directory, self.pending.len()));
    }

    /// A page of a listing has shown these subdirectories.
    pub(super) fn found(&mut self, directory: InodeId, subdirectories: &[InodeId]) {
        let Some((_, children)) = self.current.as_mut().filter(|it| it.0 == directory) else {
            return;
        };
        self.pending
            .splice(*children..*children, subdirectories.iter().rev().copied());
        let excess = self.pending.len().saturating_sub(PENDING_MAX);
        self.pending.drain(..excess);
        *children = children.saturating_sub(excess);
    }

    /// The directories that follow this one. They are at most half as many as the program has
    /// listed, so a walk that ends wastes little.
    pub(super) fn after(&self, directory: InodeId) -> impl Iterator<Item = InodeId> {
        let place = self.place(directory).filter(|_| self.steps >= STEPS_MIN);
        let following = self.pending[..place.unwrap_or(0)].iter().rev();
        following.take((self.steps / 2).min(GUESSES_MAX)).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inodes(numbers: impl IntoIterator<Item = u64>) -> Vec<InodeId> {
        numbers.into_iter().map(InodeId).collect()
    }

    /// Directory 1 has 10 to 29 in two pages, and 10 to 15 are listed. Each has one subdirectory.
    fn begun() -> Descent {
        let mut descent = Descent::default();
        descent.enter(InodeId(1));
        descent.found(InodeId(1), &inodes(10..20));
        descent.found(InodeId(1), &inodes(20..30));
        for number in 10..16 {
            assert_eq!(descent.after(InodeId(number)).count() > 0, number >= 14);
            descent.enter(InodeId(number));
            descent.found(InodeId(number), &inodes([number * 10]));
        }
        descent
    }

    #[test]
    fn what_follows_is_guessed_and_what_was_skipped_is_not() {
        let after = |number| begun().after(InodeId(number)).collect::<Vec<_>>();
        assert_eq!(after(150), inodes(16..19));
        assert_eq!(after(18), inodes(19..22));
        assert_eq!((after(140), after(29), after(999)), (vec![], vec![], vec![]));
    }

    #[test]
    fn a_second_listing_changes_nothing_but_another_tree_ends_the_guesses() {
        let mut descent = begun();
        descent.enter(InodeId(15));
        descent.found(InodeId(15), &inodes([150]));
        assert_eq!((&descent.pending, descent.steps), (&begun().pending, begun().steps));
        descent.enter(InodeId(999));
        assert_eq!(descent.after(InodeId(16)).count(), 0);
    }

    #[test]
    fn a_wide_tree_takes_bounded_room() {
        let mut descent = begun();
        for page in 1..5 {
            descent.found(InodeId(15), &inodes(page * 3_000..(page + 1) * 3_000));
        }
        assert_eq!(descent.pending.len(), PENDING_MAX);
        assert_eq!(descent.after(InodeId(150)).collect::<Vec<_>>(), inodes(3_000..3_003));
    }
}
