//! Through which handles a file was locked.

use std::collections::BTreeMap;

use dfs_common::{FileHandleId, LockOwner};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The owners of locks on a file, each with the handle through which it locked the file last.
///
/// A process loses its locks when it closes any descriptor of the file. But the kernel does not
/// report that for handles that can only read. Their locks end when the kernel releases the handle,
/// which may be long after the process has locked the file through another one.
///
/// The locks of `flock` end with their handle too. The kernel does not wait for that, and soon
/// gives the owner's number to another open file.
///
/// Invariant: the release of one handle never ends a lock that was reported through another.
#[derive(Debug, Default)]
pub(crate) struct Lockers {
    state: Mutex<State>,
    unlocked: Notify,
}

#[derive(Debug, Default)]
struct State {
    owners: BTreeMap<LockOwner, Locker>,
    /// Owners whose handle is released, while their locks are not yet.
    unlocking: Vec<LockOwner>,
}

#[derive(Debug)]
struct Locker {
    locked_through: FileHandleId,
    asked_through: FileHandleId,
    releases: Releases,
    /// It has a lock at present.
    is_holding: bool,
}

/// How often an owner's locks have ended with a handle while it asked through another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Releases(u64);

impl Lockers {
    /// The owner asks for a lock. The group may grant it and the answer may be lost. Waits until
    /// the locks of its released handles are gone.
    pub(crate) async fn ask(&self, owner: LockOwner, through: FileHandleId) -> Releases {
        loop {
            let unlocked = self.unlocked.notified();
            if let Some(releases) = self.try_ask(owner, through) {
                return releases;
            }
            unlocked.await;
        }
    }

    fn try_ask(&self, owner: LockOwner, through: FileHandleId) -> Option<Releases> {
        let mut state = self.state.lock();
        if state.unlocking.contains(&owner) {
            return None;
        }
        let locker = state.owners.entry(owner).or_insert(Locker::new(through));
        locker.asked_through = through;
        Some(locker.releases)
    }

    /// The owner has got a lock. Returns `false` if it must ask again, because a handle was
    /// released since it `asked`, which may have ended this lock too.
    pub(crate) fn lock(&self, owner: LockOwner, through: FileHandleId, asked: Releases) -> bool {
        let mut state = self.state.lock();
        let locker = state.owners.entry(owner).or_insert(Locker {
            releases: asked,
            ..Locker::new(through)
        });
        locker.locked_through = through;
        locker.is_holding = true;
        locker.releases == asked
    }

    /// The owner has released its last lock.
    pub(crate) fn let_go(&self, owner: LockOwner) {
        if let Some(locker) = self.state.lock().owners.get_mut(&owner) {
            locker.is_holding = false;
        }
    }

    /// The owners of the present locks, and the handles through which they took them.
    pub(crate) fn holders(&self) -> Vec<(LockOwner, FileHandleId)> {
        let state = self.state.lock();
        let holding = state.owners.iter().filter(|(_, locker)| locker.is_holding);
        holding.map(|(&owner, locker)| (owner, locker.locked_through)).collect()
    }

    /// Whether locks of released handles are still there.
    pub(crate) fn is_unlocking(&self) -> bool {
        !self.state.lock().unlocking.is_empty()
    }

    /// The owner has closed a descriptor, and has no locks any more.
    pub(crate) fn closed(&self, owner: LockOwner) {
        self.state.lock().owners.remove(&owner);
    }

    /// The owners whose locks end with this handle. Each needs a call of [`Self::unlocked`].
    pub(crate) fn released(&self, handle: FileHandleId) -> Vec<LockOwner> {
        let mut ended = Vec::new();
        let mut state = self.state.lock();
        state.owners.retain(|&owner, locker| {
            if locker.locked_through == handle {
                ended.push(owner);
                locker.releases.0 += 1;
                locker.is_holding = false;
                locker.locked_through = locker.asked_through;
            } else if locker.asked_through == handle {
                locker.asked_through = locker.locked_through;
            }
            locker.locked_through != handle
        });
        state.unlocking.extend(&ended);
        ended
    }

    /// The locks that the owner had through a released handle are gone.
    pub(crate) fn unlocked(&self, owner: LockOwner) {
        let unlocking = &mut self.state.lock().unlocking;
        if let Some(at) = unlocking.iter().position(|other| *other == owner) {
            unlocking.swap_remove(at);
        }
        self.unlocked.notify_waiters();
    }
}

impl Locker {
    const fn new(through: FileHandleId) -> Self {
        Self {
            locked_through: through,
            asked_through: through,
            releases: Releases(0),
            is_holding: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{LockFamily, SessionId};

    use super::*;

    const OWNER: LockOwner = LockOwner {
        session: SessionId(1),
        family: LockFamily::Record,
        number: 7,
    };

    const FIRST: FileHandleId = FileHandleId(1);
    const SECOND: FileHandleId = FileHandleId(2);

    fn lock(lockers: &Lockers, through: FileHandleId) {
        let asked = lockers.try_ask(OWNER, through).unwrap();
        assert!(lockers.lock(OWNER, through, asked));
    }

    #[test]
    fn locks_end_with_the_handle_that_locked_last() {
        let lockers = Lockers::default();
        lock(&lockers, FIRST);
        lock(&lockers, SECOND);
        lockers.try_ask(OWNER, FIRST).unwrap();
        assert_eq!(lockers.released(FIRST), []);
        assert_eq!(lockers.released(SECOND), [OWNER]);
        lockers.unlocked(OWNER);
        lock(&lockers, FIRST);
        lockers.try_ask(OWNER, SECOND).unwrap();
        assert_eq!(lockers.released(SECOND), [], "its lock is from the first");
        lockers.closed(OWNER);
        assert_eq!(lockers.released(FIRST), []);
    }

    #[test]
    fn a_call_that_a_release_overtakes_begins_again_after_the_unlock() {
        let lockers = Lockers::default();
        lock(&lockers, FIRST);
        let asked = lockers.try_ask(OWNER, SECOND).unwrap();
        assert_eq!(lockers.released(FIRST), [OWNER]);
        assert!(!lockers.lock(OWNER, SECOND, asked));
        assert_eq!(lockers.try_ask(OWNER, SECOND), None);
        lockers.unlocked(OWNER);
        lock(&lockers, SECOND);
        assert_eq!(lockers.released(SECOND), [OWNER]);
    }
}
