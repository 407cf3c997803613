//! Delivers events to a command. It runs once for each batch, because its exit code is the only
//! confirmation that every program can give.

use std::ffi::{OsStr, OsString};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use dfs_command::{Failure, Outcome};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncWriteExt;

use super::line::{Line, joined};

#[derive(Debug)]
pub(super) struct Command {
    program: PathBuf,
    arguments: Vec<OsString>,
    timeout: Duration,
}

/// Kills a command that is given up, with its children. They could deliver beside its successor.
struct KillGuard(Option<Pid>);

impl Drop for KillGuard {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

fn is_executable(path: &Path) -> bool {
    path.metadata()
        .is_ok_and(|found| found.is_file() && found.permissions().mode() & 0o111 != 0)
}

impl Command {
    /// A mistyped program is an error now, and not an outage at the first event.
    pub(super) fn new(program: &OsStr, arguments: &[OsString], timeout: Duration) -> Outcome<Self> {
        let program = PathBuf::from(program);
        let search_path = std::env::var_os("PATH").unwrap_or_default();
        let is_found = match program.components().count() {
            1 => std::env::split_paths(&search_path).any(|directory| is_executable(&directory.join(&program))),
            _ => is_executable(&program),
        };
        if !is_found {
            return Err(Failure::usage(format!(
                "{} is not a program that can be run",
                program.display()
            )));
        }
        Ok(Self {
            program,
            arguments: arguments.to_vec(),
            timeout,
        })
    }

    pub(super) async fn run(&self, lines: &[Line]) -> anyhow::Result<()> {
        let name = self.program.display();
        let mut child = tokio::process::Command::new(&self.program)
            .args(&self.arguments)
            .stdin(Stdio::piped())
            .process_group(0)
            .spawn()
            .with_context(|| format!("{name} cannot be started"))?;
        let mut running = KillGuard(child.id().and_then(|pid| Pid::from_raw(pid.cast_signed())));
        let mut input = child.stdin.take().context("it has no input")?;
        let ran = async {
            let written = input.write_all(joined(lines).as_bytes()).await;
            drop(input);
            (written, child.wait().await)
        };
        let ran = tokio::time::timeout(self.timeout, ran).await.ok();
        let (written, status) =
            ran.with_context(|| format!("{name} was killed after {:?} (--timeout)", self.timeout))?;
        running.0 = None;
        let status = status?;
        ensure!(status.success(), "{name} has failed ({status})");
        written.with_context(|| format!("{name} has not read all events"))
    }
}
