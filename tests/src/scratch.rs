//! A test's temporary directory, whose logs outlive a failure.

use std::path::{Path, PathBuf};
use std::{env, fs, thread};

use tempfile::TempDir;

/// Names the directory for the logs of a test that fails. `tests/runner.sh` sets it.
const LOGS_VARIABLE: &str = "DFS_TEST_LOGS";

/// A directory on the machine's disk, which is removed when this is dropped.
#[derive(Debug)]
pub struct Scratch(TempDir);

impl Default for Scratch {
    fn default() -> Self {
        Self(TempDir::with_prefix_in("dfs-test-", "/var/tmp").expect("/var/tmp is writable"))
    }
}

impl Scratch {
    #[must_use]
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// Dropping does this too. Call it earlier if logs are on a file system that goes away first.
    pub fn keep_logs_if_failing(&self) {
        let Some(kept) = env::var_os(LOGS_VARIABLE).filter(|_| thread::panicking()) else {
            return;
        };
        let kept = Path::new(&kept).join(self.path().file_name().unwrap_or_default());
        copy_logs(self.path(), &kept, &mounts_that_may_hang());
        for log in self.logs_of_mounts() {
            copy(&log, &kept);
        }
    }

    /// A mount in the background logs to the home directory, under the name of its mount point.
    fn logs_of_mounts(&self) -> Vec<PathBuf> {
        let name = self.path().file_name().unwrap_or_default().to_string_lossy();
        let state = env::var_os("XDG_STATE_HOME").map(PathBuf::from);
        let state = state.unwrap_or_else(|| env::home_dir().unwrap_or_default().join(".local/state"));
        let logs = entries(&state.join("dfs")).map(|entry| entry.path());
        logs.filter(|log| log.to_string_lossy().contains(&*name)).collect()
    }
}

impl AsRef<Path> for Scratch {
    fn as_ref(&self) -> &Path {
        self.path()
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        self.keep_logs_if_failing();
        for log in self.logs_of_mounts() {
            let _ = fs::remove_file(log);
        }
    }
}

fn entries(directory: &Path) -> impl Iterator<Item = fs::DirEntry> + use<> {
    fs::read_dir(directory).into_iter().flatten().flatten()
}

fn mounts_that_may_hang() -> Vec<PathBuf> {
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    let others = mounts
        .lines()
        .filter(|line| !matches!(line.split(' ').nth(2), Some("tmpfs" | "overlay")));
    others.filter_map(|line| Some(line.split(' ').nth(1)?.into())).collect()
}

fn copy_logs(from: &Path, to: &Path, avoided: &[PathBuf]) {
    for entry in entries(from).filter(|entry| !avoided.contains(&entry.path())) {
        let name = entry.file_name();
        match entry.file_type() {
            // The segments of a consensus log are no text.
            Ok(kind) if kind.is_dir() && name != "raft" && name != "byzantine" => {
                copy_logs(&entry.path(), &to.join(name), avoided);
            }
            Ok(kind) if kind.is_file() && name.to_string_lossy().contains(".log") => copy(&entry.path(), to),
            _ => {}
        }
    }
}

/// It runs during a panic, where a second one would skip the unmounting.
fn copy(log: &Path, directory: &Path) {
    let _ =
        fs::create_dir_all(directory).and_then(|()| fs::copy(log, directory.join(log.file_name().unwrap_or_default())));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_are_copied_from_everywhere_but_mounts() {
        let (from, to) = (Scratch::default(), Scratch::default());
        let made = "mkdir -p data/log mnt; touch a.log data/log/b.log.1 data/key mnt/c.log";
        assert!(crate::run_in(from.path(), made).ok());
        copy_logs(from.path(), to.path(), &[from.path().join("mnt")]);
        let found = crate::run_in(to.path(), "find . -type f | sort").stdout;
        assert_eq!(found, "./a.log\n./data/log/b.log.1\n");
    }
}
