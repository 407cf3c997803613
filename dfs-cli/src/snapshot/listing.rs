//! Prints snapshots, their differences, and their files.

use std::io::{BufWriter, Write as _};

use dfs_admin::Use;
use dfs_admin::snapshot::listing::{ChangeView, SnapshotList, kind_name, text};
use dfs_admin::snapshot::located::VolumePath;
use dfs_command::{Code, Failure, Outcome, output};
use dfs_common::PrincipalName;
use dfs_common::wire::namespace::{Attributes, FileKind};
use serde::Serialize;

use crate::args::snapshot::InventoryArgs;
use crate::calling;
use crate::columns::Columns;

pub(crate) fn print(list: &SnapshotList) {
    if list.volumes.is_empty() {
        return output::line("there are no snapshots");
    }
    Columns::of(&list.snapshots)
        .optional("VOLUME", |it| it.volume_path.as_ref())
        .column("NAME", |it| &it.name)
        .column("CREATED", |it| &it.created_at)
        .optional("EXCLUSIVE", |it| it.exclusive_bytes.map(output::bytes))
        .optional("HELD UNTIL", |it| it.held_until.as_ref())
        .print();
    output::line("");
    Columns::of(&list.volumes)
        .optional("VOLUME", |it| it.path.as_ref())
        .optional("IN SNAPSHOTS ONLY", |it| it.held_bytes.map(output::bytes))
        .optional("SCHEDULE", |it| it.schedule.as_ref())
        .print();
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
    calling::with_admin(cluster, async |admin| {
        let at = VolumePath::planned(admin, &named.path, Use::Read).await?;
        let snapshot = match at.name(named)? {
            Some(name) => at.snapshot(name).await?,
            None => at
                .snapshots()
                .await?
                .pop()
                .ok_or_else(|| Failure::new("the volume has no snapshot; make one: dfs snapshot create PATH"))?,
        };
        let taken_at = output::utc(snapshot.created_at);
        let mut out = BufWriter::new(std::io::stdout().lock());
        let mut written = Ok(());
        let print = |path: &[u8], it: &Attributes, owner: Option<&PrincipalName>| {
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
                user: owner.map(PrincipalName::as_str),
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
        let cluster = admin.session(&at.cluster, "dfs inventory").await?;
        let top = cluster.resolve(snapshot.inode(at.anchor), &at.names).await?;
        let missing = || Failure::new(format!("{} is not in snapshot {}", named.path.display(), snapshot.name));
        let walked = dfs_backup::inventory(&cluster, top.ok_or_else(missing)?, print).await;
        match written.and_then(|()| out.flush()) {
            Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => Err(error.into()),
            _ => Ok(walked.map(|()| Code::Ok)?),
        }
    })
}

pub(super) fn print_changes(changes: &[ChangeView]) {
    for it in changes {
        let from = it.from.as_ref().map_or_else(String::new, |from| format!("{from} -> "));
        let slash = if it.kind == "directory" { "/" } else { "" };
        output::line(&format!("{:<9}{from}{}{slash}", it.change, it.path));
    }
}
