//! Makes a backup: takes snapshots, stores what has changed since the last ones, and then writes
//! the manifest.
//!
//! The snapshots of the last backup stay as the base of the next. Newer ones without a manifest
//! belong to a run that was interrupted, which is finished first.

mod changes;
mod content;
mod settings;
mod walk;

use std::collections::BTreeMap;
use std::sync::Arc;

use dfs_common::snapshot::MadeBy;
use dfs_common::wire::snapshots::{NewSnapshots, SnapshotChange};
use dfs_common::{ClusterId, InodeId, Snapshot, SnapshotName, Timestamp, VolumeId};
use dfs_crypto::key::fresh_secret;

use self::changes::Scope;
use self::walk::Walk;
use crate::error::{Error, Result};
use crate::format::Manifest;
use crate::lock::Lock;
use crate::packer::{Packer, RunTag};
use crate::repository::Repository;
use crate::snapshots::{Patience, make_snapshots};
use crate::source::Cluster;
use crate::store::Location;
use crate::tally::Tally;

/// The last backup of a path is searched among this many. A repository may have a great number.
const SEARCHED_MAX: usize = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Base {
    LastBackup,
    /// Everything is read and stored again, so the backup depends on no earlier pack.
    Nothing,
}

#[derive(Debug)]
pub struct Backup {
    pub repository: Arc<Repository>,
    pub cluster: Arc<Cluster>,
    pub cluster_id: ClusterId,
    /// The directory, and its path in the cluster.
    pub top: (InodeId, String),
    pub base: Base,
    pub patience: Patience,
    pub tally: Arc<Tally>,
}

#[derive(Debug)]
pub struct Made {
    pub manifest: Manifest,
    /// An interrupted backup was finished first.
    pub has_resumed: bool,
}

impl Backup {
    /// How the names of its snapshots begin.
    pub fn prefix(location: &Location, path: &str) -> String {
        format!(
            "backup-{}",
            hex::encode(&blake3::hash(format!("{location}\0{path}").as_bytes()).as_bytes()[..4])
        )
    }

    /// `audit_header` gives the head of an exported trail, once the snapshots exist.
    pub async fn run(&self, audit_header: impl AsyncFn() -> Option<String>) -> Result<Made> {
        Lock::with(&self.repository, "backup", async |lock| {
            let mut last = self.last().await?;
            let own = self.own_snapshots().await?;
            let newest = own.last().map(|snapshot| snapshot.name.clone());
            let mut unfinished: Vec<Snapshot> =
                own.into_iter().filter(|it| Some(&it.name) == newest.as_ref()).collect();
            unfinished.retain(|it| {
                last.as_ref()
                    .is_none_or(|last| last.snapshots.iter().all(|done| done.id < it.id))
            });
            let mut has_resumed = false;
            if !unfinished.is_empty() && self.base == Base::LastBackup {
                match self.store(lock, unfinished, last.as_ref(), &audit_header).await {
                    Ok(finished) => (last, has_resumed) = (Some(finished), true),
                    // Somebody has removed one of its snapshots, or replaced the directory.
                    Err(Error::Unrestorable(_)) => {}
                    Err(Error::Cluster(error)) if error.code == dfs_common::ErrorCode::StaleInode => {}
                    Err(error) => return Err(error),
                }
            }
            let snapshots = self.take_snapshots().await?;
            let manifest = self
                .store(
                    lock,
                    snapshots,
                    last.as_ref().filter(|_| self.base == Base::LastBackup),
                    &audit_header,
                )
                .await?;
            for old in self
                .own_snapshots()
                .await?
                .iter()
                .filter(|it| !manifest.snapshots.contains(it) && !it.is_held(manifest.time))
            {
                self.cluster
                    .admin
                    .change_snapshots(SnapshotChange::Remove(old.id))
                    .await?;
            }
            Ok(Made { manifest, has_resumed })
        })
        .await
    }

    async fn last(&self) -> Result<Option<Manifest>> {
        for id in self.repository.backup_ids().await?.iter().rev().take(SEARCHED_MAX) {
            match self.repository.manifest(id).await {
                Ok(found) if found.cluster == self.cluster_id && found.path == self.top.1 => return Ok(Some(found)),
                Ok(_) | Err(Error::Damaged { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    async fn own_snapshots(&self) -> Result<Vec<Snapshot>> {
        let (prefix, mut all) = (
            Self::prefix(self.repository.location(), &self.top.1),
            self.cluster.admin.snapshots().await?,
        );
        all.retain(|it| it.made_by == MadeBy::Backup && it.name.as_str().starts_with(&prefix));
        Ok(all)
    }

    /// Of the directory's volume, and of all volumes below it.
    async fn take_snapshots(&self) -> Result<Vec<Snapshot>> {
        let top = self.top.0;
        let mut volumes = vec![self.cluster.attributes(top).await?.volume];
        if volumes == [VolumeId::DEFAULT] {
            for volume in self.cluster.admin.volumes().await? {
                let mut at = if top == InodeId::ROOT { top } else { volume.root };
                while at != top && at != InodeId::ROOT {
                    at = self.cluster.parent(at).await?;
                }
                volumes.extend((at == top).then_some(volume.id));
            }
        }
        let name = format!(
            "{}-{}",
            Self::prefix(self.repository.location(), &self.top.1),
            hex::encode(&fresh_secret()?[..4])
        );
        let new = NewSnapshots {
            volumes,
            name: name.try_into()?,
            made_by: MadeBy::Backup,
            held_until: None,
        };
        Ok(make_snapshots(&self.cluster.admin, new, self.patience).await?)
    }

    async fn store(
        &self,
        lock: &Lock,
        snapshots: Vec<Snapshot>,
        last: Option<&Manifest>,
        audit_header: &impl AsyncFn() -> Option<String>,
    ) -> Result<Manifest> {
        let first = snapshots.first().ok_or(dfs_common::ErrorCode::BadMessage)?;
        let (time, mut run): (Timestamp, RunTag) = (first.created_at, RunTag::default());
        run.copy_from_slice(&blake3::hash(first.name.as_str().as_bytes()).as_bytes()[..6]);
        let packer = Packer::new(Arc::clone(&self.repository), run);
        let skipped_before = self.tally.problems().0;
        let scopes: BTreeMap<VolumeId, Scope> = changes::find(&self.cluster, &snapshots, last).await?;
        let walk = Walk::new(self, packer, scopes).await?;
        let (root, audit_header) = tokio::join!(walk.top(self.top.0, last.map(|last| &last.root)), audit_header());
        let root = root?;
        let principals = walk.packer.add_value(&self.cluster.admin.principals().await?).await?;

        let audit = settings::store_audit(&self.cluster, &walk.packer, last.map_or(&[], |last| &last.audit)).await?;
        let added_bytes = walk.packer.finish().await?;
        let manifest = Manifest {
            id: format!(
                "{}-{:03}{}",
                &SnapshotName::dated("", time)?.as_str()[1..],
                time.to_parts().1 / 1_000_000,
                hex::encode(&run[..2])
            ),
            time,
            cluster: self.cluster_id,
            path: self.top.1.clone(),
            snapshots,
            root,
            principals,
            audit_header,
            audit,
            skipped: self.tally.problems().0 - skipped_before,
            added_bytes,
        };
        lock.check()?;
        self.repository
            .put_sealed(&format!("backups/{}", manifest.id), &manifest)
            .await?;
        Ok(manifest)
    }
}
