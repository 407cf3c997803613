//! Finds processes of several mounts that wait for each other's locks. Pure.
//!
//! A mount finds the deadlocks among its own processes. While one of them waits for a lock of
//! another mount's process, the mount keeps asking the leader for it, and the leader records who
//! waits for whom. The mount adds which of its processes wait for the asking one, since it may
//! decide about their locks itself.
//!
//! The leader never hears that a wait has ended, for example by a signal. So a cycle of waits is a
//! deadlock only if there was a moment at which all of them had begun and none had ended: each must
//! have been reported again after the last of them began. The number of reports serves as the time.
//! The call that began to wait last gets the error.

use std::collections::BTreeMap;

use dfs_common::LockOwner;
use dfs_common::wire::meta::{AwaitedLock, WaitId};

/// Waits that are remembered. When there are more, all are forgotten. Those that still last are
/// reported again within milliseconds.
const MAX_WAITS: usize = 65_536;

/// Most processes in a deadlock that is found.
const MAX_CYCLE: usize = 64;

#[derive(Clone, Copy, Debug)]
struct Wait {
    id: WaitId,
    /// The owner of a lock that it waits for.
    holder: LockOwner,
    /// The first report of this wait for this holder.
    first: u64,
    /// The wait had not ended at this report.
    last: u64,
    /// Whether this call asks the leader itself, so that it can be told of a deadlock.
    can_fail: bool,
}

/// Who waits for whom.
#[derive(Debug, Default)]
pub(crate) struct Waits {
    reports: u64,
    waits: BTreeMap<LockOwner, Wait>,
}

impl Waits {
    /// Records that a call waits for a lock of `holder`. Returns whether it must fail, because that
    /// is a deadlock.
    pub(crate) fn report(&mut self, awaited: &AwaitedLock, holder: LockOwner) -> bool {
        if self.waits.len() >= MAX_WAITS {
            self.waits.clear();
        }
        self.reports += 1;
        let asker = awaited.lock.owner;
        // The mount looked at these after the answer to its last question, and they may have ended
        // since.
        let before = self.waits.get(&asker).filter(|wait| wait.id == awaited.wait);
        let looked = before.map_or(0, |wait| wait.last);
        for &(owner, id) in &awaited.behind {
            let wait = Wait {
                id,
                holder: asker,
                first: self.reports,
                last: looked,
                can_fail: false,
            };
            self.record(owner, wait);
        }
        let wait = Wait {
            id: awaited.wait,
            holder,
            first: self.reports,
            last: self.reports,
            can_fail: true,
        };
        self.record(asker, wait);
        let must_fail = self.is_last_of_deadlock(asker);
        if must_fail {
            self.waits.remove(&asker);
        }
        must_fail
    }

    /// Records a wait. If it is known already, its first report stays the first.
    fn record(&mut self, owner: LockOwner, mut wait: Wait) {
        let known = self.waits.get(&owner);
        if let Some(known) = known.filter(|known| (known.id, known.holder) == (wait.id, wait.holder)) {
            wait.first = known.first;
        }
        self.waits.insert(owner, wait);
    }

    fn is_last_of_deadlock(&self, asker: LockOwner) -> bool {
        let mut cycle = Vec::new();
        let mut at = asker;
        while let Some(wait) = self.waits.get(&at) {
            cycle.push(wait);
            at = wait.holder;
            if at == asker {
                let formed = cycle.iter().map(|wait| wait.first).max();
                let last_asker = cycle.iter().filter(|wait| wait.can_fail).map(|wait| wait.first).max();
                let lasts = cycle.iter().all(|wait| Some(wait.last) >= formed);
                return lasts && last_asker == Some(cycle[0].first);
            }
            if cycle.len() >= MAX_CYCLE {
                return false;
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{FileLock, InodeId, LockFamily, LockKind, LockRange, SessionId};

    use super::*;

    fn owner(number: u64) -> LockOwner {
        LockOwner {
            session: SessionId(number),
            family: LockFamily::Record,
            number,
        }
    }

    /// The call `id` of process `from` waits for a lock of process `to`.
    fn wait(from: u64, id: u64, to: u64, waits: &mut Waits) -> bool {
        waits.report(&awaited(from, id), owner(to))
    }

    fn awaited(from: u64, id: u64) -> AwaitedLock {
        AwaitedLock {
            inode: InodeId(1),
            lock: FileLock {
                owner: owner(from),
                range: LockRange::WHOLE,
                kind: LockKind::Exclusive,
                process: 1,
            },
            wait: WaitId(id),
            fails_in_deadlock: true,
            behind: Vec::new(),
        }
    }

    #[test]
    fn the_last_who_began_to_wait_gets_the_error() {
        let mut waits = Waits::default();
        assert!(!wait(1, 1, 2, &mut waits));
        assert!(!wait(2, 1, 3, &mut waits));
        assert!(!wait(3, 1, 1, &mut waits), "the others may have ended");
        assert!(!wait(1, 1, 2, &mut waits));
        assert!(!wait(3, 1, 1, &mut waits));
        assert!(!wait(2, 1, 3, &mut waits), "it was not the last");
        assert!(wait(3, 1, 1, &mut waits));
        assert!(!wait(1, 1, 2, &mut waits) && !wait(2, 1, 3, &mut waits), "only one");
    }

    #[test]
    fn a_wait_that_has_ended_is_in_no_deadlock() {
        let mut waits = Waits::default();
        assert!(!wait(1, 1, 2, &mut waits));
        // Process 1 is interrupted, and goes on with its lock.
        for _ in 0..10 {
            assert!(!wait(2, 1, 1, &mut waits));
        }
        // It waits again, after process 2 was interrupted.
        for _ in 0..10 {
            assert!(!wait(1, 2, 2, &mut waits));
        }
    }

    #[test]
    fn a_wait_within_a_mount_can_close_the_circle() {
        let mut waits = Waits::default();
        let with_another = AwaitedLock {
            behind: vec![(owner(3), WaitId(7))],
            ..awaited(1, 1)
        };
        assert!(!waits.report(&with_another, owner(2)));
        assert!(!wait(2, 1, 3, &mut waits));
        assert!(!waits.report(&with_another, owner(2)), "process 2 was the last");
        assert!(
            !wait(2, 1, 3, &mut waits),
            "process 3 may have ended its wait before 2 began"
        );
        assert!(!waits.report(&with_another, owner(2)));
        assert!(wait(2, 1, 3, &mut waits));
    }
}
