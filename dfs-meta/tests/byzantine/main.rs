//! Four real services on the real engine in virtual time, with twins, liars, partitions, crashes
//! and lost disks. Mounts and storage nodes ask them with the real rule for answers. The journal,
//! the signatures and the network are simulated.
//!
//! `DFS_SEEDS` sets how many seeds run, and `DFS_SEED` the first.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::disallowed_methods,
    reason = "a test"
)]

mod callers;
mod judge;
mod lies;
mod network;
mod server;
mod world;

use self::world::run;

fn setting(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

#[test]
fn honest_servers_agree_and_go_on() {
    let (first, count) = (setting("DFS_SEED").unwrap_or(0), setting("DFS_SEEDS").unwrap_or(16));
    let (mut heights, mut reads, mut removals, mut bans, mut excused, mut failed) = (0, 0, 0, 0, 0, 0);
    for seed in first..first + count {
        match run(seed) {
            Ok(judge) => {
                heights += judge.heights();
                reads += judge.reads;
                removals += judge.removals;
                bans += u64::from(judge.has_convicted);
                excused += u64::from(judge.had_two_faults);
            }
            Err(violation) => {
                println!("DFS_SEED={seed}: {violation}");
                failed += 1;
            }
        }
    }
    println!(
        "{count} seeds, {heights} heights, {reads} reads, {removals} removed nodes, {bans} with a conviction, {excused} stopped by two faults"
    );
    assert_eq!(failed, 0);
    assert!(excused * 100 <= count, "too few seeds show progress");
    assert!(count < 16 || (bans > 0 && removals > 0), "the faults are too mild");
}

#[test]
fn a_seed_always_gives_the_same_blocks() {
    assert_eq!(run(1).unwrap().decided, run(1).unwrap().decided);
}

/// A bug is planted for the whole process, so this needs one of its own, as nextest gives it.
#[cfg(feature = "planted")]
#[test]
#[ignore = "cargo xtask long byzantine"]
fn planted_bugs_are_found() {
    use dfs_common::planted::{self, Bug};

    let mut missed = Vec::new();
    for &bug in Bug::BYZANTINE {
        planted::plant(Some(bug));
        match (0..2_000).find_map(|seed| run(seed).err().map(|violation| (seed, violation))) {
            Some((seed, violation)) => println!("{}: seed {seed}: {violation}", bug.name()),
            None => missed.push(bug),
        }
    }
    assert_eq!(missed, []);
}
