//! A seed is a bug report: the same seed gives the same run, event by event, and different seeds
//! give different runs.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use dfs_sim::{Log, Schedule, run};

#[test]
fn the_same_seed_has_the_same_trace_twice() {
    for seed in 1..=40 {
        let (first, second) = (
            run(&Schedule::draw(seed), Log::Off),
            run(&Schedule::draw(seed), Log::Off),
        );
        assert_eq!(first.hash, second.hash, "seed {seed}");
        assert_eq!(first.events, second.events, "seed {seed}");
        assert_ne!(first.hash, run(&Schedule::draw(seed + 1_000), Log::Off).hash);
        // The text of the trace does not affect the run.
        assert_eq!(first.hash, run(&Schedule::draw(seed), Log::On).hash, "seed {seed}");
    }
}

#[test]
fn seeds_do_something_and_nothing_is_violated() {
    let mut answers = 0;
    for seed in 1..=200 {
        let outcome = run(&Schedule::draw(seed), Log::Off);
        assert_eq!(outcome.violation, None, "cargo xtask sim --seed {seed}");
        answers += outcome.answers;
    }
    assert!(answers > 60_000, "{answers} answers in 200 seeds");
}

#[test]
fn snapshots_keep_their_blocks_through_all_faults() {
    for seed in (105..700).step_by(10) {
        let outcome = run(&Schedule::draw(seed), Log::Off);
        assert_eq!(outcome.violation, None, "cargo xtask sim --seed {seed}");
    }
}

#[test]
fn files_can_be_decoded_after_moves_under_all_faults() {
    for seed in (1..=200).map(|it| Schedule::FIRST_WITH_TIERING + it) {
        let outcome = run(&Schedule::draw(seed), Log::Off);
        assert_eq!(outcome.violation, None, "cargo xtask sim --seed {seed}");
        assert!(
            seed % 10 > 0 || outcome.hash == run(&Schedule::draw(seed), Log::On).hash,
            "seed {seed}"
        );
    }
}
