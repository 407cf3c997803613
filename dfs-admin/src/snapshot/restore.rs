//! Copies what differs from a snapshot to the present.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use dfs_backup::{Cluster, FileData, SnapshotRestore, Tally, make_snapshots};
use dfs_command::{Failure, Outcome};
use dfs_common::Snapshot;
use dfs_common::snapshot::MadeBy;
use dfs_common::wire::snapshots::NewSnapshots;

use super::located::{NamedArgs, VolumePath};
use crate::admin::Admin;
use crate::backup::problems::{RestoreReport, with_progress};
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;
use crate::report;
use crate::snapshot::waiting::PatienceArgs;

struct Origin {
    at: VolumePath,
    snapshot: Snapshot,
    cluster: Arc<Cluster>,
    tally: Arc<Tally>,
}

#[derive(Debug, Args)]
pub struct SnapshotRestoration {
    #[command(flatten)]
    pub named: NamedArgs,
    /// Make a copy at this new path instead
    #[arg(long, value_name = "PATH")]
    pub to: Option<PathBuf>,
    /// With --to: make clones of large files instead of copies; into another volume only as an
    /// administrator
    #[arg(long, requires = "to")]
    pub share: bool,
    /// Take no snapshot of the present state
    #[arg(long, conflicts_with = "to")]
    pub no_snapshot: bool,
    #[command(flatten)]
    pub patience: PatienceArgs,
}

pub(crate) async fn restore(admin: &Admin, request: &SnapshotRestoration) -> Outcome<RestoreReport> {
    let origin = Origin::open(admin, &request.named).await?;
    let work = async {
        match &request.to {
            Some(to) if request.share => origin.copy(admin, to, FileData::Shared).await,
            Some(to) => origin.copy(admin, to, FileData::Copied).await,
            None => origin.in_place(request).await,
        }
    };
    with_progress("restoring", &origin.tally, None, work).await?;
    Ok(RestoreReport::new(
        format!("snapshot {}", origin.snapshot.name),
        &origin.tally,
    ))
}

impl Origin {
    async fn open(admin: &Admin, named: &NamedArgs) -> Outcome<Self> {
        // A shell adds a slash to the name of a symlink, whose target is not meant.
        let at = VolumePath::planned(admin, named.path.components().as_path(), Use::Destroy).await?;
        let snapshot = at.named(named).await?;
        let cluster = admin.session(&at.cluster, "dfs snapshot restore").await?;
        Ok(Self {
            at,
            snapshot,
            cluster,
            tally: Arc::default(),
        })
    }

    fn restore(&self) -> SnapshotRestore<'_> {
        SnapshotRestore {
            cluster: &self.cluster,
            snapshot: &self.snapshot,
            anchor: self.at.anchor,
            path: &self.at.names,
            tally: &self.tally,
        }
    }

    async fn save_present(&self, patience: PatienceArgs) -> Outcome<()> {
        let name = self.at.free_name("before-restore").await?;
        let new = NewSnapshots {
            volumes: vec![self.at.volume],
            name: name.clone(),
            made_by: MadeBy::Administrator,
            held_until: None,
        };
        let made = make_snapshots(&self.cluster.admin, new, super::waiting::patience(patience)).await;
        made.map_err(|error| {
            Failure::new(format!(
                "the present state cannot be saved (--no-snapshot goes without): {}",
                error.detail
            ))
        })?;
        report::note(&format!(
            "the present state is in snapshot {name}; remove it when you no longer need it"
        ));
        Ok(())
    }

    async fn in_place(&self, request: &SnapshotRestoration) -> Outcome<()> {
        if !request.no_snapshot && self.at.inode().is_some() {
            self.restore().check_path().await?;
            self.save_present(request.patience).await?;
        }
        Ok(self.restore().in_place().await?)
    }

    async fn copy(&self, admin: &Admin, to: &Path, data: FileData) -> Outcome<()> {
        self.restore().check_path().await?;
        let place = Target::new(admin, to, Place::planned)?;
        if place.cluster_id()? != self.at.cluster.loaded.config.cluster_id()? {
            return Err(Failure::usage(format!(
                "{} is in another cluster; copy it from .snapshots instead",
                to.display()
            )));
        }
        let target = VolumePath::at(&place, Use::Change).await?;
        let [name] = &target.names[target.inodes.len()..] else {
            return Err(Failure::usage(format!(
                "{} must be a new name in a directory that exists",
                to.display()
            )));
        };
        let parent = target.inodes.last().copied().unwrap_or(target.anchor);
        Ok(self.restore().copy_to(parent, name, data).await?)
    }
}
