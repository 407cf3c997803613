//! Runs Cargo, and the programs that it has built.

use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, bail};

/// Broken links are errors. Links from public items to private ones are allowed, since these
/// documents are for people who work on dfs.
const RUSTDOC_FLAGS: &str = "-D warnings -A rustdoc::private_intra_doc_links";

/// Builds the servers' binary and the test harness.
const HARNESS: &[&str] = &["build", "--release", "--quiet", "--workspace"];

/// The crates that are compiled again with planted bugs, and how far they are optimized for a
/// search, which runs for minutes. Known seeds run for seconds, so for them nothing is optimized.
const PLANTED_CRATES: [(&str, u8); 17] = [
    ("dfs-audit", 3),
    ("dfs-health", 1),
    ("dfs-metrics", 3),
    ("dfs-consensus", 1),
    ("dfs-crypto", 1),
    ("dfs-net", 1),
    ("dfs-tasks", 1),
    ("dfs-chain", 3),
    ("dfs-common", 3),
    ("dfs-disk", 3),
    ("dfs-file", 3),
    ("dfs-lease", 3),
    ("dfs-meta", 3),
    ("dfs-namespace", 3),
    ("dfs-replica", 3),
    ("dfs-sim", 3),
    ("dfs-storage", 3),
];

/// Runs the simulator. Planted bugs are compiled in only for `--planted`: no program that is
/// shipped has this feature.
pub(crate) fn sim(arguments: &[String]) -> Result<()> {
    let mut build = vec!["build", "--release", "--workspace", "--bin", "dfs-sim"];
    let known = arguments.iter().any(|argument| argument == "known");
    let quickly = PLANTED_CRATES.map(|(name, level)| {
        let level = if known { 0 } else { level };
        format!("profile.release.package.{name}.opt-level={level}")
    });
    if arguments.iter().any(|argument| argument == "--planted") {
        build.extend(["--features", "dfs-sim/planted"]);
        build.extend(quickly.iter().flat_map(|setting| ["--config", setting.as_str()]));
    }
    cargo(&build)?;
    run("dfs-sim", arguments)
}

/// Builds the client's tests with planted bugs, and runs one that searches for them.
pub(crate) fn planted_in_client(test: &str) -> Result<()> {
    let crates = PLANTED_CRATES.iter().map(|(name, _)| *name).chain(["dfs-client"]);
    let quickly: Vec<_> = crates
        .map(|name| format!("profile.release.package.{name}.opt-level=1"))
        .collect();
    let mut arguments = vec!["test", "--release", "--workspace", "--test", "client"];
    arguments.extend(["--features", "dfs-client/planted"]);
    arguments.extend(quickly.iter().flat_map(|setting| ["--config", setting.as_str()]));
    cargo(&[&arguments[..], &["--", "--nocapture", test]].concat())
}

/// Builds the servers and the harness, and runs one of its binaries.
pub(crate) fn harness(binary: &str, arguments: &[String]) -> Result<()> {
    cargo(HARNESS)?;
    run(binary, arguments)
}

/// Runs a binary that has been built.
fn run(binary: &str, arguments: &[String]) -> Result<()> {
    let binary = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../target/release")
        .join(binary);
    let start = Instant::now();
    let status = Command::new(&binary)
        .args(arguments)
        .status()
        .with_context(|| format!("{} does not start", binary.display()))?;
    if !status.success() {
        bail!("{} failed ({status})", binary.display());
    }
    eprintln!("  {:.0} s", start.elapsed().as_secs_f64());
    Ok(())
}

pub(crate) fn cargo(arguments: &[&str]) -> Result<()> {
    cargo_with(&[], arguments)
}

/// Says what is about to run, and prepares it.
pub(crate) fn cargo_command(variables: &[(&str, &OsStr)], arguments: &[&str]) -> Command {
    eprintln!("+ cargo {}", arguments.join(" "));
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command
        .args(arguments)
        .env("RUSTDOCFLAGS", RUSTDOC_FLAGS)
        .envs(variables.iter().copied());
    command
}

/// Runs Cargo with more variables in its environment.
pub(crate) fn cargo_with(variables: &[(&str, &OsStr)], arguments: &[&str]) -> Result<()> {
    let start = Instant::now();
    let status = cargo_command(variables, arguments)
        .status()
        .context("cargo does not start")?;
    if !status.success() {
        bail!("cargo {} failed ({status})", arguments.join(" "));
    }
    eprintln!("  {:.0} s", start.elapsed().as_secs_f64());
    Ok(())
}
