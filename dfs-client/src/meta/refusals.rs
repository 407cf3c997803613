//! Changes that this mount acknowledged and the metadata group then refused, and which handles have
//! reported them. Pure.
//!
//! Each refusal is an error of the inode and of the directories that it was about. Each of their
//! open handles reports it once, like late errors of written data. One counter numbers the refusals
//! of the whole mount. So a handle only stores the count at its last check, and directories that
//! nobody opens store nothing.
//!
//! Invariant: a handle that was open when a change of its inode was refused reports that exactly
//! once. A refusal that no handle has reported is also reported by the next one that is opened.
//! With more than [`MAX_INODES`], refusals apply to all inodes: they may be reported too often, but
//! none is missed.

#![deny(clippy::disallowed_types)]

use std::collections::BTreeMap;

use dfs_common::{Error, InodeId};

/// Inodes with refusals of their own. When there are more, all of these refusals become one that
/// applies to the whole mount.
const MAX_INODES: usize = 1_024;

/// How long removals fail after the first that has met a refusal.
const STOPPED_MS: u64 = 3_000;

/// The number up to which a handle has reported refusals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ReportedUpTo(u64);

#[derive(Debug)]
struct RefusalRecord {
    number: u64,
    /// The newest number that some handle has reported.
    reported: u64,
    /// The newest number that a removal or rename has reported by failing.
    stopped: u64,
    error: Error,
}

impl RefusalRecord {
    /// The starting point of a new handle, if this is the only refusal that concerns it.
    fn start(&self, now: u64) -> u64 {
        if self.reported < self.number {
            self.reported
        } else {
            now
        }
    }
}

/// The refusals of a mount; see the module.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    count: u64,
    inodes: BTreeMap<InodeId, RefusalRecord>,
    /// The newest of those that are no longer stored by inode.
    whole_mount: Option<RefusalRecord>,
    /// The newest number that a sync of the whole mount has reported.
    synced: u64,
    /// The newest number that a removal anywhere has met, and until when removals fail.
    stopped: (u64, u64),
}

impl Refusals {
    pub(crate) fn record(&mut self, about: impl IntoIterator<Item = InodeId>, error: &Error) {
        self.count += 1;
        let number = self.count;
        for inode in about {
            if self.inodes.len() >= MAX_INODES && !self.inodes.contains_key(&inode) {
                self.merge();
            }
            let before = self.inodes.get(&inode);
            let refused = RefusalRecord {
                number,
                reported: before.map_or(0, |before| before.reported),
                stopped: before.map_or(0, |before| before.stopped),
                error: error.clone(),
            };
            self.inodes.insert(inode, refused);
        }
    }

    /// Turns the refusals of all inodes into one of the whole mount.
    fn merge(&mut self) {
        let (reported, stopped) = self
            .whole_mount
            .as_ref()
            .map_or((0, 0), |all| (all.reported, all.stopped));
        let newest = std::mem::take(&mut self.inodes)
            .into_values()
            .max_by_key(|refused| refused.number);
        if let Some(newest) = newest {
            self.whole_mount = Some(RefusalRecord {
                reported,
                stopped,
                ..newest
            });
        }
    }

    /// The starting point of a handle that is opened now.
    pub(crate) fn open(&self, inode: InodeId) -> ReportedUpTo {
        let of = |refused: Option<&RefusalRecord>| refused.map_or(self.count, |refused| refused.start(self.count));
        ReportedUpTo(of(self.inodes.get(&inode)).min(of(self.whole_mount.as_ref())))
    }

    /// Whether [`Self::check`] would fail.
    pub(crate) fn has_news(&self, inode: InodeId, handle: ReportedUpTo) -> bool {
        let mut concerned = self.inodes.get(&inode).into_iter().chain(&self.whole_mount);
        concerned.any(|refused| refused.number > handle.0)
    }

    /// Returns the newest refusal that this handle has not reported yet.
    pub(crate) fn check(&mut self, inode: InodeId, handle: &mut ReportedUpTo) -> Result<(), Error> {
        let seen = std::mem::replace(handle, ReportedUpTo(self.count)).0;
        let mut newest: Option<(u64, Error)> = None;
        for refused in [self.inodes.get_mut(&inode), self.whole_mount.as_mut()] {
            if let Some(refused) = refused
                && refused.number > seen
            {
                refused.reported = refused.number;
                if newest.as_ref().is_none_or(|(number, _)| *number < refused.number) {
                    newest = Some((refused.number, refused.error.clone()));
                }
            }
        }
        newest.map_or(Ok(()), |(_, error)| Err(error))
    }

    /// To be called before names are removed or replaced in this directory. Fails once after each
    /// refusal there: the caller does not know yet what the names lead to. After `mv a a.bak` was
    /// refused, `mv new a` would destroy the only copy of what was to be kept.
    pub(crate) fn stop(&mut self, directory: InodeId) -> Result<(), Error> {
        let mut stopped = Ok(());
        for refused in [self.inodes.get_mut(&directory), self.whole_mount.as_mut()]
            .into_iter()
            .flatten()
        {
            if refused.stopped < refused.number {
                refused.stopped = refused.number;
                stopped = Err(refused.error.clone());
            }
        }
        stopped
    }

    /// The same in any directory, after a refusal of which no program was told: `mv` removes the
    /// originals of copies that it believes to be whole, and goes on after an error.
    pub(crate) fn stop_anywhere(&mut self, now_ms: u64) -> Result<(), Error> {
        if std::mem::replace(&mut self.stopped.0, self.count) < self.count {
            self.stopped.1 = now_ms + STOPPED_MS;
        }
        if now_ms >= self.stopped.1 {
            return Ok(());
        }
        self.newest_unreported(self.synced).map_or(Ok(()), Err)
    }

    /// Whether [`Self::unreported_since_sync`] would find one.
    pub(crate) fn has_unreported(&self) -> bool {
        self.newest_unreported(self.synced).is_some()
    }

    /// The newest refusal that no handle has reported, for the end of the mount.
    pub(crate) fn unreported(&self) -> Option<Error> {
        self.newest_unreported(0)
    }

    /// The same since the last call: a sync of the whole mount reports each refusal once. Handles
    /// that have the inode open report it as well.
    pub(crate) fn unreported_since_sync(&mut self) -> Option<Error> {
        let since = std::mem::replace(&mut self.synced, self.count);
        self.newest_unreported(since)
    }

    fn newest_unreported(&self, since: u64) -> Option<Error> {
        let all = self.inodes.values().chain(&self.whole_mount);
        let newest = all
            .filter(|refused| refused.number > refused.reported.max(since))
            .max_by_key(|refused| refused.number);
        newest.map(|refused| refused.error.clone())
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::ErrorCode;

    use super::*;

    const A: InodeId = InodeId(10);
    const B: InodeId = InodeId(20);

    fn error(detail: &str) -> Error {
        Error::new(ErrorCode::HoldLost, detail)
    }

    #[test]
    fn a_refusal_stops_the_next_removal_in_its_directory_once() {
        let mut refusals = Refusals::default();
        let mut handle = refusals.open(A);
        refusals.record([A, B], &error("a"));
        assert!(refusals.stop(A).is_err());
        assert_eq!(refusals.stop(A), Ok(()));
        assert!(refusals.check(A, &mut handle).is_err(), "handles report it too");
        refusals.record([A], &error("again"));
        assert!(refusals.stop(A).is_err() && refusals.stop(B).is_err());
        for inode in 0..=MAX_INODES as u64 {
            refusals.record([InodeId(100 + inode)], &error("many"));
        }
        assert!(refusals.stop(InodeId(7)).is_err(), "it may have been about any");
        assert_eq!(refusals.stop(InodeId(8)), Ok(()));
    }

    #[test]
    fn a_sync_of_the_mount_tells_of_each_once_and_handles_are_told_all_the_same() {
        let mut refusals = Refusals::default();
        let (mut a, mut b) = (refusals.open(A), refusals.open(B));
        refusals.record([A], &error("a"));
        assert_eq!(refusals.unreported_since_sync(), Some(error("a")));
        assert_eq!(refusals.unreported_since_sync(), None);
        refusals.record([B], &error("b"));
        assert_eq!(refusals.check(B, &mut b), Err(error("b")));
        assert_eq!(refusals.unreported_since_sync(), None, "somebody was told");
        assert_eq!(refusals.check(A, &mut a), Err(error("a")));
    }

    #[test]
    fn each_directory_is_told_of_its_own_and_bystanders_of_nothing() {
        let mut refusals = Refusals::default();
        let (mut a, mut b, mut c) = (refusals.open(A), refusals.open(B), refusals.open(InodeId(30)));
        refusals.record([A, InodeId(11)], &error("a"));
        refusals.record([B, InodeId(21)], &error("b"));
        assert_eq!(refusals.check(InodeId(30), &mut c), Ok(()));
        assert_eq!(refusals.check(B, &mut b), Err(error("b")));
        assert_eq!(refusals.check(A, &mut a), Err(error("a")));
        assert_eq!(refusals.check(A, &mut a), Ok(()));
        assert_eq!(refusals.check(B, &mut b), Ok(()));
        // No handle has reported those of the created inodes.
        assert_eq!(refusals.unreported(), Some(error("b")));
        let mut file = refusals.open(InodeId(11));
        assert_eq!(refusals.check(InodeId(11), &mut file), Err(error("a")));
    }

    #[test]
    fn each_handle_is_told_once_and_the_next_opener_if_nobody_was() {
        let mut refusals = Refusals::default();
        let (mut one, mut two) = (refusals.open(A), refusals.open(A));
        refusals.record([A], &error("first"));
        let mut late = refusals.open(A);
        assert_eq!(refusals.check(A, &mut one), Err(error("first")));
        assert_eq!(refusals.check(A, &mut two), Err(error("first")));
        assert_eq!(refusals.check(A, &mut late), Err(error("first")));
        let mut later = refusals.open(A);
        assert_eq!(refusals.check(A, &mut later), Ok(()));
        assert_eq!(refusals.unreported(), None);
        refusals.record([A], &error("second"));
        assert_eq!(refusals.unreported(), Some(error("second")));
        for handle in [&mut one, &mut two, &mut later] {
            assert_eq!(refusals.check(A, handle), Err(error("second")));
            assert_eq!(refusals.check(A, handle), Ok(()));
        }
    }

    #[test]
    fn too_many_are_everybodys_and_none_is_lost() {
        let mut refusals = Refusals::default();
        let mut early = refusals.open(B);
        for number in 0..MAX_INODES as u64 {
            refusals.record([InodeId(1_000 + number)], &error("many"));
        }
        assert_eq!(refusals.check(B, &mut early), Ok(()));
        let mut first = ReportedUpTo(0);
        refusals.record([A], &error("one more"));
        assert!(refusals.inodes.len() <= MAX_INODES);
        assert_eq!(refusals.check(InodeId(1_000), &mut first), Err(error("many")));
        // Also handles of other inodes, if they were open then.
        let mut bystander = ReportedUpTo(0);
        assert_eq!(refusals.check(B, &mut bystander), Err(error("many")));
        assert_eq!(refusals.check(B, &mut bystander), Ok(()));
        let mut next = refusals.open(A);
        assert_eq!(refusals.check(A, &mut next), Err(error("one more")));
        for number in 0..5 * MAX_INODES as u64 {
            refusals.record([InodeId(9_000 + number)], &error("more"));
            assert!(refusals.inodes.len() <= MAX_INODES);
        }
        assert_eq!(refusals.unreported(), Some(error("more")));
        assert_eq!(refusals.check(B, &mut bystander), Err(error("more")));
    }
}
