//! The group commit of the block log: whatever order its threads run in, every sync that returns
//! has made durable what was written before it, and none waits for ever.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;

use bytes::Bytes;
use dfs_common::units::SEAL_SIZE_BYTES;
use dfs_common::wire::storage::{Mutation, Origin};
use dfs_common::{
    BlockIndex, ChainId, ChunkId, ChunkIndex, ChunkVersion, ClusterId, CutEpoch, DataId, Epoch, HybridClock, Level,
    RequestId, StorageId, errno,
};
use dfs_shuttle::disk::sim::{Image, Operation};
use dfs_shuttle::disk::{Disk, SimDisk};
use dfs_shuttle::store::{ChunkStore, StoreError, StoreOptions};
use shuttle::scheduler::{PctScheduler, RandomScheduler, Scheduler};
use shuttle::{Config, Runner, thread};

const WRITERS: u64 = 3;
const WRITES: u64 = 2;

/// Small, so that some writes begin a new segment.
const SEGMENT_BYTES: u32 = 8 << 10;
const DATA_BYTES: usize = 1_500;

/// Fixed, so that every run tries the same orders and CI does not fail by chance.
const SEED: u64 = 1;

/// Orders tried by each test and scheduler.
const ORDERS: usize = 500;

/// Depth of the bugs that PCT looks for: how many ordering constraints trigger them.
const DEPTH: usize = 4;

fn open(disk: &SimDisk) -> ChunkStore {
    let options = StoreOptions {
        segment_size_bytes: SEGMENT_BYTES,
        checkpoint_interval_bytes: 1 << 20,
        ..StoreOptions::new(ClusterId([7; 16]), StorageId(3), 32 * u64::from(SEGMENT_BYTES))
    };
    ChunkStore::open(Arc::new(disk.clone()), options).unwrap().0
}

const fn chunk(writer: u64) -> ChunkId {
    ChunkId::new(DataId::numbered(writer), ChunkIndex(0))
}

fn write(store: &ChunkStore, writer: u64, counter: u64) -> Result<(), StoreError> {
    let origin = Origin {
        id: RequestId::SYSTEM,
        level: Level::Quorum,
        cut: CutEpoch::NONE,
        stamp: HybridClock::default(),
        generation: dfs_common::Generation::NONE,
    };
    let mutation = Mutation::Write {
        first: BlockIndex(0),
        blocks: 1,
        last_length_bytes: DATA_BYTES as u32,
        conditions: Vec::new(),
    };
    let version = ChunkVersion {
        epoch: Epoch(1),
        counter,
    };
    let payload = Bytes::from(vec![writer as u8; SEAL_SIZE_BYTES + DATA_BYTES]);
    store.apply(ChainId(1), chunk(writer), version, origin, &mutation, &payload)
}

/// The disk as a power cut leaves it after a sync has returned, and the writer and counter that it
/// must contain.
type Promise = (SimDisk, u64, u64);

/// Writes and syncs. Returns all promises, and whether the store has failed.
fn work(disk: &SimDisk, store: &ChunkStore, writer: u64) -> (Vec<Promise>, bool) {
    let mut promises = Vec::new();
    for counter in 1..=WRITES {
        if write(store, writer, counter).and_then(|()| store.sync()).is_err() {
            return (promises, true);
        }
        promises.push((disk.image(Image::Power), writer, counter));
    }
    (promises, false)
}

/// Runs the writers at the same time, on a disk that fails the sync with this number.
fn run(failing_sync: Option<u64>) {
    let disk = SimDisk::new();
    let store = open(&disk);
    if let Some(after) = failing_sync {
        disk.fail(Operation::Sync, after, errno::EIO);
    }
    let writers: Vec<_> = (1..=WRITERS)
        .map(|writer| {
            let (disk, store) = (disk.clone(), store.clone());
            thread::spawn(move || work(&disk, &store, writer))
        })
        .collect();
    let ended: Vec<_> = writers.into_iter().map(|writer| writer.join().unwrap()).collect();
    let failed = ended.iter().filter(|(_, failed)| *failed).count();
    assert_eq!(failed > 0, store.fault().is_some(), "{failed} writers have failed");
    for (image, writer, counter) in ended.into_iter().flat_map(|(promises, _)| promises) {
        // By then the sync of another writer may have failed and condemned the store. What was
        // synced before must still be there.
        let _ = image.remove("poisoned");
        let found = open(&image).version(chunk(writer));
        assert!(
            found.counter >= counter,
            "{found} of writer {writer}, who synced {counter}"
        );
    }
}

fn in_every_order(scheduler: impl Scheduler + 'static, test: impl Fn() + Send + Sync + 'static) {
    let mut config = Config::new();
    config.stack_size = 1 << 20;
    Runner::new(scheduler, config).run(test);
}

#[test]
fn a_sync_covers_what_was_written_before_it() {
    in_every_order(RandomScheduler::new_from_seed(SEED, ORDERS), || run(None));
    in_every_order(PctScheduler::new_from_seed(SEED, DEPTH, ORDERS), || run(None));
}

#[test]
fn after_a_failed_sync_no_other_succeeds_and_nobody_waits() {
    for after in 0..3 {
        in_every_order(RandomScheduler::new_from_seed(SEED, ORDERS / 3), move || {
            run(Some(after));
        });
        in_every_order(PctScheduler::new_from_seed(SEED, DEPTH, ORDERS / 3), move || {
            run(Some(after));
        });
    }
}
