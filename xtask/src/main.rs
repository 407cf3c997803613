//! Development tasks: `cargo xtask verify` checks what CI checks and edits nothing, and
//! `cargo xtask fix` edits.
#![expect(clippy::print_stderr, reason = "a command-line tool talks on stderr")]

mod failures;
mod house;
mod long;
mod run;
mod verify;

use std::process::ExitCode;

use anyhow::Result;

use run::{cargo, harness, sim};

const FIX: &[&[&str]] = &[
    &[
        "clippy",
        "--release",
        "--workspace",
        "--lib",
        "--bins",
        "--tests",
        "--examples",
        "--fix",
        "--allow-dirty",
        "--allow-staged",
    ],
    &["fmt", "--all"],
];

const USAGE: &str = "usage: cargo xtask verify | fix | house | sim ... | faults ... | long ...
  verify   format, lints and tests, exactly as CI runs them; edits nothing
  fix      formats the code, and applies the fixes that the lints suggest
  house    lists the crates with their dependencies and sizes, and what should shrink
  sim      simulates clusters in virtual time: --seeds N, --from S, --seed S [--keep PLACES], --planted known|all|NAME, --resume FILE [--cores N]
  faults   injects faults into real processes, from seeds; see: cargo xtask faults --help
  long     checks that take too long for `verify`; see: cargo xtask long --help";

fn main() -> ExitCode {
    let steps = match std::env::args().nth(1).as_deref() {
        Some("verify") => return finish(verify::run()),
        Some("fix") => FIX,
        Some("faults") => {
            let arguments: Vec<String> = std::env::args().skip(2).collect();
            return finish(harness("faults", &arguments));
        }
        Some("house") => return finish(house::show()),
        Some("long") => return finish(long::run(&std::env::args().skip(2).collect::<Vec<_>>())),
        Some("sim") => return finish(sim(&std::env::args().skip(2).collect::<Vec<_>>())),
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    finish(steps.iter().try_for_each(|step| cargo(step)))
}

fn finish(result: Result<()>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}
