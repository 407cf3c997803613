//! Development tasks: `cargo xtask verify` checks what CI checks and edits nothing, and
//! `cargo xtask fix` edits.
#![expect(clippy::print_stderr, reason = "a command-line tool talks on stderr")]

mod house;
mod long;
mod run;

use std::process::ExitCode;

use anyhow::Result;

use run::{cargo, harness, sim};

/// Everything uses one profile and one target directory, so the tests run the same binary that
/// users build. Every step builds the whole workspace: in a build of a part, dependencies have
/// fewer features, and would be compiled again.
const VERIFY: &[&[&str]] = &[
    &["fmt", "--all", "--check"],
    &[
        "clippy",
        "--release",
        "--workspace",
        // Not `--all-targets`, which ignores `test = false` in a manifest.
        "--lib",
        "--bins",
        "--tests",
        "--examples",
        "--locked",
        "--",
        "-D",
        "warnings",
    ],
    // Programs and tests in one step, because few crates are left to compile towards the end of
    // each.
    &["build", "--release", "--workspace", "--lib", "--bins", "--tests"],
    &["test", "--release", "--workspace"],
    &[
        "doc",
        "--release",
        "--workspace",
        "--no-deps",
        "--document-private-items",
    ],
];

/// Number of simulator seeds that `verify` runs.
const SEEDS: &str = "2000";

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
        Some("verify") => return finish(verify()),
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

fn verify() -> Result<()> {
    VERIFY.iter().try_for_each(|step| cargo(step))?;
    sim(&["--seeds", SEEDS].map(str::to_owned))?;
    // The simulator must also find the planted bugs.
    if sim(&["--planted", "known"].map(str::to_owned)).is_ok() {
        return Ok(());
    }
    eprintln!("some seeds in tests/sim/planted.txt no longer find their bug: searching for others to write there");
    sim(&["--planted", "all"].map(str::to_owned))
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
