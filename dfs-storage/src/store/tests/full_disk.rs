//! Measures starts, checkpoints and memory on a full simulated hard disk: `cargo xtask long disks`.
//!
//! What the disk has at first is [made up](super::made_up). Everything afterwards is the store's
//! own work. The time of a start is that of the disk plus that of the processor.

use std::time::{Duration, Instant};

use dfs_disk::{DiskWork, HardDisk};

use super::made_up::{LARGE, RANDOM, SMALL, Shape, filled, mutation, place, scattered};
use super::*;
use crate::store::format::payload_bytes;
use crate::store::layers::Layers;

const GB: u64 = 1_000_000_000;
const START_MAX: Duration = Duration::from_mins(2);
const MEMORY_MAX_BYTES: u64 = 2 << 30;

struct Node {
    disk: HardDisk,
    options: StoreOptions,
    shape: Shape,
    /// Writes that have filled the disk, and all so far.
    filled: u64,
    writes: u64,
    payload: Bytes,
}

/// The version of a chunk that has a row in memory. This reads no page.
fn version_of(chunks: &Layers, chunk: ChunkId) -> Option<ChunkVersion> {
    match chunks.table.find(chunk)? {
        (_, Row::Entry(stored)) => Some(stored.head().version),
        (chain, _) => Some(chunks.patch((chain, chunk))?.version()),
    }
}

fn options_for(bytes: u64) -> StoreOptions {
    StoreOptions::new(ClusterId([7; 16]), StorageId(3), bytes + 100 * GB)
}

impl Node {
    fn filled(shape: Shape, options: StoreOptions, bytes: u64) -> Self {
        let (disk, writes) = filled(shape, &options, bytes);
        Self {
            disk,
            options,
            shape,
            filled: writes,
            writes,
            payload: vec![0; payload_bytes(shape.write_blocks, 4096)].into(),
        }
    }

    fn start(&self) -> (ChunkStore, Start) {
        self.disk.take_work();
        let (began, mut opened) = (Instant::now(), None);
        let open = || opened = Some(ChunkStore::open(Arc::new(self.disk.clone()), self.options.clone()).unwrap());
        let memory_bytes = allocation_counter::measure(open).bytes_max;
        let (store, report) = opened.unwrap();
        assert!(report.from_checkpoint && !report.needs_resync(), "{report:?}");
        let start = Start {
            work: self.disk.take_work(),
            processor: began.elapsed(),
            memory_bytes,
        };
        (store, start)
    }

    /// Does the next write, after `prepare`. Returns its chunk and version.
    fn write(&mut self, store: &ChunkStore, prepare: impl FnOnce((ChainId, ChunkId))) -> (ChunkId, ChunkVersion) {
        let (blocks, chunk_writes) = (self.shape.write_blocks, self.shape.chunk_writes);
        let (mut n, (origin, version)) = (self.writes, mutation(self.writes));
        if self.shape.is_random {
            n = scattered(n, self.filled / chunk_writes * chunk_writes);
        }
        let write = Mutation::Write {
            first: BlockIndex((n % chunk_writes) as u32 * blocks),
            blocks,
            last_length_bytes: 4096,
            conditions: Vec::new(),
        };
        let (chain, chunk) = place(n / chunk_writes);
        prepare((chain, chunk));
        store
            .apply(chain, chunk, version, origin, &write, &self.payload)
            .unwrap();
        self.writes += 1;
        (chunk, version)
    }

    /// Leaves the disk as a crash at the worst moment would: with the most log after the
    /// checkpoint, and the most changed slots. Returns the last write.
    fn crash(&mut self) -> (ChunkId, ChunkVersion) {
        let (store, _) = self.start();
        // The pages are made up. A record needs only the version of its chunk.
        let known = std::mem::take(&mut store.log.index.write().chunks);
        let stand_in = |place: (ChainId, ChunkId)| {
            let chunks = &mut store.log.index.write().chunks;
            if let Some(version) = version_of(chunks, place.1).or_else(|| version_of(&known, place.1)) {
                chunks.put(
                    place,
                    &Entry {
                        version,
                        ..Entry::default()
                    },
                );
            }
        };
        loop {
            let last = self.write(&store, stand_in);
            if store.log.is_checkpoint_due(&store.log.lock()) {
                store.sync().unwrap();
                let mut changed = store.log.changed_slots.lock();
                changed.admit(&self.disk, 0, 1..self.options.headers_read_max).unwrap();
                return last;
            }
        }
    }

    fn measure(mut self) -> Figures {
        let (chunk, version) = self.crash();
        let (store, after_crash) = self.start();
        assert_eq!(version_of(&store.log.index.read().chunks, chunk), Some(version));
        let logged_bytes = store.log.lock().since_checkpoint_bytes;
        store.close().unwrap();
        let (checkpoint_bytes, shard_bytes) = (self.disk.take_work().replaced_bytes, store.shard_bytes());
        let chunks = store.usage().chunks;
        drop(store);
        Figures {
            chunks,
            checkpoint_bytes,
            shard_bytes,
            checkpoint_percent: 100.0 * checkpoint_bytes as f64 / logged_bytes as f64,
            after_crash,
            after_stop: self.start().1,
        }
    }
}

#[derive(Debug)]
struct Start {
    work: DiskWork,
    processor: Duration,
    memory_bytes: u64,
}

impl std::fmt::Display for Start {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (DiskWork { seeks, read_bytes, .. }, processor) = (self.work, self.processor);
        let (time, read, memory) = (self.work.time() + processor, read_bytes >> 20, self.memory_bytes >> 20);
        write!(
            f,
            "{time:.0?} ({seeks} seeks, {read} MiB read, {processor:.0?} of processor), {memory} MiB of memory"
        )
    }
}

#[derive(Debug)]
struct Figures {
    chunks: u64,
    checkpoint_bytes: u64,
    shard_bytes: u64,
    checkpoint_percent: f64,
    after_crash: Start,
    after_stop: Start,
}

/// Small enough for the gate, unless `FULL_DISKS` is set.
#[test]
fn starts_and_checkpoints_of_a_full_disk_are_cheap() {
    if std::env::var_os("FULL_DISKS").is_some() {
        return at_full_size();
    }
    for (shape, bytes_a_write) in [(LARGE, 200), (SMALL, 300), (RANDOM, 30)] {
        let gigabytes = if shape.is_random { 1 } else { 4 };
        let options = StoreOptions {
            segment_size_bytes: 2 << 20,
            checkpoint_interval_bytes: 1 << 20,
            headers_read_max: 16,
            ..StoreOptions::new(ClusterId([7; 16]), StorageId(3), gigabytes * GB)
        };
        let node = Node::filled(shape, options, gigabytes * GB - GB / 4);
        let (writes, found) = (node.filled, node.measure());
        assert!(found.checkpoint_percent <= 10.0, "{shape:?}: {found:?}");
        assert!(
            found.after_crash.work.seeks < 300 && found.after_stop.work.seeks < 50,
            "{shape:?}: {found:?}"
        );
        // A start also reads a segment into memory, and keeps something for each.
        let memory_max_bytes = writes * bytes_a_write + (4 << 20);
        assert!(found.after_stop.memory_bytes < memory_max_bytes, "{shape:?}: {found:?}");
    }
}

/// The limits of the index are a thousandth of the real ones.
fn scaled_down(options: &StoreOptions) -> StoreOptions {
    StoreOptions {
        checkpoint_interval_bytes: options.checkpoint_interval_bytes / 1_000,
        index_memory_bytes: options.index_memory_bytes / 1_000,
        // Pages must still have several entries.
        shard_bytes: options.shard_bytes / 250,
        ..options.clone()
    }
}

#[test]
fn the_memory_of_a_start_does_not_grow_with_the_shards() {
    for shape in [SMALL, RANDOM] {
        let options = StoreOptions {
            segment_size_bytes: 8 << 20,
            ..scaled_down(&options_for(16 * GB))
        };
        let found = Node::filled(shape, options, 16 * GB).measure();
        assert!(found.shard_bytes > 12 << 20, "{shape:?}: {found:?}");
        // One segment is in memory too.
        assert!(found.after_stop.memory_bytes < 12 << 20, "{shape:?}: {found:?}");
    }
}

/// What checkpoints and what merges add to the log, in percent, under a load that has gone on for
/// long. This takes real pages, so disk and limits are a thousandth of the real ones.
fn upkeep_percent(shape: Shape, bytes: u64) -> [f64; 2] {
    let mut node = Node::filled(shape, options_for(bytes), bytes / 1_000);
    node.options = scaled_down(&node.options);
    let (store, _) = node.start();
    while store.log.merge(Slack::InUse).unwrap() {}
    store.close().unwrap();
    let mut cycle = || {
        let (before, mut added) = (store.log.lock().appended_bytes, [0, 0]);
        while store.log.lock().appended_bytes - before < GB {
            node.write(&store, |_| ());
            node.disk.take_work();
            while store.log.merge(Slack::InUse).unwrap() {}
            added[1] += node.disk.take_work().replaced_bytes;
            if store.log.is_checkpoint_due(&store.log.lock()) {
                store.close().unwrap();
                added[0] += node.disk.take_work().replaced_bytes;
            }
        }
        added.map(|bytes| 100.0 * bytes as f64 / GB as f64)
    };
    cycle();
    cycle()
}

fn at_full_size() {
    let tenth_and_whole = [LARGE, SMALL, RANDOM].map(|shape| [(shape, 1_600), (shape, 16_000)]);
    let mut is_met = true;
    // The last is the largest such index that is all in memory.
    for (shape, gigabytes) in tenth_and_whole.concat().into_iter().chain([(RANDOM, 330)]) {
        let found = Node::filled(shape, options_for(gigabytes * GB), gigabytes * GB).measure();
        println!("{gigabytes} GB of {}, {} chunks", shape.name, found.chunks);
        let (size, percent) = (found.checkpoint_bytes >> 20, found.checkpoint_percent);
        println!("  a checkpoint has {size} MiB, and adds {percent:.1} %");
        if found.shard_bytes > 0 {
            let ([checkpoints, merges], size) = (upkeep_percent(shape, gigabytes * GB), found.shard_bytes >> 20);
            println!(
                "  shards have {size} MiB; at a thousandth, checkpoints add {checkpoints:.1} % and merges {merges:.1} %"
            );
        }
        let Figures {
            after_stop,
            after_crash,
            ..
        } = found;
        println!("  after a stop:  {after_stop}\n  after a crash: {after_crash}");
        is_met &= percent <= 10.0
            && after_crash.work.time() + after_crash.processor <= START_MAX
            && after_crash.memory_bytes <= MEMORY_MAX_BYTES;
    }
    assert!(is_met, "a target is missed");
}
