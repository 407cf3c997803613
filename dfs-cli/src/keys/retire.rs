//! `dfs keys rotate` and `dfs shred`. The key service does the work, so it goes on if the command
//! is interrupted.

use std::collections::{BTreeMap, BTreeSet};

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context;
use dfs_client::AdminClient;
use dfs_client::admin::Retirement;
use dfs_common::wire::keys::{Destruction, WrapperKind, list_versions};
use dfs_common::{InodeId, KekVersion, VolumeId};
use serde::Serialize;

use super::show::describe;
use super::snapshot::{Snapshot, find_volume};
use crate::args::{ClusterArgs, ShredArgs};
use crate::failure::{Code, Failure, Outcome};
use crate::namespace::place::{Place, Use};
use crate::system::runtime::block_on;
use crate::{config, output};

const PATHS_TOGETHER: usize = 64;
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The leader may not have noticed a backup that was just made.
const BACKUP_WAIT: Duration = Duration::from_secs(3);
/// Automatic backups come by themselves, unless no server can write them.
const AUTOMATIC_BACKUP_WAIT: Duration = Duration::from_secs(30);
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

/// How long the evidence waits for the servers that answer to destroy their old master keys.
const WRAPPERS_WAIT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Until {
    Begun,
    Destroyed,
}

#[derive(Debug, Serialize)]
struct Evidence {
    /// The files, or the volume.
    shredded: Vec<String>,
    destroyed: Vec<Destroyed>,
    /// Key servers whose wrappers can no longer open any earlier master key.
    confirmed_by: Vec<String>,
    could_still_open: Vec<String>,
    /// Backups of the keys that have a destroyed version.
    backups: Vec<String>,
    /// Files that share data with a shredded one, and stay readable.
    clones: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Destroyed {
    volume: VolumeId,
    versions: BTreeSet<KekVersion>,
    at: String,
    by: String,
}

pub(super) async fn rotate(volume: Option<&str>, until: Until, cluster: &ClusterArgs) -> Outcome {
    let (client, volumes) = if let Some(name) = volume {
        let (client, volume) = find_volume(name, cluster, Use::Change).await?;
        (client, vec![volume])
    } else {
        let client = config::find(cluster)?.connect_admin().await?;
        let mut all: BTreeSet<_> = super::snapshot::volume_paths(&client).await?.into_keys().collect();
        all.extend(Snapshot::take(&client).await?.newest()?.volumes.keys());
        (client, all.into_iter().collect())
    };
    let mut retiring = Vec::new();
    for volume in volumes {
        let (_, versions) = client
            .retire_keys(Retirement::Rotate(volume))
            .await
            .map_err(Failure::plain)?;
        output::line(&format!(
            "volume {volume} has a new key; version {} is retiring",
            list_versions(&versions)
        ));
        retiring.push((volume, versions));
    }
    if until == Until::Begun {
        output::line("Follow it with: dfs keys list");
        retiring.clear();
    }
    let mut code = Code::Ok;
    for (volume, versions) in retiring {
        let done = wait(&client, volume, &versions).await?;
        if done.skipped > 0 {
            code = Code::Degraded;
            output::complain(&format!(
                "volume {volume}: the keys of {} files did not open; the log of the leading key server names them. If they \
                 are older than the key service, give every key server files.key and rotate again",
                done.skipped
            ));
        }
        output::line(&format!(
            "volume {volume}: the keys of {} files are wrapped again, and version {} is destroyed",
            done.files,
            list_versions(&versions)
        ));
    }
    client.close().await;
    Ok(code)
}

/// Waits until these versions are destroyed, and prints the progress to stderr.
async fn wait(client: &AdminClient, volume: VolumeId, versions: &BTreeSet<KekVersion>) -> Outcome<Destruction> {
    let (began, mut printed) = (Instant::now(), Instant::now());
    loop {
        let snapshot = Snapshot::take(client).await?;
        // Another server may not know yet that these versions are retiring.
        let leader = snapshot.answers().find(|(_, status)| status.leads);
        let known = leader.and_then(|(_, status)| status.volumes.get(&volume));
        let known = known.filter(|known| versions.last().is_none_or(|last| *last < known.current));
        if let Some(known) = known.filter(|known| known.retiring.is_disjoint(versions))
            && let Some(done) = known.destroyed.as_ref().filter(|done| done.is_announced)
        {
            return Ok(done.clone());
        }
        if known
            .and_then(|known| known.progress.as_ref())
            .is_some_and(|progress| progress.needs_backup)
            && began.elapsed() >= BACKUP_WAIT
            && (began.elapsed() >= AUTOMATIC_BACKUP_WAIT
                || client
                    .key_backups(volume)
                    .await
                    .is_ok_and(|known| known.automatic.is_none()))
        {
            let opening = backups_with(client, volume, versions).await?.join("; ");
            return Err(Failure {
                code: Code::Degraded,
                ..Failure::new(format!(
                    "version {} of volume {volume} is destroyed once a backup has its successor; make one: dfs keys backup FILE. Earlier backups keep that version: {opening}",
                    list_versions(versions)
                ))
            });
        }
        if printed.elapsed() >= PROGRESS_EVERY {
            printed = Instant::now();
            let progress = known.map(|known| describe(&known.progress.clone().unwrap_or_default()));
            let progress = progress.unwrap_or_else(|| "waiting: the key servers have no leader".to_owned());
            output::complain(&format!("volume {volume}: {progress}"));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// The backups that administrators have made, and that may have one of these versions.
async fn backups_with(client: &AdminClient, volume: VolumeId, versions: &BTreeSet<KekVersion>) -> Outcome<Vec<String>> {
    let files = client
        .key_backups(volume)
        .await
        .map_err(Failure::plain)?
        .files
        .into_iter();
    let files = files.filter(|file| {
        // Of former automatic backups, only one server's file is known.
        file.place.starts_with("keys:")
            || file
                .covers
                .get(&volume)
                .is_some_and(|last| Some(last) >= versions.first())
    });
    Ok(files
        .map(|file| format!("{} of {}", file.place, output::utc(file.at)))
        .collect())
}

pub(crate) fn shred(arguments: &ShredArgs) -> Outcome {
    let evidence = match &arguments.volume {
        Some(name) if !arguments.yes => {
            return Err(Failure::usage(format!(
                "no file in volume {name} could ever be read again; to confirm that, add --yes"
            )));
        }
        Some(name) => block_on(shred_volume(name, &arguments.show.cluster))?,
        None => block_on(shred_files(&arguments.paths, &arguments.show.cluster))?,
    };
    output::print(arguments.show.output, &evidence, || print(&evidence))
}

async fn shred_volume(name: &str, cluster: &ClusterArgs) -> Outcome<Evidence> {
    let (client, volume) = find_volume(name, cluster, Use::Destroy).await?;
    let retiring = client
        .retire_keys(Retirement::ShredVolume(volume))
        .await
        .map_err(Failure::plain)?;
    evidence(client, vec![format!("volume {name}")], [retiring].into()).await
}

async fn shred_files(paths: &[PathBuf], cluster: &ClusterArgs) -> Outcome<Evidence> {
    let places = paths.iter().map(|path| Place::of(path)).collect::<Outcome<Vec<_>>>()?;
    let first = places.first().ok_or_else(|| Failure::usage("name a file"))?;
    let cluster = first.connect(cluster, Use::Destroy).await?;
    let mut files: BTreeMap<InodeId, &PathBuf> = BTreeMap::new();
    for place in &places {
        let path = &place.path;
        let refused = |why: &str| Failure::usage(format!("{} {why}; nothing is shredded", path.display()));
        if place.mount != first.mount {
            return Err(refused("is on another mount than the first file"));
        }
        let found = match place.inode()? {
            inode if inode.snapshot().is_some() => cluster.client.attributes_of(inode).await?,
            _ => cluster.attributes(place).await?,
        };
        if found.file.is_none() {
            return Err(refused("is not a regular file"));
        }
        if found.nlink > 1 {
            return Err(refused("has other names, which would become unreadable too"));
        }
        files.insert(found.inode, path);
    }
    let client = cluster.client;
    let clones = clones_of(&client, files.keys().copied().collect()).await?;
    let mut retiring: BTreeMap<VolumeId, BTreeSet<KekVersion>> = BTreeMap::new();
    for (&inode, path) in &files {
        let (volume, versions) = client
            .retire_keys(Retirement::Shred(inode))
            .await
            .map_err(Failure::plain)?;
        retiring.entry(volume).or_default().extend(versions);
        // A snapshot keeps the name.
        if inode.snapshot().is_none() {
            std::fs::remove_file(path).with_context(|| format!("{} is shredded, but not removed", path.display()))?;
        }
    }
    let names = files
        .iter()
        .map(|(inode, path)| format!("{} (inode {inode})", path.display()));
    Ok(Evidence {
        clones,
        ..evidence(client, names.collect(), retiring).await?
    })
}

/// The other files that have a key to the data of these, by their paths in the cluster.
async fn clones_of(client: &AdminClient, files: BTreeSet<InodeId>) -> Outcome<Vec<String>> {
    let mut all = BTreeSet::new();
    for &inode in &files {
        all.extend(client.clones_of(inode).await?);
    }
    all.retain(|&inode| !files.iter().any(|file| file.original() == inode));
    let mut names = Vec::new();
    for inodes in Vec::from_iter(all).chunks(PATHS_TOGETHER) {
        for (inode, path) in inodes.iter().zip(client.paths_of(inodes.to_vec()).await?) {
            names.push(match path {
                Some(path) => format!("{} (inode {inode})", String::from_utf8_lossy(&path)),
                None => format!("inode {inode}, which has several names, or is in the trash or a snapshot"),
            });
        }
    }
    Ok(names)
}

async fn evidence(
    client: AdminClient,
    shredded: Vec<String>,
    retiring: BTreeMap<VolumeId, BTreeSet<KekVersion>>,
) -> Outcome<Evidence> {
    let (mut destroyed, mut generation) = (Vec::new(), 0);
    let mut backups = BTreeSet::new();
    for (volume, versions) in retiring {
        let done = wait(&client, volume, &versions).await?;
        backups.extend(backups_with(&client, volume, &versions).await?);
        generation = generation.max(done.generation);
        let (at, by) = (output::utc(done.at), done.by.to_string());
        destroyed.push(Destroyed {
            volume,
            versions,
            at,
            by,
        });
    }
    let began = Instant::now();
    let (snapshot, confirmed) = loop {
        let snapshot = Snapshot::take(&client).await?;
        let done = snapshot.answers().filter(|(_, status)| {
            let knows = status.master.is_some_and(|master| master.id.generation >= generation);
            knows && status.generations.iter().all(|&kept| kept >= generation)
        });
        let confirmed: Vec<_> = done.map(|(id, _)| id).collect();
        if confirmed.len() == snapshot.answers().count() || began.elapsed() >= WRAPPERS_WAIT {
            break (snapshot, confirmed);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    };
    let existing = super::snapshot::volume_paths(&client).await?;
    client.close().await;
    let removed = snapshot
        .newest()?
        .volumes
        .keys()
        .filter(|id| !existing.contains_key(id));
    let removed =
        removed.map(|id| format!("the keys of the removed volume {id}, if the file was restored from its trash"));
    let late = snapshot.0.keys().filter(|id| !confirmed.contains(id));
    let late = late.map(|id| {
        format!("keys-{id}, until it runs and reaches its wrapper and its backup; it destroys its copy then")
    });
    Ok(Evidence {
        shredded,
        destroyed,
        confirmed_by: confirmed.iter().map(|id| format!("keys-{id}")).collect(),
        could_still_open: backups
            .iter()
            .map(|backup| format!("the backup of the keys at {backup}; destroy it, then: dfs keys backup --forget"))
            .chain(late)
            .chain(removed)
            .chain(remaining_ways(&snapshot).map(str::to_owned))
            .collect(),
        backups: backups.into_iter().collect(),
        clones: Vec::new(),
    })
}

/// What else opens the data, for somebody who has kept its ciphertext and earlier metadata.
fn remaining_ways(snapshot: &Snapshot) -> impl Iterator<Item = &'static str> {
    let any = |fits: fn(&dfs_common::wire::keys::KeyServerStatus) -> bool| snapshot.answers().any(|(_, it)| fits(it));
    let ways = [
        (
            true,
            "a client that has kept the key: a mount that has the file open, or one that is not honest",
        ),
        (
            any(|status| status.report.wrapper == WrapperKind::File),
            "an earlier backup of a key server's data together with its credentials/wrapping",
        ),
        (
            any(|status| status.report.wrapper != WrapperKind::File),
            "an earlier backup of a key server's data together with one of its HSM or OpenBao",
        ),
        (
            any(|status| status.report.has_custodians),
            "an earlier backup of a key server's data together with two custodians' shares; to end that, run dfs keys \
             custodians init and destroy the old shares",
        ),
        (
            any(|status| status.report.backups.is_automatic),
            "an earlier copy of an automatic backup of the keys; the files themselves are replaced, unless dfs \
             health reports KEY_BACKUP_STALE",
        ),
        (
            any(|status| status.has_files_key),
            "files.key or root.key, if the file is older than the key service",
        ),
    ];
    ways.into_iter().filter_map(|(applies, way)| applies.then_some(way))
}

fn print(evidence: &Evidence) {
    for what in &evidence.shredded {
        output::line(&format!("shredded   {what}"));
    }
    for Destroyed {
        volume,
        versions,
        at,
        by,
    } in &evidence.destroyed
    {
        let versions = list_versions(versions);
        output::line(&format!(
            "destroyed  key version {versions} of volume {volume}, at {at}, by {by}"
        ));
    }
    output::line(&format!("confirmed  {}", evidence.confirmed_by.join(", ")));
    if !evidence.clones.is_empty() {
        output::line("These files share its data and stay readable. Shred them too, or its key is not gone:");
    }
    for clone in &evidence.clones {
        output::line(&format!("  - {clone}"));
    }
    output::line("Backups of metadata and storage nodes no longer open it. With such backups, these still could:");
    for way in &evidence.could_still_open {
        output::line(&format!("  - {way}"));
    }
}
