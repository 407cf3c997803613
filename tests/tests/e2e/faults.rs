//! Short fault runs with every kind of fault and two seeds. For longer ones: `cargo xtask faults`.

use std::path::PathBuf;

use dfs_tests::faults::{Kind, Options, power, run};

/// How long faults happen. Healing and checks take additional time.
const SECONDS: u64 = 25;

fn kept() -> PathBuf {
    std::env::temp_dir().join("dfs-faults")
}

/// All kinds but the power cut of all servers, which `lost_power.rs` covers.
fn survivable() -> Vec<Kind> {
    Kind::ALL.into_iter().filter(|kind| *kind != Kind::PowerAll).collect()
}

fn survive(seed: u64) {
    let report = run::run(&Options {
        seed,
        seconds: SECONDS,
        kinds: survivable(),
        keep: kept(),
        loud: false,
    });
    println!("{}\n{report}", report.schedule.join("\n"));
    assert!(report.passed(), "seed {seed} failed");
}

#[test]
fn nothing_is_lost_and_registers_are_linearizable_whatever_falls() {
    survive(1);
}

#[test]
fn nothing_is_lost_with_another_seed() {
    survive(2);
}

#[test]
fn power_cuts_in_a_row_lose_nothing_that_was_synced() {
    let report = power::run(&power::Options {
        seed: 1,
        cuts: 12,
        events: u64::MAX,
        seconds: 120,
        keep: kept(),
        victims: power::Victims::OneOrTwo,
        after_loss: power::AfterLoss::Stop,
    });
    println!("{report}");
    assert_eq!(report.failures, [""; 0]);
    assert!(report.cuts >= 2, "{} cuts only", report.cuts);
}
