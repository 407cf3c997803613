//! The progress of a walk, and the files that it could not handle.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use dfs_common::ValidName;
use parking_lot::Mutex;
use serde::Serialize;

use crate::error::{Error, Result};
use crate::format::Totals;

/// Further problems are only counted.
const LISTED_MAX: usize = 10_000;
/// Paths that a copy remembers, so that it reports each once.
const REMEMBERED_MAX: usize = 100_000;

/// A path from the top of a walk. Its parents are shared, so a deep tree costs no copies.
#[derive(Clone, Debug, Default)]
pub(crate) struct Path(Option<Arc<(Self, ValidName)>>);

/// Without recursion, which a deep path would take beyond the stack.
impl Drop for Path {
    fn drop(&mut self) {
        while let Some((mut above, _)) = self.0.take().and_then(Arc::into_inner) {
            self.0 = above.0.take();
        }
    }
}

impl Path {
    pub(crate) fn join(&self, name: &ValidName) -> Self {
        Self(Some(Arc::new((self.clone(), name.clone()))))
    }

    pub(crate) fn name(&self) -> Option<&ValidName> {
        self.0.as_deref().map(|(_, name)| name)
    }

    pub(crate) fn names(&self) -> Vec<ValidName> {
        let upwards = std::iter::successors(self.0.as_deref(), |(above, _)| above.0.as_deref());
        let mut names: Vec<ValidName> = upwards.map(|(_, name)| name.clone()).collect();
        names.reverse();
        names
    }

    /// `.` for the top.
    pub(crate) fn bytes(&self) -> Vec<u8> {
        let joined = self
            .names()
            .iter()
            .map(ValidName::as_bytes)
            .collect::<Vec<_>>()
            .join(&b'/');
        if joined.is_empty() { b".".to_vec() } else { joined }
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes()).into_owned()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, schemars::JsonSchema)]
pub struct Problem {
    pub path: String,
    pub problem: String,
}

#[derive(Debug, Default)]
pub struct Tally {
    entries: AtomicU64,
    bytes: AtomicU64,
    moved_bytes: AtomicU64,
    shared_bytes: AtomicU64,
    problems: Mutex<(u64, Vec<Problem>)>,
    /// Hashes of the paths that a copy has reported.
    reported: Mutex<HashSet<blake3::Hash>>,
    has_differences: AtomicBool,
    /// Where the error came from that has ended a copy.
    stopped_at: Mutex<Option<String>>,
    observer: Option<fn(&Problem)>,
}

impl Tally {
    /// `observer` gets each problem at once. A copy ends when it has too many to remember.
    pub fn observed_by(observer: fn(&Problem)) -> Self {
        Self {
            observer: Some(observer),
            ..Self::default()
        }
    }

    /// What the walk has passed, whether or not it had to be copied.
    pub fn done(&self) -> Totals {
        Totals {
            entries: self.entries.load(Ordering::Relaxed),
            bytes: self.bytes.load(Ordering::Relaxed),
        }
    }

    /// The bytes of files that were read or written.
    pub fn moved_bytes(&self) -> u64 {
        self.moved_bytes.load(Ordering::Relaxed)
    }

    /// The lengths of the files that have become clones.
    pub fn shared_bytes(&self) -> u64 {
        self.shared_bytes.load(Ordering::Relaxed)
    }

    /// Their number, and the first of them.
    pub fn problems(&self) -> (u64, Vec<Problem>) {
        self.problems.lock().clone()
    }

    /// Whether a check has found one, rather than only failed to read the source.
    pub fn has_differences(&self) -> bool {
        self.has_differences.load(Ordering::Relaxed)
    }

    pub fn has_problem(&self, path: &str) -> bool {
        self.reported.lock().contains(&blake3::hash(path.as_bytes()))
    }

    pub fn stopped_at(&self) -> Option<String> {
        self.stopped_at.lock().clone()
    }

    /// For another pass over the same tree.
    pub fn restart_progress(&self) {
        self.entries.store(0, Ordering::Relaxed);
        self.bytes.store(0, Ordering::Relaxed);
    }

    /// For another attempt at the same work.
    pub(crate) fn start_again(&self) {
        self.restart_progress();
        *self.problems.lock() = (0, Vec::new());
        self.reported.lock().clear();
    }

    pub(crate) fn advance(&self, totals: Totals) {
        self.entries.fetch_add(totals.entries, Ordering::Relaxed);
        self.bytes.fetch_add(totals.bytes, Ordering::Relaxed);
    }

    pub(crate) fn note_moved(&self, bytes: usize) {
        self.moved_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn note_shared(&self, bytes: u64) {
        self.shared_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn report(&self, path: String, problem: String) {
        let (mut problems, problem) = (self.problems.lock(), Problem { path, problem });
        if let Some(observer) = self.observer {
            observer(&problem);
        }
        problems.0 += 1;
        if problems.1.len() < LISTED_MAX {
            problems.1.push(problem);
        }
    }

    /// Later passes only meet the consequences of a path's first problem.
    fn report_once(&self, path: &Path, problem: String) {
        let (mut reported, path) = (self.reported.lock(), path.text());
        let hash = blake3::hash(path.as_bytes());
        if !reported.contains(&hash) {
            if reported.len() < REMEMBERED_MAX {
                reported.insert(hash);
            }
            self.report(path, problem);
        }
    }

    pub(crate) fn note_difference(&self) {
        self.has_differences.store(true, Ordering::Relaxed);
    }

    pub(crate) fn report_difference(&self, path: &Path, what: &str) {
        self.note_difference();
        self.report_once(path, format!("differs from its copy ({what})"));
    }

    /// Turns an error that concerns only this path into a problem.
    pub(crate) fn tolerate<T>(&self, path: &Path, outcome: Result<T>) -> Result<Option<T>> {
        match outcome {
            Err(error) if error.is_local() => self.report(path.text(), error.for_path()),
            outcome => return outcome.map(Some),
        }
        Ok(None)
    }

    /// The same for a copy, which may come to a path several times.
    pub(crate) fn tolerate_once<T>(&self, path: &Path, outcome: Result<T>) -> Result<Option<T>> {
        match outcome {
            Ok(value) => return Ok(Some(value)),
            Err(error) if error.is_local() => self.report_once(path, error.for_path()),
            Err(error) => {
                self.stopped_at.lock().get_or_insert_with(|| path.text());
                return Err(error);
            }
        }
        if self.observer.is_some() && self.reported.lock().len() >= REMEMBERED_MAX {
            return Err(Error::TooManyProblems(REMEMBERED_MAX));
        }
        Ok(None)
    }
}
