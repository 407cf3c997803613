//! Keeps a standby cluster equal to the newest backup of a repository.
//!
//! The cluster records which backup its files equal, and which one is being restored. So a follower
//! has no state of its own: after a crash it repeats that restore, and then goes on.

use std::sync::Arc;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::snapshots::{SnapshotChange, Standby};
use dfs_common::{InodeId, ValidName};

use crate::cluster::Cluster;
use crate::copy::{Action, Contents, Copier, Existing, Options, Sample};
use crate::destination::{ROOT, Reach};
use crate::error::{Error, Result, unless_damaged};
use crate::format::Manifest;
use crate::moves::{self, Attempt, is_volume};
use crate::principals::{Principalship, restore_principals};
use crate::repository::Repository;
use crate::restore::{Extent, in_cluster};
use crate::source::{BaseMatch, StoredNode};
use crate::tally::Tally;

#[derive(Debug)]
pub struct Follower {
    pub repository: Arc<Repository>,
    pub cluster: Arc<Cluster>,
    /// A directory, and the path from there to the target.
    pub target: (InodeId, Vec<ValidName>),
    /// The path that was backed up. `None`: that of the first backup.
    pub of: Option<String>,
}

/// A restore that is due.
#[derive(Debug)]
pub struct PendingRestore {
    pub manifest: Manifest,
    /// The backup that the files come from, if it has the same inode numbers.
    base: Option<(Manifest, BaseMatch)>,
    /// A restore was interrupted, and its backup is gone.
    forgets_last: bool,
}

impl Follower {
    /// Makes the cluster a standby, unless it is one.
    pub async fn begin(&self, max_age_seconds: u32) -> Result<()> {
        let (cluster, (anchor, path)) = (&self.cluster, &self.target);
        let (known, found) = (self.standby().await?, cluster.resolve(*anchor, path).await?);
        match &known {
            // A follower may have died while it replaced the directory.
            Some(known) if found != Some(known.target) && cluster.exists(known.target).await? => {
                let url = &known.url;
                return Err(Error::Usage(format!(
                    "this standby follows {url} into another directory"
                )));
            }
            None if cluster.admin.status().await?.inodes > 1 + path.len() as u64 => {
                let refusal = "the whole cluster would become read-only, so it must have no files; use a new one";
                return Err(Error::Usage(refusal.to_owned()));
            }
            _ => {}
        }
        let target = self.make_target().await?;
        let known = known.filter(|known| known.target == target);
        let (restored, restoring) = known.map_or_default(|it| (it.restored, it.restoring));
        let standby = Standby {
            url: self.repository.location().to_string(),
            target,
            restored,
            restoring,
            max_age_seconds,
        };
        Ok(cluster
            .admin
            .change_snapshots(SnapshotChange::BeginStandby(standby))
            .await?)
    }

    async fn make_target(&self) -> Result<InodeId> {
        let (cluster, mut at) = (&self.cluster, self.target.0);
        for name in &self.target.1 {
            at = match cluster.resolve(at, std::slice::from_ref(name)).await? {
                Some(inode) => inode,
                None => cluster.client.mkdir(ROOT, at, name, 0o755).await?.inode,
            };
        }
        Ok(cluster.attributes(at).await?.inode)
    }

    /// `None`: the cluster was promoted.
    pub async fn standby(&self) -> Result<Option<Standby>> {
        Ok(self.cluster.admin.protection().await?.standby)
    }

    async fn update(&self, standby: &Standby) -> Result<()> {
        let change = SnapshotChange::UpdateStandby(standby.clone());
        Ok(self.cluster.admin.change_snapshots(change).await?)
    }

    /// `None`: it was pruned, or is damaged.
    async fn manifest(&self, id: Option<&String>) -> Result<Option<Manifest>> {
        match id {
            Some(id) => unless_damaged(self.repository.manifest(id).await),
            None => Ok(None),
        }
    }

    /// A restore that was interrupted comes first, because the files equal no backup till then.
    /// Otherwise it is the newest backup, if its id comes after `after`.
    pub async fn due(&mut self, standby: &Standby, after: &str) -> Result<Option<PendingRestore>> {
        let mut restored = standby.restored.as_ref().map(|(id, _)| id);
        let interrupted = standby.restoring.as_ref().filter(|_| !standby.is_incomplete());
        let mut next = self.manifest(interrupted).await?;
        if next.is_none() {
            restored = restored.filter(|_| interrupted.is_none());
            next = self.newest(restored.map_or(after, |id| after.max(id))).await?;
        }
        let Some(manifest) = next else { return Ok(None) };
        self.of.get_or_insert_with(|| manifest.path.clone());
        let last = self.manifest(restored).await?;
        let is_same_line = |last: &Manifest| {
            (last.cluster == manifest.cluster || planted::is(Bug::BaseOfOtherCluster)) && last.path == manifest.path
        };
        let base = last
            .filter(is_same_line)
            .map(|last| match (&standby.restoring, last.skipped) {
                (None, 0) => (last, BaseMatch::Exactly),
                _ => (last, BaseMatch::Roughly),
            });
        Ok(Some(PendingRestore {
            manifest,
            base,
            forgets_last: restored.is_none(),
        }))
    }

    async fn newest(&self, after: &str) -> Result<Option<Manifest>> {
        let ids = self.repository.backup_ids().await?;
        for id in ids.iter().rev().take_while(|id| id.as_str() > after) {
            let found = self.manifest(Some(id)).await?;
            if let Some(found) = found.filter(|it| self.of.as_ref().is_none_or(|of| it.path == *of)) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// After a problem, the files count as equal to no backup, and the next one is compared in
    /// full.
    pub async fn restore(&self, mut standby: Standby, due: PendingRestore, tally: &Arc<Tally>) -> Result<()> {
        let (PendingRestore { manifest, .. }, cluster) = (&due, &self.cluster);
        let moves = match &due.base {
            Some((base, _)) => moves::between(&self.repository, &base.root, &manifest.root).await?,
            None => Vec::new(),
        };
        let attempt = match standby.restoring.replace(manifest.id.clone()) {
            Some(id) if id == manifest.id => Attempt::Repeated,
            _ => Attempt::First,
        };
        standby.restored.take_if(|_| due.forgets_last);
        self.update(&standby).await?;
        let moved = moves::carry_out(cluster, standby.target, &moves, attempt).await;
        tally.tolerate_once(&crate::tally::Path::default(), moved)?;
        restore_principals(
            (&self.repository, manifest),
            &cluster.admin,
            Principalship::Mirror,
            tally,
        )
        .await?;
        let is_replaced = self.replace_target(&mut standby, &due).await?;
        let base = due.base.clone().filter(|_| !is_replaced);
        let root = StoredNode::new(
            &self.repository,
            manifest.root.clone(),
            base.map(|(it, how)| (it.root, how)),
        );
        // The standby may have the only copies of files that a backup could not read.
        let existing = if manifest.skipped == 0 {
            Existing::Mirror
        } else {
            Existing::Replace
        };
        self.copy(&standby, root, Options::new(Action::Copy, existing), tally)
            .await?;
        standby.restored = (tally.problems().0 == 0).then(|| (manifest.id.clone(), manifest.time));
        standby
            .restoring
            .take_if(|_| manifest.skipped == 0 || standby.restored.is_none());
        manifest.report_skipped(tally);
        self.update(&standby).await
    }

    /// The copier cannot replace its own target, as it must to make it a volume or a plain
    /// directory. Returns whether that was done.
    async fn replace_target(&self, standby: &mut Standby, due: &PendingRestore) -> Result<bool> {
        let (cluster, Some(name)) = (&self.cluster, self.target.1.last()) else {
            return Ok(false);
        };
        let mut target = self.make_target().await?;
        let (present, parent) = (cluster.attributes(target).await?, cluster.parent(target).await?);
        let is_wrong = match (cluster.attributes(parent).await?.volume, present.volume) {
            (outer, inner) if outer != inner => !is_volume(&due.manifest.root),
            (dfs_common::VolumeId::DEFAULT, _) => is_volume(&due.manifest.root) && present.length_bytes > 0,
            _ => false,
        };
        if is_wrong && due.manifest.skipped == 0 {
            moves::remove(cluster, parent, name).await?;
            target = self.make_target().await?;
        }
        if target == standby.target {
            return Ok(false);
        }
        (standby.target, standby.restored) = (target, None);
        self.update(standby).await.map(|()| true)
    }

    async fn copy(&self, standby: &Standby, root: StoredNode, options: Options, tally: &Arc<Tally>) -> Result<()> {
        let (target, copier) = ((&self.cluster, standby.target), Copier::new(options, Arc::clone(tally)));
        let (copier, directory) = in_cluster(target, (Reach::Standby, Extent::Whole), copier).await?;
        copier.whole(&(Arc::new(root) as _), &directory).await
    }

    /// Compares the files with the backup that they should equal, and returns that. `sample`
    /// chooses the data, from its size. After a difference, the files count as equal to no backup.
    pub async fn check(
        &self,
        mut standby: Standby,
        sample: impl FnOnce(u64) -> Sample,
        tally: &Arc<Tally>,
    ) -> Result<Option<Manifest>> {
        let restored = standby.restored.as_ref().filter(|_| standby.restoring.is_none());
        let Some(manifest) = self.manifest(restored.map(|(id, _)| id)).await? else {
            return Ok(None);
        };
        let options = Options {
            contents: Contents::Compared(sample(manifest.root.totals().bytes)),
            ..Options::new(Action::Check, Existing::Mirror)
        };
        let root = StoredNode::new(&self.repository, manifest.root.clone(), None);
        self.copy(&standby, root, options, tally).await?;
        // Damage of the repository, or a prune meanwhile, says nothing about the files.
        if tally.has_differences() {
            standby.restored = None;
            self.update(&standby).await?;
        }
        Ok(Some(manifest))
    }
}
