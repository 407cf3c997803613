//! Once a second, a mount tells the leader what it has done, unless that is nothing. What the
//! leader has not got waits, so that the failures during an outage are counted afterwards.

use std::collections::VecDeque;
use std::time::Duration;

use dfs_client::Client;
use dfs_common::wire::observe::{Interval, MountReport};
use dfs_tasks::recorder::{self, Reason};
use dfs_tasks::{activity, recent_log, trace};
use tokio::time::{Instant, MissedTickBehavior};

const EVERY: Duration = Duration::from_secs(1);

/// A report ends before the next one is due.
const DEADLINE: Duration = Duration::from_millis(900);

/// Intervals that wait: an hour of an outage.
const WAITING_MAX: usize = 3_600;

/// Sent intervals that are sent again, in case the leader died before anybody read them.
const REPEATED: usize = 2;

const INTERVALS_TOGETHER: usize = 16;
const SPANS_TOGETHER: usize = 128;
const LINES_TOGETHER: usize = 16;

pub(crate) async fn run(client: Client, label: String) {
    let mut ticker = tokio::time::interval_at(Instant::now() + EVERY, EVERY);
    ticker.set_missed_tick_behavior(MissedTickBehavior::Skip);
    // The first `sent` of them are to be repeated.
    let (mut intervals, mut sent) = (VecDeque::<Interval>::new(), 0);
    let (mut last_span, mut last_line) = (0, 0);
    for sequence in 1..=u64::MAX {
        ticker.tick().await;
        // Only `dfs top` needs the rows, and only while they are new.
        if let Some(last) = intervals.back_mut() {
            (last.activity, last.traffic) = Default::default();
        }
        intervals.extend(activity::take(sequence));
        if intervals.len() > WAITING_MAX {
            intervals.pop_front();
            sent = usize::saturating_sub(sent, 1);
        }
        let mut spans = recorder::spans(&[Reason::Failed, Reason::Slow], last_span, |_| true);
        let mut logs = recent_log::lines(last_line, |line| line.is_grave);
        if intervals.len() == sent && spans.is_empty() && logs.is_empty() {
            continue;
        }
        // The newest ones; the mount itself still has the others.
        spans.drain(..spans.len().saturating_sub(SPANS_TOGETHER));
        logs.drain(..logs.len().saturating_sub(LINES_TOGETHER));
        let count = intervals.len().min(INTERVALS_TOGETHER);
        let reached = (
            spans.last().map_or(last_span, |it| it.number),
            logs.last().map_or(last_line, |it| it.number),
        );
        let report = MountReport {
            label: label.clone(),
            process: trace::process(),
            intervals: intervals.range(..count).cloned().collect(),
            spans,
            logs,
        };
        match client.report_work(report, Instant::now() + DEADLINE).await {
            Ok(()) => {
                (last_span, last_line) = reached;
                intervals.drain(..count.saturating_sub(REPEATED));
                sent = count.min(REPEATED);
            }
            Err(error) => tracing::debug!(%error, "the leader has not got this mount's report"),
        }
    }
}
