//! Prints records.

use std::path::Path;
use std::time::Duration;

use dfs_audit::{Actor, Record, Segment};
use dfs_client::AdminClient;
use dfs_common::SessionId;
use serde::Serialize;

use super::paths::Paths;
use crate::args::{Format, ShowArgs};
use crate::config;
use crate::failure::{Code, Failure, Outcome};
use crate::moment::{Moment, now};
use crate::namespace::place::{Place, Use};
use crate::output;

/// Interval between requests for new records.
const FOLLOW_EVERY: Duration = Duration::from_millis(500);

#[derive(Debug, Serialize)]
pub(crate) struct View {
    number: u64,
    /// UTC.
    pub(crate) time: String,
    time_ns: i64,
    pub(crate) by: String,
    pub(crate) session: Option<u64>,
    pub(crate) action: String,
    inode: Option<u64>,
    /// From the root of the cluster. `?NUMBER` stands for a directory that was removed long ago.
    pub(crate) path: Option<String>,
    new_path: Option<String>,
    /// Why the action was refused.
    pub(crate) denied: Option<String>,
    pub(crate) detail: Option<String>,
}

/// Conditions of a search.
#[derive(Debug)]
pub(super) struct Filter<'a> {
    pub(super) user: Option<&'a str>,
    pub(super) path: Option<&'a Path>,
    pub(super) since: Option<Moment>,
    pub(super) until: Option<Moment>,
    pub(super) denied: bool,
}

/// Segments of the trail, as they were read.
pub(crate) struct Segments(pub(crate) Vec<Vec<u8>>);

impl Segments {
    /// All records, with their numbers.
    pub(crate) fn records(&self) -> Outcome<Vec<(u64, Record<'_>)>> {
        let mut all = Vec::new();
        for bytes in &self.0 {
            let segment = Segment::read(bytes)?;
            for (number, record) in (segment.start.records()..).zip(segment.records()) {
                all.push((number, Record::parse(record)?));
            }
        }
        Ok(all)
    }
}

/// Reads all segments from this one on.
pub(crate) async fn segments(client: &AdminClient, mut next: u64) -> Outcome<Vec<Vec<u8>>> {
    let mut all = Vec::new();
    loop {
        let (first, segments) = client.audit_segments(Some(next)).await?;
        if segments.is_empty() {
            return Ok(all);
        }
        next = first + segments.len() as u64;
        all.extend(segments);
    }
}

pub(super) async fn search(filter: &Filter<'_>, show: &ShowArgs) -> Outcome {
    let now = now();
    let [since, until] = [filter.since, filter.until].map(|moment| moment.map(|moment| moment.before(now)));
    if since.zip(until).is_some_and(|(since, until)| since >= until) {
        return Err(Failure::usage("--since must be earlier than --until"));
    }
    if show.output == Format::Table && since.or(until).is_some() {
        let from = since.map_or_else(|| "the oldest".to_owned(), output::utc);
        output::complain(&format!(
            "records from {from} until {}",
            output::utc(until.unwrap_or(now))
        ));
    }
    let (client, below) = match filter.path.map(Place::planned).transpose()? {
        Some(place) => {
            let cluster = place.connect(&show.cluster, Use::Read).await?;
            let below = cluster.path_in_cluster(&place).await?;
            (cluster.client, Some(below))
        }
        None => (config::find(&show.cluster)?.connect_admin().await?, None),
    };
    let segments = Segments(segments(&client, 0).await?);
    let all = segments.records()?;
    let mut paths = Paths::default();
    if below.is_some() {
        paths.learn(&client, all.iter().map(|(_, record)| record), &all).await?;
    }

    let matches = |record: &Record<'_>| {
        let is_below = |path: &Option<String>| match (&below, path) {
            (Some(below), Some(path)) => {
                let rest = path.strip_prefix(below.trim_end_matches('/'));
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            }
            (below, _) => below.is_none(),
        };
        let by = |user: &str| is_by(&record.by, user);
        filter.user.is_none_or(by)
            && since.is_none_or(|since| record.time >= since)
            && until.is_none_or(|until| record.time < until)
            && (record.denied.is_some() || !filter.denied)
            && (below.is_none() || {
                let (path, new_path) = paths.of(record);
                is_below(&path) || is_below(&new_path)
            })
    };
    let found: Vec<_> = all.iter().filter(|(_, record)| matches(record)).collect();
    let views = views(&client, &mut paths, &found, &all).await?;
    client.close().await;
    output::print(show.output, &views, || views.iter().for_each(print))
}

/// What `tail` does once it has shown the last records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Then {
    Return,
    /// Shows new ones as they come.
    Follow,
}

pub(super) async fn tail(lines: usize, then: Then, show: &ShowArgs) -> Outcome {
    let client = config::find(&show.cluster)?.connect_admin().await?;
    let mut paths = Paths::default();
    // Every complete segment has at least one record.
    let (last, _) = client.audit_segments(None).await?;
    let mut segment = last.saturating_sub(lines as u64);
    let mut shown = None;
    loop {
        let found = Segments(segments(&client, segment).await?);
        let all = found.records()?;
        let skipped = match shown {
            Some(shown) => all.partition_point(|(number, _)| *number <= shown),
            None => all.len().saturating_sub(lines),
        };
        let records: Vec<_> = all.iter().skip(skipped).collect();
        let views = views(&client, &mut paths, &records, &all).await?;
        if then == Then::Return {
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
        segment = client.audit_segments(None).await?.0.saturating_sub(1).max(segment);
    }
}

pub(crate) async fn views(
    client: &AdminClient,
    paths: &mut Paths,
    records: &[&(u64, Record<'_>)],
    all: &[(u64, Record<'_>)],
) -> Outcome<Vec<View>> {
    paths
        .learn(client, records.iter().map(|(_, record)| record), all)
        .await?;
    Ok(records
        .iter()
        .map(|(number, record)| view(paths, *number, record))
        .collect())
}

fn view(paths: &Paths, number: u64, record: &Record<'_>) -> View {
    let (path, new_path) = paths.of(record);
    View {
        number,
        time: output::utc(record.time),
        time_ns: record.time.nanos,
        by: record.by.to_string(),
        session: (record.session != SessionId::SYSTEM).then_some(record.session.0),
        action: record.action.to_string(),
        inode: record.inode.map(|inode| inode.0),
        path,
        new_path,
        denied: record.denied.as_ref().map(ToString::to_string),
        detail: (!record.detail.is_empty()).then(|| record.detail.to_string()),
    }
}

fn is_by(actor: &Actor<'_>, wanted: &str) -> bool {
    let host = match actor {
        Actor::Local { host, .. } => host.to_string(),
        Actor::User(name) => name.split('/').next().unwrap_or_default().to_owned(),
        _ => String::new(),
    };
    host == wanted || actor.to_string() == wanted
}

fn print(view: &View) {
    let mut line = format!("{}  {:<16}  {:<14}", view.time, view.by, view.action);
    let to = view.new_path.as_ref().map(|path| format!("to {path}"));
    let denied = view.denied.as_ref().map(|why| format!("REFUSED ({why})"));
    for part in [&view.path, &to, &denied, &view.detail].into_iter().flatten() {
        line = format!("{line}  {part}");
    }
    output::line(line.trim_end_matches(' '));
}
