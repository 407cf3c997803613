//! What mounts have reported about their work. Mounts accept no connections, so the leader keeps
//! that in memory for `dfs top`, `dfs sla`, `dfs why` and `dfs logs`.

use std::collections::BTreeMap;
use std::time::Duration;

use dfs_common::wire::observe::{Answer, MountReport, Question, REPORT_MAX_BYTES, Relayed};
use dfs_common::{ErrorCode, NodeName, Reason, Result, SessionId, codec};
use dfs_tasks::Shelf;
use tokio::time::Instant;

/// What one certificate may report in a second, so that it cannot displace the reports of others
/// before anybody has read them.
const BYTES_PER_SECOND: usize = 2 * REPORT_MAX_BYTES;

#[derive(Debug, thiserror::Error)]
#[error("{0} reports more than a metadata server keeps")]
struct TooMuch(NodeName);

impl Reason for TooMuch {
    fn code(&self) -> ErrorCode {
        ErrorCode::ArgumentTooBig
    }
}

#[derive(Debug)]
pub(crate) struct Reports {
    intervals: Shelf<Relayed>,
    notes: Shelf<Relayed>,
    /// What each certificate has reported in the second that began then.
    second: (Instant, BTreeMap<NodeName, usize>),
}

impl Reports {
    pub(crate) fn new() -> Self {
        Self {
            intervals: Shelf::new(2 << 20),
            notes: Shelf::new(2 << 20),
            second: (Instant::now(), BTreeMap::new()),
        }
    }

    pub(crate) fn note(
        &mut self,
        now: Instant,
        (from, session): (NodeName, SessionId),
        mut report: MountReport,
    ) -> Result<()> {
        if now.duration_since(self.second.0) >= Duration::from_secs(1) {
            self.second = (now, BTreeMap::new());
        }
        let counts = MountReport {
            label: report.label.clone(),
            process: report.process,
            intervals: std::mem::take(&mut report.intervals),
            ..MountReport::default()
        };
        let has_notes = !report.spans.is_empty() || !report.logs.is_empty();
        let parts = [
            (!counts.intervals.is_empty(), counts, &mut self.intervals),
            (has_notes, report, &mut self.notes),
        ];
        for (_, report, shelf) in parts.into_iter().filter(|(has_any, ..)| *has_any) {
            let bytes = size_of::<Relayed>() + codec::encode(&report)?.len();
            let reported = self.second.1.entry(from).or_default();
            if bytes > REPORT_MAX_BYTES || *reported + bytes > BYTES_PER_SECOND {
                return Err(TooMuch(from).into());
            }
            *reported += bytes;
            shelf.push(bytes, |number| Relayed {
                number,
                from,
                session,
                report,
            });
        }
        Ok(())
    }

    pub(crate) fn answer(&self, question: Question) -> Answer {
        match question {
            Question::Intervals { after } => Answer::Reports(self.intervals.page(after, |_| true)),
            Question::Notes { after } => Answer::Reports(self.notes.page(after, |_| true)),
            own => dfs_tasks::observe(own),
        }
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::Role;
    use dfs_common::wire::observe::Interval;

    use super::*;

    #[test]
    fn a_flood_displaces_nobody_within_a_second() {
        let (mut reports, now) = (Reports::new(), Instant::now());
        let mut note = |client, label_bytes| {
            let report = MountReport {
                label: "x".repeat(label_bytes),
                intervals: vec![Interval::default()],
                ..MountReport::default()
            };
            reports
                .note(now, (NodeName::new(Role::Client, client), SessionId(client)), report)
                .is_ok()
        };
        assert!(note(1, 9) && !note(2, REPORT_MAX_BYTES));
        assert_eq!((0..99).filter(|_| note(2, 100_000)).count(), 5);
        let Answer::Reports(kept) = reports.answer(Question::Intervals { after: 0 }) else {
            panic!("no reports");
        };
        assert_eq!(kept[0].session, SessionId(1));
    }
}
