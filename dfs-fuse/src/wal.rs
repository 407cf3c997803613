//! Keeps an SQLite database in WAL mode on one mount at a time.
//!
//! Its connections coordinate through a mapped file `NAME-shm`, partly without locks. Mappings are
//! not shared memory between machines, so commits would be lost. Every connection holds a shared
//! lock on one byte of that file. While another mount has that lock, this one refuses it, and
//! SQLite reports that the database is locked.

use std::collections::BTreeMap;

use dfs_client::{Client, LockWait};
use dfs_common::{FileHandleId, InodeId, LockFamily, LockKind, LockRange, Result, ValidName};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

const SUFFIX: &[u8] = b"-shm";

/// SQLite's "dead man switch".
const CONNECTED: LockRange = LockRange { first: 128, last: 128 };

/// Files that are remembered. Each open looks its file up again.
const FILES_MAX: usize = 4_096;

#[derive(Debug, thiserror::Error)]
#[error(
    "inode {0} belongs to an SQLite database in WAL mode that another mount has open; use it from one mount, or set \
     PRAGMA journal_mode=DELETE"
)]
struct OpenElsewhere(InodeId);

dfs_common::error_code!(OpenElsewhere => LockConflict);

#[derive(Debug, Default)]
pub(crate) struct WalIndexes {
    /// Each with whether a refusal has been logged.
    files: Mutex<BTreeMap<InodeId, bool>>,
    /// One connection at a time, so that a local holder of the lock proves that no other mount has
    /// it.
    turn: tokio::sync::Mutex<()>,
}

impl WalIndexes {
    pub(crate) fn all(&self) -> Vec<InodeId> {
        self.files.lock().keys().copied().collect()
    }

    pub(crate) fn restore(&self, all: &[InodeId]) {
        self.files.lock().extend(all.iter().map(|&inode| (inode, false)));
    }

    /// The kernel gets this name.
    pub(crate) fn note(&self, name: &ValidName, inode: InodeId) {
        if name.as_bytes().ends_with(SUFFIX) {
            let mut files = self.files.lock();
            if files.len() >= FILES_MAX && !files.contains_key(&inode) {
                files.pop_first();
            }
            files.entry(inode).or_default();
        }
    }

    /// Whether this lock opens a connection.
    pub(crate) fn is_connection(&self, inode: InodeId, lock: (LockRange, LockKind)) -> bool {
        lock == (CONNECTED, LockKind::Shared) && self.files.lock().contains_key(&inode)
    }

    /// Takes that lock, unless another mount has it.
    pub(crate) async fn connect(
        &self,
        client: &Client,
        (inode, handle): (InodeId, FileHandleId),
        (owner, process): (u64, u32),
        stop: &CancellationToken,
    ) -> Result<()> {
        let _turn = self.turn.lock().await;
        let check = async || match client
            .test_lock(handle, owner, (CONNECTED, LockKind::Exclusive))
            .await?
        {
            Some(held) if client.is_foreign(&held) => Err(self.refuse(inode)),
            _ => Ok(()),
        };
        // Also before, so that a mount that keeps trying does not disturb the one that has it.
        check().await?;
        let (locker, lock) = ((LockFamily::Record, owner, process), (CONNECTED, LockKind::Shared));
        client.lock(handle, locker, lock, LockWait::Never, stop).await?;
        let checked = check().await;
        if checked.is_err() {
            client.unlock(handle, (LockFamily::Record, owner), CONNECTED).await?;
        }
        checked
    }

    fn refuse(&self, inode: InodeId) -> dfs_common::Error {
        if self.files.lock().insert(inode, true) != Some(true) {
            tracing::warn!("{}", OpenElsewhere(inode));
        }
        OpenElsewhere(inode).into()
    }
}
