//! Tests that a store which refuses data can make no more room, and says that it is full.

use std::time::Duration;

use dfs_common::units::is_full;

use super::*;
use crate::store::format::Kind;
use crate::store::index::IndexChange;
use crate::store::log::Draft;
use crate::store::types::Urgency;

/// Runs upkeep until it has nothing left to do.
fn settle(store: &ChunkStore) {
    let is_done = |_| {
        let step = store.maintain(&|_| Some(Duration::ZERO)).unwrap();
        !(step.more || step.checkpointed || step.compacted.is_some())
    };
    assert!((0..200).any(is_done), "upkeep never ends");
}

fn is_refused(result: Result<(), StoreError>) -> bool {
    match result {
        Ok(()) => false,
        Err(StoreError::NoSpace { .. }) => true,
        Err(error) => panic!("{error}"),
    }
}

/// Copies a chunk as a resync does: upkeep runs between the attempts. Returns whether it arrived.
fn copy(store: &ChunkStore, model: &mut Model, op: &Op, n: u64) -> bool {
    (0..4).any(|_| {
        let arrived = !is_refused(step(store, model, op, n));
        settle(store);
        arrived
    })
}

fn says_full(store: &ChunkStore) -> bool {
    let usage = store.usage();
    is_full(usage.total_bytes, usage.used_bytes)
}

/// Two stores with room for `segments`: by its capacity, and on a disk that others have filled.
fn small_stores(segments: u64) -> [(SimDisk, ChunkStore); 2] {
    [segments, 100].map(|capacity| {
        let disk = SimDisk::new();
        let (store, _) = open(&disk, capacity);
        if capacity > segments {
            disk.limit(segments * u64::from(SEGMENT) + u64::from(SEGMENT) / 2);
        }
        (disk, store)
    })
}

/// One block after the other, as the part of a copy.
fn stage(store: &ChunkStore, which: u8, block: u32) -> Result<(), StoreError> {
    let run = run(block, 1, 4096, version(1));
    store.install_part(chunk(which), None, &[run], &payload(chunk(which), &run))
}

#[test]
fn a_copy_that_did_not_fit_leaves_its_room_to_others() {
    for (_disk, store) in small_stores(5) {
        let mut model = Model::new();
        let install = |chunk, parts| Op::Install {
            chunk,
            runs: vec![(0, 2); parts],
        };
        assert!(!copy(&store, &mut model, &install(0, 100), 0));
        for which in 1..8 {
            assert!(copy(&store, &mut model, &install(which, 5), which.into()), "{which}");
        }
        assert_eq!(contents(&store), model);
    }
}

#[test]
fn a_copy_whose_sender_is_gone_is_dropped_in_the_end() {
    for (kept_for, is_dropped) in [(Duration::ZERO, true), (Duration::from_hours(1), false)] {
        let options = StoreOptions {
            copy_kept_for: kept_for,
            ..options(12)
        };
        let (store, _) = open_with(&SimDisk::new(), &options);
        store.install_begin(chain(0), chunk(0)).unwrap();
        (0..100).try_for_each(|block| stage(&store, 0, block)).unwrap();
        let before = store.file_bytes();
        for _ in 0..3 {
            settle(&store);
        }
        assert_eq!(store.file_bytes() < before, is_dropped);
        let finished = store.install_finish(chain(0), chunk(0), version(1), &ChunkMemory::default());
        assert_eq!(finished.is_err(), is_dropped);
        assert_eq!(store.usage().chunks, u64::from(!is_dropped));
    }
}

#[test]
fn a_full_store_of_small_chunks_comes_to_rest_and_wins_back_what_is_removed() {
    let id = |n: u64| ChunkId::new(DataId::numbered(n + 1), ChunkIndex(0));
    // Each round drops every `nth` chunk that is left.
    for (length, nth) in [(1500, 3), (1500, 7), (500, 3), (500, 7)] {
        for (_disk, store) in small_stores(8) {
            let write = |n: u64| {
                let run = run(0, 1, length, version(n + 1));
                let mutation = Mutation::Write {
                    first: run.first,
                    blocks: 1,
                    last_length_bytes: length,
                    conditions: Vec::new(),
                };
                store.apply(
                    chain(0),
                    id(n),
                    run.version,
                    origin(n),
                    &mutation,
                    &payload(id(n), &run),
                )
            };
            let (mut kept, mut n) = (Vec::new(), 0);
            for _ in 0..3 {
                for _ in 0..3 {
                    while !is_refused(write(n)) {
                        kept.push(n);
                        n += 1;
                    }
                    settle(&store);
                }
                assert!(says_full(&store), "{length}, {nth}: {:?}", store.usage());
                assert_eq!(store.usage().chunks, kept.len() as u64);
                for at in (0..kept.len()).step_by(nth).rev() {
                    store.drop_chunk(chain(0), id(kept.remove(at))).unwrap();
                    settle(&store);
                }
            }
            for n in kept {
                store.drop_chunk(chain(0), id(n)).unwrap();
                settle(&store);
            }
            assert!(!says_full(&store), "{length}, {nth}: {:?}", store.usage());
        }
    }
}

#[test]
fn a_copy_makes_its_own_room() {
    for (_disk, store) in small_stores(6) {
        let mut model = Model::new();
        for n in 0..100 {
            let op = Op::Install {
                chunk: n as u8 % 3,
                runs: vec![(0, 2); 3],
            };
            step(&store, &mut model, &op, n).unwrap();
        }
        assert_eq!(contents(&store), model);
    }
}

#[test]
fn a_store_that_keeps_refusing_says_that_it_is_full_until_it_has_room() {
    for seed in 0..40_u64 {
        let mut random = blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof();
        let mut below = |bound: u8| {
            let mut byte = [0];
            random.fill(&mut byte);
            byte[0] % bound
        };
        for (disk, store) in small_stores(5 + seed % 6) {
            let (mut model, mut refusals) = (Model::new(), 0);
            for n in 0..300 {
                let (chunk, blocks) = (below(12), u32::from(below(4)) + 1);
                let first = u32::from(below(60));
                let op = match below(20) {
                    0 => Op::AbandonInstall { chunk },
                    1 => Op::Remove { chunk },
                    // A copy of one part, because one of several may be larger than the room.
                    2 => Op::Install {
                        chunk,
                        runs: vec![(0, blocks)],
                    },
                    _ => Op::Write {
                        chunk,
                        first,
                        blocks,
                        last: 4096,
                    },
                };
                if !copy(&store, &mut model, &op, n) {
                    refusals += 1;
                    assert!(says_full(&store), "seed {seed}, {n}: {op:?}, {:?}", store.usage());
                }
            }
            assert!(refusals > 0, "seed {seed} never filled the store");
            assert_eq!(contents(&store), model);
            for which in 0..12 {
                store.install_begin(chain(which), chunk(which)).unwrap();
                step(&store, &mut model, &Op::Remove { chunk: which }, 300 + u64::from(which)).unwrap();
            }
            settle(&store);
            assert!(!says_full(&store), "seed {seed}: {:?}", store.usage());
            store.sync().unwrap();
            drop(store);
            let (store, report) = open(&disk, 100);
            assert_eq!((report.rot, contents(&store)), (vec![], model));
        }
    }
}

#[test]
fn data_stays_out_of_a_segment_that_removals_have_taken_from_the_reserve() {
    for (_disk, store) in small_stores(5) {
        let (mut model, mut n) = (Model::new(), 0);
        for _ in 0..3 {
            let op = |n| Op::Write {
                chunk: 0,
                first: n as u32,
                blocks: 1,
                last: 4096,
            };
            while !is_refused(step(&store, &mut model, &op(n), n)) {
                n += 1;
            }
            let active = store.log.lock().active_sequence();
            while store.log.lock().active_sequence() == active {
                step(&store, &mut model, &Op::Remove { chunk: 2 }, n).unwrap();
                n += 1;
            }
            let data = run(0, 1, 4096, version(1));
            let appended = store
                .log
                .append_data(chain(1), chunk(1), &data, &payload(chunk(1), &data), Urgency::Data);
            assert!(is_refused(appended.map(drop)));
            settle(&store);
            let usage = store.usage();
            assert!(
                usage.used_bytes < usage.total_bytes + u64::from(SEGMENT) / 4,
                "{usage:?}"
            );
        }
        step(&store, &mut model, &Op::Remove { chunk: 0 }, n).unwrap();
        settle(&store);
        assert!(!says_full(&store), "{:?}", store.usage());
        assert_eq!(contents(&store), model);
    }
}

#[test]
fn a_record_on_its_way_is_not_taken_for_damage() {
    let (store, _) = open(&SimDisk::new(), 4);
    let draft = Draft {
        kind: Kind::Drop,
        ..Draft::state(chain(0), chunk(0), ChunkVersion::NONE)
    };
    let (placed, is_placed) = std::sync::mpsc::channel();
    let slowly = |_: &_, _| {
        placed.send(()).unwrap();
        std::thread::sleep(Duration::from_millis(200));
        IndexChange::Drop
    };
    std::thread::scope(|scope| {
        scope.spawn(|| store.log.append(&draft, &[], &[], slowly).unwrap());
        is_placed.recv().unwrap();
        let sealed = store.log.lock().active_sequence();
        store
            .log
            .next_segment(&mut store.log.lock(), Urgency::Essential)
            .unwrap();
        let step = store.maintain(&|_| Some(Duration::ZERO)).unwrap();
        assert_eq!(step.compacted, Some(sealed.0));
    });
}

#[test]
fn chunks_that_come_and_go_behind_cold_data_leave_nothing_for_good() {
    let disk = SimDisk::new();
    let (store, _) = open(&disk, 24);
    let mut model = Model::new();
    for n in 0..60 {
        let cold = Op::Write {
            chunk: 0,
            first: n as u32,
            blocks: 1,
            last: 4096,
        };
        step(&store, &mut model, &cold, n).unwrap();
    }
    // Their `Drop` records alone are more than the store holds.
    for n in 1_000..11_000 {
        let id = ChunkId::new(DataId::numbered(n), ChunkIndex(0));
        let removed = store.apply(chain(0), id, version(n), origin(n), &Mutation::Remove, &Bytes::new());
        removed.and_then(|()| store.drop_chunk(chain(0), id)).unwrap();
        if n % 100 == 0 {
            settle(&store);
        }
    }
    assert!(store.file_bytes() <= 16 * u64::from(SEGMENT), "{}", store.file_bytes());
    store.sync().unwrap();
    drop(store);
    // Without its checkpoint, a start would find a chunk whose `Drop` record has gone too early.
    dfs_disk::Disk::remove(&disk, crate::store::checkpoint::CHECKPOINT_FILE).unwrap();
    let (store, report) = open(&disk, 24);
    assert!(!report.from_checkpoint && report.rot.is_empty(), "{report:?}");
    assert_eq!(store.list(chain(0), None, 100).len(), 1);
    assert_eq!(contents(&store), model);
}
