//! The thread that makes the store durable. All requests that arrive during a sync share the next
//! one.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, TrySendError};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use dfs_common::{Error, Result};
use dfs_tasks::inline;

use super::signs::Meter;
use crate::driver::QueueFull;
use crate::store::ChunkStore;

/// A sync that takes this long is worth a line in the log.
const SLOW: Duration = Duration::from_millis(200);

/// Unsynced data is synced without a request from this size on, because the next request would have
/// to wait for all of it.
const BACKLOG_BYTES: u64 = 4 << 20;

/// How often the thread checks for a backlog that nobody has reported, as that of a compaction.
const LOOK: Duration = Duration::from_millis(250);

/// The next part of a neighbour's copy waits while more than this is unsynced, whoever wrote it.
const COPIES_UNSYNCED_BYTES: u64 = 16 << 20;

/// Requests that may wait for the sync thread: as many syncs as one chain may have in progress. The
/// thread takes all of them before each sync, so only a disk that hangs fills the queue.
const MAX_WAITING: usize = 4_096;

/// Called on the sync thread with the result.
type SyncCallback = Box<dyn FnOnce(Result<()>) + Send>;

#[derive(Debug)]
pub(crate) struct Syncer {
    /// `None` only wakes the thread.
    asked: mpsc::SyncSender<Option<SyncCallback>>,
    /// The thread has been woken for a backlog.
    is_woken: Arc<AtomicBool>,
}

#[derive(Debug, thiserror::Error)]
enum NoThread {
    #[error("starting the sync thread: {0}")]
    NotStarted(io::Error),
    #[error("the sync thread is gone")]
    Gone,
}

dfs_common::error_code!(NoThread {
    NotStarted => Internal,
    Gone => Poisoned,
});

impl Syncer {
    pub(crate) fn start(store: ChunkStore, meter: Arc<Meter>) -> Result<(Self, JoinHandle<()>)> {
        let (asked, requests) = mpsc::sync_channel::<Option<SyncCallback>>(MAX_WAITING);
        let is_woken = Arc::<AtomicBool>::default();
        let woken = Arc::clone(&is_woken);
        let thread = std::thread::Builder::new()
            .name("dfs-sync".into())
            .spawn(move || {
                let has_backlog = || store.unsynced_bytes() >= BACKLOG_BYTES && store.fault().is_none();
                loop {
                    // What was written during the last sync has woken nobody.
                    woken.store(false, Ordering::SeqCst);
                    let pause = if has_backlog() { Duration::ZERO } else { LOOK };
                    let first = match requests.recv_timeout(pause) {
                        Ok(first) => first,
                        Err(RecvTimeoutError::Timeout) => None,
                        Err(RecvTimeoutError::Disconnected) => break,
                    };
                    let begun = Instant::now();
                    if first.is_none() && has_backlog() {
                        // A failure remains as the store's fault, which every later request
                        // reports.
                        let _ = meter.watch(|| store.sync());
                    }
                    // Requests that arrive during a sync wait for its end and for the next one.
                    let waiting: Vec<SyncCallback> = first
                        .into_iter()
                        .chain(requests.try_iter().take(MAX_WAITING).flatten())
                        .collect();
                    if waiting.is_empty() {
                        continue;
                    }
                    let outcome = meter.measure(|| store.sync()).map_err(Error::from);
                    let took = begun.elapsed();
                    if took >= SLOW {
                        tracing::warn!(
                            took_ms = took.as_millis() as u64,
                            "the disk was slow to sync the store: writes waited for it"
                        );
                    }
                    // This thread sends the answers too.
                    inline::run_woken(|| waiting.into_iter().for_each(|done| done(outcome.clone())));
                }
            })
            .map_err(NoThread::NotStarted)?;
        Ok((Self { asked, is_woken }, thread))
    }

    /// Has the thread sync a backlog at once.
    pub(crate) fn note_unsynced(&self, bytes: u64) {
        if bytes >= BACKLOG_BYTES && !self.is_woken.swap(true, Ordering::SeqCst) {
            let _ = self.asked.try_send(None);
        }
    }

    /// Has the sync thread make the store durable, then call `done`.
    ///
    /// This never waits for room in the queue, because the sync thread itself calls it from `done`,
    /// and would wait for itself.
    ///
    /// # Errors
    /// If the queue is full. `done` is not called then.
    pub(crate) fn sync(&self, done: impl FnOnce(Result<()>) + Send + 'static) -> Result<(), QueueFull> {
        match self.asked.try_send(Some(Box::new(done))) {
            Ok(()) => Ok(()),
            Err(TrySendError::Full(_)) => Err(QueueFull),
            Err(TrySendError::Disconnected(done)) => {
                if let Some(done) = done {
                    done(Err(NoThread::Gone.into()));
                }
                Ok(())
            }
        }
    }
}

/// Delays a neighbour's copy until the disk has caught up. Copies arrive as fast as the network
/// allows; without this the next client that requests a sync would wait for them.
pub(crate) async fn let_disk_catch_up(store: &ChunkStore, deadline: Duration) {
    let end = tokio::time::Instant::now() + deadline / 2;
    while store.unsynced_bytes() > COPIES_UNSYNCED_BYTES && store.fault().is_none() && tokio::time::Instant::now() < end
    {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use dfs_common::units::{BLOCK_SIZE_BYTES, SEAL_SIZE_BYTES};
    use dfs_common::wire::storage::{Mutation, Origin};
    use dfs_common::{
        BlockIndex, ChainId, ChunkId, ChunkIndex, ChunkVersion, ClusterId, DataId, Epoch, HybridClock, Level,
        RequestId, StorageId,
    };

    use super::*;
    use crate::store::{StoreError, StoreOptions};
    use dfs_disk::SimDisk;
    use dfs_disk::sim::{Image, Operation};

    const CHUNK: ChunkId = ChunkId::new(DataId::numbered(7), ChunkIndex(0));
    const WRITE_BYTES: u64 = 64 * (BLOCK_SIZE_BYTES + SEAL_SIZE_BYTES) as u64;

    fn open(disk: &SimDisk) -> ChunkStore {
        let options = StoreOptions::new(ClusterId([7; 16]), StorageId(3), 1 << 30);
        ChunkStore::open(Arc::new(disk.clone()), options).unwrap().0
    }

    fn write(store: &ChunkStore, counter: u64) {
        try_write(store, counter).unwrap();
    }

    fn try_write(store: &ChunkStore, counter: u64) -> std::result::Result<(), StoreError> {
        let origin = Origin {
            id: RequestId::SYSTEM,
            level: Level::Quorum,
            cut: dfs_common::CutEpoch::NONE,
            stamp: HybridClock::default(),
            generation: dfs_common::Generation::NONE,
        };
        let mutation = Mutation::Write {
            first: BlockIndex(0),
            blocks: 64,
            last_length_bytes: BLOCK_SIZE_BYTES as u32,
            conditions: Vec::new(),
        };
        let version = ChunkVersion {
            epoch: Epoch(1),
            counter,
        };
        let payload = Bytes::from(vec![1; WRITE_BYTES as usize]);
        store.apply(ChainId(1), CHUNK, version, origin, &mutation, &payload)
    }

    #[test]
    fn what_nobody_asks_to_sync_does_not_pile_up() {
        let disk = SimDisk::new();
        let store = open(&disk);
        let meter = Arc::<Meter>::default();
        let (syncer, thread) = Syncer::start(store.clone(), Arc::clone(&meter)).unwrap();
        write(&store, 1);
        std::thread::sleep(LOOK * 10);
        assert!(store.unsynced_bytes() > 0, "a small backlog waits for a request");
        for counter in 2..=20 {
            write(&store, counter);
        }
        let end = Instant::now() + Duration::from_secs(20);
        while store.unsynced_bytes() >= BACKLOG_BYTES {
            assert!(Instant::now() < end, "{}", store.unsynced_bytes());
            std::thread::sleep(LOOK);
        }
        drop(syncer);
        thread.join().unwrap();
        assert_eq!(
            meter.pace().done,
            0,
            "a backlog is larger than what peers sync, so it is not a sample"
        );
        // The last 4 MiB may be lost: no sync was requested for them.
        let newest = 20 - BACKLOG_BYTES / WRITE_BYTES;
        let found = open(&disk.image(Image::Power)).version(CHUNK);
        assert!(found.counter >= newest, "{found}");
    }

    #[test]
    fn a_full_queue_is_reported_at_once_and_loses_no_request() {
        let store = open(&SimDisk::new());
        let (syncer, thread) = Syncer::start(store, Arc::default()).unwrap();
        let (hang, hanging) = mpsc::channel::<()>();
        let (hung, is_hung) = mpsc::channel();
        let first = syncer.sync(move |result| {
            hung.send(result).unwrap();
            let _ = hanging.recv();
        });
        assert_eq!(first, Ok(()));
        is_hung.recv().unwrap().unwrap();
        let (answer, answers) = mpsc::channel();
        let request = || {
            let answer = answer.clone();
            syncer.sync(move |result| answer.send(result).unwrap())
        };
        for _ in 0..MAX_WAITING {
            assert_eq!(request(), Ok(()));
        }
        assert_eq!(request(), Err(QueueFull));
        drop(hang);
        for _ in 0..MAX_WAITING {
            answers.recv().unwrap().unwrap();
        }
        assert_eq!(request(), Ok(()), "there is room again");
        answers.recv().unwrap().unwrap();
        drop(syncer);
        thread.join().unwrap();
    }

    #[tokio::test]
    async fn copies_wait_for_the_disk_but_not_for_ever() {
        let disk = SimDisk::new();
        let store = open(&disk);
        let deadline = Duration::from_millis(400);
        let waits = async || {
            let start = Instant::now();
            let_disk_catch_up(&store, deadline).await;
            start.elapsed()
        };
        write(&store, 1);
        assert!(waits().await < deadline / 2, "little is unsynced");
        for counter in 2..=COPIES_UNSYNCED_BYTES / WRITE_BYTES + 2 {
            write(&store, counter);
        }
        assert!(waits().await >= deadline / 2, "the sender gives up otherwise");
        store.sync().unwrap();
        assert!(waits().await < deadline / 2, "the disk has caught up");
        for counter in 101..=COPIES_UNSYNCED_BYTES / WRITE_BYTES + 102 {
            write(&store, counter);
        }
        disk.fail(Operation::Write, 0, dfs_common::errno::EIO);
        assert!(try_write(&store, 1_000).is_err());
        assert!(store.unsynced_bytes() > COPIES_UNSYNCED_BYTES);
        assert!(waits().await < deadline / 2, "a store that fails says so at once");
    }
}
