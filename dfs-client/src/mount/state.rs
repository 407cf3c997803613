//! An open file: its pure state behind a mutex, and what async code needs to take turns on it.
//!
//! The mutex is never held over an await: async code takes a snapshot, does its I/O, and stores the
//! result.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use dfs_common::clone::Layers;
use dfs_common::inline::Placement;
use dfs_common::{
    ChainId, ChunkIndex, CutEpoch, DataId, InodeId, Layout, Level, Owner, Result, RoutingTable, SessionId,
    SnapshotSlot, VolumeId,
};
use dfs_crypto::block::BlockCipher;
use dfs_file::dirty::Slab;
use dfs_file::pending::PendingChanges;
use dfs_file::state::FileCore;
use parking_lot::Mutex;
use tokio::sync::{MutexGuard, RwLock, Semaphore, watch};
use tokio::time::Instant;

use super::reason::Reason;
use crate::chunks::StoredData;
use crate::lock_table::lockers::Lockers;

/// How long a read at the end of a file waits for writes to it. They may be waiting for a leader.
const WRITES_IN_PROGRESS: Duration = Duration::from_millis(100);

/// The right to buffer one write.
pub(crate) enum Cover<'a> {
    /// It has to be checked when the write is added.
    Unchecked,
    /// The lease was granted just now, and is not returned before this is dropped.
    Granted { _turn: MutexGuard<'a, ()> },
    /// The lease was not granted in time.
    Waived,
}

/// The file, key, level and session of a read.
#[derive(Clone, Copy)]
pub(crate) struct Reading<'a> {
    pub(crate) inode: InodeId,
    pub(crate) snapshot: Option<SnapshotSlot>,
    pub(crate) cipher: &'a BlockCipher,
    pub(crate) level: Level,
    pub(crate) session: SessionId,
}

pub(crate) struct FileState {
    pub(crate) inode: InodeId,
    /// The data id and layout. They change when the file moves to another tier, which it never does
    /// while it is open for writing.
    pub(crate) body: Mutex<(DataId, Layout)>,
    pub(crate) read_level: Level,
    pub(crate) write_level: Level,
    pub(crate) cipher: Arc<BlockCipher>,
    /// The session in which the file was opened. Its handles end with that session.
    pub(crate) session: SessionId,
    pub(crate) volume: VolumeId,
    pub(crate) inner: Mutex<FileCore>,
    /// Changes whenever a slab is done.
    pub(crate) progress: watch::Sender<u64>,
    /// Writes share it, and a truncation takes it alone. It protects no state, but orders these two
    /// kinds of system calls.
    pub(crate) gate: RwLock<()>,

    /// One commit at a time.
    pub(crate) commit_turn: tokio::sync::Mutex<()>,
    /// When the last one began.
    pub(crate) committed_ms: AtomicU64,
    /// Held while the write lease is requested or returned.
    pub(crate) lease_turn: tokio::sync::Mutex<()>,
    pub(crate) in_flight: Semaphore,
    pub(crate) dirty_room: Semaphore,
    pub(crate) lockers: Lockers,
}

impl FileState {
    pub(crate) fn data(&self) -> DataId {
        self.body.lock().0
    }

    pub(crate) fn layout(&self) -> Layout {
        self.body.lock().1
    }

    /// Follows a move that the known attributes show, and returns where the bytes are.
    pub(crate) fn follow(&self) -> (StoredData, Placement, Layers) {
        let inner = self.inner.lock();
        let file = inner.attributes().file.as_ref();
        if let Some(file) = file.filter(|_| inner.is_committed()) {
            *self.body.lock() = (file.data, file.layout);
        }
        let (placement, layers) = file.map_or_default(|file| (file.placement, file.layers.clone()));
        (self.stored(), placement, layers)
    }

    pub(crate) fn chain_of(&self, table: &RoutingTable, index: ChunkIndex) -> Result<ChainId> {
        let layout = self.layout();
        table
            .tables
            .get(&layout.table)
            .and_then(|chains| layout.chain_of(chains, index))
            .ok_or_else(|| {
                Reason::NoChainTable {
                    inode: self.inode,
                    table: layout.table,
                    version: table.version,
                }
                .into()
            })
    }

    pub(crate) fn stored(&self) -> StoredData {
        let (data, layout) = *self.body.lock();
        StoredData::own(self.inode, data, layout)
    }

    /// As far as this mount knows.
    pub(crate) fn placement(&self) -> Placement {
        self.inner
            .lock()
            .attributes()
            .file
            .as_ref()
            .map_or_default(|file| file.placement)
    }

    /// It may have moved to its chain since this mount has last looked.
    pub(crate) fn may_be_inline(&self) -> bool {
        self.placement().is_in_metadata()
    }

    pub(crate) fn layers(&self) -> Layers {
        let inner = self.inner.lock();
        inner
            .attributes()
            .file
            .as_ref()
            .map_or_default(|file| file.layers.clone())
    }

    pub(crate) fn reading(&self) -> Reading<'_> {
        Reading {
            inode: self.inode,
            snapshot: self.inode.snapshot(),
            cipher: &self.cipher,
            level: self.read_level,
            session: self.session,
        }
    }

    /// Whether the file is longer than `end` once the writes in progress have been added. `false`
    /// after the deadline.
    pub(crate) async fn grows_beyond(&self, end: u64, deadline: Instant) -> bool {
        let until = deadline.min(Instant::now() + WRITES_IN_PROGRESS);
        let _alone = tokio::time::timeout_at(until, self.gate.write()).await;
        self.length() > end && Instant::now() < deadline
    }

    pub(crate) fn tick(&self) {
        self.progress.send_modify(|count| *count += 1);
    }
}

/// Single facts, as [`FileCore`] defines them. Each may be outdated when it is returned, so a
/// decision that needs two of them takes the lock itself.
impl FileState {
    pub(crate) fn length(&self) -> u64 {
        self.inner.lock().length()
    }

    pub(crate) fn stable_length(&self) -> u64 {
        self.inner.lock().stable_length()
    }

    /// The length that the metadata group is known to have.
    pub(crate) fn committed_length(&self) -> u64 {
        self.inner.lock().attributes().length_bytes
    }

    pub(crate) fn cut(&self) -> CutEpoch {
        self.inner.lock().cut()
    }

    pub(crate) fn owner(&self) -> Owner {
        self.inner.lock().owner()
    }

    pub(crate) fn foreign(&self) -> u64 {
        self.inner.lock().foreign()
    }

    pub(crate) fn unannounced(&self) -> PendingChanges {
        self.inner.lock().unannounced()
    }

    pub(crate) fn is_quiet(&self) -> bool {
        self.inner.lock().is_quiet()
    }

    pub(crate) fn is_growing(&self) -> bool {
        self.inner.lock().growing().is_some()
    }

    pub(crate) fn is_overtaken(&self, slab: &Slab) -> bool {
        self.inner.lock().is_overtaken(slab)
    }

    pub(crate) fn is_within_right(&self, end: u64) -> bool {
        self.inner.lock().is_within_right(end)
    }

    /// Whether other kernels have yet to hear of pages that this one has written back.
    pub(crate) fn owes_callback(&self) -> bool {
        self.inner.lock().readers().is_owing()
    }
}
