//! Earlier releases: builds them from the history, and adds what they write to tests/releases.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::run::{cargo, command, output, root, run, target};
use crate::testing;

/// The release beside which this program runs until an upgrade is finalized.
pub(crate) const LATEST: &str = "aee6836f";

/// Builds the `dfs` of a commit, once.
pub(crate) fn build(commit: &str) -> Result<PathBuf> {
    // Outside the workspace, whose configuration of Cargo would apply too.
    let source = std::env::temp_dir().join(format!("dfs-release-{commit}-{}", std::process::id()));
    let built = target().join("releases").join(commit);
    let program = built.join("release/dfs");
    if program.exists() {
        return Ok(program);
    }
    fs::create_dir(&source)?;
    let archive = source.join("source.tar");
    let compile = || {
        run(command("git", "archive --output").arg(&archive).arg(commit))?;
        run(command("tar", "-xf").arg(&archive).current_dir(&source))?;
        let mut build = cargo("build --release --locked --bin dfs");
        build.env("CARGO_PROFILE_RELEASE_DEBUG", "false");
        run(build.env("CARGO_TARGET_DIR", &built).current_dir(&source))
    };
    let compiled = compile();
    fs::remove_dir_all(&source)?;
    compiled.map(|()| program)
}

/// `program`: the `dfs` of that commit, if it is built already.
pub(crate) fn add_fixture(commit: &str, program: Option<&Path>) -> Result<()> {
    let mut resolve = command("git", "rev-parse --verify --short=8 --end-of-options");
    let commit = output(resolve.arg(format!("{commit}^{{commit}}"))).with_context(|| format!("no commit {commit}"))?;
    let commit = commit.trim();
    let directory = root().join("tests/releases/clusters").join(commit);
    ensure!(
        !directory.exists(),
        "{} exists, and what a release wrote never changes",
        directory.display()
    );
    let program = match program {
        Some(program) => program.canonicalize().with_context(|| program.display().to_string())?,
        None => build(commit)?,
    };
    let mut tests = testing::ignored_end_to_end()?;
    tests.args(["--exact", "releases::write::a_release_writes_its_clusters"]);
    run(tests
        .env("DFS_RELEASE", &program)
        .env("DFS_RELEASE_CLUSTERS", &directory))?;
    eprintln!("commit {}; the gate opens everything there", directory.display());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_release_has_recorded_is_never_edited() {
        if !root().join(".git").exists() {
            return eprintln!("this is no checkout, so the files have no history");
        }
        let recorded = ["clusters", "features", "messages", "repositories", "src/release_*"];
        for verb in ["log --format=", "diff HEAD"] {
            let mut git = command(
                "git",
                &format!("-c safe.directory=* {verb} --name-only --no-renames --diff-filter=a --"),
            );
            let edited = output(git.args(recorded.map(|path| format!("tests/releases/{path}")))).unwrap();
            assert_eq!(edited, "", "change the program, not what a release has recorded");
        }
    }

    /// Other tests compare the program with the list. This one keeps the list from following a
    /// program that has lost something.
    #[test]
    fn the_list_of_the_interface_only_grows() {
        const LIST: &str = "tests/releases/interface.txt";
        if !root().join(".git").exists() {
            return eprintln!("this is no checkout, so the list has no history");
        }
        let history =
            output(command("git", "-c safe.directory=* log --format= --patch --no-color --").arg(LIST)).unwrap();
        let list = fs::read_to_string(root().join(LIST)).unwrap();
        let present: std::collections::BTreeSet<&str> = list.lines().collect();
        let added = history.lines().filter_map(|line| line.strip_prefix('+'));
        let entries = added.filter(|line| line.starts_with(char::is_alphabetic));
        let lost: Vec<&str> = entries.filter(|line| !present.contains(line)).collect();
        assert!(
            lost.is_empty(),
            "{LIST} has lost lines that programs rely on:\n{}",
            lost.join("\n")
        );
    }
}
