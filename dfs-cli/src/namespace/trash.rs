//! `dfs trash`: lists and restores what was removed.

mod opening;
mod restore;
mod tree;

use self::opening::open;
use dfs_common::TrashId;
use dfs_common::wire::namespace::FileKind;
use dfs_common::wire::trash::TrashEntry;
use dfs_fuse::mounts::MountEntry;
use serde::Serialize;

use crate::args::TrashVerb;
use crate::failure::{Code, Failure, Outcome};
use crate::namespace::place::{Cluster, Use};
use crate::output::{self, Table};
use crate::system::runtime::block_on;

use tree::Trash;

#[derive(Debug, Serialize)]
struct View {
    id: u64,
    path: String,
    /// UTC.
    removed: String,
    removed_by_uid: u32,
    /// When it is removed for good. UTC.
    until: String,
    /// Files and directories below it in the trash.
    entries: usize,
    length_bytes: u64,
}

pub(crate) fn run(verb: &TrashVerb) -> Outcome {
    match verb {
        TrashVerb::List { path, show } => {
            let views = block_on(async {
                let (place, cluster, trash) = open(path, &show.cluster, Use::Read).await?;
                cluster.client.close().await;
                let entries = trash.below(place.relative());
                Ok::<_, Failure>(
                    entries
                        .into_iter()
                        .map(|entry| view(&trash, &place.mount, entry))
                        .collect::<Vec<_>>(),
                )
            })?;
            output::print(show.output, &views, || print(&views))
        }
        TrashVerb::Restore { path, id, to, cluster } => block_on(restore::run(path, *id, to.as_deref(), cluster)),
        TrashVerb::Empty { path, cluster } => block_on(async {
            let (place, Cluster { client, .. }, trash) = open(path, cluster, Use::Destroy).await?;
            let chosen = trash.below(place.relative());
            let chosen: Vec<TrashId> = chosen
                .into_iter()
                .flat_map(|entry| trash.with_contents(entry))
                .collect();
            client.empty_trash(&chosen).await?;
            client.close().await;
            output::line(&format!(
                "{} files and directories that were removed below {} are gone for good",
                chosen.len(),
                path.display()
            ));
            Ok(Code::Ok)
        }),
    }
}

fn view(trash: &Trash, mount: &MountEntry, entry: &TrashEntry) -> View {
    let contents = trash.with_contents(entry);
    let files = contents.iter().filter_map(|id| trash.get(id.inode));
    let files = files.filter(|entry| entry.kind == FileKind::Regular);
    let path = trash.path(entry).map(|path| mount.mount_point.join(path));
    View {
        id: entry.id.inode.get(),
        path: path.map_or_else(
            || format!("?/{}", String::from_utf8_lossy(entry.name.as_bytes())),
            |path| path.display().to_string(),
        ),
        removed: output::utc(entry.removed_at),
        removed_by_uid: entry.removed_by_uid,
        until: output::utc(entry.id.until),
        entries: contents.len() - 1,
        length_bytes: files.map(|entry| entry.length_bytes).sum(),
    }
}

fn print(views: &[View]) {
    if views.is_empty() {
        output::line("the trash has nothing that was removed there; see: dfs policy set --trash");
        return;
    }
    let mut table = Table::new(&["ID", "REMOVED", "BY", "UNTIL", "ENTRIES", "SIZE", "PATH"]);
    for view in views {
        table.row([
            view.id.to_string(),
            view.removed.clone(),
            view.removed_by_uid.to_string(),
            view.until.clone(),
            view.entries.to_string(),
            output::bytes(view.length_bytes),
            view.path.clone(),
        ]);
    }
    table.print();
}
