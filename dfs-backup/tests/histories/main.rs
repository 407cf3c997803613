//! Random histories of a primary, its repository and a standby, without real processes. After each
//! backup, a restore and the standby must equal the primary.
//!
//! `HISTORIES` is their number, and `HISTORY_SEED` the seed of the first.
#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]

mod changes;
mod differences;
mod directed;
mod servers;
mod steps;
mod storage;
mod tree;
mod world;

use dfs_common::planted::{Bug, plant};

use self::steps::Step;
use self::world::World;

/// Each history starts dozens of clients, whose tables the system's allocator would map anew.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn run(seed: u64, steps: &[Step]) -> Result<(), String> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
    let runtime = builder.enable_time().start_paused(true).build().unwrap();
    let history = Box::pin(async {
        let mut world = World::start(seed, steps).await;
        for &step in steps {
            Box::pin(world.take(step)).await?;
        }
        Ok(())
    });
    let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| runtime.block_on(history)));
    outcome.unwrap_or_else(|_| Err("it panics".to_owned()))
}

/// The shortest part of this history that still fails.
fn explain(seed: u64, mut why: String) -> String {
    let mut steps = steps::random(seed);
    for at in (0..steps.len()).rev() {
        let step = steps.remove(at);
        match run(seed, &steps) {
            Ok(()) => steps.insert(at, step),
            Err(shorter) => why = shorter,
        }
    }
    format!("seed {seed}: {steps:?}\n{why}")
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

#[test]
fn restores_and_standbys_equal_their_backups_after_any_history() {
    let (first, count) = (setting("HISTORY_SEED", 0), setting("HISTORIES", 200));
    let threads = std::thread::available_parallelism().unwrap().get();
    let search = |thread: usize| {
        let seeds = (first..first + count).skip(thread).step_by(threads);
        let seeds = seeds.inspect(|seed| {
            if seed % 2_000 < threads as u64 {
                eprintln!("thread {thread} is at seed {seed}");
            }
        });
        let failed = seeds.filter_map(|seed| Some((seed, run(seed, &steps::random(seed)).err()?)));
        let explained = failed.take(3).map(|(seed, why)| explain(seed, why));
        explained.inspect(|it| eprintln!("{it}")).collect::<Vec<_>>()
    };
    let failed: Vec<_> = std::thread::scope(|scope| {
        let searches: Vec<_> = (0..threads).map(|thread| scope.spawn(move || search(thread))).collect();
        searches.into_iter().flat_map(|search| search.join().unwrap()).collect()
    });
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
    let moved = changes::MOVED.load(std::sync::atomic::Ordering::Relaxed);
    println!("{moved} files have moved between tiers");
    assert!(count < 20 || moved > count / 4);
}

#[test]
fn histories_find_the_planted_shortcuts() {
    // A planted bug would affect every other test in this process.
    if std::env::var_os("HISTORIES_ALONE").is_none() {
        let mut alone = std::process::Command::new(std::env::current_exe().unwrap());
        alone.args(["--exact", "histories_find_the_planted_shortcuts", "--nocapture"]);
        let said = String::from_utf8(alone.env("HISTORIES_ALONE", "1").output().unwrap().stdout).unwrap();
        print!("{said}");
        return assert!(said.contains("ok. 1 passed"));
    }
    for &bug in Bug::COPIES {
        let fails = |seed, bug| {
            plant(bug);
            run(seed, &steps::random(seed)).is_err()
        };
        let found = (0..2_000).find(|&seed| fails(seed, Some(bug)) && !fails(seed, None));
        println!("{}: seed {found:?}", bug.name());
        assert!(found.is_some());
    }
}
