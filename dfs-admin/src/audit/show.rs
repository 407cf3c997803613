//! Reads and searches records.

use std::path::PathBuf;

use clap::Args;
use dfs_audit::{Actor, Record, Segment};
use dfs_client::AdminClient;
use dfs_command::{Failure, Moment, Outcome, now, output};
use dfs_common::{NodeName, Principal, Role, SessionId, UserId};
use schemars::JsonSchema;
use serde::Serialize;

use super::paths::Paths;
use crate::admin::Admin;
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;

#[derive(Debug, Serialize, JsonSchema)]
pub struct RecordView {
    pub number: u64,
    /// UTC.
    pub time: String,
    pub time_ns: i64,
    pub by: String,
    pub session: Option<u64>,
    pub action: String,
    pub inode: Option<u64>,
    /// From the root of the cluster. `?NUMBER` stands for a directory that was removed long ago.
    pub path: Option<String>,
    pub new_path: Option<String>,
    /// Why the action was refused.
    pub denied: Option<String>,
    pub detail: Option<String>,
}

/// Segments of the trail, as they were read.
#[derive(Debug)]
pub struct Segments(pub Vec<Vec<u8>>);

#[derive(Debug, Args)]
pub struct AuditSearch {
    /// A user of the cluster, a certificate such as client-3 or admin-1, or a local user of a
    /// host such as client-3/1000
    #[arg(long, value_name = "WHO")]
    pub user: Option<String>,
    /// A file or directory, or a path where one was; with everything below it
    #[arg(long)]
    pub path: Option<PathBuf>,
    /// From when on: how long ago, such as 12h, or a date such as 2026-10-01 or
    /// "2026-10-01 18:00", in UTC unless it ends like +02:00 [default: from the oldest record]
    #[arg(long, value_name = "TIME")]
    pub since: Option<Moment>,
    /// Only what happened before this; written like --since [default: now]
    #[arg(long, value_name = "TIME")]
    pub until: Option<Moment>,
    /// Only what was refused
    #[arg(long)]
    pub denied: bool,
}

impl Segments {
    /// All records, with their numbers.
    pub fn records(&self) -> Outcome<Vec<(u64, Record<'_>)>> {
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
pub async fn segments(client: &AdminClient, mut next: u64) -> Outcome<Vec<Vec<u8>>> {
    // A segment that was open when it was read may have grown since, so none must follow it.
    let (mut all, (open, _)) = (Vec::new(), client.audit_segments(None).await?);
    while next <= open {
        let (first, segments) = client.audit_segments(Some(next)).await?;
        next = first + segments.len() as u64;
        all.extend(segments);
    }
    Ok(all)
}

pub async fn search(admin: &Admin, filter: &AuditSearch) -> Outcome<Vec<RecordView>> {
    let now = now();
    let [since, until] = [filter.since, filter.until].map(|moment| moment.map(|moment| moment.before(now)));
    if since.zip(until).is_some_and(|(since, until)| since >= until) {
        return Err(Failure::usage("--since must be earlier than --until"));
    }

    let (client, below) = match &filter.path {
        Some(path) => {
            let place = Target::new(admin, path, Place::planned)?;
            let cluster = place.connect(Use::Read).await?;
            let below = place.path_in(&cluster).await?;
            (cluster.client, Some(below))
        }
        None => (admin.client().await?, None),
    };
    let segments = Segments(segments(&client, 0).await?);
    let all = segments.records()?;
    let (mut paths, operators) = (Paths::default(), operators(&client, all.iter()).await?);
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
        let by =
            |user: &str| is_by(&record.by, user) || operator(&operators, &record.by).is_some_and(|it| is_by(&it, user));
        filter.user.as_deref().is_none_or(by)
            && since.is_none_or(|since| record.time >= since)
            && until.is_none_or(|until| record.time < until)
            && (record.denied.is_some() || !filter.denied)
            && (below.is_none() || {
                let (path, new_path) = paths.of(record);
                is_below(&path) || is_below(&new_path)
            })
    };
    let found: Vec<_> = all.iter().filter(|(_, record)| matches(record)).collect();
    views(&client, &mut paths, &found, &all).await
}

pub async fn views(
    client: &AdminClient,
    paths: &mut Paths,
    records: &[&(u64, Record<'_>)],
    all: &[(u64, Record<'_>)],
) -> Outcome<Vec<RecordView>> {
    paths
        .learn(client, records.iter().map(|(_, record)| record), all)
        .await?;
    let operators = operators(client, records.iter().copied()).await?;
    Ok(records
        .iter()
        .map(|(number, record)| view(paths, &operators, *number, record))
        .collect())
}

fn view(paths: &Paths, operators: &[Principal], number: u64, record: &Record<'_>) -> RecordView {
    let (path, new_path) = paths.of(record);
    RecordView {
        number,
        time: output::utc(record.time),
        time_ns: record.time.nanos,
        by: operator(operators, &record.by)
            .as_ref()
            .unwrap_or(&record.by)
            .to_string(),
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

/// An operator of the console or the API has an administrator's certificate with their own number.
fn operator_id(actor: &Actor<'_>) -> Option<UserId> {
    let (Actor::Certificate(name) | Actor::Local { host: name, .. }) = actor else {
        return None;
    };
    UserId::of(NodeName::new(Role::Client, name.number)).filter(|_| name.role == Role::Admin)
}

fn operator<'a>(known: &'a [Principal], actor: &Actor<'_>) -> Option<Actor<'a>> {
    let id = operator_id(actor)?;
    let found = known.iter().find(|it| it.id == id)?;
    Some(Actor::User(found.user.name.as_str().into()))
}

/// The operators who have caused any of these records.
async fn operators<'a>(
    client: &AdminClient,
    records: impl Iterator<Item = &'a (u64, Record<'a>)>,
) -> Outcome<Vec<Principal>> {
    let ids: std::collections::BTreeSet<_> = records.filter_map(|(_, it)| operator_id(&it.by)).collect();
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let set = dfs_common::wire::listing::PrincipalSet::Numbered(ids.into_iter().collect());
    Ok(client.principals_in(set).await?.all)
}
