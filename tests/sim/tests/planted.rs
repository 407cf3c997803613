//! Checks the checker: the simulator finds every bug that can be planted in the servers.
//!
//! A bug is planted for the whole process, so this is a program of its own.

use dfs_common::planted::{Bug, plant};
use dfs_sim::{Log, Schedule, run};

/// The seeds that are tried if the one in `planted.txt` no longer finds its bug.
const SEEDS: u64 = 10_000;

#[test]
fn every_planted_bug_is_found() {
    for &bug in Bug::EVERY.iter().chain(Bug::TIERING) {
        let name = format!("{bug:?} ");
        let known = include_str!("../planted.txt")
            .lines()
            .find_map(|line| line.strip_prefix(&name)?.parse().ok());
        plant(Some(bug));
        let first = if Bug::TIERING.contains(&bug) {
            Schedule::FIRST_WITH_TIERING
        } else {
            1
        };
        let mut seeds = known.into_iter().chain(first..first + SEEDS);
        let found = seeds.find(|&seed| run(&Schedule::draw(seed), Log::Off).violation.is_some());
        assert!(found.is_some(), "no seed finds that {}", bug.name());
        plant(None);
        let without = found.and_then(|seed| run(&Schedule::draw(seed), Log::Off).violation);
        assert_eq!(without, None, "seed {found:?} fails without a planted bug");
        if found != known {
            println!(
                "write this into tests/sim/planted.txt: {name}{}",
                found.unwrap_or_default()
            );
        }
    }
}
