//! Prints snapshots, their differences, and their files.

use std::collections::BTreeMap;
use std::io::{BufWriter, Write as _};
use std::path::Path;

use dfs_backup::Difference;
use dfs_common::snapshot::MadeBy;
use dfs_common::wire::namespace::{Attributes, FileKind};
use dfs_common::{Snapshot, SnapshotName, VolumeId};
use serde::Serialize;

use super::located::{Located, connect_both};
use crate::args::{InventoryArgs, ShowArgs};
use crate::config;
use crate::failure::{Code, Failure, Outcome};
use crate::namespace::place::{Place, Use};
use crate::output::{self, Table};
use crate::system::runtime::block_on;

#[derive(Debug, Serialize)]
pub(super) struct View {
    id: u32,
    name: String,
    volume: VolumeId,
    volume_path: Option<String>,
    created_at: String,
    made_by: MadeBy,
    held_until: Option<String>,
    /// What its removal would free in each replica. `None`: unknown.
    exclusive_bytes: Option<u64>,
}

#[derive(Debug, Serialize)]
struct VolumeView {
    volume: VolumeId,
    path: Option<String>,
    schedule: Option<String>,
    /// What only its snapshots hold, together.
    held_bytes: Option<u64>,
}

#[derive(Debug, Serialize)]
struct List {
    snapshots: Vec<View>,
    volumes: Vec<VolumeView>,
}

impl View {
    pub(super) fn new(snapshot: &Snapshot, volume_path: Option<String>, exclusive_bytes: Option<u64>) -> Self {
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

pub(super) async fn list(path: Option<&Path>, show: &ShowArgs) -> Outcome {
    let (client, only) = match path {
        Some(path) => Located::existing(path, &show.cluster, Use::Read)
            .await
            .map(|at| (at.cluster.client, Some(at.volume)))?,
        None => (config::find(&show.cluster)?.connect_admin().await?, None),
    };
    let is_wanted = |volume: &VolumeId| only.is_none_or(|only| only == *volume);
    let mut snapshots = client.snapshots().await.map_err(Failure::plain)?;
    snapshots.retain(|snapshot| is_wanted(&snapshot.volume));
    let schedules = client.protection().await?.schedules;
    let mut paths: BTreeMap<VolumeId, String> =
        client.volumes().await?.into_iter().map(|it| (it.id, it.path)).collect();
    paths.insert(VolumeId::DEFAULT, "/".to_owned());
    let space = client
        .snapshot_space()
        .await
        .inspect_err(|error| output::complain(&format!("the space is unknown: {}", error.detail)))
        .ok();
    client.close().await;
    let view = |it: &Snapshot| {
        View::new(
            it,
            paths.get(&it.volume).cloned(),
            space
                .as_ref()
                .map(|space| space.exclusive.get(&it.id).copied().unwrap_or(0)),
        )
    };
    let is_listed = |volume: &VolumeId| {
        is_wanted(volume) && (schedules.contains_key(volume) || snapshots.iter().any(|it| it.volume == *volume))
    };
    let volume = |&volume: &VolumeId| VolumeView {
        volume,
        path: paths.get(&volume).cloned(),
        schedule: schedules.get(&volume).map(|schedule| schedule.retention.to_string()),
        held_bytes: space
            .as_ref()
            .map(|space| space.volumes.get(&volume).copied().unwrap_or(0)),
    };
    let list = List {
        snapshots: snapshots.iter().map(view).collect(),
        volumes: paths.keys().filter(|it| is_listed(it)).map(volume).collect(),
    };
    output::print(show.output, &list, || print(&list))
}

fn print(list: &List) {
    if list.volumes.is_empty() {
        return output::line("there are no snapshots");
    }
    let text = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
    let size = |bytes: Option<u64>| text(&bytes.map(output::bytes));
    let mut table = Table::new(&["VOLUME", "NAME", "CREATED", "EXCLUSIVE", "HELD UNTIL"]);
    for it in &list.snapshots {
        table.row([
            text(&it.volume_path),
            it.name.clone(),
            it.created_at.clone(),
            size(it.exclusive_bytes),
            text(&it.held_until),
        ]);
    }
    table.print();
    output::line("");
    let mut table = Table::new(&["VOLUME", "IN SNAPSHOTS ONLY", "SCHEDULE"]);
    for it in &list.volumes {
        table.row([text(&it.path), size(it.held_bytes), text(&it.schedule)]);
    }
    table.print();
}

const fn kind_name(kind: FileKind) -> &'static str {
    match kind {
        FileKind::Regular => "file",
        FileKind::Directory => "directory",
        FileKind::Symlink => "symlink",
        FileKind::Fifo | FileKind::Socket | FileKind::BlockDevice | FileKind::CharDevice => "special",
    }
}

#[derive(Debug, Serialize)]
struct Row {
    change: &'static str,
    kind: &'static str,
    path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    from: Option<String>,
}

fn text(path: &[u8]) -> String {
    String::from_utf8_lossy(path).into_owned()
}

pub(super) async fn diff(path: &Path, (from, to): (&SnapshotName, Option<&SnapshotName>), show: &ShowArgs) -> Outcome {
    let at = Located::at(Place::planned(path)?, &show.cluster, Use::Read).await?;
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
    let cluster = connect_both(&at.cluster, "dfs snapshot diff").await?;
    let found = async {
        let later = to.as_ref().map_or(at.anchor, |to| to.inode(at.anchor));
        let tops = [
            cluster.resolve(from.inode(at.anchor), &at.names).await?,
            cluster.resolve(later, &at.names).await?,
        ];
        if tops == [None, None] {
            return Err(Failure::new(format!("{} is in neither", path.display())));
        }
        Ok(dfs_backup::diff(&cluster, (&from, to.as_ref()), tops).await?)
    };
    let found: Outcome<_> = found.await;
    cluster.close().await;
    let change = |(path, kind, difference): (Vec<u8>, FileKind, Difference)| {
        let (change, from) = match difference {
            Difference::Created => ("created", None),
            Difference::Removed => ("removed", None),
            Difference::Modified => ("modified", None),
            Difference::Renamed(from) => ("renamed", Some(text(&from))),
        };
        Row {
            change,
            kind: kind_name(kind),
            path: text(&path),
            from,
        }
    };
    let changes: Vec<Row> = found?.into_iter().map(change).collect();
    output::print(show.output, &changes, || {
        for Row {
            change,
            kind,
            path,
            from,
        } in &changes
        {
            let (from, slash) = (
                from.as_ref().map_or_else(String::new, |from| format!("{from} -> ")),
                if *kind == "directory" { "/" } else { "" },
            );
            output::line(&format!("{change:<9}{from}{path}{slash}"));
        }
    })
}

#[derive(Debug, Serialize)]
struct Line<'a> {
    snapshot: &'a str,
    taken_at: &'a str,
    path: String,
    kind: &'static str,
    inode: u64,
    size: u64,
    uid: u32,
    gid: u32,
    /// The user of the cluster with that uid.
    user: Option<&'a str>,
    mode: String,
    links: u32,
    atime: String,
    mtime: String,
    ctime: String,
}

pub(crate) fn inventory(InventoryArgs { named, cluster }: &InventoryArgs) -> Outcome {
    block_on(async {
        let at = Located::at(Place::planned(&named.path)?, cluster, Use::Read).await?;
        let snapshot = match at.name(named)? {
            Some(name) => at.snapshot(name).await?,
            None => at
                .snapshots()
                .await?
                .pop()
                .ok_or_else(|| Failure::new("the volume has no snapshot; make one: dfs snapshot create PATH"))?,
        };
        // Only administrators may ask.
        let principals = at
            .cluster
            .client
            .principals()
            .await
            .map(|it| it.all)
            .unwrap_or_default();
        let users: BTreeMap<u32, &str> = principals
            .iter()
            .map(|it| (it.user.uid, it.user.name.as_str()))
            .collect();
        let (taken_at, mut out, mut written) = (
            output::utc(snapshot.created_at),
            BufWriter::new(std::io::stdout().lock()),
            Ok(()),
        );
        let print = |path: &[u8], it: &Attributes| {
            let line = Line {
                snapshot: snapshot.name.as_str(),
                taken_at: &taken_at,
                path: text(path),
                kind: kind_name(it.kind),
                inode: it.inode.original().0,
                size: if it.kind == FileKind::Directory {
                    0
                } else {
                    it.length_bytes
                },
                uid: it.uid,
                gid: it.gid,
                user: users.get(&it.uid).copied(),
                mode: format!("{:04o}", it.mode),
                links: it.nlink,
                atime: output::utc(it.atime),
                mtime: output::utc(it.mtime),
                ctime: output::utc(it.ctime),
            };
            written = writeln!(
                out,
                "{}",
                output::escaped(&serde_json::to_string(&line).unwrap_or_default())
            );
            written.is_ok()
        };
        let cluster = connect_both(&at.cluster, "dfs inventory").await?;
        let walked = async {
            let top = cluster.resolve(snapshot.inode(at.anchor), &at.names).await?;
            let top = top.ok_or_else(|| {
                Failure::new(format!("{} is not in snapshot {}", named.path.display(), snapshot.name))
            })?;
            Ok(dfs_backup::inventory(&cluster, top, print).await?)
        };
        let walked: Outcome<()> = walked.await;
        cluster.close().await;
        match written.and_then(|()| out.flush()) {
            Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => Err(error.into()),
            _ => walked.map(|()| Code::Ok),
        }
    })
}
