//! Prints records.

use std::time::Duration;

use dfs_admin::Admin;
use dfs_admin::audit::paths::Paths;
use dfs_admin::audit::show::{AuditSearch, RecordView, Segments, segments, views};
use dfs_command::{Code, Format, Outcome, ShowArgs, config, now, output};

use crate::calling::Query;

/// Interval between requests for new records.
const FOLLOW_EVERY: Duration = Duration::from_millis(500);

/// What `tail` does once it has shown the last records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TailMode {
    Return,
    /// Shows new ones as they come.
    Follow,
}

pub(super) fn search(arguments: &Query<AuditSearch>) -> Outcome {
    arguments.print(Admin::audit_search, |views| {
        let (AuditSearch { since, until, .. }, now) = (&arguments.request, now());
        if since.or(*until).is_some() {
            let from = since.map_or_else(|| "the oldest".to_owned(), |it| output::utc(it.before(now)));
            let until = output::utc(until.map_or(now, |it| it.before(now)));
            output::complain(&format!("records from {from} until {until}"));
        }
        views.iter().for_each(print);
    })
}

pub(super) async fn tail(lines: usize, mode: TailMode, show: &ShowArgs) -> Outcome {
    let client = config::find(&show.cluster)?.connect_admin().await?;
    let mut paths = Paths::default();
    // Every complete segment has at least one record.
    let (last, _) = client.audit_segments(None).await?;
    let mut segment = last.saturating_sub(lines as u64);
    let mut shown = None;
    loop {
        let (open, _) = client.audit_segments(None).await?;
        let found = Segments(segments(&client, segment).await?);
        let all = found.records()?;
        let skipped = match shown {
            Some(shown) => all.partition_point(|(number, _)| *number <= shown),
            None => all.len().saturating_sub(lines),
        };
        let records: Vec<_> = all.iter().skip(skipped).collect();
        let views = views(&client, &mut paths, &records, &all).await?;
        if mode == TailMode::Return {
            client.close().await;
            return output::print(show.output, &views, || views.iter().for_each(print));
        }
        for view in &views {
            match show.output {
                Format::Table => print(view),
                Format::Json => output::line(&serde_json::to_string(view)?),
            }
        }
        shown = records.last().map(|(number, _)| *number).or(shown);
        tokio::select! {
            () = tokio::time::sleep(FOLLOW_EVERY) => {}
            _ = tokio::signal::ctrl_c() => return Ok(Code::Ok),
        }
        // Any number of segments may have filled meanwhile. The one before them helps with paths.
        segment = open.saturating_sub(1).max(segment);
    }
}

fn print(view: &RecordView) {
    let mut line = format!("{}  {:<16}  {:<14}", view.time, view.by, view.action);
    let to = view.new_path.as_ref().map(|path| format!("to {path}"));
    let denied = view.denied.as_ref().map(|why| format!("REFUSED ({why})"));
    for part in [&view.path, &to, &denied, &view.detail].into_iter().flatten() {
        line = format!("{line}  {part}");
    }
    output::line(line.trim_end_matches(' '));
}
