//! Chooses a backup, and restores it into a cluster or a local directory.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context as _;
use clap::Args;
use dfs_backup::copy::Existing;
use dfs_backup::format::Manifest;
use dfs_backup::{BackupRestore, Cluster, Principalship, Repository, Target, restore_principals};
use dfs_command::failure::{Failure, Outcome};
use dfs_command::files;
use dfs_common::ValidName;
use itertools::Itertools;

use crate::admin::Admin;
use crate::backup::problems::{RestoreReport, with_progress};
use crate::backup::repository::InRepository;
use crate::paths::place::{self, Place, Use};
use crate::paths::target::{self, names_of};
use crate::report;

#[derive(Debug, Args)]
pub struct ChoiceArgs {
    /// Which backup, by the beginning of its id [default: the newest that lacks no files]
    #[arg(long, value_name = "ID")]
    pub backup: Option<String>,
    /// The path in the cluster that was backed up, if the repository has several
    #[arg(long, value_name = "PATH")]
    pub of: Option<String>,
}

/// Ends the label of a restore's session, also in release aee6836f.
pub const LABEL: &str = "dfs backup restore";

#[derive(Debug, Args)]
pub struct BackupRestoration {
    /// A new or empty directory, on a mount of dfs or anywhere else
    pub target: PathBuf,
    #[command(flatten)]
    pub choice: ChoiceArgs,
    /// Only this file or directory of the backup, to the same path below TARGET; may be repeated
    #[arg(long = "path", value_name = "PATH")]
    pub paths: Vec<PathBuf>,
    /// Replace what TARGET has under the same names
    #[arg(long)]
    pub overwrite: bool,
    /// Add no users, roles and groups to the cluster
    #[arg(long)]
    pub no_users: bool,
}

pub fn path_of(choice: &ChoiceArgs) -> Option<String> {
    choice.of.as_ref().map(|path| format!("/{}", path.trim_matches('/')))
}

/// The backups that fit, the oldest first.
pub async fn find(repository: &Repository, choice: &ChoiceArgs) -> Outcome<Vec<Manifest>> {
    let (mut manifests, damage) = repository.manifests().await?;
    for error in damage {
        report::note(&format!("{error}, and is left out"));
    }
    let of = path_of(choice);
    let id = choice.backup.as_deref().map(str::trim).filter(|&id| id != "latest");
    manifests.retain(|it| of.as_ref().is_none_or(|of| it.path == *of) && id.is_none_or(|id| it.id.starts_with(id)));
    let paths: BTreeSet<&str> = manifests.iter().map(|it| it.path.as_str()).collect();
    if paths.len() > 1 {
        return Err(Failure::usage(format!(
            "the repository has backups of {}; choose one: --of PATH",
            paths.iter().join(", ")
        )));
    }
    Ok(manifests)
}

/// The newest that lacks no files, if there is one.
pub async fn choose(repository: &Repository, choice: &ChoiceArgs) -> Outcome<Manifest> {
    let mut found = find(repository, choice).await?;
    let whole = found.iter().rposition(|it| it.skipped == 0);
    if let Some((at, newest)) = whole.zip(found.last()).filter(|(_, newest)| newest.skipped > 0) {
        report::note(&format!(
            "backup {0} is newer, but lacks {1} files; to restore it all the same: --backup {0}",
            newest.id, newest.skipped
        ));
        found.truncate(at + 1);
    }
    found.pop().ok_or_else(|| {
        Failure::new("there is no such backup; for their IDs and paths: dfs backup list")
            .because(dfs_common::ErrorCode::NotFound)
    })
}

/// Returns how many principals it has added.
pub async fn add_principals(restore: &BackupRestore<'_>, cluster: &Cluster) -> Outcome<usize> {
    let backup = (&**restore.repository, restore.manifest);
    Ok(restore_principals(backup, &cluster.admin, Principalship::AddMissing, restore.tally).await?)
}

/// Without paths, the whole backup.
pub async fn copy_files(
    restore: &BackupRestore<'_>,
    target: &Target,
    existing: Existing,
    paths: &[Vec<ValidName>],
) -> Outcome<()> {
    let total = paths.is_empty().then(|| restore.manifest.root.totals());
    let work = async { Ok(restore.run(target, existing, paths).await?) };
    with_progress("restoring", restore.tally, total, work).await
}

pub(crate) async fn run(admin: &Admin, it: &InRepository<BackupRestoration>) -> Outcome<RestoreReport> {
    let repository = it.repository.open(admin).await?;
    let place = target::Target::new(admin, &it.request.target, Place::planned)?;
    let (_, cluster) = connect(&place).await?;
    Ok(restore(&it.request, &repository, Some((place, cluster))).await?.1)
}

/// Connects to the cluster of the target, which need not exist yet.
pub async fn connect(place: &target::Target<'_>) -> Outcome<(place::Cluster, Arc<Cluster>)> {
    let cluster = place.connect(Use::Change).await?;
    super::create::check_admin(&cluster.loaded, "a restore into a cluster")?;
    let connected = place.admin.session(&cluster, LABEL).await?;
    Ok((cluster, connected))
}

/// Without a cluster, the target is a local directory.
pub async fn restore(
    arguments: &BackupRestoration,
    repository: &Arc<Repository>,
    cluster: Option<(target::Target<'_>, Arc<Cluster>)>,
) -> Outcome<(Manifest, RestoreReport)> {
    let target = &arguments.target;
    let mut paths: Vec<_> = arguments.paths.iter().map(|path| names_of(path)).try_collect()?;
    if paths.iter().any(Vec::is_empty) {
        paths.clear();
    }
    let manifest = choose(repository, &arguments.choice).await?;
    let restore = BackupRestore {
        repository,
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
        report::note(&format!(
            "users, services and hosts added: {added}; each needs new credentials, such as from: dfs user credentials"
        ));
    }
    copy_files(&restore, &target, existing, &paths).await?;
    let report = RestoreReport::new(format!("backup {}", manifest.id), restore.tally);
    Ok((manifest, report))
}
