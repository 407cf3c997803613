//! Finds what has changed in each volume since the last backup, without a walk.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::{DataId, InodeId, Snapshot, VolumeId};

use super::settings;
use crate::error::Result;
use crate::format::{Manifest, VolumeSettings};
use crate::source::{Cluster, directories_above};

/// With more written files that metadata does not know of, a scan costs less than their paths.
const TRACED_MAX: usize = 10_000;

/// What a backup knows of one volume.
#[derive(Debug)]
pub(super) struct Scope {
    pub(super) snapshot: Snapshot,
    /// The snapshot of the last backup, if the cluster still has it, and the data written since.
    pub(super) base: Option<(Snapshot, BTreeSet<DataId>)>,
    /// `None`: any inode may have changed.
    changed: Option<BTreeSet<InodeId>>,
    /// `None` for the default volume.
    pub(super) settings: Option<VolumeSettings>,
}

impl Scope {
    pub(super) fn may_have_changed(&self, inode: InodeId) -> bool {
        self.changed
            .as_ref()
            .is_none_or(|changed| changed.contains(&inode.original()))
    }

    /// Makes the walk reach an inode.
    async fn include(&mut self, cluster: &Cluster, inode: InodeId) -> Result<()> {
        let Some(changed) = &mut self.changed else {
            return Ok(());
        };
        match directories_above(cluster, self.snapshot.inode(inode)).await? {
            Some(above) => changed.extend(above.into_iter().chain([inode])),
            // A file with several names may be anywhere, and a removed one is nowhere.
            None if cluster
                .attributes(self.snapshot.inode(inode))
                .await
                .is_ok_and(|it| it.nlink > 0) =>
            {
                self.changed = None;
            }
            None => {}
        }
        Ok(())
    }

    /// Adds the files that were written although their inodes have not changed: a mount may have
    /// died before it reported that.
    async fn include_written(&mut self, cluster: &Cluster) -> Result<()> {
        let (Some((base, written)), Some(changed)) = (&self.base, &self.changed) else {
            return Ok(());
        };
        let is_unknown = |inode: &InodeId| *inode < base.next_inode && !changed.contains(inode);
        let (numbered, others): (Vec<DataId>, Vec<DataId>) =
            written.iter().partition(|data| **data == DataId::numbered(data.number));
        let owners = cluster.admin.data_owners(&others).await?.into_values();
        let unknown: Vec<InodeId> = numbered
            .iter()
            .map(|data| InodeId(data.number))
            .chain(owners)
            .filter(is_unknown)
            .collect();
        if unknown.len() > TRACED_MAX {
            self.changed = None;
        }
        for inode in unknown {
            self.include(cluster, inode).await?;
        }
        Ok(())
    }
}

pub(super) async fn find(
    cluster: &Cluster,
    snapshots: &[Snapshot],
    last: Option<&Manifest>,
) -> Result<BTreeMap<VolumeId, Scope>> {
    let (existing, mut settings) = (
        cluster.admin.snapshots().await?,
        settings::of_volumes(cluster, snapshots).await?,
    );
    let mut scopes = BTreeMap::new();
    for snapshot in snapshots {
        let mut scope = Scope {
            snapshot: snapshot.clone(),
            base: None,
            changed: None,
            settings: settings.remove(&snapshot.volume),
        };
        let base = last.and_then(|last| last.snapshots.iter().find(|it| it.volume == snapshot.volume));
        if let Some(base) = base.filter(|base| {
            existing
                .iter()
                .any(|it| (it.id, it.created_at) == (base.id, base.created_at))
        }) {
            scope.base = Some((base.clone(), cluster.admin.written_data(base, snapshot).await?));
            // Only a scan finds the files that the last backup had to skip.
            if last.is_some_and(|last| last.skipped == 0) {
                scope.changed = cluster.admin.changed_inodes(base.id, Some(snapshot.id)).await?;
            }
            scope.include_written(cluster).await?;
        }
        scopes.insert(snapshot.volume, scope);
    }
    if let Some(outer) = scopes.get_mut(&VolumeId::DEFAULT) {
        for inner in snapshots.iter().filter(|it| it.volume != VolumeId::DEFAULT) {
            outer.include(cluster, inner.root).await?;
        }
    }
    Ok(scopes)
}
