//! Prints snapshots, their differences, and their files.

use std::collections::BTreeMap;
use std::io::{BufWriter, Write as _};

use dfs_admin::Use;
use dfs_admin::snapshot::listing::{ChangeView, SnapshotList, kind_name, text};
use dfs_admin::snapshot::located::VolumePath;
use dfs_command::{Code, Failure, Outcome, output};
use dfs_common::wire::namespace::{Attributes, FileKind};
use serde::Serialize;

use crate::args::snapshot::InventoryArgs;
use crate::calling;

pub(crate) fn print(list: &SnapshotList) {
    if list.volumes.is_empty() {
        return output::line("there are no snapshots");
    }
    let text = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
    let size = |bytes: Option<u64>| text(&bytes.map(output::bytes));
    output::table(
        ["VOLUME", "NAME", "CREATED", "EXCLUSIVE", "HELD UNTIL"],
        &list.snapshots,
        |it| {
            [
                text(&it.volume_path),
                it.name.clone(),
                it.created_at.clone(),
                size(it.exclusive_bytes),
                text(&it.held_until),
            ]
        },
    );
    output::line("");
    output::table(["VOLUME", "IN SNAPSHOTS ONLY", "SCHEDULE"], &list.volumes, |it| {
        [text(&it.path), size(it.held_bytes), text(&it.schedule)]
    });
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
        let cluster = admin.session(&at.cluster, "dfs inventory").await?;
        let walked = async {
            let top = cluster.resolve(snapshot.inode(at.anchor), &at.names).await?;
            let top = top.ok_or_else(|| {
                Failure::new(format!("{} is not in snapshot {}", named.path.display(), snapshot.name))
            })?;
            Ok(dfs_backup::inventory(&cluster, top, print).await?)
        };
        let walked: Outcome<()> = walked.await;
        match written.and_then(|()| out.flush()) {
            Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => Err(error.into()),
            _ => walked.map(|()| Code::Ok),
        }
    })
}

pub(super) fn print_changes(changes: &[ChangeView]) {
    for ChangeView {
        change,
        kind,
        path,
        from,
    } in changes
    {
        let (from, slash) = (
            from.as_ref().map_or_else(String::new, |from| format!("{from} -> ")),
            if *kind == "directory" { "/" } else { "" },
        );
        output::line(&format!("{change:<9}{from}{path}{slash}"));
    }
}
