//! Development tasks. `cargo xtask verify` is the gate, and edits nothing.
#![expect(clippy::print_stderr, reason = "a command-line tool talks on stderr")]

mod book;
mod build;
mod docs;
mod house;
mod long;
mod package;
mod pins;
mod releases;
mod run;
mod scripts;
mod steps;
mod testing;
mod tools;
mod verify;

use std::process::ExitCode;

use anyhow::Result;

use run::{cargo, harness, sim};

const USAGE: &str = "usage: cargo xtask TASK
  verify [STEP...]     the gate: installs what the tests need, and runs every check, or the named steps
  quick CRATE [TEST]   the tests of one crate and one end-to-end test, on an unoptimised dfs
  e2e [FILTER...]      the end-to-end tests whose names contain a filter, on the gate's dfs
  release [FILTER...]  builds the shipped dfs, and runs the end-to-end tests on it
  fix                  formats the code, and applies the fixes that the lints suggest
  house                lists the crates with their dependencies and sizes, and what should shrink
  package              builds the Debian package, into target/debian
  image                builds an OCI image of that package, into target/image
  fixture COMMIT [DFS] adds the clusters that this release writes to tests/releases
  sim ...              simulates clusters in virtual time; see: cargo xtask sim --help
  faults ...           injects faults into real processes, from seeds; see: cargo xtask faults --help
  long ...             checks that take too long for the gate; see: cargo xtask long --help";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let (task, more) = arguments
        .split_first()
        .map_or(("", &[][..]), |(task, more)| (task.as_str(), more));
    let asks_for_help = more.iter().any(|argument| argument == "--help" || argument == "-h");
    let outcome = match (task, more) {
        _ if std::env::var_os(docs::AS_RUSTDOC).is_some() => docs::rustdoc(&arguments),
        ("sim", _) => sim(more),
        ("faults", _) => harness("faults", more),
        ("long", _) => long::run(more),
        _ if asks_for_help => return usage(),
        ("verify", _) => verify::run(more),
        ("quick", [package]) => testing::quick(package, testing::EVERYDAY_TEST),
        ("quick", [package, test]) => testing::quick(package, test),
        ("e2e", _) => testing::end_to_end(more),
        ("release", _) => testing::release(more),
        ("fix", []) => fix(),
        ("package", []) => package::debian().map(|path| eprintln!("the package is {}", path.display())),
        ("image", []) => package::image().map(|path| eprintln!("the image is {}", path.display())),
        ("house", []) => house::show(),
        ("fixture", [commit]) => releases::add_fixture(commit, None),
        ("fixture", [commit, program]) => releases::add_fixture(commit, Some(program.as_ref())),
        _ => return usage(),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn usage() -> ExitCode {
    eprintln!("{USAGE}");
    ExitCode::from(2)
}

fn fix() -> Result<()> {
    run::run(&mut cargo(
        "clippy --workspace --lib --bins --tests --examples --fix --allow-dirty --allow-staged",
    ))?;
    run::run(&mut cargo("fmt --all"))
}
