//! Overwrites, small appends and fsync by other processes than the writer, through power cuts of
//! all servers: what an fsync has confirmed must be kept. For longer runs: `cargo xtask long
//! power-cuts`.

use dfs_tests::faults::power::{self, AfterLoss, Victims};

/// Enough for one stage under full load, and one in which no other file is synced.
const EVENTS: u64 = 10;

#[test]
fn what_an_fsync_answered_is_kept_whoever_asked_and_whatever_was_overwritten() {
    cut_power(EVENTS);
}

#[test]
fn two_power_cuts_of_all_servers_lose_nothing_that_was_synced() {
    cut_power(2);
}

fn cut_power(events: u64) {
    let report = power::run(&power::Options {
        seed: 2,
        cuts: u64::MAX,
        events,
        seconds: 180,
        keep: std::env::temp_dir().join("dfs-overwrites"),
        victims: Victims::All,
        after_loss: AfterLoss::GoOn,
    });
    println!("{report}");
    assert_eq!(report.failures, [""; 0]);
    assert!(report.events >= 2, "{} events only", report.events);
}
