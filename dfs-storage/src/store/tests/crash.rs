//! Crashes the store after every single step, with every image that a crash may leave. A recovery
//! has to find a state that the store went through, no older than the last sync (after a kill: than
//! the last acknowledged operation).

use dfs_disk::sim::Image;
use proptest::prelude::*;

use super::*;

/// The state after each operation, and the last ones that were acknowledged and synced when the
/// machine went down.
struct History {
    states: Vec<Model>,
    answered: usize,
    synced: usize,
}

/// Runs `ops` until the crash.
fn play(disk: &SimDisk, options: &StoreOptions, ops: &[Op]) -> History {
    let mut history = History {
        states: vec![Model::new()],
        answered: 0,
        synced: 0,
    };
    let Ok((mut store, _)) = ChunkStore::open(Arc::new(disk.clone()), options.clone()) else {
        return history;
    };
    let mut model = Model::new();
    for (n, op) in (0_u64..).zip(ops) {
        if matches!(op, Op::Reopen) {
            drop(store);
            match ChunkStore::open(Arc::new(disk.clone()), options.clone()) {
                Ok((reopened, _)) => store = reopened,
                Err(_) => return history,
            }
            history.synced = history.answered;
            continue;
        }
        let before = model.clone();
        if step(&store, &mut model, op, n).is_err() {
            // The operation may or may not have taken effect.
            let mut after = before;
            let twin = open(&SimDisk::new(), 24).0;
            if step(&twin, &mut after, op, n).is_ok() {
                history.states.push(after);
            }
            return history;
        }
        history.states.push(model.clone());
        history.answered = history.states.len() - 1;
        if matches!(op, Op::Sync | Op::Checkpoint) {
            history.synced = history.answered;
        }
    }
    history
}

fn check(disk: &SimDisk, options: &StoreOptions, image: Image, history: &History, what: &str) {
    let after = disk.image(image);
    let (store, report) = open_with(&after, options);
    assert_eq!(report.rot, [], "{what}");
    let found = contents(&store);
    let least = if image == Image::Kill {
        history.answered
    } else {
        history.synced
    };
    assert!(
        history.states[least..].contains(&found),
        "{what}: found a state that is older than {least} or never existed"
    );
    // The store continues, and a second crash has to preserve that as well.
    let mut model = found;
    step(
        &store,
        &mut model,
        &Op::Write {
            chunk: 1,
            first: 1,
            blocks: 3,
            last: 9,
        },
        5000,
    )
    .unwrap();
    store.sync().unwrap();
    drop(store);
    for second in [Image::Power, Image::Torn(3)] {
        let again = after.image(second);
        let (store, report) = open_with(&again, options);
        assert_eq!(report.rot, [], "{what}, then {second:?}");
        assert_eq!(contents(&store), model, "{what}, then {second:?}");
        check_counts(&store);
    }
    let rebuilt = after.image(Image::Power);
    let _ = dfs_disk::Disk::remove(&rebuilt, "checkpoint");
    assert_eq!(
        contents(&open_with(&rebuilt, options).0),
        model,
        "{what}, then without checkpoint"
    );
}

fn crash_everywhere(options: &StoreOptions, ops: &[Op], every: u64) {
    let disk = SimDisk::new();
    play(&disk, options, ops);
    let steps = disk.steps();
    let mut at = every % 7;
    while at <= steps {
        let disk = SimDisk::new();
        disk.crash_at(at);
        let history = play(&disk, options, ops);
        for image in [Image::Kill, Image::Power, Image::Torn(at), Image::Torn(at ^ 0xffff)] {
            check(
                &disk,
                options,
                image,
                &history,
                &format!("crash at step {at} of {steps}, {image:?}"),
            );
        }
        at += every;
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn no_crash_loses_what_was_promised(
        ops in proptest::collection::vec(super::oracle::op(), 1..60),
        options in proptest::sample::select(variants(24)),
    ) {
        let disk = SimDisk::new();
        play(&disk, &options, &ops);
        crash_everywhere(&options, &ops, 1 + disk.steps() / 8);
    }
}

#[test]
fn every_step_of_a_run_with_compaction_survives_a_crash() {
    let mut ops = Vec::new();
    for round in 0..9_u32 {
        for chunk in 0..5 {
            ops.push(Op::Write {
                chunk,
                first: round % 4,
                blocks: 3,
                last: 4096,
            });
        }
        match round % 3 {
            0 => ops.extend([Op::Sync, Op::Maintain]),
            1 => ops.extend([
                Op::Install {
                    chunk: 6,
                    runs: vec![(0, 3), (1, 2)],
                },
                Op::Maintain,
            ]),
            _ => ops.extend([
                Op::Remove { chunk: 2 },
                Op::Checkpoint,
                Op::Drop { chunk: 3 },
                Op::Maintain,
            ]),
        }
    }
    for options in variants(24) {
        crash_everywhere(&options, &ops, 1);
    }
}
