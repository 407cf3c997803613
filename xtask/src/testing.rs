//! Builds the tests, and runs them with cargo-nextest. `.config/nextest.toml` says which run
//! together.
//!
//! Every command selects the whole workspace. For a part of it, Cargo would choose other features
//! of the dependencies, and compile them again.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::run::{cargo, output, run, target};
use crate::steps::Lane;
use crate::tools;

/// Covers two mounts, the client and all three kinds of servers.
pub(crate) const EVERYDAY_TEST: &str = "everyday::a_second_mount_sees_what_the_first_one_closed";

/// The README's first command builds the same.
pub(crate) fn build_release() -> Command {
    cargo("build --release --locked")
}

/// Where the unoptimised programs go, so that they never replace the shipped one.
fn unoptimised() -> PathBuf {
    target().join("unoptimised")
}

/// A command of Cargo with the directories of the tests. Clippy compiles our crates, which saves a
/// second pass over them and over all dependencies.
fn with_test_directories(arguments: &str) -> Command {
    let mut command = cargo(arguments);
    command
        .env("CARGO_BUILD_BUILD_DIR", target())
        .env("CARGO_TARGET_DIR", unoptimised());
    command.env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver");
    command
}

/// The same for a verb that compiles. Planted bugs do nothing until a test chooses one.
fn for_tests(verb: &str, arguments: &str) -> Command {
    let profile = if verb.starts_with("nextest") {
        "--cargo-profile"
    } else {
        "--profile"
    };
    with_test_directories(&format!(
        "{verb} {profile} bench --workspace --features dfs-sim/planted --locked {arguments}"
    ))
}

pub(crate) fn build_tests() -> Command {
    // Not `--all-targets`, which ignores `test = false` in a manifest.
    for_tests("build", "--lib --bins --tests --examples")
}

/// Cargo repeats the warnings of what it has compiled before.
pub(crate) fn check_lints() -> Result<()> {
    let built = build_tests().args(["--color", "never"]).output()?;
    let said = String::from_utf8_lossy(&built.stderr);
    let has_warnings = said.lines().any(|line| line.starts_with("warning"));
    ensure!(built.status.success() && !has_warnings, "{said}");
    Ok(())
}

pub(crate) fn doc_tests() -> Command {
    for_tests("test", "--doc")
}

/// The program under test, unless the caller names another.
fn shipped_program() -> PathBuf {
    std::env::var_os("DFS_BINARY").map_or_else(|| target().join("release/dfs"), PathBuf::from)
}

fn list_of_test_programs() -> PathBuf {
    target().join("test-programs.json")
}

/// Builds the tests and lists their programs, so that [`nextest`] needs no lock of Cargo.
pub(crate) fn list_test_programs() -> Result<()> {
    list("--tests")
}

/// The same for the end-to-end tests alone.
pub(crate) fn list_end_to_end() -> Result<()> {
    list("--test e2e")
}

fn list(targets: &str) -> Result<()> {
    let mut list = for_tests("nextest list", targets);
    list.args(["--list-type", "binaries-only", "--message-format", "json"]);
    let list = output(list.stderr(std::process::Stdio::inherit()))?;
    Ok(std::fs::write(list_of_test_programs(), list)?)
}

pub(crate) fn nextest() -> Command {
    let mut nextest = with_test_directories("nextest run --binaries-metadata");
    nextest.arg(list_of_test_programs());
    nextest
}

pub(crate) fn nextest_end_to_end() -> Command {
    let mut nextest = nextest();
    nextest
        .args(["--profile", "e2e", "-E", "binary(e2e)"])
        .env("DFS_BINARY", shipped_program());
    nextest
}

/// Installs and builds everything that end-to-end tests need.
pub(crate) fn prepare_end_to_end() -> Result<()> {
    tools::check_machine()?;
    tools::install_packages(Lane::Front)?;
    tools::install_programs(Lane::Front)?;
    if std::env::var_os("DFS_BINARY").is_none() {
        run(&mut build_release())?;
    }
    list_test_programs()
}

pub(crate) fn end_to_end(filters: &[String]) -> Result<()> {
    prepare_end_to_end()?;
    let mut tests = nextest_end_to_end();
    if !filters.is_empty() {
        tests.arg("--ignore-default-filter");
    }
    run(tests.args(filters))
}

/// The tests that `.config/nextest.toml` leaves out of the gate.
pub(crate) fn variants() -> Result<()> {
    prepare_end_to_end()?;
    let mut tests = nextest();
    tests.args([
        "--profile",
        "e2e",
        "--ignore-default-filter",
        "-E",
        "binary(e2e) and not default()",
    ]);
    run(tests.env("DFS_BINARY", shipped_program()))
}

/// The end-to-end tests that the gate leaves out, one at a time and with their output.
pub(crate) fn ignored_end_to_end() -> Result<Command> {
    prepare_end_to_end()?;
    let mut tests = for_tests("test", "--test e2e -- --ignored --nocapture --test-threads 1");
    tests.env("DFS_BINARY", shipped_program());
    Ok(tests)
}

pub(crate) fn planted_in_byzantine_mode() -> Command {
    for_tests("test", "--test byzantine -- --ignored --nocapture")
}

/// The published test vectors, including those that are downloaded.
pub(crate) fn vectors() -> Command {
    for_tests("test", "--tests -- --include-ignored --nocapture vectors::")
}

/// Runs the tests of a package and one end-to-end test. Nothing is optimised again.
pub(crate) fn quick(package: &str, test: &str) -> Result<()> {
    let package = package.trim_end_matches('/');
    let is_known = cargo("pkgid --package").arg(package).output()?.status.success();
    ensure!(is_known, "there is no crate {package:?}; try dfs-client or dfs-meta");
    tools::check_machine()?;
    tools::install_packages(Lane::Front)?;
    tools::install_nextest(Lane::Front)?;
    // `--tests` would compile those of dfs-cli too, after a change in any library. `--lib` ignores
    // `test = false` in a manifest.
    let libraries = "--lib --test * --exclude dfs-shuttle --exclude dfs-releases";
    let is_library = !["dfs-cli", "dfs-shuttle", "xtask"].contains(&package);
    list(if is_library { libraries } else { "--tests" })?;
    let mut tests = nextest();
    tests.args(["-E", &format!("package({package}) and not binary(e2e)")]);
    // The gate tries more cases.
    tests.envs([
        ("PROPTEST_CASES", "32"),
        ("FUZZ_SEEDS", "200"),
        ("MODEL_PROGRAMS", "20"),
    ]);
    std::thread::scope(|scope| {
        // With a test among the targets, dependencies have the features that they have for tests.
        let program = scope.spawn(|| Lane::Beside.run(&mut for_tests("build", "--bin dfs --test e2e")));
        let tested = run(&mut tests);
        tested.and(program.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })?;
    run(nextest_end_to_end()
        .env("DFS_BINARY", unoptimised().join("release/dfs"))
        .args(["--ignore-default-filter", test]))
}
