//! `dfs snapshot restore`: copies what differs from a snapshot to the present.

use std::path::Path;
use std::sync::Arc;

use dfs_backup::{Cluster, SnapshotRestore, Tally, make_snapshots};
use dfs_common::Snapshot;
use dfs_common::snapshot::MadeBy;
use dfs_common::wire::snapshots::NewSnapshots;

use super::located::{Located, connect_both};
use crate::args::{NamedArgs, PatienceArgs, ShowArgs};
use crate::backup::report::{Restored, with_progress};
use crate::failure::{Failure, Outcome};
use crate::namespace::place::{Place, Use};
use crate::output;

struct Origin {
    at: Located,
    snapshot: Snapshot,
    cluster: Arc<Cluster>,
    tally: Arc<Tally>,
}

impl Origin {
    async fn open(named: &NamedArgs, show: &ShowArgs) -> Outcome<Self> {
        // A shell adds a slash to the name of a symlink, whose target is not meant.
        let at = Located::at(
            Place::planned(named.path.components().as_path())?,
            &show.cluster,
            Use::Destroy,
        )
        .await?;
        let snapshot = at.named(named).await?;
        let cluster = connect_both(&at.cluster, "dfs snapshot restore").await?;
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

    async fn end(&self, done: Outcome<()>, show: &ShowArgs) -> Outcome {
        self.cluster.close().await;
        done?;
        Restored::new(format!("snapshot {}", self.snapshot.name), &self.tally).print(show.output)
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
        output::complain(&format!(
            "the present state is in snapshot {name}; remove it when you no longer need it"
        ));
        Ok(())
    }

    async fn in_place(&self, saving: Option<PatienceArgs>) -> Outcome<()> {
        if let Some(patience) = saving.filter(|_| self.at.inode().is_some()) {
            self.restore().check_path().await?;
            self.save_present(patience).await?;
        }
        Ok(self.restore().in_place().await?)
    }

    async fn copy(&self, to: &Path, show: &ShowArgs) -> Outcome<()> {
        self.restore().check_path().await?;
        let place = Place::planned(to)?;
        if place.cluster()? != self.at.cluster.loaded.config.cluster_id()? {
            return Err(Failure::usage(format!(
                "{} is in another cluster; copy it from .snapshots instead",
                to.display()
            )));
        }
        let target = Located::at(place, &show.cluster, Use::Change).await?;
        target.cluster.client.close().await;
        let [name] = &target.names[target.inodes.len()..] else {
            return Err(Failure::usage(format!(
                "{} must be a new name in a directory that exists",
                to.display()
            )));
        };
        let parent = target.inodes.last().copied().unwrap_or(target.anchor);
        Ok(self.restore().copy_to(parent, name).await?)
    }
}

/// With `saving`, what is replaced goes into a snapshot first.
pub(super) async fn in_place(named: &NamedArgs, saving: Option<PatienceArgs>, show: &ShowArgs) -> Outcome {
    let origin = Origin::open(named, show).await?;
    let done = with_progress("restoring", &origin.tally, None, origin.in_place(saving)).await;
    origin.end(done, show).await
}

pub(super) async fn copy(named: &NamedArgs, to: &Path, show: &ShowArgs) -> Outcome {
    let origin = Origin::open(named, show).await?;
    let done = with_progress("restoring", &origin.tally, None, origin.copy(to, show)).await;
    origin.end(done, show).await
}
