//! Gives the volumes of a target their limits, quotas and schedules.

use std::collections::BTreeMap;

use dfs_client::AdminClient;
use dfs_common::wire::snapshots::SnapshotChange;
use dfs_common::{InodeId, Snapshot, VolumeChange, VolumeId};
use parking_lot::Mutex;

use crate::error::Result;
use crate::format::VolumeSettings;

/// The volumes of a cluster by their directories, as a copy has found or left them.
#[derive(Debug, Default)]
pub(super) struct Volumes(Mutex<BTreeMap<InodeId, (VolumeId, VolumeSettings)>>);

impl Volumes {
    /// All that a directory in this volume may contain. Only the default volume has others in it.
    pub(super) async fn read(admin: &AdminClient, within: VolumeId) -> Result<Self> {
        let volumes = if within == VolumeId::DEFAULT {
            admin.volumes().await?
        } else {
            admin.volume(within).await?.into_iter().collect()
        };
        let all = crate::cluster::with_settings(admin, volumes).await?.into_iter();
        let all = all.map(|(volume, settings)| (volume.root, (volume.id, settings)));
        Ok(Self(Mutex::new(all.collect())))
    }

    pub(super) fn at(&self, directory: InodeId) -> Option<VolumeSettings> {
        self.0.lock().get(&directory).map(|(_, settings)| settings.clone())
    }

    pub(super) fn id_at(&self, directory: InodeId) -> Option<VolumeId> {
        self.0.lock().get(&directory).map(|(volume, _)| *volume)
    }

    pub(super) fn add(&self, directory: InodeId, volume: VolumeId) {
        self.0.lock().insert(directory, (volume, VolumeSettings::default()));
    }

    /// Changes what differs. A schedule that is set again would begin anew.
    pub(super) async fn set(&self, admin: &AdminClient, directory: InodeId, wanted: &VolumeSettings) -> Result<()> {
        let Some((volume, present)) = self.0.lock().get(&directory).cloned() else {
            return Ok(());
        };
        let lifted = present.quotas.keys().filter(|it| !wanted.quotas.contains_key(it));
        let changed = wanted
            .quotas
            .keys()
            .filter(|it| present.quotas.get(it) != wanted.quotas.get(it));
        let quota = |account| VolumeChange::Quota(account, wanted.quotas.get(&account).copied().unwrap_or_default());
        let mut changes: Vec<VolumeChange> = lifted.chain(changed).copied().map(quota).collect();
        changes.extend((present.limits != wanted.limits).then_some(VolumeChange::Limits(wanted.limits)));
        let records_opens = VolumeChange::RecordOpens(wanted.records_opens);
        changes.extend((present.records_opens != wanted.records_opens).then_some(records_opens));
        for change in changes {
            admin.set_volume(directory, change).await?;
        }
        if present.schedule != wanted.schedule {
            let change = SnapshotChange::Schedule(volume, wanted.schedule.clone());
            admin.change_snapshots(change).await?;
        }
        self.0.lock().insert(directory, (volume, wanted.clone()));
        Ok(())
    }

    /// Until the next [`Self::set`].
    pub(super) async fn lift_limits(&self, admin: &AdminClient, directory: InodeId) -> Result<()> {
        let Some(present) = self.at(directory) else {
            return Ok(());
        };
        let unlimited = VolumeSettings {
            limits: dfs_common::VolumeLimits::default(),
            quotas: BTreeMap::new(),
            ..present
        };
        self.set(admin, directory, &unlimited).await
    }

    /// Removes the schedule and the snapshots that would keep a volume from being removed. It fails
    /// at a snapshot that is held.
    pub(super) async fn release(&self, admin: &AdminClient, directory: InodeId) -> Result<()> {
        let Some((volume, _)) = self.0.lock().get(&directory).cloned() else {
            return Ok(());
        };
        // One that is still held must fail before anything else has changed.
        let is_held = |it: &&Snapshot| it.volume == volume && it.held_until.is_some();
        let snapshots = admin.snapshots().await?;
        if let Some(longest) = snapshots.iter().filter(is_held).max_by_key(|it| it.held_until) {
            admin.change_snapshots(SnapshotChange::Remove(longest.id)).await?;
        }
        self.set(admin, directory, &VolumeSettings::default()).await?;
        for snapshot in admin.snapshots().await?.iter().filter(|it| it.volume == volume) {
            admin.change_snapshots(SnapshotChange::Remove(snapshot.id)).await?;
        }
        Ok(())
    }
}
