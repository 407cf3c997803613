//! Tests what a start may skip because of its checkpoint, and what is checked later instead.

use dfs_common::errno::ENOSPC;
use dfs_disk::Disk;
use dfs_disk::sim::{Image, Operation};

use super::*;
use crate::store::HeaderCheck;
use crate::store::segments::segment_name;

/// Writes to these chunks in turn, with upkeep in between if asked.
fn churn(store: &ChunkStore, model: &mut Model, numbers: std::ops::Range<u64>, upkeep: &[Op]) {
    for n in numbers {
        let write = Op::Write {
            chunk: (n % 8) as u8,
            first: 0,
            blocks: 4,
            last: 4096,
        };
        for op in [&write].into_iter().chain(upkeep) {
            step(store, model, op, n).unwrap();
        }
    }
    store.sync().unwrap();
}

/// No checkpoint is due unless the test writes one.
fn by_hand() -> StoreOptions {
    StoreOptions {
        checkpoint_interval_bytes: u64::MAX,
        headers_read_max: 16,
        at_rest_after: std::time::Duration::MAX,
        ..options(40)
    }
}

/// A store with 24 segments, most of them dead, and a checkpoint that lists them.
fn listed(disk: &SimDisk) -> (ChunkStore, Model) {
    let (store, mut model) = (open_with(disk, &by_hand()).0, Model::new());
    churn(&store, &mut model, 0..72, &[]);
    store.close().unwrap();
    (store, model)
}

/// In the order of the log.
fn slots_in_use(store: &ChunkStore) -> Vec<u32> {
    let index = store.log.index.read();
    index.segments.values().map(|segment| segment.file.slot).collect()
}

fn header_checks(store: &ChunkStore) -> Vec<HeaderCheck> {
    std::iter::from_fn(|| store.check_header().unwrap()).collect()
}

#[test]
fn the_log_is_found_in_segments_that_were_used_again_since_the_checkpoint() {
    for lose_list in [false, true] {
        let disk = SimDisk::new();
        let (store, mut model) = listed(&disk);
        let before = slots_in_use(&store);
        churn(&store, &mut model, 72..84, &[Op::Maintain]);
        assert!(before.contains(slots_in_use(&store).last().unwrap()));
        let crashed = disk.image(Image::Power);
        if lose_list {
            crashed.rot("changed", 26, 1);
        }
        let (store, report) = open_with(&crashed, &by_hand());
        assert!(report.rot.is_empty() && report.records >= 12, "{report:?}");
        assert_eq!(contents(&store), model);
        assert_eq!(header_checks(&store).is_empty(), lose_list);
        drop(store);
        assert_ne!(header_checks(&open_with(&crashed, &by_hand()).0), []);
    }
}

#[test]
fn the_log_is_found_in_segments_that_the_checkpoint_lists_as_free() {
    let disk = SimDisk::new();
    let (store, mut model) = listed(&disk);
    while store.maintain(&|_| Some(std::time::Duration::ZERO)).unwrap().more {}
    store.close().unwrap();
    drop(store);
    let (store, _) = open_with(&disk, &by_hand());
    let files = disk.files().len();
    churn(&store, &mut model, 72..110, &[]);
    assert_eq!(disk.files().len(), files, "no segment is new");
    assert_eq!(contents(&open_with(&disk.image(Image::Power), &by_hand()).0), model);
}

#[test]
fn segments_are_freed_on_a_disk_without_room_for_the_list() {
    let disk = SimDisk::new();
    let (store, mut model) = listed(&disk);
    disk.fail(Operation::Replace, 0, ENOSPC);
    churn(&store, &mut model, 72..200, &[Op::Maintain]);
    let (store, report) = open_with(&disk.image(Image::Power), &by_hand());
    assert_eq!((report.rot, contents(&store)), (vec![], model));
}

#[test]
fn a_damaged_header_that_the_start_has_skipped_is_restored_later() {
    let disk = SimDisk::new();
    let model = listed(&disk).1;
    disk.rot("segment-00000003", 50, 2);
    let (store, report) = open_with(&disk, &by_hand());
    assert_eq!(report.rebuilt, [""; 0]);
    let found = header_checks(&store);
    assert_eq!(found.iter().filter(|&it| *it != HeaderCheck::Sound).count(), 1);
    drop(store);
    disk.remove("checkpoint").unwrap();
    let (store, report) = open_with(&disk, &by_hand());
    assert_eq!((report.rebuilt, contents(&store)), (vec![], model));
}

#[test]
fn a_list_that_lacks_a_slot_condemns_the_store() {
    let disk = SimDisk::new();
    let (store, mut model) = listed(&disk);
    let stale = disk.read_file("changed").unwrap();
    churn(&store, &mut model, 72..84, &[Op::Maintain]);
    drop(store);
    disk.replace("changed", &[&stale]).unwrap();
    let (store, _) = open_with(&disk, &by_hand());
    while let Ok(Some(_)) = store.check_header() {}
    assert!(store.condemned().is_some());
}

#[test]
fn a_shortened_segment_takes_no_write_and_condemns_the_store() {
    for is_free in [false, true] {
        let disk = SimDisk::new();
        let (store, mut model) = listed(&disk);
        while store.maintain(&|_| Some(std::time::Duration::ZERO)).unwrap().more {}
        store.close().unwrap();
        let free = store.log.lock().free[5].slot;
        let name = segment_name(if is_free { free } else { slots_in_use(&store)[0] });
        drop(store);
        disk.replace(&name, &[&disk.read_file(&name).unwrap()[..8192]]).unwrap();
        let (store, _) = open_with(&disk, &by_hand());
        let (chunk, first, blocks, last) = (0, 0, 4, 4096);
        let write = Op::Write {
            chunk,
            first,
            blocks,
            last,
        };
        while let Ok(Some(_)) = store.check_header() {}
        assert!((72..180).any(|n| step(&store, &mut model, &write, n).is_err()));
        assert!(store.condemned().unwrap().contains("shortened"));
    }
}

#[test]
fn a_missing_segment_is_noticed_at_the_start() {
    let disk = SimDisk::new();
    let slots = slots_in_use(&listed(&disk).0);
    disk.remove(&segment_name(slots[slots.len() - 2])).unwrap();
    assert!(open_with(&disk, &by_hand()).1.needs_resync());
}

#[test]
fn only_the_format_before_is_written_until_the_store_is_finalized() {
    let disk = SimDisk::new();
    let options = StoreOptions {
        format: StoreFormat::Previous,
        ..by_hand()
    };
    let (store, mut model) = (open_with(&disk, &options).0, Model::new());
    churn(&store, &mut model, 0..72, &[]);
    store.close().unwrap();
    let version = || disk.read_file("checkpoint").unwrap()[8];
    assert!(version() == 5 && disk.open("changed").is_err());
    store.finalize().unwrap();
    assert_eq!(version(), 7);
    let (store, _) = open_with(&disk.image(Image::Power), &by_hand());
    assert_eq!(contents(&store), model);
    assert!(header_checks(&store).len() > 20);
}
