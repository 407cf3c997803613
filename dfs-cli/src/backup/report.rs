//! Shows how far a backup or a restore has come, and what it could not do.

use std::io::IsTerminal as _;
use std::time::Duration;

use dfs_backup::format::Totals;
use dfs_backup::{Problem, Tally};
use dfs_console::Progress;
use serde::Serialize;

use crate::args::Format;
use crate::failure::{Code, Failure, Outcome};
use crate::output;
use crate::server::serve::on_signal;

const BAR_EVERY: Duration = Duration::from_millis(200);
/// Without a terminal or a total, progress is a line.
const LINE_EVERY: Duration = Duration::from_secs(10);
/// JSON has more.
const PRINTED_MAX: usize = 100;
/// For the bar, an entry counts like so many bytes.
const ENTRY_BYTES: u64 = 64 << 10;

/// A signal ends the work, so that the caller can close its session.
pub(crate) async fn with_progress<T>(
    what: &str,
    tally: &Tally,
    total: Option<Totals>,
    work: impl Future<Output = Outcome<T>>,
) -> Outcome<T> {
    let weight = |totals: Totals| totals.bytes.saturating_add(totals.entries.saturating_mul(ENTRY_BYTES));
    let bar = total
        .filter(|_| std::io::stderr().is_terminal())
        .map(|total| (Progress::new(what), weight(total)));
    let (mut work, stop) = (Box::pin(work), on_signal()?);
    loop {
        match stop
            .run_until_cancelled(tokio::time::timeout(
                if bar.is_some() { BAR_EVERY } else { LINE_EVERY },
                &mut work,
            ))
            .await
        {
            None => {
                return Err(Failure::new(
                    "interrupted; run it again, a restore from a backup with --overwrite",
                ));
            }
            Some(Ok(outcome)) => return outcome,
            Some(Err(_)) => {}
        }
        let done = tally.done();
        match &bar {
            Some((bar, total)) => bar.show(weight(done).min(*total), *total),
            None => output::complain(&format!(
                "{what}: {} entries and {} so far",
                done.entries,
                output::bytes(done.bytes)
            )),
        }
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct Problems {
    pub(crate) problem_count: u64,
    /// The first of them.
    problems: Vec<Problem>,
}

impl Problems {
    pub(crate) fn of(tally: &Tally) -> Self {
        let (problem_count, problems) = tally.problems();
        Self {
            problem_count,
            problems,
        }
    }

    /// Prints them to stderr, and fails with `summary` if there are any.
    pub(crate) fn verdict(&self, summary: &str) -> Outcome {
        for Problem { path, problem } in self.problems.iter().take(PRINTED_MAX) {
            output::complain(&format!("{path}: {problem}"));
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

#[derive(Debug, Serialize)]
pub(crate) struct Restored {
    from: String,
    #[serde(flatten)]
    totals: Totals,
    written_bytes: u64,
    #[serde(flatten)]
    problems: Problems,
}

impl Restored {
    pub(crate) fn new(from: String, tally: &Tally) -> Self {
        Self {
            from,
            totals: tally.done(),
            written_bytes: tally.moved_bytes(),
            problems: Problems::of(tally),
        }
    }

    pub(crate) fn print(&self, format: Format) -> Outcome {
        let (Totals { entries, bytes }, written) = (self.totals, output::bytes(self.written_bytes));
        output::print(format, self, || {
            output::line(&format!(
                "{}: {entries} entries, {}; {written} written",
                self.from,
                output::bytes(bytes)
            ));
        })?;
        self.problems
            .verdict("the restore is incomplete; everything else is restored")
    }
}
