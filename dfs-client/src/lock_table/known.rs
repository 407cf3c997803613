//! The locks of files, as far as this mount knows them, and the calls that want one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use dfs_common::{FileLock, InodeId, LockKind, LockOwner, LockRefusal, LockTable, Result, SessionId};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::reason::Reason;
use super::waiting::{LockWait, WaitGuard};
use super::waits::Waits;

/// Who decides about the locks of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decider {
    Group,
    Mount,
}

#[derive(Debug)]
pub(crate) struct LockCache {
    pub(crate) decider: Decider,
    /// The locks of this mount's processes.
    pub(crate) table: LockTable,
    /// Calls that want a lock at present.
    pub(crate) claims: Vec<Claim>,
    /// Locks that the group may have granted although no answer arrived. No process has them.
    pub(crate) doubtful: Vec<FileLock>,
    /// Who has had locks that this mount granted itself, and may have stored to mappings under
    /// them.
    pub(crate) earlier: Lockholders,
}

/// Processes that a [`Lockholders`] remembers. Those that have ended need no remembering, since
/// their stores were written back then.
const HOLDERS_MAX: usize = 256;

/// The processes that have had locks on a file.
#[derive(Debug, Default)]
pub(crate) struct Lockholders {
    /// The latest last.
    pub(crate) processes: Vec<u32>,
    pub(crate) any_exclusive: bool,
}

impl Lockholders {
    pub(crate) fn add(&mut self, lock: &FileLock) {
        self.any_exclusive |= lock.kind == LockKind::Exclusive;
        if self.processes.last() != Some(&lock.process) {
            self.processes.retain(|&process| process != lock.process);
            self.processes.push(lock.process);
        }
        if self.processes.len() > HOLDERS_MAX {
            self.processes.remove(0);
        }
    }
}

/// One call that wants a lock.
#[derive(Debug)]
pub(crate) struct Claim {
    number: u64,
    pub(crate) owner: LockOwner,
    /// The owner has closed the file since, as a killed process does. If it got a lock now, it
    /// might never release it.
    pub(crate) is_closed: bool,
}

/// The locks of one file, as far as this mount knows them.
#[derive(Debug)]
pub(crate) struct FileLocks {
    pub(crate) session: SessionId,
    pub(crate) known: Mutex<LockCache>,
    /// Allows one exchange with the group about this file at a time.
    pub(crate) exchange: tokio::sync::Mutex<()>,
    pub(crate) is_returning: AtomicBool,
    /// Ticks when one of the locks may have become free.
    pub(crate) released: watch::Sender<u64>,
}

impl FileLocks {
    /// Decides locally. `None` if the group has to decide.
    pub(crate) fn decide<T>(&self, decide: impl FnOnce(&mut LockTable) -> T) -> Option<T> {
        let mut known = self.known.lock();
        (known.decider == Decider::Mount).then(|| decide(&mut known.table))
    }

    pub(crate) fn has(&self, owner: &LockOwner) -> bool {
        self.known.lock().table.iter().any(|lock| lock.owner == *owner)
    }

    /// Whether the owner has a lock, or may be about to get one.
    pub(crate) fn concerns(&self, owner: &LockOwner) -> bool {
        let claims = |known: &LockCache| known.claims.iter().any(|claim| claim.owner == *owner);
        self.has(owner) || claims(&self.known.lock())
    }

    /// Whether the group may know other locks, or another decider, than this mount.
    pub(crate) fn is_uncertain(&self) -> bool {
        self.is_returning.load(Ordering::Acquire) || !self.known.lock().doubtful.is_empty()
    }

    pub(crate) fn tick(&self) {
        self.released.send_modify(|count| *count += 1);
    }
}

/// A registered claim, until the call ends.
pub(crate) struct ClaimGuard<'a> {
    locks: &'a FileLocks,
    number: u64,
}

impl<'a> ClaimGuard<'a> {
    pub(crate) fn begin(locks: &'a FileLocks, owner: LockOwner) -> Self {
        let claims = &mut locks.known.lock().claims;
        let number = claims.last().map_or(0, |last| last.number + 1);
        claims.push(Claim {
            number,
            owner,
            is_closed: false,
        });
        Self { locks, number }
    }

    fn with<T>(&self, with: impl FnOnce(&mut Claim) -> T) -> Option<T> {
        let claims = &mut self.locks.known.lock().claims;
        claims.iter_mut().find(|claim| claim.number == self.number).map(with)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.with(|claim| claim.is_closed).unwrap_or(true)
    }

    /// Opens the claim again: the owner is alive, and another of its threads has closed a
    /// descriptor.
    pub(crate) fn reopen(&self) {
        self.with(|claim| claim.is_closed = false);
    }

    /// Decides about the lock locally. `None` if the group has to decide, or if the claim is
    /// closed.
    pub(crate) fn decide(&self, wanted: FileLock) -> Option<std::result::Result<(), LockRefusal>> {
        let mut known = self.locks.known.lock();
        let is_open = |claim: &Claim| claim.number == self.number && !claim.is_closed;
        let may = known.decider == Decider::Mount && known.claims.iter().any(is_open);
        may.then(|| {
            known.table.acquire(wanted)?;
            known.earlier.add(&wanted);
            Ok(())
        })
    }
}

impl Drop for ClaimGuard<'_> {
    fn drop(&mut self) {
        self.locks
            .known
            .lock()
            .claims
            .retain(|claim| claim.number != self.number);
    }
}

/// The locks of all files; see the module.
#[derive(Debug, Default)]
pub(crate) struct Locks {
    pub(crate) files: Mutex<BTreeMap<InodeId, Arc<FileLocks>>>,
    pub(crate) waits: Mutex<Waits>,
    /// Notified when the decision about another file is delegated to this mount.
    pub(crate) decides: Notify,
}

impl Locks {
    pub(crate) fn get(&self, inode: InodeId) -> Option<Arc<FileLocks>> {
        self.files.lock().get(&inode).cloned()
    }

    /// Whether the owner has a lock on the file.
    pub(crate) fn is_holding(&self, inode: InodeId, owner: &LockOwner) -> bool {
        self.get(inode).is_some_and(|locks| locks.has(owner))
    }

    pub(crate) fn knows(&self, inode: InodeId) -> bool {
        self.files.lock().contains_key(&inode)
    }

    pub(crate) fn of(&self, session: SessionId, inode: InodeId) -> Arc<FileLocks> {
        let mut files = self.files.lock();
        if let Some(known) = files.get(&inode).filter(|known| known.session == session) {
            return Arc::clone(known);
        }
        let fresh = Arc::new(FileLocks {
            session,
            known: Mutex::new(LockCache {
                decider: Decider::Group,
                table: LockTable::default(),
                claims: Vec::new(),
                doubtful: Vec::new(),
                earlier: Lockholders::default(),
            }),
            exchange: tokio::sync::Mutex::default(),
            is_returning: AtomicBool::new(false),
            released: watch::Sender::new(0),
        });
        files.insert(inode, Arc::clone(&fresh));
        fresh
    }

    /// Forgets a file without locks, if the group decides about it.
    pub(crate) fn forget_unused(&self, inode: InodeId) {
        let mut files = self.files.lock();
        let unused = files.get(&inode).is_some_and(|locks| {
            let known = locks.known.lock();
            let is_empty = known.table.is_empty() && known.doubtful.is_empty();
            Arc::strong_count(locks) == 1 && known.decider == Decider::Group && is_empty
        });
        if unused {
            files.remove(&inode);
        }
    }

    /// Records that a call waits for `wanted`, unless that would be a deadlock.
    pub(crate) fn wait(&self, inode: InodeId, wanted: FileLock, wait: LockWait) -> Result<WaitGuard<'_>> {
        let mut waits = self.waits.lock();
        let id = if wait == LockWait::UnlessDeadlocked {
            waits.begin(inode, wanted, |inode, lock| self.holders(inode, lock, None))
        } else {
            Some(waits.number())
        };
        let id = id.ok_or(Reason::Deadlock {
            process: wanted.process,
        })?;
        Ok(WaitGuard {
            waits: &self.waits,
            id,
            wait,
            ahead: AtomicU32::new(0),
            since: Instant::now(),
        })
    }

    /// The owners of the locks that conflict with this one, as far as this mount knows. With
    /// `only`, none if somebody else decides about the file.
    pub(crate) fn holders(&self, inode: InodeId, wanted: &FileLock, only: Option<Decider>) -> Vec<LockOwner> {
        let Some(file) = self.get(inode) else {
            return Vec::new();
        };
        let known = file.known.lock();
        if only.is_some_and(|only| only != known.decider) {
            return Vec::new();
        }
        known.table.conflicts(wanted).map(|lock| lock.owner).collect()
    }

    /// The files about whose locks this mount decides, in this session.
    pub(crate) fn decided(&self, session: SessionId) -> Vec<(InodeId, Arc<FileLocks>)> {
        let mut files = self.files.lock();
        files.retain(|_, locks| locks.session == session);
        let decided = files
            .iter()
            .filter(|(_, locks)| locks.known.lock().decider == Decider::Mount);
        decided.map(|(&inode, locks)| (inode, Arc::clone(locks))).collect()
    }
}
