//! The progress of a walk, and the files that it could not handle.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use dfs_common::ValidName;
use parking_lot::Mutex;
use serde::Serialize;

use crate::error::{Error, Result};
use crate::format::Totals;

/// Further problems are only counted.
const LISTED_MAX: usize = 10_000;

/// A path from the top of a walk. Its parents are shared, so a deep tree costs no copies.
#[derive(Clone, Debug, Default)]
pub(crate) struct Path(Option<Arc<(Self, ValidName)>>);

impl Path {
    pub(crate) fn join(&self, name: &ValidName) -> Self {
        Self(Some(Arc::new((self.clone(), name.clone()))))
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

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Problem {
    pub path: String,
    pub problem: String,
}

#[derive(Debug, Default)]
pub struct Tally {
    entries: AtomicU64,
    bytes: AtomicU64,
    moved_bytes: AtomicU64,
    problems: Mutex<(u64, Vec<Problem>)>,
}

impl Tally {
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

    /// Their number, and the first of them.
    pub fn problems(&self) -> (u64, Vec<Problem>) {
        self.problems.lock().clone()
    }

    /// For another attempt at the same work.
    pub fn start_again(&self) {
        self.entries.store(0, Ordering::Relaxed);
        self.bytes.store(0, Ordering::Relaxed);
        *self.problems.lock() = (0, Vec::new());
    }

    pub(crate) fn advance(&self, totals: Totals) {
        self.entries.fetch_add(totals.entries, Ordering::Relaxed);
        self.bytes.fetch_add(totals.bytes, Ordering::Relaxed);
    }

    pub(crate) fn note_moved(&self, bytes: usize) {
        self.moved_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub fn report(&self, path: String, problem: String) {
        let mut problems = self.problems.lock();
        problems.0 += 1;
        if problems.1.len() < LISTED_MAX {
            problems.1.push(Problem { path, problem });
        }
    }

    /// Turns an error that concerns only this path into a problem.
    pub(crate) fn tolerate<T>(&self, path: &Path, outcome: Result<T>) -> Result<Option<T>> {
        match outcome {
            Err(error) if error.is_local() => {
                let problem = match error {
                    Error::Cluster(error) if !error.detail.is_empty() => error.detail,
                    error => error.to_string(),
                };
                self.report(path.text(), problem);
                Ok(None)
            }
            outcome => outcome.map(Some),
        }
    }
}
