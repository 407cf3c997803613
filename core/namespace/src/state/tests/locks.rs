//! Locks across sessions, and files without a name.

use dfs_common::lock::MAX_LOCKED_FILES;
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead, StatFs};
use dfs_common::{ErrorCode, FileLock, InodeId, LockFamily, LockKind, LockOwner, LockRange, LockTable, SessionId};

use super::TOP;
use crate::Obstacle;
use crate::command::{CommandKind, Outcome};
use crate::store::{Rows, keys};
use crate::testing::{Bench, key};

pub(super) fn lock(session: SessionId, (first, last): (u64, u64), kind: LockKind) -> FileLock {
    FileLock {
        owner: LockOwner {
            session,
            family: LockFamily::Record,
            number: 7,
        },
        range: LockRange { first, last },
        kind,
        process: 1,
    }
}

impl Bench {
    fn second_session(&mut self) -> SessionId {
        match self.submit(CommandKind::OpenSession { label: "b".into() }) {
            Outcome::SessionOpened(session) => session,
            other => panic!("{other:?}"),
        }
    }

    /// Sends the request as the session of the lock's owner.
    fn lock(&mut self, inode: InodeId, lock: FileLock) -> Outcome {
        self.session = lock.owner.session;
        let request = self.request(NamespaceOp::Lock {
            inode,
            lock,
            waits: false,
        });
        self.submit(CommandKind::Change(request))
    }

    fn unlock(&mut self, inode: InodeId, lock: FileLock) -> Outcome {
        self.session = lock.owner.session;
        let FileLock { owner, range, .. } = lock;
        let request = self.request(NamespaceOp::Unlock { inode, owner, range });
        self.submit(CommandKind::Change(request))
    }

    fn give_back(
        &mut self,
        session: SessionId,
        inode: InodeId,
        locks: &[FileLock],
    ) -> Result<NamespaceChange, ErrorCode> {
        self.session = session;
        let mut table = LockTable::default();
        for &lock in locks {
            table.acquire(lock).unwrap();
        }
        self.change(NamespaceOp::ReturnLocks { inode, locks: table })
    }

    fn lock_rows(&self) -> usize {
        let rows = |tag: u8| self.state.store().scan(&[tag], &[tag + 1], usize::MAX).unwrap().len();
        rows(b'l') + rows(b'k')
    }
}

fn locked(delegated: bool) -> Outcome {
    Outcome::Change(Ok(NamespaceChange::Locked { delegated }))
}

fn refusal(outcome: Outcome) -> ErrorCode {
    match outcome {
        Outcome::Change(Err(error)) => error.code,
        other => panic!("{other:?}"),
    }
}

#[test]
fn who_locks_alone_decides_until_another_wants_to() {
    let mut bench = Bench::new();
    let first = bench.session;
    let second = bench.second_session();
    let inode = bench.create(TOP, "file").unwrap().inode;
    let mine = lock(first, (0, 9), LockKind::Exclusive);
    let theirs = lock(second, (5, 20), LockKind::Exclusive);
    assert_eq!(bench.lock(inode, mine), locked(true));
    assert_eq!(bench.lock(inode, mine), locked(true), "asked again, it still decides");
    assert!(bench.state.decides_about_locks(first, inode).unwrap());

    let obstacle = Obstacle::Locks { inode, session: first };
    assert_eq!(bench.lock(inode, theirs), Outcome::Obstructed(obstacle));
    let test = NamespaceRead::TestLock { inode, lock: theirs };
    let ask = |bench: &Bench| bench.state.read(second, std::slice::from_ref(&test), StatFs::default());
    assert_eq!(ask(&bench).unwrap_err(), obstacle);

    // After the delegation is returned with a lock, the group decides until nobody has one.
    assert_eq!(bench.give_back(first, inode, &[mine]), Ok(NamespaceChange::Done));
    assert_eq!(ask(&bench).unwrap().remove(0), Ok(NamespaceAnswer::Lock(Some(mine))));
    assert_eq!(refusal(bench.lock(inode, theirs)), ErrorCode::LockConflict);
    let beside = lock(second, (10, 20), LockKind::Exclusive);
    assert_eq!(bench.lock(inode, beside), locked(false));
    assert_eq!(bench.unlock(inode, mine), locked(false));
    assert_eq!(bench.lock(inode, theirs), locked(false));
    assert_eq!(
        bench.unlock(inode, lock(second, (0, u64::MAX), LockKind::Shared)),
        locked(false)
    );
    assert_eq!(bench.lock_rows(), 0);
    assert_eq!(bench.lock(inode, theirs), locked(true));
    // A late copy of the first session's return changes nothing.
    assert_eq!(bench.give_back(first, inode, &[mine]), Ok(NamespaceChange::Done));
    assert!(bench.state.decides_about_locks(second, inode).unwrap());
}

#[test]
fn locks_end_with_their_session_and_with_the_file() {
    let mut bench = Bench::new();
    let first = bench.session;
    let second = bench.second_session();
    let inode = bench.create(TOP, "file").unwrap().inode;
    let other = bench.create(TOP, "other").unwrap().inode;
    let shared = |session| lock(session, (0, 9), LockKind::Shared);
    assert_eq!(bench.lock(inode, shared(first)), locked(true));
    assert_eq!(bench.lock(other, shared(first)), locked(true));
    bench.give_back(first, inode, &[shared(first)]).unwrap();
    assert_eq!(bench.lock(inode, shared(second)), locked(false));
    bench.submit(CommandKind::EndSessions { sessions: vec![first] });
    let alone = lock(second, (0, 9), LockKind::Exclusive);
    assert_eq!(bench.lock(inode, alone), locked(false));
    assert_eq!(bench.lock(other, alone), locked(true));

    bench.unlink(TOP, "file").unwrap();
    bench.submit(CommandKind::Purged { inodes: vec![inode] });
    assert_eq!(refusal(bench.lock(inode, alone)), ErrorCode::StaleInode);
    bench.submit(CommandKind::EndSessions { sessions: vec![second] });
    assert_eq!(bench.lock_rows(), 0);
}

#[test]
fn a_session_locks_so_many_files_and_only_for_itself() {
    let mut bench = Bench::new();
    let session = bench.session;
    let shared = lock(session, (0, 9), LockKind::Shared);
    let files: Vec<InodeId> = (0..=MAX_LOCKED_FILES)
        .map(|number| bench.create(TOP, &number.to_string()).unwrap().inode)
        .collect();
    for &inode in &files[1..] {
        assert_eq!(bench.lock(inode, shared), locked(true));
    }
    assert_eq!(refusal(bench.lock(files[0], shared)), ErrorCode::NoLocks);
    bench.give_back(session, files[1], &[]).unwrap();
    assert_eq!(bench.lock(files[0], shared), locked(true));

    let foreign = lock(SessionId(999), (0, 9), LockKind::Shared);
    bench.session = session;
    let op = |lock| NamespaceOp::Lock {
        inode: files[0],
        lock,
        waits: false,
    };
    assert_eq!(bench.change(op(foreign)), Err(ErrorCode::BadMessage));
    assert_eq!(
        bench.change(op(lock(session, (9, 0), LockKind::Shared))),
        Err(ErrorCode::BadMessage)
    );
    assert_eq!(
        bench.give_back(session, files[0], &[foreign]),
        Err(ErrorCode::BadMessage)
    );
    assert!(bench.state.store().get(&keys::locks(files[0])).unwrap().is_some());
}

#[test]
fn a_file_without_a_name_may_get_one_as_long_as_it_is_there() {
    let mut bench = Bench::new();
    let before = bench.state.counts();
    let make = |bench: &mut Bench| {
        let op = NamespaceOp::CreateUnnamed {
            parent: TOP,
            mode: 0o600.into(),
            key: key(),
        };
        bench.entry(op).unwrap()
    };
    let made = make(&mut bench);
    assert_eq!((made.nlink, made.mode), (0, 0o600));
    assert_eq!(bench.state.counts().orphans, before.orphans + 1);
    assert_eq!(bench.state.counts().inodes, before.inodes);
    assert_eq!(bench.list(TOP, 10), []);
    assert_eq!(bench.link(made.inode, TOP, "named").unwrap().nlink, 1);
    assert_eq!(bench.lookup(TOP, "named").unwrap().inode, made.inode);
    assert_eq!(bench.state.counts().orphans, before.orphans);
    // It is now a file like any other, and is gone for good once it loses its name.
    bench.submit(CommandKind::Purged {
        inodes: vec![made.inode],
    });
    assert!(bench.stat(made.inode).is_ok());
    bench.unlink(TOP, "named").unwrap();
    assert_eq!(bench.link(made.inode, TOP, "again"), Err(ErrorCode::NotFound));

    let second = make(&mut bench);
    bench.submit(CommandKind::Purged {
        inodes: vec![second.inode, made.inode],
    });
    assert_eq!(bench.link(second.inode, TOP, "late"), Err(ErrorCode::NotFound));
    assert_eq!(bench.state.counts(), before);
}
