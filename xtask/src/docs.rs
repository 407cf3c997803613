//! Checks the documentation in the sources: its examples and its links.
//!
//! `cargo doc` would first check all dependencies once more, which takes minutes. For doc tests,
//! Cargo passes rustdoc the libraries that are built already. So the gate puts this program in
//! rustdoc's place there, and it calls rustdoc twice: for the examples, and for the links.

use std::process::Command;

use anyhow::{Result, ensure};

use crate::build::TestBuild::Gate;
use crate::run::{cargo, target};

/// Set while this program stands in for rustdoc.
pub(crate) const AS_RUSTDOC: &str = "XTASK_AS_RUSTDOC";

/// Broken links are errors. Links from public items to private ones are allowed, since these
/// documents are for people who work on dfs.
const LINTS: &str = "-D warnings -A rustdoc::private_intra_doc_links";

pub(crate) fn of_libraries() -> Result<Command> {
    let mut tests = Gate.cargo("test", "--doc");
    tests.env("RUSTDOC", std::env::current_exe()?).env(AS_RUSTDOC, "1");
    Ok(tests)
}

/// Also covers the programs, and the libraries without doc tests.
pub(crate) fn of_everything() -> Command {
    let mut doc = cargo("doc --workspace --no-deps --document-private-items --locked");
    doc.env("RUSTDOCFLAGS", LINTS);
    doc
}

pub(crate) fn rustdoc(arguments: &[String]) -> Result<()> {
    ensure!(
        Command::new("rustdoc").args(arguments).status()?.success(),
        "an example fails"
    );
    if !arguments.iter().any(|argument| argument == "--test") {
        return Ok(());
    }
    let mut links = Command::new("rustdoc");
    let mut arguments = arguments.iter();
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--test" => {}
            "--test-run-directory" | "--test-args" => {
                arguments.next();
            }
            _ => {
                links.arg(argument);
            }
        }
    }
    links
        .args(LINTS.split(' '))
        .args(["--document-private-items", "--out-dir"]);
    ensure!(
        links.arg(target().join("doc")).status()?.success(),
        "the documentation has faults"
    );
    Ok(())
}
