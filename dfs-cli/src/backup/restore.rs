//! `dfs backup restore`: chooses a backup, and restores it into a cluster or a local directory.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use dfs_backup::format::Manifest;
use dfs_backup::{
    Cluster, Directory, Existing, Principalship, Reach, Repository, Restore, Source, Tally, cluster_directory,
    local_directory, restore_principals,
};
use dfs_common::{InodeId, ValidName};

use super::report::{Restored, with_progress};
use crate::args::{BackupRestoreArgs, ChoiceArgs, ClusterArgs};
use crate::failure::{Failure, Outcome};
use crate::namespace::place::{Place, Use};
use crate::snapshot::{connect_both, names_of};
use crate::{audit, files, output};

/// `None`: the repository has no such backup yet.
pub(super) async fn find(repository: &Repository, choice: &ChoiceArgs) -> Outcome<Option<Manifest>> {
    let (mut manifests, damage) = repository.manifests().await?;
    for error in damage {
        output::complain(&format!("{error}, and is left out"));
    }
    let of = choice.of.as_ref().map(|path| format!("/{}", path.trim_matches('/')));
    let id = choice.backup.as_deref().map(str::trim).filter(|&id| id != "latest");
    manifests.retain(|it| of.as_ref().is_none_or(|of| it.path == *of) && id.is_none_or(|id| it.id.starts_with(id)));
    let paths: BTreeSet<&str> = manifests.iter().map(|it| it.path.as_str()).collect();
    if paths.len() > 1 {
        return Err(Failure::usage(format!(
            "the repository has backups of {}; choose one: --of PATH",
            Vec::from_iter(paths).join(", ")
        )));
    }
    Ok(manifests.pop())
}

pub(super) async fn choose(repository: &Repository, choice: &ChoiceArgs) -> Outcome<Manifest> {
    find(repository, choice)
        .await?
        .ok_or_else(|| Failure::new("there is no such backup; for their IDs and paths: dfs backup list"))
}

/// Connects to the cluster of a directory on a mount.
pub(super) async fn connect(target: &Path, arguments: &ClusterArgs) -> Outcome<(Arc<Cluster>, InodeId)> {
    let place = Place::of_directory(target)?;
    let cluster = place.connect(arguments, Use::Change).await?;
    super::create::check_admin(&cluster.loaded, "a restore into a cluster")?;
    Ok((connect_both(&cluster, "dfs backup restore").await?, place.inode()?))
}

/// Opens the repository, and connects to the cluster of the target, which need not exist yet.
pub(super) async fn open_with(
    place: &Place,
    arguments: &BackupRestoreArgs,
) -> Outcome<(Arc<Cluster>, Arc<Repository>)> {
    let cluster = place.connect(&arguments.show.cluster, Use::Change).await?;
    super::create::check_admin(&cluster.loaded, "a restore into a cluster")?;
    let repository = (
        &arguments.repository.url,
        arguments.repository.passphrase_file.as_deref(),
    );
    super::opening::connect_and_open(&cluster, "dfs backup restore", repository).await
}

/// One restore from a repository.
pub(super) struct Job<'a> {
    pub(super) repository: &'a Arc<Repository>,
    pub(super) manifest: &'a Manifest,
    pub(super) existing: Existing,
    /// None: the whole backup.
    pub(super) paths: &'a [Vec<ValidName>],
    /// The backup that the target equals.
    pub(super) before: Option<&'a Manifest>,
    pub(super) tally: Arc<Tally>,
}

impl Job<'_> {
    async fn files(&self, target: &Arc<dyn Directory>) -> Outcome<()> {
        let restore = Restore::new(
            Source::Repository(Arc::clone(self.repository)),
            self.existing,
            Arc::clone(&self.tally),
        );
        let root = &self.manifest.root;
        let work = async {
            if self.paths.is_empty() {
                restore
                    .whole(target, root.clone(), self.before.map(|it| it.root.clone()))
                    .await?;
            }
            for names in self.paths {
                restore.part(target, root, names).await?;
            }
            Ok(())
        };
        with_progress(
            "restoring",
            &self.tally,
            self.paths.is_empty().then(|| root.totals()),
            work,
        )
        .await
    }

    /// Returns how many principals it has added.
    pub(super) async fn write_to(
        &self,
        (cluster, top): &(Arc<Cluster>, InodeId),
        principals: Option<Principalship>,
    ) -> Outcome<usize> {
        let reach = if principals == Some(Principalship::Mirror) {
            Reach::Standby
        } else {
            Reach::AllVolumes
        };
        let mut added = 0;
        if let Some(how) = principals {
            match self.repository.principals(self.manifest).await {
                Err(error @ dfs_backup::Error::Damaged { .. }) => {
                    self.tally.report("(the users)".to_owned(), error.to_string());
                }
                wanted => added = restore_principals(&cluster.admin, &wanted?, how, &self.tally).await?,
            }
        }
        self.files(&cluster_directory(Arc::clone(cluster), *top, reach, None).await?)
            .await?;
        Ok(added)
    }
}

pub(super) async fn run(arguments: &BackupRestoreArgs) -> Outcome {
    let Ok(place) = Place::of_directory(&arguments.target).or_else(|_| Place::planned(&arguments.target)) else {
        return restore(arguments, super::opening::open(&arguments.repository).await?, None).await;
    };
    let (cluster, repository) = open_with(&place, arguments).await?;
    let outcome = restore(arguments, repository, Some(Arc::clone(&cluster))).await;
    cluster.close().await;
    outcome
}

async fn restore(arguments: &BackupRestoreArgs, repository: Arc<Repository>, cluster: Option<Arc<Cluster>>) -> Outcome {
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
    let source = Source::Repository(Arc::clone(&repository));
    for (names, path) in paths.iter().zip(&arguments.paths) {
        if source.find(&manifest.root, names).await?.is_none() {
            return Err(Failure::usage(format!(
                "backup {} has no {} below {}",
                manifest.id,
                path.display(),
                manifest.path
            )));
        }
    }
    files::make_public_directories(target)?;
    if paths.is_empty()
        && !arguments.overwrite
        && !files::is_empty(target).with_context(|| target.display().to_string())?
    {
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
    let job = Job {
        repository: &repository,
        manifest: &manifest,
        existing,
        paths: &paths,
        before: None,
        tally: Arc::default(),
    };
    if let Some(cluster) = cluster {
        let cluster = (cluster, Place::of_directory(target)?.inode()?);
        let added = job
            .write_to(&cluster, (!arguments.no_users).then_some(Principalship::AddMissing))
            .await;
        if let added @ 1.. = added? {
            output::complain(&format!(
                "users, services and hosts added: {added}; each needs new credentials, such as from: dfs user credentials"
            ));
        }
    } else {
        job.files(&local_directory(target)?).await?;
    }
    if let Some(file) = &arguments.audit {
        let header = manifest
            .audit_header
            .as_deref()
            .ok_or_else(|| Failure::new("the files are restored, but the backup has no signed audit trail"))?;
        audit::write_restored(file, header, &repository.audit_segments(&manifest).await?)?;
    }
    Restored::new(format!("backup {}", manifest.id), &job.tally).print(arguments.show.output)
}
