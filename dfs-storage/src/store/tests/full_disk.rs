//! Measures starts, checkpoints and memory on a full simulated hard disk: `cargo xtask long disks`.
//!
//! What the disk has at first is made up: segments with a header and no records, and their index in
//! a checkpoint. Everything afterwards is the store's own work. The time of a start is that of the
//! disk plus that of the processor.

use std::time::{Duration, Instant};

use dfs_disk::{Disk, DiskWork, HardDisk};

use super::*;
use crate::store::changed::ChangedSlots;
use crate::store::checkpoint::{CHECKPOINT_FILE, Checkpoint, Header, SegmentEntry, framed};
use crate::store::entry::{Entry, Extent};
use crate::store::format::{
    DATA_START, Lsn, SegmentHeader, SegmentState, Sequence, payload_bytes, record_length_bytes,
};
use crate::store::index::{Index, SegmentEnd};
use crate::store::segments::segment_name;
use crate::store::superblock::superblock;

const GB: u64 = 1_000_000_000;
const START_MAX: Duration = Duration::from_mins(2);

/// How the disk was written.
#[derive(Clone, Copy, Debug)]
struct Shape {
    name: &'static str,
    write_blocks: u32,
    chunk_writes: u64,
    is_random: bool,
}

const fn files(name: &'static str, write_blocks: u32, chunk_writes: u64) -> Shape {
    Shape {
        name,
        write_blocks,
        chunk_writes,
        is_random: false,
    }
}

const LARGE: Shape = files("large files", 256, 4);
const SMALL: Shape = files("files of 64 KiB", 16, 1);
const RANDOM: Shape = Shape {
    is_random: true,
    ..files("random writes of 4 KiB", 1, 1_024)
};

/// A prime, so that its multiples visit every remainder.
const STRIDE: u64 = 2_654_435_761;

struct Node {
    disk: HardDisk,
    options: StoreOptions,
    shape: Shape,
    /// Writes that have filled the disk, and all so far.
    filled: u64,
    writes: u64,
}

fn place(number: u64) -> (ChainId, ChunkId) {
    let data = DataId {
        origin: SessionId(STRIDE * STRIDE),
        number,
    };
    (ChainId(number as u32 % 48), ChunkId::new(data, ChunkIndex(0)))
}

fn mutation(n: u64) -> (Origin, ChunkVersion) {
    let mut origin = origin(n);
    (origin.id.session, origin.cut) = (SessionId(STRIDE * STRIDE), CutEpoch::NONE);
    // As if versions were counted by chain, which makes them no shorter than real ones.
    let (epoch, counter) = (Epoch(3), n / 48 + 1);
    (origin, ChunkVersion { epoch, counter })
}

impl Node {
    /// Leaves `room_bytes` for further writes.
    fn filled(shape: Shape, options: StoreOptions, room_bytes: u64) -> Self {
        let (disk, size, blocks) = (HardDisk::default(), options.segment_size_bytes, shape.write_blocks);
        superblock(&disk, &options).unwrap();
        let length = record_length_bytes(4 * blocks as usize, payload_bytes(blocks, 4096)) as u32;
        let records = u64::from((size - DATA_START) / length);
        let segments = (options.capacity_bytes - room_bytes) / u64::from(size);
        let (mut index, writes) = (Index::default(), segments * records);
        for number in 0..writes / shape.chunk_writes {
            let mut entry = Entry::default();
            for part in 0..shape.chunk_writes {
                let mut n = number * shape.chunk_writes + part;
                if shape.is_random {
                    n = n * STRIDE % writes;
                }
                let (origin, version) = mutation(n);
                entry.advance(origin, version);
                (entry.lsn, entry.base) = (Lsn(n + 1), Sequence(n / records + 1));
                entry.extents.push(Extent {
                    sequence: entry.base,
                    version,
                    offset: DATA_START + (n % records) as u32 * length,
                    first: BlockIndex(part as u32 * blocks),
                    record_blocks: blocks as u16,
                    skip: 0,
                    blocks: blocks as u16,
                    last_length_bytes: 4096,
                });
            }
            index.restore(place(number).0, place(number).1, &entry);
        }
        let segment = |slot: u64| {
            let (sequence, previous) = (Sequence(slot + 1), Lsn(slot * records));
            let header = SegmentHeader {
                cluster: options.cluster,
                node: options.node,
                slot: slot as u32,
                state: SegmentState::Used,
                sequence,
                first: Lsn(previous.0 + 1),
                previous,
                durable: previous,
            };
            let file = disk.create(&segment_name(header.slot), size.into()).unwrap();
            file.write_at(0, &[&header.encode()]).unwrap();
            let (end, last) = (DATA_START + records as u32 * length, Lsn(previous.0 + records));
            let (slot, sealed, rotten) = (header.slot, SegmentEnd { end, last }, false);
            (sequence, SegmentEntry { slot, sealed, rotten })
        };
        let checkpoint = Checkpoint {
            header: Header {
                cluster: options.cluster,
                node: options.node,
                published: Lsn(writes),
                durable: Lsn(writes),
                replay_from: Sequence(segments + 1),
                next_sequence: Sequence(segments + 1),
            },
            segments: (0..segments).map(segment).collect(),
            number: 1,
            free: Some(Vec::new()),
        };
        let mut encoder = framed::Encoder::new();
        let mut pieces: Vec<_> = std::iter::from_fn(|| encoder.chunks(&index)).collect();
        pieces.push(encoder.end(&checkpoint));
        let mut pieces = pieces.into_iter().map(|piece| Ok(piece.into()));
        disk.replace_from(CHECKPOINT_FILE, &mut pieces).unwrap();
        ChangedSlots::load(&disk, None).unwrap().0.write(&disk).unwrap();
        Self {
            disk,
            options,
            shape,
            filled: writes,
            writes,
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

    /// Writes until a checkpoint is due. Returns the last chunk with its version.
    fn write(&mut self, store: &ChunkStore) -> (ChunkId, ChunkVersion) {
        let (blocks, chunk_writes) = (self.shape.write_blocks, self.shape.chunk_writes);
        let payload = Bytes::from(vec![0; payload_bytes(blocks, 4096)]);
        loop {
            let mut n = self.writes;
            let (origin, version) = mutation(n);
            if self.shape.is_random {
                n = n * STRIDE % self.filled;
            }
            let write = Mutation::Write {
                first: BlockIndex((n % chunk_writes) as u32 * blocks),
                blocks,
                last_length_bytes: 4096,
                conditions: Vec::new(),
            };
            let (chain, chunk) = place(n / chunk_writes);
            store.apply(chain, chunk, version, origin, &write, &payload).unwrap();
            self.writes += 1;
            if store.log.is_checkpoint_due(&store.log.lock()) {
                store.sync().unwrap();
                return (chunk, version);
            }
        }
    }

    fn measure(mut self) -> Figures {
        let (store, _) = self.start();
        self.write(&store);
        assert!(store.maintain(&|_| Some(Duration::ZERO)).unwrap().checkpointed);
        let cycle = self.disk.take_work();
        // The worst moment for a crash: the most log, and the most changed slots.
        let (chunk, version) = self.write(&store);
        let admitted = store
            .log
            .changed_slots
            .lock()
            .admit(&self.disk, 0, 1..self.options.headers_read_max);
        admitted.unwrap();
        drop(store);
        let (store, after_crash) = self.start();
        assert_eq!(store.version(chunk), version);
        store.close().unwrap();
        let chunks = store.usage().chunks;
        drop(store);
        Figures {
            chunks,
            checkpoint_bytes: cycle.replaced_bytes,
            checkpoint_percent: 100.0 * cycle.replaced_bytes as f64 / cycle.written_bytes as f64,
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
        let node = Node::filled(shape, options, GB / 4);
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

fn at_full_size() {
    let sizes = [(LARGE, 16_000), (SMALL, 1_000), (RANDOM, 250)];
    let tenth_and_whole = sizes.map(|(shape, gigabytes)| [(shape, gigabytes / 10), (shape, gigabytes)]);
    let mut is_met = true;
    for (shape, gigabytes) in tenth_and_whole.concat() {
        let room_bytes = 32 * GB;
        let options = StoreOptions::new(ClusterId([7; 16]), StorageId(3), gigabytes * GB + room_bytes);
        let found = Node::filled(shape, options, room_bytes).measure();
        println!("{gigabytes} GB of {}, {} chunks", shape.name, found.chunks);
        let (size, percent) = (found.checkpoint_bytes >> 20, found.checkpoint_percent);
        println!("  a checkpoint has {size} MiB, and adds {percent:.1} %");
        println!(
            "  after a stop:  {}\n  after a crash: {}",
            found.after_stop, found.after_crash
        );
        is_met &= percent <= 10.0 && found.after_crash.work.time() + found.after_crash.processor <= START_MAX;
    }
    assert!(is_met, "a target is missed");
}
