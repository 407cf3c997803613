//! A store whose index is on disk answers like one that has it in memory, and never acts on a page
//! that it could not read.

use std::time::Duration;

use dfs_common::{Generation, SnapshotId, VolumeId};
use dfs_disk::Disk;
use dfs_disk::sim::Image;
use proptest::prelude::*;

use super::*;
use crate::store::Selection;
use crate::store::segments::segment_name;

const CHUNKS: u8 = 30;

fn maintain(store: &ChunkStore) -> bool {
    store.maintain(&|_| Some(Duration::ZERO)).unwrap().more
}

fn write(chunk: u8, first: u32) -> Op {
    Op::Write {
        chunk,
        first,
        blocks: 1,
        last: 9,
    }
}

fn shard_files(disk: &SimDisk) -> Vec<(String, usize)> {
    let mut all = disk.files();
    all.retain(|(name, _)| ChunkStore::is_shard(name));
    all
}

fn follow_advice(disk: &dyn Disk) {
    let names = disk.list().unwrap().into_iter();
    names
        .filter(|it| ChunkStore::is_shard(it) || it == ChunkStore::FAULT_MARK)
        .for_each(|it| disk.remove(&it).unwrap());
}

/// No row stays in memory.
fn all_on_disk() -> StoreOptions {
    StoreOptions {
        index_memory_bytes: 0,
        checkpoint_interval_bytes: u64::MAX,
        ..sharding(200)
    }
}

/// Twelve chunks with entries that are worth a patch, all in shards that a checkpoint names.
fn filled() -> (SimDisk, ChunkStore, Model) {
    let (disk, mut model) = (SimDisk::new(), Model::new());
    let (store, _) = open_with(&disk, &all_on_disk());
    for n in 0..120 {
        step(&store, &mut model, &write(n % 12, u32::from(n) / 6), n.into()).unwrap();
    }
    while maintain(&store) {}
    store.close().unwrap();
    assert_eq!(store.log.index.read().chunks.table.weight_bytes(), 0);
    (disk, store, model)
}

/// Applies a mutation in the generation of one of several snapshots.
fn mutate(store: &ChunkStore, (kind, which, first): (u8, u8, u32), n: u64) {
    let (v, after, volume) = (version(n + 1), SnapshotId(n as u32 / 150), VolumeId(1));
    let mut origin = Origin {
        generation: Generation { after, volume },
        ..origin(n)
    };
    let (first, blocks, mut bytes) = (BlockIndex(first), 1, Bytes::new());
    let mutation = match kind {
        0 => Mutation::Punch { first, blocks: 3 },
        1 => {
            origin.cut = if first.0 < 8 { CutEpoch::GONE } else { origin.cut };
            Mutation::Remove
        }
        _ => {
            bytes = payload(chunk(which), &run(first.0, blocks, 50, v));
            Mutation::Write {
                first,
                blocks,
                last_length_bytes: 50,
                conditions: Vec::new(),
            }
        }
    };
    store
        .apply(chain(which), chunk(which), v, origin, &mutation, &bytes)
        .unwrap();
}

fn compare(store: &ChunkStore, twin: &ChunkStore) {
    for which in 0..CHUNKS {
        let (id, chain) = (chunk(which), chain(which));
        let about = |it: &ChunkStore| {
            let lists = (it.list(chain, Some(id), 3), it.chunks_of(chain, id.data, id.index));
            let past = it
                .read_selected(id, Selection::AsOf(SnapshotId(1)), BlockIndex(0), 30)
                .unwrap();
            let entry = (it.chain_of(id), it.state(id), it.history(id), past);
            (lists, entry, it.chunks_after(Some((chain, id)), 2))
        };
        assert_eq!(about(store), about(twin), "{id}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn it_answers_like_an_index_in_memory(
        steps in proptest::collection::vec((0_u8..60, prop_oneof![0..4_u8, 0..CHUNKS], 0_u32..24), 300..900),
        index_memory_bytes in 0_u64..3_000,
    ) {
        let options = StoreOptions { index_memory_bytes, segment_size_bytes: 16 << 10, ..sharding(12) };
        let (mut disk, twin) = (SimDisk::new(), open(&SimDisk::new(), 200).0);
        let (mut store, mut has_had_shards) = (open_with(&disk, &options).0, false);
        for (n, step @ (kind, which, _)) in (0_u64..).zip(steps) {
            match kind {
                2 => [&store, &twin].iter().for_each(|it| it.drop_chunk(chain(which), chunk(which)).unwrap()),
                3 => store.close().unwrap(),
                4 | 5 => {
                    store.sync().unwrap();
                    disk = disk.image(if kind == 4 { Image::Power } else { Image::Torn(n) });
                    let (reopened, report) = open_with(&disk, &options);
                    prop_assert_eq!((report.rot, report.rebuilt), (vec![], vec![]));
                    store = reopened;
                }
                6 => compare(&store, &twin),
                7..=11 => drop(maintain(&store)),
                _ => [&store, &twin].iter().for_each(|it| mutate(it, step, n)),
            }
            has_had_shards |= store.has_shards();
        }
        compare(&store, &twin);
        check_counts(&store);
        prop_assert_eq!(store.gone(chain(0), 99), twin.gone(chain(0), 99));
        prop_assert!(has_had_shards || store.log.index.read().chunks.table.weight_bytes() < 4_000);
    }
}

#[test]
fn rows_leave_the_memory_and_dropped_chunks_the_disk() {
    let (disk, store, model) = filled();
    assert!(shard_files(&disk).len() > 2 && contents(&store) == model);
    drop(store);
    // Far from the limit of its memory, but at rest.
    let (store, report) = open_with(&disk, &options(200));
    assert!(report.from_checkpoint && store.has_shards());
    (0..12).for_each(|which| store.drop_chunk(chain(which), chunk(which)).unwrap());
    assert!(store.may_have_chunks(chain(0)) && store.list(chain(0), None, 1).is_empty());
    while maintain(&store) {}
    assert_eq!((shard_files(&disk), store.shard_bytes()), (vec![], 0));
    assert!(!store.may_have_chunks(chain(0)));
    assert_eq!(store.log.index.read().chunks.table.weight_bytes(), 0);
}

#[test]
fn a_start_reads_no_page() {
    let (disk, store, mut model) = filled();
    let ops = [
        write(0, 1),
        Op::Drop { chunk: 1 },
        Op::Remove { chunk: 2 },
        write(0, 2),
        Op::Sync,
    ];
    (200..)
        .zip(&ops)
        .for_each(|(n, op)| step(&store, &mut model, op, n).unwrap());
    let (sound, damaged) = (disk.image(Image::Power), disk.image(Image::Power));
    for (name, _) in shard_files(&damaged) {
        damaged.rot(&name, 5, 1);
    }
    for disk in [&damaged, &sound] {
        let (store, report) = open_with(disk, &all_on_disk());
        assert!(report.from_checkpoint && report.rot.is_empty() && store.fault().is_none());
    }
    assert_eq!(contents(&open_with(&sound, &all_on_disk()).0), model);
}

#[test]
fn damage_to_any_byte_of_a_shard_is_noticed_and_the_log_still_has_everything() {
    let (disk, _store, model) = filled();
    let (name, size) = shard_files(&disk).remove(1);
    let (mut rebuilt, mut condemned) = (0, 0);
    for at in (0..size).step_by(7) {
        let disk = disk.image(Image::Power);
        disk.rot(&name, at, 4);
        let (mut store, report) = open_with(&disk, &all_on_disk());
        if report.from_checkpoint {
            assert!(store.chunks_after(None, 99).len() < 12 && store.check_index().is_err());
            assert!((0..12).all(|it| store.read(chunk(it), BlockIndex(0), 1).is_err()));
            assert!(step(&store, &mut Model::new(), &write(0, 0), 500).is_err() && store.close().is_err());
            assert!(store.condemned().unwrap().contains(&name) && ChunkStore::poisoned(&disk).unwrap().is_some());
            follow_advice(&disk);
            (store, condemned) = (open_with(&disk, &all_on_disk()).0, condemned + 1);
        } else {
            rebuilt += report.rebuilt.len();
        }
        assert_eq!((contents(&store), shard_files(&disk)), (model.clone(), vec![]), "{at}");
    }
    assert!(rebuilt > 0 && condemned > 0);
}

#[test]
fn a_segment_that_is_missing_at_a_start_is_found_in_the_shards() {
    let options = StoreOptions {
        segment_size_bytes: 8 << 10,
        new_store: StoreId([1; 16]),
        ..all_on_disk()
    };
    let (disk, mut model) = (SimDisk::new(), Model::new());
    let (store, _) = open_with(&disk, &options);
    (0..120).for_each(|n| step(&store, &mut model, &write(n / 10, n.into()), n.into()).unwrap());
    while maintain(&store) {}
    store.close().unwrap();
    let slot = store.log.index.read().segments.values().nth(2).unwrap().file.slot;
    drop(store);
    disk.remove(&segment_name(slot)).unwrap();
    let new_store = StoreId([2; 16]);
    let (store, report) = open_with(
        &disk,
        &StoreOptions {
            new_store,
            ..options.clone()
        },
    );
    let lost = |report: &RecoveryReport| {
        report
            .rot
            .iter()
            .filter_map(|it| it.chunk)
            .collect::<std::collections::BTreeSet<_>>()
    };
    assert!((1..4).contains(&lost(&report).len()) && store.id() == new_store);
    while maintain(&store) {}
    store.close().unwrap();
    drop(store);
    let (store, again) = open_with(&disk, &options);
    assert_eq!((lost(&again), store.id()), (lost(&report), new_store));
    for id in (0..12).map(chunk) {
        assert_eq!(store.read(id, BlockIndex(0), 999).is_err(), lost(&report).contains(&id));
    }
}

#[test]
fn a_patch_that_does_not_follow_its_entry_is_never_served_and_condemns_the_store() {
    let (disk, store, mut model) = filled();
    let place = (chain(0), chunk(0));
    step(&store, &mut model, &write(0, 1), 200).unwrap();
    let mut patch = crate::store::patch::Patch::after(version(199));
    patch.mutations = store.log.index.read().chunks.patch(place).unwrap().mutations;
    store.log.index.write().restore(place, Row::Patch(patch.pack()));
    store.close().unwrap();
    let (store, _) = open_with(&disk.image(Image::Power), &all_on_disk());
    assert!(matches!(
        store.read(chunk(0), BlockIndex(0), 1),
        Err(StoreError::Corrupt { .. })
    ));
    assert!(store.maintain(&|_| None).is_err());
    assert!(store.condemned().unwrap().contains("is lost"));
}

#[test]
fn an_index_that_is_too_large_for_the_memory_is_rebuilt_only_if_somebody_insists() {
    let disk = dfs_disk::HardDisk::default();
    let open = || ChunkStore::open(Arc::new(disk.clone()), options(24));
    drop(open().unwrap());
    disk.create("index-00000001", 3 << 30).unwrap();
    disk.replace("checkpoint", &[b"damaged"]).unwrap();
    assert!(open().unwrap_err().to_string().contains("9 GiB of memory"));
    follow_advice(&disk);
    open().unwrap();
}

#[test]
fn without_room_for_a_shard_the_rows_stay_in_memory() {
    let (disk, store, mut model) = filled();
    step(&store, &mut model, &write(0, 1), 200).unwrap();
    let before = shard_files(&disk);
    disk.fail(dfs_disk::sim::Operation::Replace, 0, 28);
    assert!(!store.log.merge(Slack::InUse).unwrap() && store.log.shard_files.lock().merges.is_pausing());
    disk.heal();
    assert_eq!(
        (contents(&store), shard_files(&disk), store.fault()),
        (model, before, None)
    );
    check_counts(&store);
}

#[test]
fn a_chunk_that_was_missing_before_the_last_shard_went_is_found_in_the_next() {
    let (_disk, store, mut model) = filled();
    for which in 0..12 {
        step(&store, &mut model, &Op::Drop { chunk: which }, 0).unwrap();
        assert_eq!(store.version(chunk(which)), ChunkVersion::NONE);
    }
    while maintain(&store) {}
    assert!(!store.has_shards());
    step(&store, &mut model, &write(0, 0), 200).unwrap();
    while maintain(&store) {}
    assert!(store.has_shards() && contents(&store) == model);
}

#[test]
fn compaction_goes_on_while_no_checkpoint_can_remove_the_obsolete_shards() {
    let (disk, store, mut model) = filled();
    step(&store, &mut model, &write(0, 0), 200).unwrap();
    assert!(store.log.merge(Slack::InUse).unwrap());
    disk.fail(dfs_disk::sim::Operation::Replace, 0, 28);
    let large = Op::Write {
        chunk: 1,
        first: 0,
        blocks: 8,
        last: 4096,
    };
    // Twice the capacity.
    (201..1_000).for_each(|n| step(&store, &mut model, &large, n).unwrap());
    assert_eq!(contents(&store), model);
}

#[test]
fn the_loss_of_the_segment_that_was_last_at_the_checkpoint_is_noticed() {
    for is_merged in [false, true] {
        let (disk, store, mut model) = filled();
        let mut n = 200;
        let mut fill_segment = |chunk| {
            let active = store.log.lock().active_sequence();
            while store.log.lock().active_sequence() == active {
                let large = Op::Write {
                    chunk,
                    first: 100 + 8 * (n as u32 - 200),
                    blocks: 8,
                    last: 4096,
                };
                step(&store, &mut model, &large, n).unwrap();
                n += 1;
            }
        };
        fill_segment(0);
        while is_merged && store.log.merge(Slack::InUse).unwrap() {}
        store.close().unwrap();
        let slot = store.log.index.read().segments.values().last().unwrap().file.slot;
        fill_segment(1);
        store.sync().unwrap();
        let disk = disk.image(Image::Power);
        disk.remove(&segment_name(slot)).unwrap();
        let (_, report) = open_with(&disk, &all_on_disk());
        assert!(
            report.rot.iter().any(|it| it.chunk == Some(chunk(0))),
            "{is_merged}: {report:?}"
        );
    }
}
