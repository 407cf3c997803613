//! `dfs snapshot restore`: copies what differs from a snapshot to the present.

use std::path::Path;
use std::sync::Arc;

use dfs_backup::format::Node;
use dfs_backup::{Cluster, Existing, Reach, Restore, Source, Tally, cluster_directory, make_snapshots};
use dfs_common::snapshot::MadeBy;
use dfs_common::wire::snapshots::NewSnapshots;
use dfs_common::{Snapshot, ValidName};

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

    async fn node(&self, names: &[ValidName]) -> Outcome<Node> {
        let found = self.cluster.resolve(self.snapshot.inode(self.at.anchor), names).await?;
        let inode = found.ok_or_else(|| {
            Failure::new(format!(
                "snapshot {} does not have that path; nothing is changed",
                self.snapshot.name
            ))
        })?;
        if self.cluster.attributes(inode).await?.volume != self.snapshot.volume {
            return Err(Failure::new(
                "that was the directory of another volume, whose files the snapshot does not have",
            ));
        }
        Ok(self.cluster.node(inode).await?)
    }

    fn restore(&self, existing: Existing) -> Arc<Restore> {
        Restore::new(
            Source::Snapshot(Arc::clone(&self.cluster), self.snapshot.clone()),
            existing,
            Arc::clone(&self.tally),
        )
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
        let (at, restore) = (&self.at, self.restore(Existing::Mirror));
        let new = self.node(&at.names).await?;
        let old = match at.inode() {
            Some(inode) => Some((inode, self.cluster.node(inode).await?)),
            None => None,
        };
        if let Some(patience) = saving.filter(|_| old.is_some()) {
            self.save_present(patience).await?;
        }
        let directory =
            async |inode, like| cluster_directory(Arc::clone(&self.cluster), inode, Reach::OneVolume, like).await;
        if let Some((inode, old)) = old.clone().filter(|(_, old)| old.is_directory() && new.is_directory()) {
            let target = directory(inode, None).await?;
            restore.whole(&target, new.clone(), Some(old.clone())).await?;
            // A file that was renamed may fit into its volume only now that its other name is gone.
            if self.tally.problems().0 > 0 {
                self.tally.start_again();
                self.restore(Existing::Mirror).whole(&target, new, Some(old)).await?;
            }
            return Ok(());
        }
        let depth = at.inodes.len().min(at.names.len().saturating_sub(1));
        let (parent, above) = (
            at.inodes[..depth].last().copied().unwrap_or(at.anchor),
            self.node(&at.names[..depth]).await?,
        );
        let target = directory(parent, Some(&above)).await?;
        match (old, &at.names[depth..]) {
            (Some((_, old)), [name]) => Ok(restore.single(&target, name.clone(), new, Some(old)).await?),
            (_, missing) => Ok(restore.part(&target, &above, missing).await?),
        }
    }

    async fn copy(&self, to: &Path, show: &ShowArgs) -> Outcome<()> {
        let (new, place) = (self.node(&self.at.names).await?, Place::planned(to)?);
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
        let directory = cluster_directory(Arc::clone(&self.cluster), parent, Reach::OneVolume, None).await?;
        Ok(self
            .restore(Existing::Keep)
            .single(&directory, name.clone(), new, None)
            .await?)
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
