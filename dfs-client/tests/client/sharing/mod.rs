//! The simulator of mounts: two to six real clients share a few files and names, while mounts are
//! paused, cut off, killed and evicted, and the metadata leader changes.
//!
//! The model test runs one call after the other and knows what each byte may be after any fault.
//! Here all mounts work at once, each on a clock of its own, and every answer must be exact.
//!
//! - `plan`: the calls and faults of a seed; `process`: makes the calls, and records them;
//! - `machine`: a mount with its clock; `network`: the messages in flight; `world`: advances all;
//! - `history`: what was recorded; `invariants`: judges it.
//!
//! `SHARING_SEEDS` is the number of seeds (1,000 by default) and `SHARING_FROM` the first. A seed
//! always gives the same run: `replay` prints that of `SHARING_FROM`.

#![allow(unreachable_pub, reason = "a module of tests")]

mod history;
mod invariants;
mod machine;
mod network;
mod plan;
mod process;
mod world;

use std::collections::BTreeMap;
use std::time::Instant;

use crate::harness::{from_environment, seeds};
use plan::{FaultKind, Plan};
use world::{Log, run};

#[test]
fn mounts_that_share_files_see_each_others_changes_through_all_faults() {
    let count = from_environment("SHARING_SEEDS", seeds(1_000));
    let first = from_environment("SHARING_FROM", 1);
    let started = Instant::now();
    let (mut calls, mut simulated_ms) = (0, 0);
    let mut failed: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for seed in first..first + count {
        let outcome = run(&Plan::draw(seed), Log::Off);
        calls += outcome.calls;
        simulated_ms += outcome.simulated_ms;
        let Err(violation) = outcome.verdict else { continue };
        println!("seed {seed}: {violation}");
        failed.entry(violation.invariant).or_default().push(seed);
    }
    let (seconds, minutes) = (started.elapsed().as_secs(), simulated_ms / 60_000);
    let violations: usize = failed.values().map(Vec::len).sum();
    println!("{count} seeds, {minutes} simulated minutes, {calls} calls, {violations} violations, {seconds} s");
    assert!(failed.is_empty(), "{failed:?}");
}

/// A handle of an evicted session must not begin a cut of its file. It could not end it, and would
/// keep all other mounts from appending.
#[test]
fn appenders_go_on_beside_one_that_was_stopped_or_evicted() {
    for kind in [FaultKind::Pause, FaultKind::Evict] {
        for seed in 1..=seeds(150) {
            if let Err(violation) = run(&Plan::of_appenders(seed, kind), Log::Off).verdict {
                panic!("{kind:?}, seed {seed}: {violation}");
            }
        }
    }
}

#[test]
fn a_snapshot_has_every_change_that_had_returned_on_any_mount() {
    let first = from_environment("SHARING_FROM", 1);
    for seed in first..first + from_environment("SHARING_SEEDS", seeds(1_000)) {
        let outcome = run(&Plan::with_snapshots(seed), Log::On);
        if let Err(violation) = outcome.verdict {
            panic!("{}\nseed {seed}: {violation}", outcome.log.join("\n"));
        }
    }
}

#[test]
fn appends_under_a_hold_outlast_an_election() {
    for seed in 1..=seeds(100) {
        if let Err(violation) = run(&Plan::of_expired_hold(seed), Log::Off).verdict {
            panic!("seed {seed}: {violation}");
        }
    }
}

#[test]
fn a_writer_that_stands_still_beside_a_reader_loses_nothing() {
    for seed in 1..=from_environment("STANDSTILLS", seeds(100)) {
        let outcome = run(&Plan::of_standstill(seed), Log::On);
        if let Err(violation) = outcome.verdict {
            panic!("{}\nseed {seed}: {violation}", outcome.log.join("\n"));
        }
    }
}

#[test]
fn a_seed_always_gives_the_same_run() {
    for seed in 1..=seeds(100).max(3) {
        let plan = Plan::draw(seed);
        let (first, second) = (run(&plan, Log::On).log, run(&plan, Log::On).log);
        assert!(first.len() > 20, "seed {seed}: {first:?}");
        assert_eq!(first.iter().zip(&second).find(|(a, b)| a != b), None, "seed {seed}");
        assert_eq!(first.len(), second.len(), "seed {seed}");
    }
}

/// The calls and faults of each of these have found a bug, though only with some delays.
#[test]
fn plans_that_have_failed_pass() {
    for seed in [
        1_301, 3_045, 3_707, 8_917, 10_231, 10_504, 16_671, 28_043, 71_413, 78_362, 84_243, 88_810, 96_029,
    ] {
        for delays in 0..seeds(40) {
            let mut plan = Plan::draw(seed);
            plan.seed += delays;
            if let Err(violation) = run(&plan, Log::Off).verdict {
                panic!("plan {seed}, delays {delays}: {violation}");
            }
        }
    }
}

#[test]
#[ignore = "shows the events of a seed that has failed"]
fn replay() {
    let outcome = run(&Plan::draw(from_environment("SHARING_FROM", 1)), Log::On);
    println!("{}", outcome.log.join("\n"));
    if let Err(violation) = outcome.verdict {
        panic!("{violation}");
    }
}

/// Each bug that can be planted in leases is found. Needs `--features planted`.
#[cfg(feature = "planted")]
#[test]
fn planted_bugs_are_found() {
    use dfs_common::planted::{Bug, plant};

    let most = from_environment("SHARING_SEEDS", 5_000);
    println!("| bug | what it does | seeds | as |\n|---|---|---|---|");
    let mut missed = Vec::new();
    for &bug in Bug::LEASES {
        plant(Some(bug));
        let plan = if matches!(bug, Bug::PauseUnawaited | Bug::PauseUnflushed) {
            Plan::with_snapshots
        } else {
            Plan::draw
        };
        let found = (1..=most).find_map(|seed| Some((seed, run(&plan(seed), Log::Off).verdict.err()?)));
        plant(None);
        match found {
            Some((seed, violation)) => println!("| `{bug:?}` | {} | {seed} | {} |", bug.name(), violation.invariant),
            None => missed.push(bug),
        }
    }
    assert!(missed.is_empty(), "not found: {missed:?}");
}
