//! Tests how segments are created ahead of need, and given back when the store is at rest.

use std::time::Duration;

use dfs_common::errno::EIO;
use dfs_disk::sim::Operation;

use super::*;

const SEGMENT: u32 = 4 << 20;

fn open(disk: &SimDisk) -> ChunkStore {
    let options = StoreOptions {
        segment_size_bytes: SEGMENT,
        checkpoint_interval_bytes: 1 << 30,
        at_rest_after: Duration::MAX,
        ..options(1_024)
    };
    ChunkStore::open(Arc::new(disk.clone()), options).unwrap().0
}

fn write(store: &ChunkStore, model: &mut Model, n: u64, blocks: u32) {
    let op = Op::Write {
        chunk: 0,
        first: 0,
        blocks,
        last: 4096,
    };
    step(store, model, &op, n).unwrap();
}

/// Writes until the log needs another segment. Returns how many files were created meanwhile.
fn made_by_writers(disk: &SimDisk, store: &ChunkStore, model: &mut Model) -> usize {
    let before = disk.files().len();
    for n in 1..=u64::from(SEGMENT) / (64 * 4096) {
        write(store, model, n, 64);
    }
    disk.files().len() - before
}

#[test]
fn the_next_segment_is_made_by_upkeep() {
    for blocks in [1, 64] {
        let disk = SimDisk::new();
        let store = open(&disk);
        let mut model = Model::new();
        let before = disk.files().len();
        store.maintain(&|_| Some(Duration::ZERO)).unwrap();
        assert_eq!(disk.files().len(), before, "nothing is written");
        write(&store, &mut model, 0, blocks);
        store.maintain(&|_| Some(Duration::ZERO)).unwrap();
        assert_eq!(disk.files().len(), before + 1);
        assert_eq!(made_by_writers(&disk, &store, &mut model), 0, "it was there");
        store.sync().unwrap();
        drop(store);
        assert_eq!(contents(&open(&disk.image(dfs_disk::sim::Image::Power))), model);
    }
}

#[test]
fn zeros_are_written_ahead_of_small_records_only() {
    for (blocks, expected) in [(1, 0), (64, 0xff)] {
        let disk = SimDisk::new();
        let store = open(&disk);
        let segment = dfs_disk::Disk::open(&disk, "segment-00000000").unwrap();
        // Beyond the record, as if the segment had been used before.
        let at = u64::from(blocks + 8) * 4096;
        segment.write_at(at, &[&[0xff]]).unwrap();
        write(&store, &mut Model::new(), 0, blocks);
        assert_eq!(segment.read_vec(at, 1).unwrap(), [expected]);
    }
}

#[test]
fn the_last_page_of_a_large_record_is_written_whole() {
    let disk = SimDisk::new();
    let store = open(&disk);
    let (segment, mut model) = (dfs_disk::Disk::open(&disk, "segment-00000000").unwrap(), Model::new());
    let unused = 4096..1 << 20;
    segment.write_at(4096, &[&vec![0xff; unused.len()]]).unwrap();
    write(&store, &mut model, 0, 64);
    let bytes = segment.read_vec(0, unused.end).unwrap();
    let written = bytes.iter().rposition(|&byte| byte != 0xff).unwrap() + 1;
    // The segment's header has a page. The record's header, sums and seals begin another.
    assert_eq!(written, (1 + 64 + 1) * 4096);
    assert_eq!(contents(&store), model);
}

#[test]
fn only_large_durable_writes_beyond_the_beginning_of_a_file_leave_the_cache() {
    for (index, blocks, is_evicted) in [(16, 64, true), (15, 64, false), (16, 8, false)] {
        let disk = SimDisk::new();
        let (store, chunk) = (open(&disk), ChunkId::new(DataId::numbered(1), ChunkIndex(index)));
        let mutation = Mutation::Write {
            first: BlockIndex(0),
            blocks,
            last_length_bytes: 4096,
            conditions: Vec::new(),
        };
        // More than one segment.
        for n in 1..=20 {
            let bytes = payload(chunk, &run(0, blocks, 4096, version(n)));
            store
                .apply(chain(0), chunk, version(n), origin(n), &mutation, &bytes)
                .unwrap();
        }
        // A compaction would sync.
        store.log.evict_bulk();
        assert_eq!(disk.evicted_bytes(), 0);
        store.sync().unwrap();
        store.maintain(&|_| Some(Duration::ZERO)).unwrap();
        let records = disk.evicted_bytes() / u64::from(blocks * 4096);
        assert_eq!(records, if is_evicted { 20 } else { 0 });
    }
}

#[test]
fn a_failed_write_of_zeros_poisons_the_store() {
    let disk = SimDisk::new();
    let store = open(&disk);
    let op = Op::Write {
        chunk: 0,
        first: 0,
        blocks: 1,
        last: 4096,
    };
    disk.fail(Operation::Write, 0, EIO);
    assert!(step(&store, &mut Model::new(), &op, 0).is_err());
    assert!(store.fault().is_some());
}

/// The space of removed chunks returns to the disk once nobody writes, even if the disk is large.
#[test]
fn a_store_at_rest_gives_its_room_back() {
    let disk = SimDisk::new();
    let resting = StoreOptions {
        segment_size_bytes: SEGMENT,
        checkpoint_interval_bytes: 1 << 30,
        ..options(4_096)
    };
    let open = || ChunkStore::open(Arc::new(disk.clone()), resting.clone()).unwrap().0;
    let store = open();
    let mut model = Model::new();
    // Fill 40 segments, of which only a few blocks stay live.
    for n in 0..40 * u64::from(SEGMENT) / (64 * 4096) {
        let op = Op::Write {
            chunk: (n % 12) as u8,
            first: 0,
            blocks: 64,
            last: 4096,
        };
        step(&store, &mut model, &op, n).unwrap();
    }
    for chunk in 0..8 {
        step(&store, &mut model, &Op::Remove { chunk }, 10_000 + u64::from(chunk)).unwrap();
    }
    store.sync().unwrap();
    let before = disk.files().len();
    let (mut steps, mut idle, mut last) = (0, 0, before);
    while idle < 3 {
        steps += 1;
        let more = store.maintain(&|_| Some(Duration::ZERO)).unwrap().more;
        let now = disk.files().len();
        // A crash at any moment loses nothing.
        let cut = Arc::new(disk.image(dfs_disk::sim::Image::Power));
        let found = contents(&ChunkStore::open(cut, resting.clone()).unwrap().0);
        assert!(found == model, "step {steps}");
        idle = if more || now != last { 0 } else { idle + 1 };
        last = now;
        assert!(steps < 500, "it does not end");
    }
    println!("{before} files became {last} in {steps} steps");
    assert!(before > 40 && last < 16, "{before} files became {last}");
    // The store can be written again.
    write(&store, &mut model, 20_000, 64);
    store.sync().unwrap();
    drop(store);
    assert_eq!(contents(&open()), model);
}
