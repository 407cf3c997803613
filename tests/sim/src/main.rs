//! `cargo xtask sim`: runs seeds on every core and prints the results.
#![allow(clippy::disallowed_methods, reason = "only the library is pure")]

mod progress;
mod seeds;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use clap::{ArgAction, Parser};
use dfs_sim::shrink::shrink;
use dfs_sim::{Kind, Log, Outcome, Schedule, run};

use progress::Progress;

/// Failed seeds (per thread) after which the run stops.
const FAILURES: usize = 5;

/// Seeds after which a planted bug counts as not found.
#[cfg(feature = "planted")]
const PLANTED_SEEDS: u64 = 10_000;

/// Simulates clusters in virtual time
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask sim", args_override_self = true)]
struct Options {
    /// Number of seeds
    #[arg(long, default_value_t = 2_000)]
    seeds: u64,
    /// The first seed
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Run the seeds in which files move between tiers and are erasure-coded
    #[arg(long)]
    tiering: bool,
    /// Run only this seed, and print its last events
    #[arg(long)]
    seed: Option<u64>,
    /// Keep only these steps of its schedule, as a failure prints them
    #[arg(long, value_delimiter = ',', value_name = "PLACES", action = ArgAction::Set)]
    keep: Option<Vec<usize>>,
    /// Plant bugs, and run seeds until each is found; known: only those in tests/sim/planted.txt
    #[arg(long, value_name = "known|all|NAME")]
    planted: Option<String>,
    /// Number of threads (default: one for each core)
    #[arg(long)]
    cores: Option<usize>,
    /// Record the progress in this file after every 1,000 seeds, and continue from there
    #[arg(long, value_name = "FILE")]
    resume: Option<PathBuf>,
    /// Instead of seeds: place and repair chains in this many racks of 20 nodes, and time the
    /// leader
    #[arg(long, value_name = "RACKS", value_parser = clap::value_parser!(u32).range(6..=80))]
    scale: Option<u32>,
}

fn main() -> ExitCode {
    let options = Options::parse();
    if let Some(racks) = options.scale {
        return scale(racks);
    }
    // A panic is reported as a violation, so its own message is suppressed.
    std::panic::set_hook(Box::new(|_| {}));
    if let Some(name) = &options.planted {
        return planted(name);
    }
    if let Some(seed) = options.seed {
        return one(seed, options.keep.as_deref());
    }
    let skipped = if options.tiering {
        Schedule::FIRST_WITH_TIERING
    } else {
        0
    };
    let (from, seeds) = (skipped + options.from, options.seeds);
    let cores = options
        .cores
        .unwrap_or_else(|| std::thread::available_parallelism().map_or(2, std::num::NonZero::get));
    let (total, failed, seconds) = if let Some(file) = &options.resume {
        match Progress::run(file, from, seeds, cores) {
            Ok(progress) => (progress.total, progress.failed, progress.seconds),
            Err(error) => {
                eprintln!(
                    "{}: {error}; fix that, and the run continues where it stopped",
                    file.display()
                );
                return ExitCode::from(2);
            }
        }
    } else {
        let start = Instant::now();
        let (total, failed) = seeds::many(from, seeds, cores, FAILURES);
        (total, failed, start.elapsed().as_secs_f64())
    };
    print_table(seeds, &total, failed.len() as u64, seconds);
    if let Some(&seed) = failed.first() {
        println!("\nfailed seeds: {failed:?}");
        explain(&Schedule::draw(seed));
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn scale(racks: u32) -> ExitCode {
    let start = Instant::now();
    let report = dfs_sim::scale::run(racks, &|| start.elapsed());
    println!(
        "{} nodes in {racks} racks, {} chains, a routing table of {} bytes",
        report.nodes, report.chains, report.table_bytes
    );
    let [grown, repaired] = report.imbalance.map(|off| off * 100.0);
    println!("largest deviation from a node's share: {grown:.1} %, and {repaired:.1} % after the repairs");
    println!("chains that were ever twice in a rack: {}", report.twice_in_a_rack);
    println!(
        "the copies of a lost node came from {} nodes and went to {}\n",
        report.repair.0, report.repair.1
    );
    println!(
        "| while | seconds | cores for heartbeats | cores for decisions | longest decision, ms | MB/s in | MB/s out |"
    );
    println!("|---|---|---|---|---|---|---|");
    for (name, cost) in &report.costs {
        let seconds = cost.simulated_ms as f64 / 1e3;
        let [heartbeats, decisions] = [cost.heartbeats, cost.decisions].map(|time| time.as_secs_f64() / seconds);
        let [inward, outward] = [cost.bytes_in, cost.bytes_out].map(|bytes| bytes as f64 / 1e6 / seconds);
        let longest = cost.longest_decision.as_millis();
        println!(
            "| {name} | {seconds:.0} | {heartbeats:.2} | {decisions:.2} | {longest} | {inward:.1} | {outward:.1} |"
        );
    }
    if report.is_good() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

fn one(seed: u64, keep: Option<&[usize]>) -> ExitCode {
    let schedule = Schedule::draw(seed);
    let schedule = keep.map_or_else(|| schedule.clone(), |keep| schedule.only(keep));
    let start = Instant::now();
    let outcome = run(&schedule, Log::On);
    for line in &outcome.log {
        println!("{line}");
    }
    println!("seed {seed}: {:?}", schedule.character);
    println!(
        "trace hash {:016x}, {} events, {} answers, {} s simulated in {:.3} s",
        outcome.hash,
        outcome.events,
        outcome.answers,
        outcome.simulated_ms / 1_000,
        start.elapsed().as_secs_f64()
    );
    if let Some(violation) = outcome.violation {
        println!("VIOLATION of {}: {}", violation.invariant, violation.detail);
        if keep.is_none() {
            explain(&schedule);
        }
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Prints the smallest schedule that still fails, and the command that replays it.
fn explain(schedule: &Schedule) {
    let Some(violation) = run(schedule, Log::Off).violation else {
        return println!(
            "seed {} passes when it is run again: something is not deterministic",
            schedule.seed
        );
    };
    println!(
        "\nseed {}: VIOLATION of {}: {}",
        schedule.seed, violation.invariant, violation.detail
    );
    let (keep, outcome) = shrink(schedule, violation.invariant);
    println!("\nlast events of the smallest schedule that fails:");
    for line in outcome.log {
        println!("{line}");
    }
    println!(
        "\nits {} of {} steps ({:?}):",
        keep.len(),
        schedule.steps.len(),
        schedule.character
    );
    for &at in &keep {
        if let Some(step) = schedule.steps.get(at) {
            println!("  {at:>4}: {:>6} ms {:?}", step.at_ms, step.what);
        }
    }
    let places: Vec<String> = keep.iter().map(ToString::to_string).collect();
    println!(
        "\nreplay: cargo xtask sim --seed {} --keep {}",
        schedule.seed,
        places.join(",")
    );
}

fn print_table(seeds: u64, total: &Outcome, violations: u64, seconds: f64) {
    println!(
        "| seeds | simulated hours | events | answers | violations | undecided histories | chains that lost unsynced data | seconds | seeds/s |"
    );
    println!("|---|---|---|---|---|---|---|---|---|");
    println!(
        "| {seeds} | {:.1} | {} | {} | {violations} | {} | {} | {seconds:.0} | {:.0} |",
        total.simulated_ms as f64 / 3_600_000.0,
        total.events,
        total.answers,
        total.undecided,
        total.amnesties,
        seeds as f64 / seconds
    );
    println!(
        "hash over all traces: {:016x}\n\n| fault | fired |\n|---|---|",
        total.hash
    );
    let fired: BTreeMap<Kind, u64> = Kind::EVERY
        .iter()
        .map(|&kind| (kind, total.fired.get(&kind).copied().unwrap_or(0)))
        .collect();
    for (kind, count) in fired {
        println!("| {kind:?} | {count} |");
    }
}

#[cfg(not(feature = "planted"))]
fn planted(_: &str) -> ExitCode {
    eprintln!("this build has no planted bugs: use `cargo xtask sim --planted`, which builds them in");
    ExitCode::from(2)
}

/// The seed that `planted.txt` lists for this bug. It finds the bug until something changes that
/// the seeds depend on.
#[cfg(feature = "planted")]
fn found_before(bug: dfs_common::planted::Bug) -> Option<u64> {
    let name = format!("{bug:?} ");
    let mut lines = include_str!("../planted.txt").lines();
    lines.find_map(|line| line.strip_prefix(&name)?.parse().ok())
}

#[cfg(feature = "planted")]
fn planted(name: &str) -> ExitCode {
    use dfs_common::planted::{Bug, plant};
    let bugs = [Bug::EVERY, Bug::TIERING].concat();
    let chosen: Vec<Bug> = bugs
        .iter()
        .copied()
        .filter(|bug| ["all", "known"].contains(&name) || bug.name() == name || format!("{bug:?}") == name)
        .collect();
    if chosen.is_empty() {
        eprintln!("no planted bug is called {name:?}; there are:");
        for bug in bugs {
            eprintln!("  {bug:?}: {}", bug.name());
        }
        return ExitCode::from(2);
    }
    let mut missed = 0;
    println!("| planted bug | found by seed | seconds | as |\n|---|---|---|---|");
    for bug in chosen {
        let start = Instant::now();
        plant(Some(bug));
        let mut found = None;
        let searched = if name == "known" { 0 } else { PLANTED_SEEDS };
        let first = if Bug::TIERING.contains(&bug) {
            Schedule::FIRST_WITH_TIERING
        } else {
            1
        };
        for seed in found_before(bug).into_iter().chain(first..first + searched) {
            if let Some(violation) = run(&Schedule::draw(seed), Log::Off).violation {
                found = Some((seed, violation));
                break;
            }
        }
        plant(None);
        let seconds = start.elapsed().as_secs_f64();
        if let Some((seed, violation)) = found {
            println!("| {} | {seed} | {seconds:.1} | {} |", bug.name(), violation.invariant);
        } else {
            missed += 1;
            println!("| {} | NOT FOUND in {searched} | {seconds:.1} | |", bug.name());
        }
    }
    if missed == 0 {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
