//! `dfs trash`: lists and restores what was removed.

mod tree;

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_client::AdminClient;
use dfs_common::wire::namespace::{Attributes, FileKind};
use dfs_common::wire::trash::TrashEntry;
use dfs_common::{Error, ErrorCode, InodeId, TrashId, ValidName};
use dfs_crypto::Keyring;
use dfs_fuse::mounts::MountEntry;
use serde::Serialize;

use crate::args::{ClusterArgs, TrashVerb};
use crate::failure::{Code, Failure, Outcome};
use crate::output::{self, Table};
use crate::place::{cluster_of, on_a_mount_once};
use crate::runtime::block_on;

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
                let (mount, within, client) = connect(path, &show.cluster).await?;
                let trash = Trash::new(client.trash().await?);
                client.close().await;
                let entries = trash.below(&within);
                Ok::<_, Failure>(
                    entries
                        .into_iter()
                        .map(|entry| view(&trash, &mount, entry))
                        .collect::<Vec<_>>(),
                )
            })?;
            output::print(show.output, &views, || print(&views))
        }
        TrashVerb::Restore { path, id, to, cluster } => block_on(restore(path, *id, to.as_deref(), cluster)),
        TrashVerb::Empty { path, cluster } => block_on(async {
            let (_, within, client) = connect(path, cluster).await?;
            let trash = Trash::new(client.trash().await?);
            let chosen = trash.below(&within);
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

/// The mount of a path, the path from the root of that mount, and a connection to its cluster.
async fn connect(path: &Path, cluster: &ClusterArgs) -> Outcome<(MountEntry, PathBuf, AdminClient)> {
    let (path, mount) = on_a_mount_once(path)?;
    let within = mount.within(&path).unwrap_or_default();
    let client = cluster_of(cluster, &mount)?.connect_admin().await?;
    Ok((mount, within, client))
}

fn view(trash: &Trash, mount: &MountEntry, entry: &TrashEntry) -> View {
    let contents = trash.with_contents(entry);
    let files = contents.iter().filter_map(|id| trash.get(id.inode));
    let files = files.filter(|entry| entry.kind == FileKind::Regular);
    let path = trash.path(entry).and_then(|path| mount.shown(&path));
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

async fn restore(path: &Path, id: Option<u64>, to: Option<&Path>, cluster: &ClusterArgs) -> Outcome {
    let (mount, within, client) = connect(path, cluster).await?;
    let trash = Trash::new(client.trash().await?);
    let Some(entry) = trash.find(&within, id.map(InodeId)) else {
        return Err(Failure::new(format!(
            "{} is not in the trash; see: dfs trash list {}",
            path.display(),
            mount.mount_point.display()
        )));
    };
    let (shown, target) = match to {
        None => (path, within),
        Some(to) => {
            let (resolved, other) = on_a_mount_once(to)?;
            if other.device != mount.device {
                return Err(Failure::usage(format!("{} is on another mount", to.display())));
            }
            (to, other.within(&resolved).unwrap_or_default())
        }
    };
    let (Some(parent), Some(name)) = (target.parent(), target.file_name()) else {
        return Err(Failure::usage(format!("{} is not a valid file name", shown.display())));
    };
    let parent = client.resolve(parent.as_os_str().as_bytes()).await.map_err(|error| {
        Failure::new(format!(
            "{}: its directory is not there ({error}); restore that first, or use --to",
            shown.display()
        ))
    })?;
    let first = (entry.id, parent.inode, ValidName::new(name.as_bytes())?);
    let config = cluster_of(cluster, &mount)?.config;
    let ring = Keyring::of_member(&config);
    let ring = ring.with_context(|| format!("keys in {}", config.credentials.display()))?;
    let restored = with_contents(&client, &client.keys(ring), &trash, first, &target).await;
    client.close().await;
    let Restored { count, refused } = restored?;
    match refused.into_iter().next() {
        None if count == 1 => output::line(&format!("{} is back", shown.display())),
        None => output::line(&format!(
            "{} is back, with {} files and directories",
            shown.display(),
            count - 1
        )),
        Some((_, error)) if count == 0 && error.code == ErrorCode::Exists => {
            return Err(Failure::new(format!(
                "{} exists already; restore to another place with --to",
                shown.display()
            )));
        }
        Some((path, error)) => {
            return Err(Failure::new(format!(
                "{}: {error}; {count} files and directories are back; to restore the others, run the same command again",
                path.display()
            )));
        }
    }
    Ok(Code::Ok)
}

#[derive(Debug, Default)]
struct Restored {
    count: usize,
    refused: Vec<(PathBuf, Error)>,
}

/// Restores an entry and, if it is a directory, everything that was removed from it. A directory
/// that exists already gets the entries that it lacks.
async fn with_contents(
    client: &AdminClient,
    keys: &dfs_client::Keys,
    trash: &Trash,
    first: (TrashId, InodeId, ValidName),
    target: &Path,
) -> Outcome<Restored> {
    let mut done = Restored::default();
    let mut directories = Vec::new();
    let mut back: BTreeSet<InodeId> = BTreeSet::new();
    let mut places: BTreeMap<InodeId, PathBuf> = BTreeMap::from([(first.0.inode, target.to_path_buf())]);
    let mut level = vec![first];
    while !level.is_empty() {
        let restored = client.restore(&level, keys).await?;
        let mut next = Vec::new();
        for ((id, ..), result) in level.into_iter().zip(restored) {
            let place = places.remove(&id.inode).unwrap_or_default();
            let is_directory = trash
                .get(id.inode)
                .is_some_and(|entry| entry.kind == FileKind::Directory);
            let found = match result {
                Ok(attributes) => Ok(attributes),
                Err(error) if error.code == ErrorCode::Exists && is_directory => {
                    existing_directory(client, &place).await.ok_or(error)
                }
                // It has expired meanwhile.
                Err(error) if error.code == ErrorCode::NotFound && done.count > 0 => continue,
                Err(error) => Err(error),
            };
            match found {
                Ok(attributes) => {
                    done.count += 1;
                    if is_directory {
                        directories.push(id);
                        for entry in trash.contents(id.inode) {
                            places.insert(
                                entry.id.inode,
                                place.join(std::ffi::OsStr::from_bytes(entry.name.as_bytes())),
                            );
                            next.push((entry.id, attributes.inode, entry.name.clone()));
                        }
                    } else {
                        back.insert(id.inode);
                    }
                }
                Err(error) => done.refused.push((place, error)),
            }
        }
        level = next;
    }
    // A directory stays in the trash until everything that was removed from it is restored.
    let mut empty = Vec::new();
    for id in directories.into_iter().rev() {
        if trash.entries_of(id.inode).all(|entry| back.contains(&entry.id.inode)) {
            back.insert(id.inode);
            empty.push(id);
        }
    }
    client.empty_trash(&empty).await?;
    Ok(done)
}

async fn existing_directory(client: &AdminClient, place: &Path) -> Option<Attributes> {
    let found = client.resolve(place.as_os_str().as_bytes()).await.ok()?;
    (found.kind == FileKind::Directory).then_some(found)
}
