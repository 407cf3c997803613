//! Runs the tests, and repeats at the end why some failed.
//!
//! A failing test prints the logs of its cluster, and other test programs run after it. So the
//! reason would be far from the end of the output, which is all that some CI systems show.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use anyhow::{Context, Result, bail};

use crate::run::cargo_command;

/// Lines that are repeated of each panic's message.
const LINES_MAX: usize = 12;

/// Runs `cargo` with the arguments of a test run.
#[expect(clippy::print_stdout, reason = "it passes the output of the tests on")]
pub(crate) fn run_tests(variables: &[(&str, &OsStr)], arguments: &[&str]) -> Result<()> {
    let mut command = cargo_command(variables, arguments);
    let mut child = command.stdout(Stdio::piped()).spawn().context("cargo does not start")?;
    let mut lines = Vec::new();
    for line in BufReader::new(child.stdout.take().context("no pipe")?).split(b'\n') {
        let line = String::from_utf8_lossy(&line?).into_owned();
        println!("{line}");
        lines.push(line);
    }
    let status = child.wait()?;
    if !status.success() {
        let reasons = reasons(&lines).join("\n");
        bail!("cargo {} failed ({status})\n{reasons}", arguments.join(" "));
    }
    Ok(())
}

/// The first lines of each panic's message.
fn reasons(lines: &[String]) -> Vec<&str> {
    let is_message = |line: &&String| {
        !["stack backtrace:", "note: ", "==> "]
            .iter()
            .any(|end| line.starts_with(end))
    };
    (0..lines.len())
        .filter(|&at| lines[at].contains(" panicked at "))
        .flat_map(|at| lines[at..].iter().take(LINES_MAX).take_while(is_message))
        .map(String::as_str)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_of_a_panic_is_repeated_without_the_logs() {
        let output = "test a ... FAILED\nthread 'a' panicked at a.rs:1:\nwaited for health\n==> meta-1.log <==\nup";
        let lines: Vec<_> = output.lines().map(str::to_owned).collect();
        assert_eq!(reasons(&lines), ["thread 'a' panicked at a.rs:1:", "waited for health"]);
    }
}
