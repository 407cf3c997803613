//! The parts of a bundle, and where they come from. Each is collected on its own, so that one that
//! fails or hangs costs no other.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use dfs_command::Code;
use rustix::fs::{Mode, OFlags};
use tokio::process::Command;
use tokio::time::timeout;

/// Commands about a cluster that does not answer end by themselves before that.
const COMMAND_DEADLINE: Duration = Duration::from_secs(20);

/// Of a longer file, such as a log, only the last lines.
const FILE_BYTES_MAX: u64 = 512 << 10;

/// A file of the bundle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Part {
    pub(super) name: String,
    pub(super) content: Vec<u8>,
    /// Why it is missing or incomplete.
    pub(super) problem: Option<String>,
}

impl Part {
    /// Something that was read, or the reason why it could not be.
    pub(super) fn new<E: ToString>(name: String, found: Result<Vec<u8>, E>) -> Self {
        let (content, problem) = match found {
            Ok(content) => (content, None),
            Err(error) => (Vec::new(), Some(error.to_string())),
        };
        Self { name, content, problem }
    }

    pub(super) fn text(name: &str, text: String) -> Self {
        Self::new::<String>(name.to_owned(), Ok(text.into_bytes()))
    }

    /// The output of a command.
    pub(super) async fn command(name: String, mut command: Command) -> Self {
        command.stdin(Stdio::null()).kill_on_drop(true);
        let output = match timeout(COMMAND_DEADLINE, command.output()).await {
            Ok(Ok(output)) => output,
            Ok(Err(error)) => return Self::new(name, Err(error)),
            Err(_) => {
                let late = format!("no answer within {} s", COMMAND_DEADLINE.as_secs());
                return Self::new(name, Err(late));
            }
        };
        let is_done = [Code::Ok, Code::Degraded]
            .map(|code| Some(code as i32))
            .contains(&output.status.code());
        let reason = || {
            let said = String::from_utf8_lossy(&output.stderr);
            let last = said
                .lines()
                .last()
                .map(|line| line.trim_start_matches("dfs: ").to_owned());
            last.unwrap_or_else(|| output.status.to_string())
        };
        Self {
            name,
            problem: (!is_done).then(reason),
            content: output.stdout,
        }
    }

    /// The end of a file. In the bundle it has its own path, below `directory`.
    pub(super) fn file(directory: &str, path: &Path) -> Self {
        Self::new(name_of(directory, path), read_end(path, FILE_BYTES_MAX))
    }

    /// Its line in the index.
    pub(super) fn line(&self) -> String {
        match &self.problem {
            None => format!("ok       {}", self.name),
            Some(problem) if self.is_missing() => format!("missing  {}: {problem}", self.name),
            Some(problem) => format!("partly   {}: {problem}", self.name),
        }
    }

    pub(super) fn is_missing(&self) -> bool {
        self.problem.is_some() && self.content.is_empty()
    }
}

/// The name of a file in the bundle. An archive may not contain `..`.
pub(super) fn name_of(directory: &str, path: &Path) -> String {
    let parts = path.components().filter(|part| matches!(part, Component::Normal(_)));
    Path::new(directory)
        .join(parts.collect::<PathBuf>())
        .display()
        .to_string()
}

/// Reads the last whole lines of a file, at most `most` bytes.
fn read_end(path: &Path, most: u64) -> io::Result<Vec<u8>> {
    // Root may collect this from a directory of somebody who wants to know what another file
    // contains. To open a pipe could take for ever.
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let mut file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    let found = file.metadata()?;
    if !found.is_file() {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "not a regular file"));
    }
    if ![0, rustix::process::getuid().as_raw()].contains(&found.uid()) {
        return Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            "it belongs to another user",
        ));
    }
    let skipped = found.len().saturating_sub(most);
    file.seek(SeekFrom::Start(skipped))?;
    let mut end = Vec::new();
    file.take(most).read_to_end(&mut end)?;
    if skipped > 0 {
        let line = end.iter().position(|&byte| byte == b'\n').map_or(0, |at| at + 1);
        end.drain(..line);
    }
    Ok(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_long_file_the_last_lines_are_read() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("log");
        std::fs::write(&path, "first\nsecond\nthird\n").unwrap();
        assert_eq!(read_end(&path, 100).unwrap(), b"first\nsecond\nthird\n");
        assert_eq!(read_end(&path, 9).unwrap(), b"third\n");
        assert!(read_end(scratch.path(), 9).is_err());
        let link = scratch.path().join("x.log");
        std::os::unix::fs::symlink(&path, &link).unwrap();
        assert!(read_end(&link, 100).is_err());
        assert_eq!(name_of("logs", Path::new("/a/../b.log")), "logs/a/b.log");
        // Files in /proc have no length.
        assert_ne!(read_end(Path::new("/proc/version"), 100).unwrap(), [0_u8; 0]);
    }

    #[tokio::test]
    async fn what_a_command_could_not_do_is_in_the_index() {
        let shell = |line: &str| {
            let mut command = Command::new("sh");
            command.args(["-c", line]);
            Part::command("x".to_owned(), command)
        };
        assert_eq!(shell("echo a; exit 3").await.line(), "ok       x");
        assert_eq!(shell("echo a; echo dfs: b >&2; exit 1").await.line(), "partly   x: b");
        assert_eq!(shell("exit 4").await.line(), "missing  x: exit status: 4");
        let none = Part::command("x".to_owned(), Command::new("/no/such/program")).await;
        assert!(none.is_missing());
    }
}
