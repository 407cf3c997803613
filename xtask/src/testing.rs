//! Runs tests with cargo-nextest. `.config/nextest.toml` says which run together.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::build::TestBuild::{self, Gate, Quick};
use crate::build::shipped_program;
use crate::run::{cargo, command, root, run, target};
use crate::steps::Lane;
use crate::tools;

/// Covers two mounts, the client and all three kinds of servers.
pub(crate) const EVERYDAY_TEST: &str = "everyday::a_second_mount_sees_what_the_first_one_closed";

const PROGRAM_MAX_BYTES: u64 = 60_000_000;

/// The half of the tests whose processes get four workers (`tests/runner.sh`). The gate and the
/// shipped program take different ones, so that each test runs in both ways.
#[derive(Clone, Copy)]
enum Half {
    OfGate = 0,
    OfRelease = 1,
}

fn nextest(build: TestBuild, half: Half) -> Command {
    const HALVES: &str = "DFS_TEST_FOUR_WORKERS";
    let runner = root().join("tests/runner.sh");
    let mut nextest = build.nextest();
    nextest
        .arg(format!("--config=target.'cfg(unix)'.runner=['{}']", runner.display()))
        .env("DFS_TEST_FAILURES", target().join("failures"))
        .env(
            HALVES,
            std::env::var(HALVES).unwrap_or_else(|_| (half as u8).to_string()),
        );
    nextest
}

fn on_clusters(build: TestBuild, half: Half, program: &Path) -> Command {
    let mut tests = nextest(build, half);
    tests.args(["--profile", "e2e"]).env("DFS_BINARY", program);
    tests
}

pub(crate) fn build_end_to_end() -> Result<()> {
    run(&mut Gate.program_and_end_to_end())?;
    Gate.list("--test e2e")
}

pub(crate) fn end_to_end_of_gate(filters: &[String]) -> Result<()> {
    run_filtered(on_clusters(Gate, Half::OfGate, &Gate.program()), filters)
}

/// A filter of nextest for the tests that the gate leaves out.
fn outside_the_gate() -> Result<String> {
    let list = std::fs::read_to_string(root().join("tests/outside-the-gate.txt"))?;
    let names: Vec<&str> = list
        .lines()
        .filter(|line| line.starts_with(char::is_alphabetic))
        .collect();
    Ok(format!("test(/^({})$/)", names.join("|")))
}

/// Tests that read no real clock, so they may run on what other work leaves of the processors.
const SIMULATIONS: &str = "package(dfs-sim) | package(dfs-bft) | package(dfs-chain) | package(dfs-file) \
    | package(dfs-lease) | package(dfs-namespace) | package(dfs-replica) | package(dfs-shuttle) \
    | (binary(=client) & test(/^(inline|model|predictions|sharing|tiering)::/))";

pub(crate) fn simulations() -> Command {
    let mut tests = nextest(Gate, Half::OfGate);
    tests.args(["--profile", "idle", "-E", SIMULATIONS]);
    tests
}

pub(crate) fn unit_tests() -> Command {
    let mut tests = nextest(Gate, Half::OfGate);
    tests.args(["-E", &format!("not (binary(e2e) | {SIMULATIONS})")]);
    tests
}

fn install_tools() -> Result<()> {
    tools::check_machine()?;
    tools::install_packages(Lane::Front)?;
    tools::install_programs(Lane::Front)
}

/// A test that is named runs even if the gate leaves it out.
fn run_filtered(mut tests: Command, filters: &[String]) -> Result<()> {
    if filters.is_empty() {
        tests.args(["-E", &format!("not {}", outside_the_gate()?)]);
    }
    run(tests.args(filters))
}

pub(crate) fn end_to_end(filters: &[String]) -> Result<()> {
    install_tools()?;
    build_end_to_end()?;
    end_to_end_of_gate(filters)
}

fn on_shipped_program(program: &Path) -> Result<Command> {
    install_tools()?;
    Gate.list("--test e2e")?;
    Ok(on_clusters(Gate, Half::OfRelease, program))
}

pub(crate) fn release(filters: &[String]) -> Result<()> {
    tools::check_machine()?;
    let program = shipped_program()?;
    let bytes = program.metadata()?.len();
    eprintln!("{} has {bytes} bytes", program.display());
    run_filtered(on_shipped_program(&program)?, filters)?;
    ensure!(
        bytes <= PROGRAM_MAX_BYTES,
        "the program has {bytes} bytes, and may have {PROGRAM_MAX_BYTES}"
    );
    Ok(())
}

/// The tests outside the gate that belong to no other long check.
pub(crate) fn variants() -> Result<()> {
    run(on_shipped_program(&shipped_program()?)?.args(["-E", &outside_the_gate()?]))
}

/// The long end-to-end tests on the shipped program, one at a time and with their output.
pub(crate) fn ignored_end_to_end() -> Result<Command> {
    install_tools()?;
    let logs = target().join("failures");
    std::fs::create_dir_all(&logs)?;
    let mut tests = Gate.cargo("test", "--test e2e -- --ignored --nocapture --test-threads 1");
    tests.env("DFS_BINARY", shipped_program()?).env("DFS_TEST_LOGS", logs);
    Ok(tests)
}

pub(crate) fn on_debians_kernel(filters: &[String]) -> Result<()> {
    install_tools()?;
    tools::install_with_apt(Lane::Front, &["qemu-system-x86", "busybox-static", "kmod"])?;
    let runner = root().join("tests/suites/debian-kernel.sh");
    let mut tests = Gate.cargo("test", "--test e2e");
    tests
        .arg(format!("--config=target.'cfg(unix)'.runner=['{}']", runner.display()))
        .args(["--", "--test-threads", "1"])
        .env("TOKIO_WORKER_THREADS", "4")
        .env("DFS_BINARY", shipped_program()?);
    run(tests.args(filters))
}

pub(crate) fn soak(more: &[String]) -> Result<()> {
    install_tools()?;
    let program = shipped_program()?;
    run(&mut cargo(
        "build --release --locked --package dfs-cli --package dfs-payments --bin payments",
    ))?;
    let mut soak = command("bash", "tests/suites/machines/soak.sh");
    run(soak
        .args(more)
        .env("DFS_BINARY", program)
        .env("PAYMENTS", target().join("release/payments")))
}

pub(crate) fn planted_in_byzantine_mode() -> Command {
    Gate.cargo("test", "--test byzantine -- --ignored --nocapture")
}

pub(crate) fn inline_files() -> Command {
    let mut tests = Gate.cargo(
        "test",
        "--test client -- --include-ignored --nocapture --test-threads 1 inline::",
    );
    tests.env("INLINE_SEEDS", "600");
    tests
}

/// The real mover in memory, with more seeds, and its planted bugs.
pub(crate) fn moves() -> Command {
    let mut tests = Gate.cargo(
        "test",
        "--test client -- --include-ignored --nocapture --test-threads 1 tiering::",
    );
    tests.env("TIERING_SEEDS", "600");
    tests
}

/// The published test vectors, including those that are downloaded.
pub(crate) fn vectors() -> Command {
    Gate.cargo("test", "--tests -- --include-ignored --nocapture vectors::")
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
    Quick.list(if is_library { libraries } else { "--tests" })?;
    let mut tests = nextest(Quick, Half::OfGate);
    tests.args(["-E", &format!("package({package}) and not binary(e2e)")]);
    // The gate tries more cases.
    tests.envs([
        ("PROPTEST_CASES", "32"),
        ("FUZZ_SEEDS", "200"),
        ("MODEL_PROGRAMS", "20"),
        ("SEEDS_PERCENT", "1"),
    ]);
    std::thread::scope(|scope| {
        let program = scope.spawn(|| Lane::Beside.run(&mut Quick.program_and_end_to_end()));
        let tested = run(&mut tests);
        tested.and(program.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })?;
    let mut tests = on_clusters(Quick, Half::OfGate, &Quick.program());
    run(tests.args(["-E", "binary(e2e)", test]))
}
