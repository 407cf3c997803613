//! Holds change nothing that a program can see. Each generated program runs twice, with holds and
//! without, under tight limits, quotas and access lists. Results and final trees must be equal, and
//! nothing that was acknowledged may be lost.
//!
//! `PREDICTED_PROGRAMS` is the number of programs, and `PREDICTED_SEED` the seed of the first.

mod cases;
mod program;
mod run;
mod site;

use self::program::Step;
use self::site::{Holds, Setting};
use crate::harness::{from_environment, seeds};

fn check(setting: Setting, steps: &[Step]) -> Result<(), String> {
    let with = run::run(setting, Holds::Granted, steps).map_err(|why| format!("with holds: {why}"))?;
    let without = run::run(setting, Holds::Refused, steps).map_err(|why| format!("without holds: {why}"))?;
    match with.iter().zip(&without).position(|(one, other)| one != other) {
        Some(at) => Err(format!(
            "they differ:\n{}\nwithout holds:\n{}",
            with[..=at].join("\n"),
            without[at]
        )),
        None => Ok(()),
    }
}

/// Why the shortest part of this program fails that still does.
fn explain(setting: Setting, mut steps: Vec<Step>) -> String {
    for _ in 0..2 {
        for at in (0..steps.len()).rev() {
            let step = steps.remove(at);
            if check(setting, &steps).is_ok() {
                steps.insert(at, step);
            }
        }
    }
    format!("{setting:?}\n{}", check(setting, &steps).err().unwrap_or_default())
}

#[test]
fn programs_do_the_same_with_holds_and_without() {
    let first = from_environment("PREDICTED_SEED", 0);
    let count = from_environment("PREDICTED_PROGRAMS", seeds(2_000));
    let threads = std::thread::available_parallelism().unwrap().get();
    let search = |thread: usize| {
        let seeds = (first..first + count).skip(thread).step_by(threads);
        let failed = seeds.filter(|&seed| check(Setting::of(seed), &program::random(seed)).is_err());
        failed
            .take(3)
            .map(|seed| explain(Setting::of(seed), program::random(seed)))
            .collect::<Vec<_>>()
    };
    let failed: Vec<_> = std::thread::scope(|scope| {
        let searches: Vec<_> = (0..threads).map(|thread| scope.spawn(move || search(thread))).collect();
        searches.into_iter().flat_map(|search| search.join().unwrap()).collect()
    });
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn the_rules_of_release_aee6836f_lose_data() {
    use dfs_common::planted::{Bug, plant};

    // A planted bug would affect every other test in this process.
    if std::env::var_os("PREDICTED_ALONE").is_none() {
        let mut alone = std::process::Command::new(std::env::current_exe().unwrap());
        alone.args(["--exact", "predictions::the_rules_of_release_aee6836f_lose_data"]);
        let said = String::from_utf8(alone.env("PREDICTED_ALONE", "1").output().unwrap().stdout).unwrap();
        return assert!(said.contains("ok. 1 passed"), "{said}");
    }
    for &bug in Bug::PREDICTIONS {
        let run = |seed, bug| {
            plant(bug);
            check(
                Setting {
                    protocol: 36,
                    ..Setting::of(seed)
                },
                &program::random(seed),
            )
        };
        let is_loss = |why: String| why.starts_with("with holds: lost");
        let found = (0..2_000).find(|&seed| run(seed, Some(bug)).is_err_and(is_loss) && run(seed, None).is_ok());
        assert!(found.is_some(), "{}", bug.name());
    }
}
