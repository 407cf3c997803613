//! The order in which calls get the lock that they wait for. Pure.
//!
//! A mount keeps asking for a lock that one of its processes waits for. The leader remembers which
//! call asked first. Once that call could get its lock, conflicting calls must wait behind it,
//! unless they only try. So a process that locks a file again and again cannot starve the others. A
//! call that could not get its lock yet blocks nobody: its turn may depend on what the others do
//! next.
//!
//! Only the leader knows the queue. After a change of leader, it forms again within milliseconds.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use dfs_common::wire::meta::WaitId;
use dfs_common::{FileLock, InodeId, SequenceNumber, SessionId};
use tokio::time::Instant;

/// A call that has not asked again for this long does not wait any more. Mounts ask every 50 ms.
const SILENCE: Duration = Duration::from_millis(200);

/// Calls that are remembered. When there are more, all are forgotten.
const MAX_CALLS: usize = 65_536;

/// Requests for locks that are remembered, in case they are repeated.
const MAX_ADMITTED: usize = 1_024;

#[derive(Debug)]
struct Call {
    wait: WaitId,
    lock: FileLock,
    heard: Instant,
}

/// The calls that wait; see the module documentation.
#[derive(Debug, Default)]
pub(crate) struct LockQueue {
    /// The calls that wait for a lock of each file, in the order in which they first asked.
    files: BTreeMap<InodeId, Vec<Call>>,
    calls: usize,
    /// The latest requests that no waiting call preceded.
    admitted: VecDeque<(SessionId, SequenceNumber)>,
    is_by_number: bool,
}

impl LockQueue {
    /// For servers that hear the calls in different orders, and must agree on one. Each mount
    /// numbers its waits, so a process that locks again and again still falls behind the others.
    pub(crate) fn by_number() -> Self {
        Self {
            is_by_number: true,
            ..Self::default()
        }
    }

    /// Records that a call waits. Returns the locks for which others have waited longer.
    pub(crate) fn ask(&mut self, now: Instant, inode: InodeId, wait: WaitId, lock: FileLock) -> Vec<FileLock> {
        self.drop_silent(now, inode);
        if self.calls >= MAX_CALLS {
            self.files.clear();
            self.calls = 0;
        }
        let calls = self.files.entry(inode).or_default();
        let is_same = |call: &Call| call.wait == wait && call.lock.owner == lock.owner;
        let place = calls.iter().position(is_same).unwrap_or_else(|| {
            self.calls += 1;
            let is_before = |call: &Call| !self.is_by_number || (call.wait.0, call.lock.owner) < (wait.0, lock.owner);
            let place = calls.partition_point(is_before);
            calls.insert(place, Call { wait, lock, heard: now });
            place
        });
        calls[place].heard = now;
        calls[..place].iter().map(|call| call.lock).collect()
    }

    /// The locks that others have waited for longer than the owner of this one, who may not have
    /// waited at all.
    pub(crate) fn before(&mut self, now: Instant, inode: InodeId, lock: &FileLock) -> Vec<FileLock> {
        self.drop_silent(now, inode);
        let waiting = self.files.get(&inode).into_iter().flatten().map(|call| call.lock);
        waiting.take_while(|waiting| waiting != lock).collect()
    }

    /// Notes that a request for a lock is proposed.
    pub(crate) fn admit(&mut self, request: (SessionId, SequenceNumber)) {
        if self.admitted.len() >= MAX_ADMITTED {
            self.admitted.pop_front();
        }
        self.admitted.push_back(request);
    }

    /// Whether this request may have been proposed before. Its mount got no answer, and must not
    /// learn that the lock is refused when it may still be granted.
    pub(crate) fn was_admitted(&self, request: (SessionId, SequenceNumber)) -> bool {
        self.admitted.contains(&request)
    }

    /// Records that the owner of this lock got it.
    pub(crate) fn got(&mut self, inode: InodeId, lock: &FileLock) {
        self.retain(inode, |call| call.lock != *lock);
    }

    fn drop_silent(&mut self, now: Instant, inode: InodeId) {
        self.retain(inode, |call| now.duration_since(call.heard) <= SILENCE);
    }

    fn retain(&mut self, inode: InodeId, stays: impl Fn(&Call) -> bool) {
        let Some(calls) = self.files.get_mut(&inode) else {
            return;
        };
        let before = calls.len();
        calls.retain(stays);
        self.calls -= before - calls.len();
        if calls.is_empty() {
            self.files.remove(&inode);
        }
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{LockFamily, LockKind, LockOwner, LockRange};

    use super::*;

    const FILE: InodeId = InodeId(9);

    fn lock(number: u64) -> FileLock {
        FileLock {
            owner: LockOwner {
                session: SessionId(number),
                family: LockFamily::Flock,
                number,
            },
            range: LockRange::WHOLE,
            kind: LockKind::Exclusive,
            process: 1,
        }
    }

    #[test]
    fn who_asked_first_is_first() {
        let (mut queue, start) = (LockQueue::default(), Instant::now());
        let ask = |queue: &mut LockQueue, ms, number| -> Vec<u64> {
            let now = start + Duration::from_millis(ms);
            let before = queue.ask(now, FILE, WaitId(number), lock(number));
            before.iter().map(|lock| lock.owner.number).collect()
        };
        assert_eq!(ask(&mut queue, 0, 1), [0_u64; 0]);
        assert_eq!(ask(&mut queue, 1, 2), [1]);
        assert_eq!(ask(&mut queue, 100, 3), [1, 2]);
        assert_eq!(ask(&mut queue, 100, 1), [0_u64; 0]);
        assert_eq!(ask(&mut queue, 220, 3), [1], "the second call was interrupted");
        queue.got(FILE, &lock(1));
        assert_eq!(ask(&mut queue, 221, 3), [0_u64; 0]);
        assert_eq!(ask(&mut queue, 222, 1), [3], "who comes again is last");
        let now = start + Duration::from_millis(222);
        assert_eq!(queue.before(now, FILE, &lock(4)), [lock(3), lock(1)]);
        assert_eq!(queue.before(now, FILE, &lock(1)), [lock(3)]);
        assert_eq!(queue.before(now, FILE, &lock(3)), []);
        assert_eq!(queue.before(start + Duration::from_secs(1), FILE, &lock(4)), []);
        assert_eq!((queue.files.len(), queue.calls), (0, 0));
    }
}
