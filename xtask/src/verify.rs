//! The gate: everything that CI checks.
//!
//! It uses the release profile, so the tests run the binary that users build. Those steps build the
//! whole workspace: in a build of a part, dependencies have fewer features, and would be compiled
//! again.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::failures::run_tests;
use crate::run::{cargo, cargo_with, sim};

/// Number of simulator seeds.
const SEEDS: &str = "2000";

pub(crate) fn run() -> Result<()> {
    cargo(&["fmt", "--all", "--check"])?;
    dependencies()?;
    // Not `--all-targets`, which ignores `test = false` in a manifest.
    cargo(&words(
        "clippy --release --workspace --lib --bins --tests --examples --locked -- -D warnings",
    ))?;
    pure_crates_in_debug()?;
    // Programs and tests in one step, because few crates are left to compile towards the end of
    // each.
    cargo(&words("build --release --workspace --lib --bins --tests"))?;
    // Without the variable the harness compiles `dfs` again, because proptest changes the features
    // of regex-syntax.
    let built = std::env::current_exe()?.with_file_name("dfs");
    let binary = std::env::var_os("DFS_BINARY").unwrap_or_else(|| built.into());
    run_tests(
        &[("DFS_BINARY", &binary)],
        &words("test --release --workspace --no-fail-fast"),
    )?;
    cargo(&words("doc --release --workspace --no-deps --document-private-items"))?;
    sim(&["--seeds", SEEDS].map(str::to_owned))?;
    // The simulator must also find the planted bugs.
    if sim(&["--planted", "known"].map(str::to_owned)).is_ok() {
        return Ok(());
    }
    eprintln!("some seeds in tests/sim/planted.txt no longer find their bug: searching for others to write there");
    sim(&["--planted", "all"].map(str::to_owned))
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Checks all dependencies against deny.toml. Advisories need GitHub: `cargo xtask long deny`.
fn dependencies() -> Result<()> {
    if Command::new("cargo-deny").arg("--version").output().is_err() {
        eprintln!("SKIPPED: licences, bans and sources of dependencies, because cargo-deny is not installed");
        return Ok(());
    }
    cargo(&words("deny --locked check bans licenses sources"))
}

/// Runs the unit tests of the pure crates with the debug assertions and overflow checks of all
/// their dependencies. Long searches are left to the release profile, which runs all tests.
fn pure_crates_in_debug() -> Result<()> {
    let mut packages = vec!["--package=dfs-common".to_owned()];
    for entry in std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../core"))? {
        packages.push(format!("--package=dfs-{}", entry?.file_name().display()));
    }
    let mut arguments = words("test --lib --config profile.dev.debug=false --config profile.dev.incremental=false");
    arguments.extend(packages.iter().map(String::as_str));
    arguments.extend(words("-- --skip way_out_tests --skip the_table_in_the_documentation"));
    cargo_with(&[("PROPTEST_CASES", "16".as_ref())], &arguments)
}
