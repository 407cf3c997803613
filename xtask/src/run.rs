//! Runs Cargo, and the programs that it has built.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::pins::versions;

pub(crate) fn root() -> &'static Path {
    let xtask = Path::new(env!("CARGO_MANIFEST_DIR"));
    xtask.parent().unwrap_or(xtask)
}

/// Cargo's target directory. This program is in a profile's directory there.
pub(crate) fn target() -> PathBuf {
    let program = std::env::current_exe().unwrap_or_default();
    program
        .ancestors()
        .nth(2)
        .map_or_else(|| root().join("target"), Path::to_owned)
}

/// Where programs are installed that no package of the system provides. Like packages, they are
/// installed once on a machine. Checkouts that pin other versions get another directory.
pub(crate) fn tools() -> PathBuf {
    let cache = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let cache = cache.filter(|cache| cache.is_absolute());
    let cache = cache.or_else(|| Some(std::env::home_dir()?.join(".cache")));
    cache.unwrap_or_else(target).join("dfs-tools").join(versions())
}

/// The pinned S3 clients and their Python, the path of the user, and then the other tools. Debian
/// gives ordinary users no sbin.
pub(crate) fn search_path() -> OsString {
    let mut path = tools().join("s3/bin").into_os_string();
    for directory in [
        std::env::var_os("PATH").unwrap_or_default().into(),
        "/usr/sbin".into(),
        "/sbin".into(),
        tools().join("bin"),
        tools().join("debian/usr/bin"),
        tools().join("debian/usr/sbin"),
        tools().join("cargo-deny/bin"),
        tools().join("mdbook/bin"),
    ] {
        path.push(":");
        path.push::<PathBuf>(directory);
    }
    path
}

/// A program that runs in the root of the workspace, with arguments that are separated by blanks.
pub(crate) fn command(program: impl AsRef<OsStr>, arguments: &str) -> Command {
    let mut command = Command::new(program);
    command
        .args(arguments.split_whitespace())
        .current_dir(root())
        .env("PATH", search_path());
    // `cargo run` describes this package there. Some build scripts run again when that changes,
    // and everything that depends on them would be compiled again after a plain `cargo build`.
    for (name, _) in std::env::vars_os() {
        if ["CARGO_PKG_", "CARGO_MANIFEST_"]
            .iter()
            .any(|prefix| name.as_encoded_bytes().starts_with(prefix.as_bytes()))
        {
            command.env_remove(name);
        }
    }
    command
}

pub(crate) fn cargo(arguments: &str) -> Command {
    command(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()), arguments)
}

pub(crate) fn describe(command: &Command) -> String {
    let program = Path::new(command.get_program()).file_name().unwrap_or_default();
    let words: Vec<_> = [program]
        .into_iter()
        .chain(command.get_args())
        .map(OsStr::to_string_lossy)
        // A filter of tests can fill a screen.
        .map(|word| if word.len() > 500 { "...".into() } else { word })
        .collect();
    words.join(" ")
}

/// Says what is about to run, and runs it.
pub(crate) fn run(command: &mut Command) -> Result<()> {
    let line = describe(command);
    eprintln!("+ {line}");
    let status = command.status().with_context(|| format!("{line} does not start"))?;
    ensure!(status.success(), "{line} failed ({status})");
    Ok(())
}

/// What a command prints.
pub(crate) fn output(command: &mut Command) -> Result<String> {
    let line = describe(command);
    let output = command.output().with_context(|| format!("{line} does not start"))?;
    ensure!(
        output.status.success(),
        "{line} failed: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Builds the simulator with the libraries of the shipped program.
fn build_sim() -> Command {
    cargo("build --release --locked --package dfs-cli --package dfs-sim --bin dfs-sim")
}

/// Runs the simulator. Planted bugs are compiled in only for `--planted`.
pub(crate) fn sim(arguments: &[String]) -> Result<()> {
    let mut build = build_sim();
    if arguments.iter().any(|argument| argument == "--planted") {
        build.args(["--features", "dfs-sim/planted"]);
    }
    run(&mut build)?;
    run(released("dfs-sim").args(arguments))
}

/// Builds the client's tests with planted bugs, and runs one that searches for them.
pub(crate) fn planted_in_client(test: &str) -> Result<()> {
    let tests = "test --release --workspace --test client --features dfs-client/planted -- --nocapture";
    run(cargo(tests).arg(test))
}

/// Builds the servers and the harness, and runs one of its binaries.
pub(crate) fn harness(binary: &str, arguments: &[String]) -> Result<()> {
    // Each program takes minutes to link.
    run(cargo("build --release --quiet --package dfs-cli --package dfs-tests --bin dfs --bin").arg(binary))?;
    let dfs = std::env::var_os("DFS_BINARY").unwrap_or_else(|| target().join("release/dfs").into());
    run(released(binary).env("DFS_BINARY", dfs).args(arguments))
}

/// A binary that was built with the release profile.
pub(crate) fn released(binary: &str) -> Command {
    command(target().join("release").join(binary), "")
}
