//! What a backup knows of each volume before it walks.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

use dfs_common::{InodeId, Snapshot, VolumeId};

use super::journal::Journal;
use super::volumes::unless_removed;
use crate::changes::Changes;
use crate::cluster::{Cluster, volumes_among, with_settings};
use crate::error::Result;
use crate::format::{Manifest, VolumeSettings};

#[derive(Debug)]
pub(super) struct Scope {
    pub(super) snapshot: Snapshot,
    /// Since the last backup. `None`: the cluster no longer has its snapshot, so every file must be
    /// read.
    pub(super) changes: Option<Changes>,
    /// `None` for the default volume.
    pub(super) settings: Option<VolumeSettings>,
    /// The walk has met a stray: an entry with an access list from another volume, and not the one
    /// that governs the highest directory. Only a scan shows that such a list has changed.
    pub(super) has_strays: AtomicBool,
}

impl Scope {
    pub(super) fn may_have_changed(&self, inode: InodeId) -> bool {
        self.changes.as_ref().is_none_or(|it| it.may_have_changed(inode))
    }
}

pub(super) async fn find(
    cluster: &Cluster,
    snapshots: &[Snapshot],
    last: Option<&Manifest>,
    journal: &Journal,
) -> Result<BTreeMap<VolumeId, Scope>> {
    let existing = cluster.admin.snapshots().await?;
    let exists = |base: &&Snapshot| {
        existing
            .iter()
            .any(|it| (it.id, it.created_at) == (base.id, base.created_at))
    };
    let volumes = volumes_among(&cluster.admin, snapshots.iter().map(|it| it.volume).collect()).await?;
    let settings = with_settings(&cluster.admin, volumes).await?;
    let mut settings: BTreeMap<_, _> = settings.into_iter().map(|(volume, it)| (volume.id, it)).collect();
    let mut scopes = BTreeMap::new();
    for snapshot in snapshots {
        let mut scope = Scope {
            snapshot: snapshot.clone(),
            changes: None,
            settings: settings.remove(&snapshot.volume),
            has_strays: AtomicBool::new(false),
        };
        // Without settings, it is removed.
        if scope.settings.is_none() && snapshot.volume != VolumeId::DEFAULT {
            continue;
        }
        let base = last.and_then(|last| last.snapshots.iter().find(|it| it.volume == snapshot.volume));
        if let Some(base) = base.filter(exists) {
            let changes = Changes::between(cluster, base, Some(snapshot)).await;
            let Some(changes) = unless_removed(cluster, snapshot.volume, changes).await? else {
                continue;
            };
            let changes = scope.changes.insert(changes);
            // Only a scan finds the files that the last backup had to skip.
            if last.is_some_and(|last| last.skipped > 0 || !journal.rules_out_strays(&last.id, snapshot.volume)) {
                changes.include_all();
            }
        }
        scopes.insert(snapshot.volume, scope);
    }
    if let Some(scope) = scopes.get_mut(&VolumeId::DEFAULT)
        && let Some(changes) = &mut scope.changes
    {
        for inner in snapshots.iter().filter(|it| it.volume != VolumeId::DEFAULT) {
            changes.include(cluster, scope.snapshot.inode(inner.root)).await?;
        }
    }
    Ok(scopes)
}
