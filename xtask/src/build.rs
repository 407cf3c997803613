//! Builds the shipped program and the tests.
//!
//! Every command for tests selects the whole workspace. For a part of it, Cargo would choose other
//! features of the dependencies, and compile them again.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};

use crate::run::{cargo, output, root, run, target};

/// Builds the program as the README's first command does, unless `DFS_BINARY` names another.
pub(crate) fn shipped_program() -> Result<PathBuf> {
    if let Some(named) = named_program() {
        return Ok(named);
    }
    run(&mut cargo("build --release --locked"))?;
    Ok(target().join("release/dfs"))
}

fn named_program() -> Option<PathBuf> {
    std::path::absolute(std::env::var_os("DFS_BINARY")?).ok()
}

/// A build of the tests and of a `dfs` for them, with debug assertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TestBuild {
    Gate,
    /// Unoptimised and incremental.
    Quick,
}

impl TestBuild {
    const fn name(self) -> &'static str {
        match self {
            Self::Gate => "gate",
            Self::Quick => "quick",
        }
    }

    /// Its programs have a directory of their own, so that they never replace the shipped one.
    fn directory(self) -> PathBuf {
        target().join(self.name())
    }

    /// Its `dfs`, unless `DFS_BINARY` names another.
    pub(crate) fn program(self) -> PathBuf {
        named_program().unwrap_or_else(|| self.directory().join("release/dfs"))
    }

    fn with_directories(self, arguments: &str) -> Command {
        let compiler = root().join(format!("xtask/compilers/{}.sh", self.name()));
        let mut command = cargo(arguments);
        command
            .env("CARGO_BUILD_BUILD_DIR", target())
            .env("CARGO_TARGET_DIR", self.directory())
            .env("CARGO_INCREMENTAL", if self == Self::Quick { "1" } else { "0" })
            .env("RUSTC_WORKSPACE_WRAPPER", compiler);
        command
    }

    /// A verb of Cargo that compiles. Planted bugs do nothing until a test chooses one.
    pub(crate) fn cargo(self, verb: &str, arguments: &str) -> Command {
        let profile = if verb.starts_with("nextest") {
            "--cargo-profile"
        } else {
            "--profile"
        };
        self.with_directories(&format!(
            "{verb} {profile} bench --workspace --features dfs-sim/planted --locked {arguments}"
        ))
    }

    /// With a test among the targets, dependencies have the features that they have for tests.
    pub(crate) fn program_and_end_to_end(self) -> Command {
        self.cargo("build", "--bin dfs --test e2e --timings")
    }

    /// Not `--all-targets`, which ignores `test = false` in a manifest.
    pub(crate) fn everything(self) -> Command {
        self.cargo("build", "--lib --bins --tests --examples --timings")
    }

    /// Cargo repeats the warnings of what it has compiled before.
    pub(crate) fn check_lints(self) -> Result<()> {
        let built = self.everything().args(["--color", "never"]).output()?;
        let said = String::from_utf8_lossy(&built.stderr);
        let has_warnings = said.lines().any(|line| line.starts_with("warning"));
        ensure!(built.status.success() && !has_warnings, "{said}");
        Ok(())
    }

    /// Builds tests and lists their programs, so that [`Self::nextest`] needs no lock of Cargo.
    pub(crate) fn list(self, targets: &str) -> Result<()> {
        let mut list = self.cargo("nextest list", targets);
        list.args(["--list-type", "binaries-only", "--message-format", "json"]);
        let list = output(list.stderr(Stdio::inherit()))?;
        Ok(std::fs::write(self.directory().join("tests.json"), list)?)
    }

    /// Runs the tests that were listed last.
    pub(crate) fn nextest(self) -> Command {
        let mut nextest = self.with_directories("nextest run --binaries-metadata");
        nextest.arg(self.directory().join("tests.json"));
        nextest
    }
}
