//! Gives entries of the trash their names again.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use dfs_client::{AdminClient, Keys};
use dfs_command::{Failure, Outcome};
use dfs_common::wire::namespace::{Attributes, FileKind};
use dfs_common::wire::trash::TrashEntry;
use dfs_common::{Error, ErrorCode, InodeId, TrashId, ValidName};
use dfs_crypto::Keyring;

use super::tree::Trash;
use crate::admin::Admin;
use crate::messages::Receipt;
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;

#[derive(Debug, Default)]
struct Tally {
    count: usize,
    refused: Vec<(PathBuf, Error)>,
}

#[derive(Debug, Args)]
pub struct TrashRestore {
    /// Where it was; or a directory that still exists, for all that was removed below it
    pub path: PathBuf,
    /// Which one, if several were removed there; otherwise the last
    #[arg(long)]
    pub id: Option<u64>,
    /// Another place on the same mount
    #[arg(long, value_name = "PATH")]
    pub to: Option<PathBuf>,
}

pub async fn run(admin: &Admin, TrashRestore { path, id, to }: &TrashRestore) -> Outcome<Receipt> {
    let to = to.as_deref();
    let (place, cluster, trash) = super::opening::open(admin, path, Use::Change).await?;
    let target = to
        .map(|to| Target::new(admin, to, Place::planned))
        .transpose()?
        .unwrap_or_else(|| place.clone());
    if target.mount != place.mount {
        return Err(Failure::usage(format!("{} is on another mount", target.path.display())));
    }
    let is_plain = id.is_none() && to.is_none();
    let stands = is_plain && existing_directory(&cluster.client, place.relative()).await.is_some();
    let chosen = match trash.find(place.relative(), id.map(InodeId)) {
        Some(entry) if !stands || entry.kind != FileKind::Directory => [(target.relative().to_owned(), entry)].into(),
        // The directory itself is still there, or has been made again.
        _ if is_plain => trash.last_below(place.relative()),
        _ => BTreeMap::new(),
    };
    if chosen.is_empty() {
        let mount = place.base().display();
        return Err(Failure::new(format!(
            "{} is not in the trash; see: dfs trash list {mount}",
            path.display()
        ))
        .because(ErrorCode::NotFound));
    }
    let (client, config) = (&cluster.client, &cluster.loaded.config);
    let keys =
        client.keys(Keyring::of_member(config).with_context(|| format!("keys in {}", config.credentials.display()))?);
    let is_whole = chosen.contains_key(target.relative());
    let (mut done, mut parents) = (Tally::default(), BTreeMap::new());
    // What was removed from a directory is newer than the contents of an earlier one at its path.
    for (at, entry) in chosen.into_iter().rev() {
        let above = at.parent().unwrap_or(&at).to_owned();
        if !parents.contains_key(&above) {
            let found = directory(client, &keys, &trash, &above).await.map_err(|error| {
                let shown = place.base().join(&at);
                Failure::new(format!(
                    "{}: its directory is not there ({error}); make that first, or use --to",
                    shown.display()
                ))
            });
            parents.insert(above.clone(), found?);
        }
        let first = placement(entry, parents[&above], &at)?;
        with_contents(client, &keys, &trash, first, &at, &mut done).await?;
    }
    if !is_whole {
        // What has replaced a removed file stays.
        done.refused.retain(|(_, error)| error.code != ErrorCode::Exists);
        done.count += 1;
    }
    summary(done, to.unwrap_or(path), place.base())
}

fn summary(Tally { count, refused }: Tally, shown: &Path, mount_point: &Path) -> Outcome<Receipt> {
    let shown = shown.display();
    match refused.into_iter().next() {
        None if count <= 1 => Ok(Receipt::new(format!("{shown} is back"))),
        None => Ok(Receipt::new(format!(
            "{shown} is back, with {} files and directories",
            count - 1
        ))),
        Some((_, error)) if count == 0 && error.code == ErrorCode::Exists => Err(Failure::new(format!(
            "{shown} exists already; restore to another place with --to"
        ))),
        Some((path, error)) => Err(Failure::new(format!(
            "{}: {error}; {count} files and directories are back; to restore the others, run the same command again",
            mount_point.join(path).display()
        ))),
    }
}

fn placement(entry: &TrashEntry, parent: InodeId, at: &Path) -> dfs_common::Result<(TrashId, InodeId, ValidName)> {
    let name = ValidName::new(at.file_name().unwrap_or_default().as_bytes())?;
    Ok((entry.id, parent, name))
}

/// The directory at this path. Those on the way that are in the trash come back, empty.
async fn directory(client: &AdminClient, keys: &Keys, trash: &Trash, path: &Path) -> dfs_common::Result<InodeId> {
    let (mut missing, mut at) = (Vec::new(), path);
    let mut found = loop {
        match client.resolve(at.as_os_str().as_bytes()).await {
            Ok(found) => break found.inode,
            Err(error) => {
                let entry = trash.find(at, None).filter(|entry| entry.kind == FileKind::Directory);
                missing.push((entry.filter(|_| error.code == ErrorCode::NotFound).ok_or(error)?, at));
                at = at.parent().unwrap_or(at);
            }
        }
    };
    for (entry, at) in missing.into_iter().rev() {
        let mut restored = client.restore(&[placement(entry, found, at)?], keys).await?;
        found = restored.pop().ok_or(ErrorCode::BadMessage)??.inode;
    }
    Ok(found)
}

/// Restores an entry and, if it is a directory, everything that was removed from it. A directory
/// that exists already gets the entries that it lacks.
async fn with_contents(
    client: &AdminClient,
    keys: &Keys,
    trash: &Trash,
    first: (TrashId, InodeId, ValidName),
    target: &Path,
    done: &mut Tally,
) -> Outcome<()> {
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
                Err(error) if matches!(error.code, ErrorCode::Exists | ErrorCode::OtherVolume) && is_directory => {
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
    match client.empty_trash(&empty).await {
        // Users may not empty the trash, so their directories stay there until their time is over.
        Err(error) if error.code == ErrorCode::Unauthorized => Ok(()),
        emptied => Ok(emptied?),
    }
}

async fn existing_directory(client: &AdminClient, place: &Path) -> Option<Attributes> {
    let found = client.resolve(place.as_os_str().as_bytes()).await.ok()?;
    (found.kind == FileKind::Directory).then_some(found)
}
