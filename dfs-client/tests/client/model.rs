//! Runs random programs on mounts over a cluster in memory, and checks the results against POSIX
//! and docs/concepts/semantics.md.
//!
//! `MODEL_PROGRAMS` is the number of programs (8,000 by default), `MODEL_SEED` the seed of the
//! first one, and `MODEL_SECONDS` ends a run early. `MODEL_SERVERS` is `old` or `new` to run on
//! only one kind of storage node. A failure prints its seed, the smallest program that still fails,
//! and its log. With `MODEL_KEEP_GOING=N` the run counts up to N failures by kind instead of
//! stopping at the first.

use std::collections::BTreeMap;
use std::time::Instant;

use crate::harness::cluster::Servers;
use crate::harness::program::{self, Program};
use crate::harness::run::run;
use crate::harness::shrink::shrink;
use crate::harness::{from_environment, seeds};

fn servers(program: &Program) -> Servers {
    match std::env::var("MODEL_SERVERS").as_deref() {
        Ok("old") => Servers::OLD,
        Ok("new") => Servers::NEW,
        _ => Servers::of(program.seed),
    }
}

fn describe(program: &Program) -> String {
    let steps: Vec<_> = program.steps.iter().map(|step| format!("    {step:?},")).collect();
    format!("seed {}\n{}", program.seed, steps.join("\n"))
}

fn explain(program: &Program) -> String {
    let kind = |program: &Program| {
        run(program, servers(program), false)
            .verdict
            .err()
            .map(|wrong| wrong.kind())
    };
    let first = kind(program);
    let fails = |candidate: &Program| kind(candidate) == first;
    let small = match &first {
        Some(_) => shrink(program, fails),
        None => program.clone(),
    };
    let report = run(&small, servers(&small), true);
    let verdict = report.verdict.err();
    let verdict = verdict.map_or_else(|| "this time it was right".to_owned(), |wrong| wrong.to_string());
    format!("{verdict}\n{}\n{}", describe(&small), report.log.join("\n"))
}

#[test]
fn random_programs_do_what_the_documents_say() {
    let count = from_environment("MODEL_PROGRAMS", seeds(8_000));
    let first = from_environment("MODEL_SEED", 1);
    let seconds = from_environment("MODEL_SECONDS", u64::MAX);
    let keep_going = from_environment("MODEL_KEEP_GOING", 0);
    let started = Instant::now();
    let mut kinds: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    let (mut done, mut failed, mut lost) = (0, 0, 0);
    for seed in first..first + count {
        if started.elapsed().as_secs() >= seconds {
            break;
        }
        let program = program::random(seed);
        let report = run(&program, servers(&program), false);
        done += 1;
        lost += report.lost;
        let Err(error) = report.verdict else { continue };
        assert!(keep_going > 0, "program {done}: {error}\n{}", explain(&program));
        failed += 1;
        kinds.entry(error.kind()).or_default().push(seed);
        if failed >= keep_going {
            break;
        }
    }
    let rate = f64::from(done) / started.elapsed().as_secs_f64();
    println!("{done} programs, {rate:.0} a second, {lost} mutations lost with their power, {failed} failures");
    for (kind, seeds) in &kinds {
        println!("{:>6} x {kind} (seeds {:?})", seeds.len(), &seeds[..seeds.len().min(5)]);
    }
    assert!(kinds.is_empty(), "{failed} of {done} programs failed");
}

/// Otherwise a failure could not be examined.
#[test]
fn the_same_seed_does_the_same() {
    for seed in 1..=from_environment("MODEL_TWICE", seeds(100).max(20)) {
        let program = program::random(seed);
        let log = || run(&program, servers(&program), true).log;
        let (first, second) = (log(), log());
        assert_eq!(first.iter().zip(&second).find(|(a, b)| a != b), None, "seed {seed}");
        assert_eq!(first.len(), second.len(), "seed {seed}");
    }
}

/// Each bug that can be planted in the client is found. Prints how many programs that took. Needs
/// `--features planted`.
#[cfg(feature = "planted")]
#[test]
fn planted_bugs_are_found() {
    use dfs_common::planted::{Bug, plant};

    let most = from_environment("MODEL_PROGRAMS", 40_000);
    let only = std::env::var("MODEL_PLANTED").unwrap_or_default();
    println!("| planted bug | programs until it was found | by |\n|---|---|---|");
    let mut missed = Vec::new();
    for &bug in Bug::CLIENT.iter().filter(|bug| format!("{bug:?}").contains(&only)) {
        plant(Some(bug));
        let found = (1..=most).find_map(|seed| {
            let wrong = run(&program::random(seed), Servers::of(seed), false).verdict.err()?;
            Some((seed, wrong))
        });
        plant(None);
        match found {
            Some((seed, wrong)) => println!("| {} | {seed} | {} |", bug.name(), wrong.kind()),
            None => missed.push(bug),
        }
    }
    assert!(missed.is_empty(), "not found: {missed:?}");
}
