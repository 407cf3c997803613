//! Rotates and shreds keys. The key service does the work, so it goes on if the caller leaves.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use dfs_client::AdminClient;
use dfs_client::admin::Retirement;
use dfs_command::{Code, Failure, Outcome, output};
use dfs_common::wire::keys::{Destruction, WrapperKind, list_versions};
use dfs_common::{ErrorCode, InodeId, KekVersion, VolumeId};
use schemars::JsonSchema;
use serde::Serialize;

use super::show::describe;
use super::snapshot::{Snapshot, find_volume, volume_paths};
use crate::admin::Admin;
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;
use crate::report;

const EVERY_VOLUME: std::ops::RangeInclusive<VolumeId> = VolumeId::DEFAULT..=VolumeId(u32::MAX);
const PATHS_TOGETHER: usize = 64;
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The leader may not have noticed a backup that was just made.
const BACKUP_WAIT: Duration = Duration::from_secs(3);
/// Automatic backups come by themselves, unless no server can write them.
const AUTOMATIC_BACKUP_WAIT: Duration = Duration::from_secs(30);
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

/// How long the evidence waits for the servers that answer to destroy their old master keys.
const WRAPPERS_WAIT: Duration = Duration::from_secs(5);

#[derive(Debug, Serialize, JsonSchema)]
pub struct ShredEvidence {
    /// The files, or the volume.
    pub shredded: Vec<String>,
    pub destroyed: Vec<DestroyedVersions>,
    /// Key servers whose wrappers can no longer open any earlier master key.
    pub confirmed_by: Vec<String>,
    pub could_still_open: Vec<String>,
    /// Backups of the keys that have a destroyed version.
    pub backups: Vec<String>,
    /// Files that share data with a shredded one, and stay readable.
    pub clones: Vec<String>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct DestroyedVersions {
    pub volume: VolumeId,
    pub versions: BTreeSet<KekVersion>,
    pub at: String,
    pub by: String,
}

#[derive(Debug, Args)]
pub struct RotateRequest {
    /// The volume: its directory, or its path or id from `dfs keys list`; / is the
    /// default volume
    #[arg(required_unless_present = "all", conflicts_with = "all")]
    pub volume: Option<String>,
    /// Every volume
    #[arg(long)]
    pub all: bool,
    /// Show the progress, and return when the old versions are destroyed
    #[arg(long)]
    pub wait: bool,
}

#[derive(Debug, Args)]
pub struct ShredRequest {
    /// Regular files; they are removed too
    #[arg(value_name = "PATH", required_unless_present = "volume", conflicts_with = "volume")]
    pub paths: Vec<PathBuf>,
    /// All files of this volume, named as for `dfs keys rotate`; their names stay
    #[arg(long, value_name = "VOLUME")]
    pub volume: Option<String>,
    /// Confirms --volume
    #[arg(long)]
    pub yes: bool,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct Rotation {
    /// With `wait`: the files whose keys did not open, and so were not wrapped again.
    pub skipped_files: u64,
}

pub(crate) async fn rotate(admin: &Admin, request: &RotateRequest) -> Outcome<Rotation> {
    let (client, volumes) = if let Some(name) = &request.volume {
        let (client, volume) = find_volume(admin, name, Use::Change).await?;
        (client, vec![volume])
    } else {
        let client = admin.client().await?;
        let mut all: BTreeSet<_> = volume_paths(&client, EVERY_VOLUME).await?.into_keys().collect();
        all.extend(
            Snapshot::of_volumes(&client, VolumeId::DEFAULT, usize::MAX)
                .await?
                .newest()?
                .volumes
                .keys(),
        );
        (client, all.into_iter().collect())
    };
    let mut retiring = Vec::new();
    for volume in volumes {
        let (_, versions) = match client.retire_keys(Retirement::Rotate(volume)).await {
            // It was removed, and its last file has just gone.
            Err(error) if request.all && error.code == ErrorCode::NotFound => continue,
            retiring => retiring.map_err(Failure::plain)?,
        };
        report::step(&format!(
            "volume {volume} has a new key; version {} is retiring",
            list_versions(&versions)
        ));
        retiring.push((volume, versions));
    }
    if !request.wait {
        report::step("Follow it with: dfs keys list");
        retiring.clear();
    }
    let mut skipped_files = 0;
    for (volume, versions) in retiring {
        let done = wait(&client, volume, &versions).await?;
        if done.skipped > 0 {
            skipped_files += done.skipped;
            report::note(&format!(
                "volume {volume}: the keys of {} files did not open; the log of the leading key server names them. If they \
                 are older than the key service, give every key server files.key and rotate again",
                done.skipped
            ));
        }
        report::step(&format!(
            "volume {volume}: the keys of {} files are wrapped again, and version {} is destroyed",
            done.files,
            list_versions(&versions)
        ));
    }
    Ok(Rotation { skipped_files })
}

/// Waits until these versions are destroyed, and prints the progress to stderr.
async fn wait(client: &AdminClient, volume: VolumeId, versions: &BTreeSet<KekVersion>) -> Outcome<Destruction> {
    let (began, mut printed) = (Instant::now(), Instant::now());
    loop {
        let snapshot = Snapshot::of_volumes(client, volume, 1).await?;
        // Another server may not know yet that these versions are retiring.
        let leader = snapshot.answers().find(|(_, status)| status.leads);
        let known = leader.and_then(|(_, status)| status.volumes.get(&volume));
        if leader.is_some() && known.is_none() && volume != VolumeId::DEFAULT && client.volume(volume).await?.is_none()
        {
            return Err(Failure::unknown(format!(
                "volume {volume} was removed meanwhile, and so are its keys"
            )));
        }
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
            report::note(&format!("volume {volume}: {progress}"));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// The backups that administrators have made, and that may have one of these versions.
async fn backups_with(client: &AdminClient, volume: VolumeId, versions: &BTreeSet<KekVersion>) -> Outcome<Vec<String>> {
    let backups = client.key_backups(volume).await.map_err(Failure::plain)?;
    let files = backups.files.into_iter().filter(|file| {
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

async fn shred_files(admin: &Admin, paths: &[PathBuf]) -> Outcome<ShredEvidence> {
    let places = paths
        .iter()
        .map(|path| Target::new(admin, path, Place::of))
        .collect::<Outcome<Vec<_>>>()?;
    let first = places.first().ok_or_else(|| Failure::usage("name a file"))?;
    let cluster = first.connect(Use::Destroy).await?;
    let mut files: BTreeMap<InodeId, &Target<'_>> = BTreeMap::new();
    for place in &places {
        let path = &place.path;
        let refused = |why: &str| Failure::usage(format!("{} {why}; nothing is shredded", path.display()));
        if place.mount != first.mount {
            return Err(refused("is on another mount than the first file"));
        }
        let found = match place.inode().await? {
            inode if inode.snapshot().is_some() => cluster.client.attributes_of(inode).await?,
            _ => place.attributes(&cluster).await?,
        };
        if found.file.is_none() {
            return Err(refused("is not a regular file"));
        }
        if found.nlink > 1 {
            return Err(refused("has other names, which would become unreadable too"));
        }
        files.insert(found.inode, place);
    }
    let client = cluster.client;
    let clones = clones_of(&client, files.keys().copied().collect()).await?;
    let mut retiring: BTreeMap<VolumeId, BTreeSet<KekVersion>> = BTreeMap::new();
    for (&inode, place) in &files {
        let (volume, versions) = client
            .retire_keys(Retirement::Shred(inode))
            .await
            .map_err(Failure::plain)?;
        retiring.entry(volume).or_default().extend(versions);
        // A snapshot keeps the name.
        if inode.snapshot().is_none() {
            let (removed, path) = (place.remove().await.map_err(|it| it.error), &place.path);
            removed.with_context(|| format!("{} is shredded, but not removed", path.display()))?;
        }
    }
    let names = files
        .iter()
        .map(|(inode, it)| format!("{} (inode {inode})", it.path.display()));
    Ok(ShredEvidence {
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
) -> Outcome<ShredEvidence> {
    let (mut destroyed, mut generation) = (Vec::new(), 0);
    let mut backups = BTreeSet::new();
    for (volume, versions) in retiring {
        let done = wait(&client, volume, &versions).await?;
        backups.extend(backups_with(&client, volume, &versions).await?);
        generation = generation.max(done.generation);
        let (at, by) = (output::utc(done.at), done.by.to_string());
        destroyed.push(DestroyedVersions {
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
    let existing = volume_paths(&client, EVERY_VOLUME).await?;
    let with_keys = Snapshot::of_volumes(&client, VolumeId::DEFAULT, usize::MAX).await?;
    let removed = with_keys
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
    Ok(ShredEvidence {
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

pub(crate) async fn shred(admin: &Admin, request: &ShredRequest) -> Outcome<ShredEvidence> {
    match &request.volume {
        Some(name) if !request.yes => Err(Failure::usage(format!(
            "no file in volume {name} could ever be read again; to confirm that, add --yes"
        ))),
        Some(name) => {
            let (client, volume) = find_volume(admin, name, Use::Destroy).await?;
            let retiring = client.retire_keys(Retirement::ShredVolume(volume)).await;
            let retiring = [retiring.map_err(Failure::plain)?].into();
            let mut evidence = evidence(client, vec![format!("volume {name}")], retiring).await?;
            let clones = "a clone in another volume, of Kubernetes or dfs snapshot restore --share; it stays readable";
            evidence.could_still_open.push(clones.to_owned());
            Ok(evidence)
        }
        None => shred_files(admin, &request.paths).await,
    }
}
