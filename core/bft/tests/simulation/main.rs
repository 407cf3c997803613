//! Four real replicas in virtual time, with twins, liars, partitions, crashes and lost disks.
//!
//! The service is a counter, whose clients use the real tally of answers. `DFS_SEEDS` sets how many
//! seeds run, and `DFS_SEED` runs one.

#![allow(clippy::unwrap_used, clippy::panic, clippy::print_stdout, reason = "a test")]

mod judge;
mod lies;
mod world;

use self::world::World;

#[expect(clippy::disallowed_methods, reason = "how a test is told its seeds")]
fn setting(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

#[test]
fn honest_replicas_agree_and_go_on() {
    let seeds = setting("DFS_SEED").map_or_else(|| 0..setting("DFS_SEEDS").unwrap_or(150), |seed| seed..seed + 1);
    let (count, mut heights, mut bans, mut excused) = (seeds.end - seeds.start, 0, 0, 0);
    for seed in seeds {
        let judge = World::new(seed)
            .run()
            .unwrap_or_else(|violation| panic!("DFS_SEED={seed}: {violation}"));
        heights += judge.heights();
        bans += u64::from(judge.has_convicted);
        excused += u64::from(judge.had_two_faults);
    }
    println!("{count} seeds, {heights} heights, {bans} with a conviction, {excused} stopped by two faults");
    assert!(excused * 100 <= count, "too few seeds show progress");
    assert!(count < 100 || bans > 0, "no liar was ever convicted");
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
        match (0..20_000).find_map(|seed| World::new(seed).run().err().map(|violation| (seed, violation))) {
            Some((seed, violation)) => println!("{}: seed {seed}: {violation}", bug.name()),
            None => missed.push(bug),
        }
    }
    assert_eq!(missed, []);
}
