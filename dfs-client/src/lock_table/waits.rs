//! Calls of this mount that wait for locks, and who waits for whom. Pure.
//!
//! Only calls that fail in a deadlock are known here. As on Linux, no others can be part of one.
//! `holders` returns the owners of the locks that conflict with a lock, as far as this mount knows.

use std::collections::BTreeMap;

use dfs_common::wire::meta::{MAX_BEHIND, WaitId};
use dfs_common::{FileLock, InodeId, LockOwner};

/// Calls that [`Waits::behind`] looks at. It is called again and again while a call waits.
const MAX_LOOKED_AT: usize = 1_024;

#[derive(Debug, Default)]
pub(crate) struct Waits {
    calls: BTreeMap<WaitId, (InodeId, FileLock)>,
    /// Waits that have begun so far.
    begun: u64,
}

impl Waits {
    pub(crate) const fn continue_after(&mut self, begun: u64) {
        self.begun = begun;
    }

    /// Numbers a wait.
    pub(crate) const fn number(&mut self) -> WaitId {
        self.begun += 1;
        WaitId(self.begun)
    }

    /// Records that a call waits for `wanted`. `None`: that would be a deadlock, as far as this
    /// mount knows. The leader knows what owners at other mounts wait for.
    pub(crate) fn begin(
        &mut self,
        inode: InodeId,
        wanted: FileLock,
        holders: impl Fn(InodeId, &FileLock) -> Vec<LockOwner>,
    ) -> Option<WaitId> {
        let mut open = vec![(inode, wanted)];
        let mut seen = vec![];
        while let Some((inode, asked)) = open.pop() {
            for owner in holders(inode, &asked) {
                if owner == wanted.owner {
                    return None;
                }
                if !seen.contains(&owner) {
                    seen.push(owner);
                    open.extend(self.calls.values().filter(|(_, lock)| lock.owner == owner));
                }
            }
        }
        let id = self.number();
        self.calls.insert(id, (inode, wanted));
        Some(id)
    }

    pub(crate) fn end(&mut self, id: WaitId) {
        self.calls.remove(&id);
    }

    /// Calls that wait for `owner`, directly or through others. `holders` is asked only about the
    /// files whose locks this mount decides about: the leader learns of the other waits from the
    /// requests of those calls.
    pub(crate) fn behind(
        &self,
        owner: LockOwner,
        holders: impl Fn(InodeId, &FileLock) -> Vec<LockOwner>,
    ) -> Vec<(LockOwner, WaitId)> {
        let others = self.calls.iter().filter(|(_, (_, lock))| lock.owner != owner);
        let mut blocked: Vec<_> = others
            .take(MAX_LOOKED_AT)
            .map(|(&id, (inode, lock))| (lock.owner, id, holders(*inode, lock)))
            .collect();
        let mut behind = Vec::new();
        let mut open = vec![owner];
        while let Some(at) = open.pop() {
            blocked.retain(|(blocked, id, holders)| {
                let is_behind = holders.contains(&at);
                if is_behind {
                    behind.push((*blocked, *id));
                    open.push(*blocked);
                }
                !is_behind
            });
        }
        behind.truncate(MAX_BEHIND);
        behind
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{LockFamily, LockKind, LockRange, SessionId};

    use super::*;

    fn owner(number: u64) -> LockOwner {
        LockOwner {
            session: SessionId(1),
            family: LockFamily::Record,
            number,
        }
    }

    fn lock(number: u64) -> FileLock {
        FileLock {
            owner: owner(number),
            range: LockRange::WHOLE,
            kind: LockKind::Exclusive,
            process: 1,
        }
    }

    /// Owner n has the lock of inode n.
    fn holders(inode: InodeId, _: &FileLock) -> Vec<LockOwner> {
        vec![owner(inode.0)]
    }

    #[test]
    fn a_circle_within_the_mount_is_refused() {
        let mut waits = Waits::default();
        let first = waits.begin(InodeId(2), lock(1), holders).unwrap();
        waits.begin(InodeId(3), lock(2), holders).unwrap();
        assert_eq!(waits.begin(InodeId(1), lock(3), holders), None);
        waits.end(first);
        assert!(waits.begin(InodeId(1), lock(3), holders).is_some());
    }

    #[test]
    fn those_behind_a_call_are_found_through_others() {
        let mut waits = Waits::default();
        let first = waits.begin(InodeId(2), lock(1), holders).unwrap();
        let second = waits.begin(InodeId(3), lock(2), holders).unwrap();
        waits.begin(InodeId(9), lock(3), holders).unwrap();
        assert_eq!(waits.behind(owner(3), holders), [(owner(2), second), (owner(1), first)]);
        assert_eq!(waits.behind(owner(1), holders), []);
    }
}
