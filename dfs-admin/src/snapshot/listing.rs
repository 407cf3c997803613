//! Lists snapshots and their differences.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use dfs_backup::Difference;
use dfs_command::args::plain;
use dfs_command::{Failure, Outcome, output};
use dfs_common::snapshot::MadeBy;
use dfs_common::wire::namespace::FileKind;
use dfs_common::{Snapshot, SnapshotName, VolumeId};
use schemars::JsonSchema;
use serde::Serialize;

use super::located::VolumePath;
use crate::admin::Admin;
use crate::keys::snapshot::volume_paths;
use crate::paths::place::Use;
use crate::report;

#[derive(Debug, Serialize, JsonSchema)]
pub struct SnapshotView {
    pub id: u32,
    pub name: String,
    pub volume: VolumeId,
    pub volume_path: Option<String>,
    pub created_at: String,
    pub made_by: MadeBy,
    pub held_until: Option<String>,
    /// What its removal would free in each replica. `None`: unknown.
    pub exclusive_bytes: Option<u64>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct ScheduleView {
    pub volume: VolumeId,
    pub path: Option<String>,
    pub schedule: Option<String>,
    /// What only its snapshots hold, together.
    pub held_bytes: Option<u64>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct SnapshotList {
    pub snapshots: Vec<SnapshotView>,
    pub volumes: Vec<ScheduleView>,
}

#[derive(Debug, Args)]
pub struct SnapshotFilter {
    /// A path [default: all volumes]
    pub path: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct DiffRequest {
    /// A directory
    pub path: PathBuf,
    /// The earlier snapshot
    #[arg(value_parser = plain::<SnapshotName>)]
    pub from: SnapshotName,
    /// The later one [default: the present]
    #[arg(value_parser = plain::<SnapshotName>)]
    pub to: Option<SnapshotName>,
}

impl SnapshotView {
    pub fn new(snapshot: &Snapshot, volume_path: Option<String>, exclusive_bytes: Option<u64>) -> Self {
        Self {
            id: snapshot.id.0,
            name: snapshot.name.to_string(),
            volume: snapshot.volume,
            volume_path,
            created_at: output::utc(snapshot.created_at),
            made_by: snapshot.made_by,
            held_until: snapshot.held_until.map(output::utc),
            exclusive_bytes,
        }
    }
}

pub(crate) async fn list(admin: &Admin, SnapshotFilter { path }: &SnapshotFilter) -> Outcome<SnapshotList> {
    let (client, only) = match path {
        Some(path) => VolumePath::existing(admin, path, Use::Read)
            .await
            .map(|at| (at.cluster.client, Some(at.volume)))?,
        None => (admin.client().await?, None),
    };
    let is_wanted = |volume: &VolumeId| only.is_none_or(|only| only == *volume);
    let mut snapshots = client.snapshots().await.map_err(Failure::plain)?;
    snapshots.retain(|snapshot| is_wanted(&snapshot.volume));
    let schedules = client.protection().await?.schedules;
    let mut listed: BTreeSet<VolumeId> = snapshots.iter().map(|it| it.volume).collect();
    listed.extend(schedules.keys().copied().filter(is_wanted));
    let [first, last] = [listed.first(), listed.last()].map(|id| id.copied().unwrap_or(VolumeId::DEFAULT));
    let paths = volume_paths(&client, first..=last).await?;
    let space = client
        .snapshot_space()
        .await
        .inspect_err(|error| report::note(&format!("the space is unknown: {}", error.detail)))
        .ok();
    let space = space.as_ref();
    let view = |it: &Snapshot| {
        let exclusive_bytes = space.map(|space| space.exclusive.get(&it.id).copied().unwrap_or(0));
        SnapshotView::new(it, paths.get(&it.volume).cloned(), exclusive_bytes)
    };
    let volume = |&volume: &VolumeId| ScheduleView {
        volume,
        path: paths.get(&volume).cloned(),
        schedule: schedules.get(&volume).map(|schedule| schedule.retention.to_string()),
        held_bytes: space.map(|space| space.volumes.get(&volume).copied().unwrap_or(0)),
    };
    Ok(SnapshotList {
        snapshots: snapshots.iter().map(view).collect(),
        volumes: paths.keys().filter(|it| listed.contains(it)).map(volume).collect(),
    })
}

pub const fn kind_name(kind: FileKind) -> &'static str {
    match kind {
        FileKind::Regular => "file",
        FileKind::Directory => "directory",
        FileKind::Symlink => "symlink",
        FileKind::Fifo | FileKind::Socket | FileKind::BlockDevice | FileKind::CharDevice => "special",
    }
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct ChangeView {
    pub change: &'static str,
    pub kind: &'static str,
    pub path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

pub fn text(path: &[u8]) -> String {
    String::from_utf8_lossy(path).into_owned()
}

pub(crate) async fn diff(admin: &Admin, DiffRequest { path, from, to }: &DiffRequest) -> Outcome<Vec<ChangeView>> {
    let at = VolumePath::planned(admin, path, Use::Read).await?;
    let from = at.snapshot(from).await?;
    let to = match to {
        Some(name) => Some(at.snapshot(name).await?),
        None => None,
    };
    if let Some(to) = to.as_ref().filter(|to| to.id < from.id) {
        return Err(Failure::usage(format!(
            "{} is older than {}; name it first",
            to.name, from.name
        )));
    }
    let cluster = admin.session(&at.cluster, "dfs snapshot diff").await?;

    let later = to.as_ref().map_or(at.anchor, |to| to.inode(at.anchor));
    let tops = [
        cluster.resolve(from.inode(at.anchor), &at.names).await?,
        cluster.resolve(later, &at.names).await?,
    ];
    if tops == [None, None] {
        return Err(Failure::new(format!("{} is in neither", path.display())));
    }
    let found = dfs_backup::diff(&cluster, (&from, to.as_ref()), tops).await?;
    let change = |(path, kind, difference): (Vec<u8>, FileKind, Difference)| {
        let (change, from) = match difference {
            Difference::Created => ("created", None),
            Difference::Removed => ("removed", None),
            Difference::Modified => ("modified", None),
            Difference::Renamed(from) => ("renamed", Some(text(&from))),
        };
        ChangeView {
            change,
            kind: kind_name(kind),
            path: text(&path),
            from,
        }
    };
    Ok(found.into_iter().map(change).collect())
}
