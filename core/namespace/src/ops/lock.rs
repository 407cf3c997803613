//! File locks across all sessions.
//!
//! While only one session locks a file, that session decides about its locks, so locking needs no
//! round trip. When another session wants a lock, the first one returns the locks that it has
//! granted, and the group decides until the file has no locks any more. (NFSv4 calls this a
//! delegation.) The locks of a session end with the session.

use dfs_common::lock::{MAX_FILE_LOCKS, MAX_LOCKED_FILES};
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceChange};
use dfs_common::{FileLock, InodeId, LockOwner, LockRange, LockRefusal, LockTable, SessionId};

use crate::locked::{locked_files, replace, sessions_in};
use crate::obstacle::{Obstacle, OpError, OpResult};
use crate::refusal::Refusal;
use crate::rows::LocksRow;
use crate::store::{self, Overlay, Rows, StoreError, keys};
use crate::transaction::Transaction;

#[derive(Debug, thiserror::Error)]
enum LockError {
    #[error("inode {inode} is locked by process {} of session {}", .held.process, .held.owner.session)]
    Locked { inode: InodeId, held: FileLock },
    #[error("inode {0} has {MAX_FILE_LOCKS} locks, the limit")]
    TooManyLocks(InodeId),
    #[error("session {0} has locks of {MAX_LOCKED_FILES} files, the limit")]
    TooManyFiles(SessionId),
    #[error("session {session} asks for a lock {range:?} of {owner:?}")]
    BadLock {
        session: SessionId,
        owner: LockOwner,
        range: LockRange,
    },
    #[error("session {session} returns locks of inode {inode} that it cannot have granted")]
    NotItsLocks { session: SessionId, inode: InodeId },
}

dfs_common::error_code!(LockError {
    Locked => LockConflict,
    TooManyLocks | TooManyFiles => NoLocks,
    BadLock | NotItsLocks => BadMessage,
});

pub(crate) fn lock<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    lock: &FileLock,
) -> OpResult<NamespaceChange> {
    let session = check_owner(tx, lock.owner, lock.range)?;
    if tx.rows.get(&keys::inode(inode))?.is_none() {
        return Err(Refusal::Gone(inode).into());
    }
    let before: Option<LocksRow> = store::get(tx.rows, &keys::locks(inode))?;
    let after = match &before {
        None => LocksRow::Delegated(session),
        Some(LocksRow::Delegated(holder)) if *holder == session => {
            return Ok(NamespaceChange::Locked { delegated: true });
        }
        Some(LocksRow::Delegated(holder)) => return Err(decided_by(inode, *holder)),
        Some(LocksRow::Shared(locks)) => {
            let mut locks = locks.clone();
            locks.acquire(*lock).map_err(|refusal| refused(inode, refusal))?;
            LocksRow::Shared(locks)
        }
    };
    let delegated = matches!(after, LocksRow::Delegated(_));
    if !sessions_in(before.as_ref()).contains(&session) && locked_files(tx.rows, session)? >= MAX_LOCKED_FILES {
        return Err(LockError::TooManyFiles(session).into());
    }
    replace(tx.rows, inode, before.as_ref(), Some(&after))?;
    Ok(NamespaceChange::Locked { delegated })
}

pub(crate) fn unlock<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    owner: LockOwner,
    range: LockRange,
) -> OpResult<NamespaceChange> {
    let session = check_owner(tx, owner, range)?;
    let before: Option<LocksRow> = store::get(tx.rows, &keys::locks(inode))?;
    match &before {
        Some(LocksRow::Delegated(holder)) if *holder == session => Ok(NamespaceChange::Locked { delegated: true }),
        // Nobody has locks, or another session decides about them. Either way this session has
        // none.
        None | Some(LocksRow::Delegated(_)) => Ok(NamespaceChange::Locked { delegated: false }),
        Some(LocksRow::Shared(locks)) => {
            let mut locks = locks.clone();
            locks.release(owner, range).map_err(|refusal| refused(inode, refusal))?;
            let after = shared(locks);
            replace(tx.rows, inode, before.as_ref(), after.as_ref())?;
            Ok(NamespaceChange::Locked { delegated: false })
        }
    }
}

pub(crate) fn return_locks<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    locks: &LockTable,
) -> OpResult<NamespaceChange> {
    let session = tx.session();
    if !locks.is_of(session) {
        return Err(LockError::NotItsLocks { session, inode }.into());
    }
    let before: Option<LocksRow> = store::get(tx.rows, &keys::locks(inode))?;
    if before == Some(LocksRow::Delegated(session)) {
        let after = shared(locks.clone());
        replace(tx.rows, inode, before.as_ref(), after.as_ref())?;
    }
    Ok(NamespaceChange::Done)
}

/// Answers `F_GETLK`.
pub(crate) fn test<R: Rows + ?Sized>(
    rows: &R,
    asker: SessionId,
    inode: InodeId,
    lock: &FileLock,
) -> OpResult<NamespaceAnswer> {
    match store::get(rows, &keys::locks(inode))? {
        Some(LocksRow::Delegated(holder)) if holder != asker => Err(decided_by(inode, holder)),
        None | Some(LocksRow::Delegated(_)) => Ok(NamespaceAnswer::Lock(None)),
        Some(LocksRow::Shared(locks)) => Ok(NamespaceAnswer::Lock(locks.conflict(lock))),
    }
}

/// All locks of a file, for administrators.
pub(crate) fn list<R: Rows + ?Sized>(rows: &R, asker: SessionId, inode: InodeId) -> OpResult<NamespaceAnswer> {
    match store::get(rows, &keys::locks(inode))? {
        Some(LocksRow::Delegated(holder)) if holder != asker => Err(decided_by(inode, holder)),
        None | Some(LocksRow::Delegated(_)) => Ok(NamespaceAnswer::Locks(Vec::new())),
        Some(LocksRow::Shared(locks)) => Ok(NamespaceAnswer::Locks(locks.iter().copied().collect())),
    }
}

/// Releases the locks of a session that has ended.
pub(crate) fn end_session<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, session: SessionId) -> Result<(), StoreError> {
    let (from, to) = keys::locked_files(session);
    // At most MAX_LOCKED_FILES, a limit that `lock` enforces.
    for (key, _) in rows.scan(&from, &to, usize::MAX)? {
        let inode = keys::second_id(&key).map(InodeId);
        let inode = inode.ok_or_else(|| StoreError::Broken("the key of a locked file is short".into()))?;
        let before: Option<LocksRow> = store::get(rows, &keys::locks(inode))?;
        let after = match &before {
            Some(LocksRow::Shared(locks)) => {
                let mut locks = locks.clone();
                locks.retain(|owner| owner.session != session);
                shared(locks)
            }
            None | Some(LocksRow::Delegated(_)) => None,
        };
        replace(rows, inode, before.as_ref(), after.as_ref())?;
    }
    Ok(())
}

fn check_owner<S: Rows + ?Sized>(
    tx: &Transaction<'_, '_, S>,
    owner: LockOwner,
    range: LockRange,
) -> OpResult<SessionId> {
    let session = tx.session();
    if owner.session == session && range.first <= range.last {
        return Ok(session);
    }
    Err(LockError::BadLock { session, owner, range }.into())
}

fn decided_by(inode: InodeId, session: SessionId) -> OpError {
    OpError::Obstructed(Obstacle::Locks { inode, session })
}

fn refused(inode: InodeId, refusal: LockRefusal) -> OpError {
    let refusal = match refusal {
        LockRefusal::Conflict(held) => LockError::Locked { inode, held },
        LockRefusal::Full => LockError::TooManyLocks(inode),
    };
    refusal.into()
}

fn shared(locks: LockTable) -> Option<LocksRow> {
    (!locks.is_empty()).then_some(LocksRow::Shared(locks))
}
