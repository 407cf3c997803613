//! Processes that outlive the command which starts them. Such a process is this program again,
//! which avoids a fork in a threaded process. It prints `ready` when it serves. If it fails, the
//! last line of its log has the reason.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::Context;
use rustix::fs::OFlags;

use crate::failure::{Code, Failure, Outcome};
use crate::files;

const READY: &str = "ready";

/// A command that runs this program as a daemon. Its stdout is the pipe for [`wait_ready`].
pub fn command(arguments: &[&str]) -> std::io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(arguments).current_dir("/");
    command.stdin(Stdio::null()).stdout(Stdio::piped());
    Ok(command)
}

/// The log file of a daemon, and where its new lines begin.
#[derive(Debug)]
pub struct Log {
    path: PathBuf,
    file: File,
    from: u64,
}

impl Log {
    pub fn open(path: &Path) -> anyhow::Result<Self> {
        Self::open_with(path, OFlags::empty())
    }

    pub fn open_with(path: &Path, flags: OFlags) -> anyhow::Result<Self> {
        if let Some(parent) = path.parent() {
            files::make_directory(parent)?;
        }
        let open = || -> std::io::Result<(File, u64)> {
            let file = File::options()
                .create(true)
                .append(true)
                .custom_flags(flags.bits().cast_signed())
                .open(path)?;
            let from = file.metadata()?.len();
            Ok((file, from))
        };
        let (file, from) = open().with_context(|| format!("log file {}", path.display()))?;
        Ok(Self {
            // The process that writes the log runs in another directory.
            path: std::path::absolute(path)?,
            file,
            from,
        })
    }

    /// Starts the command, which runs this program, with this file as its log. Its stderr goes
    /// there too, with panics and the reason for a failed start. `what` names it in an error.
    pub fn spawn(&self, command: &mut Command, what: &str) -> anyhow::Result<Child> {
        command.arg("--log-file").arg(&self.path).stderr(self.file.try_clone()?);
        command.spawn().with_context(|| format!("cannot start {what}"))
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Everything that was logged since the file was opened.
    pub fn said(&self) -> String {
        let mut text = Vec::new();
        let read = File::open(&self.path).and_then(|mut file| {
            file.seek(SeekFrom::Start(self.from))?;
            file.read_to_end(&mut text)
        });
        read.map_or_else(|_| String::new(), |_| String::from_utf8_lossy(&text).into_owned())
    }
}

/// Returns when the child is ready, or fails with the reason from its log.
pub fn wait_ready(child: &mut Child, log: &Log) -> Outcome<()> {
    let mut said = String::new();
    if let Some(stdout) = child.stdout.take() {
        let _ = BufReader::new(stdout).read_line(&mut said);
    }
    if said.trim() == READY {
        return Ok(());
    }
    let status = child.wait()?;
    let reason = log.said();
    let last = reason.lines().rev().find_map(|line| line.trim().strip_prefix("dfs: "));
    let last = last.map_or_else(
        || format!("its process ended ({status}); see {}", log.path().display()),
        str::to_owned,
    );
    let mut failure = Failure::new(last);
    if status.code() == Some(Code::Unreachable as i32) {
        failure.code = Code::Unreachable;
    }
    Err(failure)
}

/// Ignores errors, because the starting process may be gone.
pub fn say_ready() {
    let mut stdout = std::io::stdout().lock();
    let _ = writeln!(stdout, "{READY}").and_then(|()| stdout.flush());
}
