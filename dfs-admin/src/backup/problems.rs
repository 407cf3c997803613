//! Shows how far a backup or a restore has come, and what it could not do.

use std::io::IsTerminal as _;
use std::time::Duration;

use dfs_backup::format::Totals;
use dfs_backup::{Problem, Tally};
use dfs_command::{Code, Failure, Outcome, on_signal, output};
use schemars::JsonSchema;
use serde::Serialize;
use tokio_util::sync::CancellationToken;

use crate::report::{self, Progress};

const BAR_EVERY: Duration = Duration::from_millis(200);
/// Without a terminal or a total, progress is a line.
const LINE_EVERY: Duration = Duration::from_secs(10);
/// JSON has more.
const PRINTED_MAX: usize = 100;
/// For the bar, an entry counts like so many bytes.
const ENTRY_BYTES: u64 = 64 << 10;

/// A signal ends the work, so that the caller can close its session.
pub async fn with_progress<T>(
    what: &str,
    tally: &Tally,
    total: Option<Totals>,
    work: impl Future<Output = Outcome<T>>,
) -> Outcome<T> {
    let weight = |totals: Totals| totals.bytes.saturating_add(totals.entries.saturating_mul(ENTRY_BYTES));
    let (total, stop) = if report::is_recorded() {
        (Some(total.map_or(0, weight)), CancellationToken::new())
    } else {
        let is_terminal = std::io::stderr().is_terminal();
        (total.filter(|_| is_terminal).map(weight), on_signal()?)
    };
    let bar = total.map(|total| (Progress::new(what), total));
    let every = if bar.is_some() { BAR_EVERY } else { LINE_EVERY };
    let interrupted = || Failure::new("interrupted; run it again, a restore from a backup with --overwrite");
    let mut work = Box::pin(work);
    loop {
        let step = stop.run_until_cancelled(tokio::time::timeout(every, &mut work));
        if let Ok(outcome) = step.await.ok_or_else(interrupted)? {
            return outcome;
        }
        let done = tally.done();
        match &bar {
            Some((bar, 0)) => bar.show(weight(done), 0),
            Some((bar, total)) => bar.show(weight(done).min(*total), *total),
            None => report::note(&format!(
                "{what}: {} entries and {} so far",
                done.entries,
                output::bytes(done.bytes)
            )),
        }
    }
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct Problems {
    pub problem_count: u64,
    /// The first of them.
    pub problems: Vec<Problem>,
}

impl Problems {
    pub fn of(tally: &Tally) -> Self {
        let (problem_count, problems) = tally.problems();
        Self {
            problem_count,
            problems,
        }
    }

    /// Prints them to stderr, and fails with `summary` if there are any.
    pub fn verdict(&self, summary: &str) -> Outcome {
        for Problem { path, problem } in self.problems.iter().take(PRINTED_MAX) {
            report::note(&format!("{path}: {problem}"));
        }
        match self.problem_count {
            0 => Ok(Code::Ok),
            count if count > PRINTED_MAX as u64 => Err(Failure::new(format!(
                "{summary} (problems: {count}; -o json lists more)"
            ))),
            count => Err(Failure::new(format!("{summary} (problems: {count})"))),
        }
    }
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct RestoreReport {
    pub from: String,
    #[serde(flatten)]
    pub totals: Totals,
    pub written_bytes: u64,
    /// Of files that have become clones.
    pub shared_bytes: u64,
    #[serde(flatten)]
    pub problems: Problems,
}

impl RestoreReport {
    pub fn new(from: String, tally: &Tally) -> Self {
        Self {
            from,
            totals: tally.done(),
            written_bytes: tally.moved_bytes(),
            shared_bytes: tally.shared_bytes(),
            problems: Problems::of(tally),
        }
    }

    pub fn verdict(&self) -> Outcome {
        self.problems
            .verdict("the restore is incomplete; everything else is restored")
    }
}
