//! What mounts have reported about their work. Mounts accept no connections, so the leader keeps
//! that in memory for `dfs top`, `dfs sla`, `dfs why` and `dfs logs`.

use std::collections::BTreeMap;
use std::time::Duration;

use dfs_common::wire::history::{History, Period};
use dfs_common::wire::observe::{Answer, MountReport, Question, REPORT_MAX_BYTES, Relayed};
use dfs_common::{MetaId, NodeName, Result, SessionId, codec};
use dfs_tasks::Shelf;
use tokio::time::Instant;

/// What one certificate may report in a second, so that it cannot displace the reports of others
/// before anybody has read them.
const BYTES_PER_SECOND: usize = 2 * REPORT_MAX_BYTES;

/// With more sessions, the history counts some intervals of the oldest ones twice.
const COUNTED_MAX: usize = 1 << 16;

#[derive(Debug, thiserror::Error)]
#[error("{0} reports more than a metadata server keeps")]
struct TooMuch(NodeName);

dfs_common::error_code!(TooMuch => ArgumentTooBig);

#[derive(Debug)]
pub(crate) struct Reports {
    intervals: Shelf<Relayed>,
    notes: Shelf<Relayed>,
    /// What each certificate has reported in the second that began then.
    second: (Instant, BTreeMap<NodeName, usize>),
    pub(crate) history: History,
    /// The process of each session, and its last interval that the history has.
    counted: BTreeMap<SessionId, (u64, u64)>,
}

impl Reports {
    pub(crate) fn new() -> Self {
        Self {
            intervals: Shelf::new(2 << 20),
            notes: Shelf::new(2 << 20),
            second: (Instant::now(), BTreeMap::new()),
            history: History::default(),
            counted: BTreeMap::new(),
        }
    }

    /// Adds the intervals of a report to the history, unless they are repeated.
    pub(crate) fn count(&mut self, (me, now_s): (MetaId, u64), session: SessionId, report: &MountReport) {
        if self.counted.len() >= COUNTED_MAX {
            self.counted.pop_first();
        }
        let (process, last) = self.counted.entry(session).or_default();
        if std::mem::replace(process, report.process) != report.process {
            *last = 0;
        }
        let before = *last;
        for interval in report.intervals.iter().filter(|it| it.sequence > before) {
            *last = interval.sequence.max(*last);
            let ended_s = u64::try_from(interval.ended.nanos / 1_000_000_000).unwrap_or(0);
            // The mount's clock may be wrong.
            let is_plausible = (now_s.saturating_sub(Period::Hour.length_s())..=now_s).contains(&ended_s);
            let at_s = if is_plausible { ended_s } else { now_s };
            self.history.add(me, at_s, &interval.sample());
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
            Question::History { since_s } => Answer::History(self.history.since(since_s)),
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
    fn a_repeated_interval_counts_once() {
        let mut reports = Reports::new();
        let interval = |sequence| Interval {
            sequence,
            outcomes: vec![dfs_common::wire::observe::Outcomes {
                buckets: vec![(99, 1)],
                ..Default::default()
            }],
            ..Interval::default()
        };
        for (process, sequences) in [(7, [1, 2]), (7, [2, 3]), (8, [1, 2])] {
            let report = MountReport {
                process,
                intervals: sequences.map(interval).into(),
                ..MountReport::default()
            };
            reports.count((MetaId(1), 9_000), SessionId(1), &report);
        }
        assert_eq!(reports.history.of(Period::Hour)[&9_000].requests, [(100, 5)].into());
    }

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
