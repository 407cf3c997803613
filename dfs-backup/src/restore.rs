//! Restores backups and snapshots with the [copier](crate::copy).

use std::sync::Arc;

use dfs_common::{ErrorCode, InodeId, Snapshot, ValidName};

use crate::cluster::Cluster;
use crate::copy::{Action, Copier, Directory, Existing, Inode, Options, Original};
use crate::destination::{Lists, LocalTarget, Owners, Reach, cluster_directory};
use crate::error::{Error, Result};
use crate::format::Manifest;
use crate::local::XattrFilter;
use crate::repository::Repository;
use crate::source::FileData;
use crate::source::{InSnapshot, StoredNode};
use crate::tally::Tally;

/// A directory that exists.
#[derive(Clone, Debug)]
pub enum Target {
    Local(std::path::PathBuf),
    Cluster(Arc<Cluster>, InodeId),
}

/// Whether a copy sets the attributes of its target too, or only makes entries in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    Whole,
    Part,
}

pub(crate) async fn in_cluster(
    (cluster, top): (&Arc<Cluster>, InodeId),
    (reach, extent): (Reach, Extent),
    copier: Copier,
) -> Result<(Copier, Arc<dyn Directory>)> {
    let outside = match extent {
        Extent::Whole => cluster.parent(top).await?,
        Extent::Part => top,
    };
    let access = Inode::of(&cluster.node(outside).await?).access;
    let directory = cluster_directory(cluster, top, reach).await?;
    Ok((copier.within((outside, access)), directory))
}

/// One backup of a repository.
#[derive(Debug)]
pub struct BackupRestore<'a> {
    pub repository: &'a Arc<Repository>,
    pub manifest: &'a Manifest,
    pub tally: &'a Arc<Tally>,
}

impl BackupRestore<'_> {
    fn root(&self) -> StoredNode {
        StoredNode::new(self.repository, self.manifest.root.clone(), None)
    }

    async fn steps(&self, path: &[ValidName]) -> Result<Option<Vec<(ValidName, Arc<dyn Original>)>>> {
        let (mut at, mut steps) = (self.root(), Vec::new());
        for name in path {
            let Some(child) = at.child(name).await? else {
                return Ok(None);
            };
            steps.push((name.clone(), Arc::new(child.clone()) as _));
            at = child;
        }
        Ok(Some(steps))
    }

    pub async fn has(&self, path: &[ValidName]) -> Result<bool> {
        Ok(self.steps(path).await?.is_some())
    }

    async fn open(&self, target: &Target, options: Options, extent: Extent) -> Result<(Copier, Arc<dyn Directory>)> {
        let copier = Copier::new(options, Arc::clone(self.tally));
        match target {
            Target::Cluster(cluster, top) => in_cluster((cluster, *top), (Reach::AllVolumes, extent), copier).await,
            Target::Local(path) => {
                let local = LocalTarget {
                    owners: Owners::IfPermitted,
                    lists: Lists::Unknown,
                    excluded: XattrFilter::default(),
                };
                Ok((copier, local.open(path)?))
            }
        }
    }

    /// Restores these paths to the same paths below the target, or everything if there are none.
    pub async fn run(&self, target: &Target, existing: Existing, paths: &[Vec<ValidName>]) -> Result<()> {
        let options = Options::new(Action::Copy, existing);
        if paths.is_empty() {
            let (copier, directory) = self.open(target, options, Extent::Whole).await?;
            copier.whole(&(Arc::new(self.root()) as _), &directory).await?;
        } else {
            let (copier, directory) = self.open(target, options, Extent::Part).await?;
            let mut parts = Vec::new();
            // A path below another one is restored with that.
            for (at, path) in paths.iter().enumerate() {
                let covers =
                    |(other_at, other): (usize, &Vec<_>)| path.starts_with(other) && (other != path || other_at < at);
                if !paths.iter().enumerate().any(covers) {
                    parts.push(self.steps(path).await?.ok_or(ErrorCode::NotFound)?);
                }
            }
            copier.parts((&directory, None), parts).await?;
        }
        self.manifest.report_skipped(self.tally);
        Ok(())
    }

    /// Reports every difference between the backup and the target, which must not change meanwhile.
    pub async fn compare(&self, target: &Target) -> Result<()> {
        let options = Options::new(Action::Check, Existing::Mirror);
        let (copier, directory) = self.open(target, options, Extent::Whole).await?;
        copier.whole(&(Arc::new(self.root()) as _), &directory).await
    }
}

impl Manifest {
    pub(crate) fn report_skipped(&self, tally: &Tally) {
        if self.skipped > 0 {
            let problem = format!("backup {} lacks {} files that it could not read", self.id, self.skipped);
            tally.report(".".to_owned(), problem);
        }
    }
}

/// One path in a snapshot.
#[derive(Debug)]
pub struct SnapshotRestore<'a> {
    pub cluster: &'a Arc<Cluster>,
    pub snapshot: &'a Snapshot,
    /// A present directory of the volume, and the path from there.
    pub anchor: InodeId,
    pub path: &'a [ValidName],
    pub tally: &'a Arc<Tally>,
}

impl SnapshotRestore<'_> {
    /// The anchor, and what each name leads to.
    async fn steps(&self, data: FileData) -> Result<Vec<InSnapshot>> {
        let missing = || {
            Error::Unrestorable(format!(
                "snapshot {} does not have that path, or it is another volume's; nothing is changed",
                self.snapshot.name
            ))
        };
        let anchor = InSnapshot::open(self.cluster, self.snapshot, self.snapshot.inode(self.anchor), data).await?;
        let mut steps = vec![anchor.ok_or_else(missing)?];
        for name in self.path {
            steps.push(steps[steps.len() - 1].child(name).await?.ok_or_else(missing)?);
        }
        Ok(steps)
    }

    /// Fails if the snapshot does not have the path.
    pub async fn check_path(&self) -> Result<()> {
        self.steps(FileData::Copied).await.map(drop)
    }

    async fn open(&self, top: InodeId, existing: Existing, extent: Extent) -> Result<(Copier, Arc<dyn Directory>)> {
        let copier = Copier::new(Options::new(Action::Copy, existing), Arc::clone(self.tally));
        in_cluster((self.cluster, top), (Reach::OneVolume, extent), copier).await
    }

    /// Makes the path as the snapshot has it.
    pub async fn in_place(&self) -> Result<()> {
        self.attempt().await?;
        // A file that was moved may fit into its volume only now that its other name is gone.
        if self.tally.problems().0 > 0 {
            self.tally.start_again();
            self.attempt().await?;
        }
        Ok(())
    }

    async fn attempt(&self) -> Result<()> {
        let mut steps = self.steps(FileData::Copied).await?;
        // The deepest directory of the path that both the snapshot and the present have.
        let (mut top, mut depth) = (self.anchor, 0);
        while let Some(name) = self.path.get(depth)
            && steps[depth + 1].describe().await?.is_directory()
            && let Some(inode) = self.cluster.resolve(top, std::slice::from_ref(name)).await?
            && let found = self.cluster.attributes(inode).await?
            && (found.kind, found.volume) == (dfs_common::wire::namespace::FileKind::Directory, self.snapshot.volume)
        {
            (top, depth) = (inode, depth + 1);
        }
        let (below, like) = (steps.split_off(depth + 1), steps.swap_remove(depth));
        if below.is_empty() {
            let (copier, directory) = self.open(top, Existing::Mirror, Extent::Whole).await?;
            return copier.whole(&(Arc::new(like) as _), &directory).await;
        }
        let (copier, directory) = self.open(top, Existing::Mirror, Extent::Part).await?;
        let below = below.into_iter().map(|step| Arc::new(step) as _);
        let part = self.path[depth..].iter().cloned().zip(below).collect();
        copier
            .parts((&directory, Some(&like.describe().await?)), vec![part])
            .await
    }

    /// Copies it to a new name in a present directory.
    pub async fn copy_to(&self, parent: InodeId, name: &ValidName, data: FileData) -> Result<()> {
        let original = self.steps(data).await?.swap_remove(self.path.len());
        let (copier, directory) = self.open(parent, Existing::Keep, Extent::Part).await?;
        let part = vec![(name.clone(), Arc::new(original) as _)];
        copier.parts((&directory, None), vec![part]).await
    }
}
