//! `cargo xtask faults`: runs faults from seeds, for as long as one likes.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{ArgAction, Parser, ValueEnum};
use dfs_tests::faults::load::{Plan, serve};
use dfs_tests::faults::overwrites::hand;
use dfs_tests::faults::{Kind, Options, power, run};
use dfs_tests::interrupt;

/// Injects faults into real processes, from seeds
///
/// Needs root, nftables, strace, iproute2, e2fsprogs and xfsprogs. DFS_BINARY=PATH in the
/// environment selects another dfs than the one just built.
#[derive(Parser)]
#[command(args_override_self = true)]
struct Arguments {
    mode: Option<Mode>,
    /// The first seed
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of seeds, run one after the other
    #[arg(long, default_value_t = 1)]
    seeds: u64,
    /// How long faults are injected for each seed (default: 60; power: 3600)
    #[arg(long)]
    seconds: Option<u64>,
    /// Kinds of faults, such as kill,cut (default: all)
    #[arg(long, value_delimiter = ',', value_parser = Kind::parse, action = ArgAction::Set)]
    kinds: Option<Vec<Kind>>,
    /// Where logs and histories of failed runs go
    #[arg(long, default_value = "target/faults")]
    keep: PathBuf,
    /// Print nothing while a seed runs
    #[arg(long)]
    quiet: bool,
    /// power: end when this many servers have lost power (default without --events: 200)
    #[arg(long)]
    cuts: Option<u64>,
    /// power: end after this many cuts; servers that lose power together count once
    #[arg(long)]
    events: Option<u64>,
    /// power: continue, and count, when acknowledged data is missing
    #[arg(long)]
    go_on: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Mode {
    /// Only power cuts: of one or two servers with --kinds power, and of all servers every other
    /// time with --kinds power-all. If all may lose power, the load also overwrites files, and
    /// processes other than the writer call fsync
    Power,
}

fn main() -> ExitCode {
    // The harness starts this program again for its load.
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.first().is_some_and(|first| first == "load") {
        let Some(plan) = Plan::parse(&arguments[1..]) else {
            return ExitCode::from(2);
        };
        serve(&plan);
        return ExitCode::SUCCESS;
    }
    if arguments.first().is_some_and(|first| first == "hand") {
        let Some((path, shape)) = hand::parse(&arguments[1..]) else {
            return ExitCode::from(2);
        };
        hand::serve(&path, shape);
        return ExitCode::SUCCESS;
    }
    let arguments = Arguments::parse();
    interrupt::watch();
    let only_power = arguments.mode == Some(Mode::Power);
    let mut options = Options {
        seed: arguments.seed,
        seconds: arguments.seconds.unwrap_or(if only_power { 3600 } else { 60 }),
        kinds: arguments.kinds.unwrap_or_else(|| Kind::ALL.to_vec()),
        keep: arguments.keep,
        loud: !arguments.quiet,
    };
    if only_power {
        let report = power::run(&power::Options {
            seed: options.seed,
            cuts: arguments
                .cuts
                .unwrap_or(if arguments.events.is_some() { u64::MAX } else { 200 }),
            events: arguments.events.unwrap_or(u64::MAX),
            seconds: options.seconds,
            keep: options.keep,
            victims: match options.kinds.as_slice() {
                [Kind::PowerAll] => power::Victims::All,
                [Kind::Power] => power::Victims::OneOrTwo,
                _ => power::Victims::Any,
            },
            after_loss: if arguments.go_on {
                power::AfterLoss::GoOn
            } else {
                power::AfterLoss::Stop
            },
        });
        println!("{report}");
        return if report.failures.is_empty() {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        };
    }
    let mut failed = Vec::new();
    for seed in options.seed..options.seed.saturating_add(arguments.seeds) {
        options.seed = seed;
        let report = run::run(&options);
        for line in &report.schedule {
            println!("{line}");
        }
        println!("{report}");
        if !report.passed() {
            failed.push(seed);
        }
    }
    if failed.is_empty() {
        return ExitCode::SUCCESS;
    }
    eprintln!("failed seeds: {failed:?}");
    ExitCode::FAILURE
}
