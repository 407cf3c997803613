//! What an import has done so far, and what has gone wrong.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use dfs_console::Progress;
use parking_lot::Mutex;
use rustix::io::Errno;
use serde::Serialize;

use crate::output;

/// With so many problems, the import stops. Each is remembered, so that it is reported once.
pub(super) const PROBLEMS_MAX: usize = 100_000;

/// Problems in the JSON report. All of them go to stderr.
const PROBLEMS_LISTED: usize = 1_000;

const DRAW_EVERY: Duration = Duration::from_millis(200);

/// Without a terminal, progress is a line this often.
const LINE_EVERY: Duration = Duration::from_secs(10);

/// An entry takes about as long as this many bytes, which makes the estimate fair to small files.
const ENTRY_WEIGHT: u64 = 128 << 10;

/// Why an entry is not in the target as it is in the source.
#[derive(Debug)]
pub(super) struct Problem {
    text: String,
    /// Whether every further entry would fail too.
    is_fatal: bool,
}

impl Problem {
    pub(super) fn new(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            is_fatal: false,
        }
    }

    pub(super) fn reading(error: impl Into<io::Error>) -> Self {
        let error = error.into();
        Self {
            is_fatal: Errno::from_io_error(&error) == Some(Errno::NOTCONN),
            text: format!("cannot be read: {error}"),
        }
    }

    pub(super) fn writing(error: impl Into<io::Error>) -> Self {
        use Errno as E;
        let error = error.into();
        let fatal = [
            E::NOSPC,
            E::DQUOT,
            E::ROFS,
            E::IO,
            E::NOTCONN,
            E::TIMEDOUT,
            E::CONNABORTED,
        ];
        Self {
            is_fatal: Errno::from_io_error(&error).is_some_and(|errno| fatal.contains(&errno)),
            text: format!("cannot be written to the target: {error}"),
        }
    }

    pub(super) fn reading_back(error: impl Into<io::Error>) -> Self {
        let error = error.into();
        let text = format!("cannot be read in the target: {error}");
        Self {
            text,
            ..Self::reading(error)
        }
    }

    pub(super) const fn is_fatal(&self) -> bool {
        self.is_fatal
    }
}

#[derive(Debug, Serialize)]
pub(super) struct ProblemView {
    path: String,
    error: String,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Amount {
    pub(super) entries: u64,
    pub(super) bytes: u64,
}

impl Amount {
    const fn weight(self) -> u64 {
        self.bytes.saturating_add(self.entries.saturating_mul(ENTRY_WEIGHT))
    }
}

#[derive(Debug, Default)]
pub(super) struct Tally {
    /// Of the current pass.
    entries: AtomicU64,
    bytes: AtomicU64,
    written_bytes: AtomicU64,
    problems: Mutex<BTreeMap<PathBuf, String>>,
    is_stopped: AtomicBool,
}

impl Tally {
    pub(super) fn count_entry(&self) {
        self.entries.fetch_add(1, Relaxed);
    }

    pub(super) fn advance(&self, bytes: u64) {
        self.bytes.fetch_add(bytes, Relaxed);
    }

    pub(super) fn count_written(&self, bytes: u64) {
        self.written_bytes.fetch_add(bytes, Relaxed);
    }

    pub(super) fn written_bytes(&self) -> u64 {
        self.written_bytes.load(Relaxed)
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Relaxed)
    }

    /// Does the work for an entry unless the import has stopped, and reports its problem.
    pub(super) fn attempt<T>(&self, path: &Path, work: impl FnOnce() -> Result<T, Problem>) -> Option<T> {
        if self.is_stopped() {
            return None;
        }
        work().map_err(|problem| self.report(path, problem)).ok()
    }

    /// Prints the first problem of each entry. Later passes only meet its consequences.
    pub(super) fn report(&self, path: &Path, problem: Problem) {
        let mut problems = self.problems.lock();
        if !self.is_stopped() && !problems.contains_key(path) {
            output::complain(&format!("{}: {}", shown(path), problem.text));
            problems.insert(path.to_owned(), problem.text);
        }
        self.is_stopped
            .fetch_or(problem.is_fatal || problems.len() >= PROBLEMS_MAX, Relaxed);
    }

    pub(super) fn has_problem(&self, path: &Path) -> bool {
        self.problems.lock().contains_key(path)
    }

    /// How many problems there are, and the first ones.
    pub(super) fn problems(&self) -> (usize, Vec<ProblemView>) {
        let problems = self.problems.lock();
        let view = |(path, error): (&PathBuf, &String)| ProblemView {
            path: shown(path),
            error: error.clone(),
        };
        (
            problems.len(),
            problems.iter().take(PROBLEMS_LISTED).map(view).collect(),
        )
    }

    /// Runs a pass and shows its progress on stderr. Returns what the pass has covered.
    pub(super) fn with_progress(&self, name: &str, total: Option<Amount>, pass: impl FnOnce()) -> Amount {
        self.entries.store(0, Relaxed);
        self.bytes.store(0, Relaxed);
        let (running, ended) = sync_channel::<()>(0);
        thread::scope(|scope| {
            scope.spawn(move || {
                let bar = total
                    .filter(|_| io::stderr().is_terminal())
                    .map(|total| (Progress::new(name), total));
                let mut printed = Instant::now();
                while ended.recv_timeout(DRAW_EVERY) == Err(RecvTimeoutError::Timeout) {
                    if let Some((bar, total)) = &bar {
                        bar.show(self.done().weight(), total.weight());
                    } else if printed.elapsed() >= LINE_EVERY {
                        printed = Instant::now();
                        self.print_progress(name, total);
                    }
                }
            });
            pass();
            drop(running);
        });
        if !self.is_stopped() {
            self.print_progress(name, total);
        }
        self.done()
    }

    fn done(&self) -> Amount {
        Amount {
            entries: self.entries.load(Relaxed),
            bytes: self.bytes.load(Relaxed),
        }
    }

    fn print_progress(&self, name: &str, total: Option<Amount>) {
        let Amount { entries, bytes } = self.done();
        let bytes = output::bytes(bytes);
        output::complain(&match total {
            Some(total) => format!(
                "{name}: {entries} of {} entries, {bytes} of {}",
                total.entries,
                output::bytes(total.bytes)
            ),
            None => format!("{name}: {entries} entries, {bytes}"),
        });
    }
}

fn shown(path: &Path) -> String {
    if path.as_os_str().is_empty() {
        return ".".to_owned();
    }
    path.display().to_string()
}
