//! `dfs backup restore`: chooses a backup, and restores it into a cluster or a local directory.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use dfs_admin::backup::problems::{RestoreReport, with_progress};
use dfs_admin::paths::place;
use dfs_admin::paths::target::{self, names_of};
use dfs_admin::{Admin, CLUSTER_PREFIX, Place, Use};
use dfs_backup::copy::Existing;
use dfs_backup::format::Manifest;
use dfs_backup::{BackupRestore, Cluster, Principalship, Repository, Target, restore_principals};
use dfs_command::{ClusterArgs, Failure, Format, Outcome, files, output};
use dfs_common::{InodeId, ValidName};

use super::rivals::LABEL;
use crate::args::backup::{BackupRestoreArgs, ChoiceArgs};

pub(super) fn path_of(choice: &ChoiceArgs) -> Option<String> {
    choice.of.as_ref().map(|path| format!("/{}", path.trim_matches('/')))
}

/// The backups that fit, the oldest first.
pub(super) async fn find(repository: &Repository, choice: &ChoiceArgs) -> Outcome<Vec<Manifest>> {
    let (mut manifests, damage) = repository.manifests().await?;
    for error in damage {
        output::complain(&format!("{error}, and is left out"));
    }
    let of = path_of(choice);
    let id = choice.backup.as_deref().map(str::trim).filter(|&id| id != "latest");
    manifests.retain(|it| of.as_ref().is_none_or(|of| it.path == *of) && id.is_none_or(|id| it.id.starts_with(id)));
    let paths: BTreeSet<&str> = manifests.iter().map(|it| it.path.as_str()).collect();
    if paths.len() > 1 {
        return Err(Failure::usage(format!(
            "the repository has backups of {}; choose one: --of PATH",
            Vec::from_iter(paths).join(", ")
        )));
    }
    Ok(manifests)
}

/// The newest that lacks no files, if there is one.
pub(super) async fn choose(repository: &Repository, choice: &ChoiceArgs) -> Outcome<Manifest> {
    let mut found = find(repository, choice).await?;
    let whole = found.iter().rposition(|it| it.skipped == 0);
    if let Some((at, newest)) = whole.zip(found.last()).filter(|(_, newest)| newest.skipped > 0) {
        output::complain(&format!(
            "backup {0} is newer, but lacks {1} files; to restore it all the same: --backup {0}",
            newest.id, newest.skipped
        ));
        found.truncate(at + 1);
    }
    found
        .pop()
        .ok_or_else(|| Failure::new("there is no such backup; for their IDs and paths: dfs backup list"))
}

/// Connects to the cluster of a directory on a mount.
pub(super) async fn connect(target: &Path, arguments: &ClusterArgs) -> Outcome<(Arc<Cluster>, InodeId)> {
    let place = Place::of_directory(target)?;
    let cluster = place.connect(arguments, Use::Change).await?;
    dfs_admin::backup::create::check_admin(&cluster.loaded, "a restore into a cluster")?;
    Ok((
        Admin::for_command(arguments).session(&cluster, LABEL).await?,
        place.inode()?,
    ))
}

/// Opens the repository, and connects to the cluster of the target, which need not exist yet.
pub(super) async fn open_with(
    place: &target::Target<'_>,
    arguments: &BackupRestoreArgs,
) -> Outcome<(place::Cluster, Arc<Cluster>, Arc<Repository>)> {
    let cluster = place.connect(Use::Change).await?;
    dfs_admin::backup::create::check_admin(&cluster.loaded, "a restore into a cluster")?;
    let connected = place.admin.session(&cluster, LABEL).await?;
    Ok((cluster, connected, super::opening::open(&arguments.repository).await?))
}

/// Returns how many principals it has added.
pub(super) async fn add_principals(restore: &BackupRestore<'_>, cluster: &Cluster) -> Outcome<usize> {
    let backup = (&**restore.repository, restore.manifest);
    Ok(restore_principals(backup, &cluster.admin, Principalship::AddMissing, restore.tally).await?)
}

/// Without paths, the whole backup.
pub(super) async fn copy_files(
    restore: &BackupRestore<'_>,
    target: &Target,
    existing: Existing,
    paths: &[Vec<ValidName>],
) -> Outcome<()> {
    let total = paths.is_empty().then(|| restore.manifest.root.totals());
    let work = async { Ok(restore.run(target, existing, paths).await?) };
    with_progress("restoring", restore.tally, total, work).await
}

pub(super) async fn run(admin: &Admin, arguments: &BackupRestoreArgs) -> Outcome {
    let on_mount = |path: &Path| Place::of_directory(path).or_else(|_| Place::planned(path));
    let (cluster, repository) = match target::Target::new(admin, &arguments.target, on_mount) {
        Ok(place) => {
            let (_, cluster, repository) = open_with(&place, arguments).await?;
            (Some((place, cluster)), repository)
        }
        Err(failure) if arguments.target.starts_with(CLUSTER_PREFIX) => return Err(failure),
        Err(_) => (None, super::opening::open(&arguments.repository).await?),
    };
    restore(arguments, repository, cluster).await
}

async fn restore(
    arguments: &BackupRestoreArgs,
    repository: Arc<Repository>,
    cluster: Option<(target::Target<'_>, Arc<Cluster>)>,
) -> Outcome {
    let target = &arguments.target;
    let mut paths = arguments
        .paths
        .iter()
        .map(|path| names_of(path))
        .collect::<Outcome<Vec<_>>>()?;
    if paths.iter().any(Vec::is_empty) {
        paths.clear();
    }
    let manifest = choose(&repository, &arguments.choice).await?;
    let restore = BackupRestore {
        repository: &repository,
        manifest: &manifest,
        tally: &Arc::default(),
    };
    for (names, path) in paths.iter().zip(&arguments.paths) {
        if !restore.has(names).await? {
            return Err(Failure::usage(format!(
                "backup {} has no {} below {}",
                manifest.id,
                path.display(),
                manifest.path
            )));
        }
    }
    let is_empty = if let Some((place, _)) = cluster.as_ref().filter(|(it, _)| it.mount.is_none()) {
        place.make_directories(0o755).await?;
        place.list().await?.is_empty()
    } else {
        files::make_public_directories(target)?;
        files::is_empty(target).with_context(|| target.display().to_string())?
    };
    if paths.is_empty() && !arguments.overwrite && !is_empty {
        return Err(Failure::usage(format!(
            "{} is not empty; choose a new directory, or add --overwrite",
            target.display()
        )));
    }
    let existing = if arguments.overwrite {
        Existing::Replace
    } else {
        Existing::Keep
    };
    let target = match cluster {
        Some((place, cluster)) => Target::Cluster(cluster, place.inode().await?),
        None => Target::Local(target.clone()),
    };
    if let (Target::Cluster(cluster, _), false) = (&target, arguments.no_users)
        && let added @ 1.. = add_principals(&restore, cluster).await?
    {
        output::complain(&format!(
            "users, services and hosts added: {added}; each needs new credentials, such as from: dfs user credentials"
        ));
    }
    copy_files(&restore, &target, existing, &paths).await?;
    if let Some(file) = &arguments.audit {
        let header = manifest
            .audit_header
            .as_deref()
            .ok_or_else(|| Failure::new("the files are restored, but the backup has no signed audit trail"))?;
        crate::audit::export::write_restored(file, header, &repository.audit_segments(&manifest).await?)?;
    }
    let report = RestoreReport::new(format!("backup {}", manifest.id), restore.tally);
    conclude(&report, arguments.show.output)
}

pub(crate) fn print_restored(it: &RestoreReport) {
    let [size, written] = [it.totals.bytes, it.written_bytes].map(output::bytes);
    output::line(&format!(
        "{}: {} entries, {size}; {written} written",
        it.from, it.totals.entries
    ));
}

pub(super) fn conclude(report: &RestoreReport, format: Format) -> Outcome {
    output::print(format, report, || print_restored(report))?;
    report.verdict()
}
