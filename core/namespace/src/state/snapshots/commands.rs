//! Makes and removes snapshots, and records schedules and backups.

use std::collections::BTreeSet;

use dfs_common::snapshot::{MadeBy, SCHEDULES_MAX, SNAPSHOTS_MAX, VOLUME_SNAPSHOTS_MAX};
use dfs_common::wire::namespace::NamespaceChange;
use dfs_common::wire::snapshots::{
    BACKUP_TEXT_MAX_BYTES, BACKUPS_MAX, NewSnapshots, Promotion, Schedule, SnapshotChange,
};
use dfs_common::{InodeId, Snapshot, SnapshotId, SnapshotName, Timestamp, VolumeId};

use super::catalog::{Phase, SnapshotRow};
use crate::command::Outcome;
use crate::obstacle::{OpError, OpResult};
use crate::release::has_protocol_37;
use crate::rows::InodeRow;
use crate::state::applier::Applier;
use crate::store::{self, Store, StoreError, keys};
use crate::volumes;

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("there is no volume {0}")]
    NoVolume(VolumeId),
    #[error("the snapshot has been removed, or its creation was interrupted")]
    Gone,
    #[error("the volume has a snapshot {0} already; choose another name")]
    Exists(SnapshotName),
    #[error("a volume can have {VOLUME_SNAPSHOTS_MAX} snapshots, and a cluster {SNAPSHOTS_MAX}; remove some")]
    TooMany,
    #[error("the cluster has room for {0} more snapshots, and a volume may have a sixteenth of that; remove some")]
    OverShare(usize),
    #[error("the cluster keeps up to {SCHEDULES_MAX} schedules, and 1 MiB of them and of backups; remove some")]
    Schedules,
    #[error("a schedule can keep up to {max} snapshots", max = VOLUME_SNAPSHOTS_MAX - 1)]
    KeepsTooMany,
    #[error("the cluster has used up the numbers that snapshots and their inodes need")]
    NoNumbers,
    #[error("snapshot {0} is held, and a hold cannot be shortened; see: dfs snapshot list")]
    Held(SnapshotName),
    #[error("volume {0} has snapshots; remove them first: dfs snapshot list")]
    HasSnapshots(VolumeId),
    #[error("the cluster keeps track of {BACKUPS_MAX} backups, with URLs and paths of {BACKUP_TEXT_MAX_BYTES} bytes")]
    Backups,
    #[error("this cluster is no standby")]
    NoStandby,
    #[error("the standby has not restored a whole backup; let dfs backup restore --follow finish one, or add --force")]
    Restoring,
}

dfs_common::error_code!(Refusal {
    NoVolume | Gone => NotFound,
    Exists => Exists,
    TooMany | OverShare | Schedules | KeepsTooMany | NoNumbers | Backups | NoStandby => InvalidArgument,
    Held => NotPermitted,
    HasSnapshots | Restoring => Busy,
});

pub(in crate::state) const SHARE_DIVISOR: usize = 16;

/// The snapshots that a volume may have while the cluster has room for so many more. The share
/// shrinks with the room, so a few volumes cannot take all.
fn share_of(free: usize) -> usize {
    (free / SHARE_DIVISOR).max(2)
}

fn outcome(made: OpResult<Vec<Snapshot>>) -> Result<Outcome, StoreError> {
    match made {
        Ok(snapshots) => Ok(Outcome::Snapshots(Ok(snapshots))),
        Err(OpError::Answer(error)) => Ok(Outcome::Snapshots(Err(error))),
        Err(OpError::Obstructed(obstacle)) => Ok(Outcome::Obstructed(obstacle)),
        Err(OpError::Store(error)) => Err(error),
    }
}

// The catalog is not rolled back with the rows, so each command checks everything before it writes.
impl<S: Store> Applier<'_, S> {
    fn put_snapshot(&mut self, snapshot: Snapshot, phase: Phase) -> Result<(), StoreError> {
        self.snapshots
            .to_mut()
            .put(&mut self.rows, SnapshotRow { snapshot, phase })
    }

    fn root_of(&self, volume: VolumeId) -> OpResult<InodeId> {
        if volume == VolumeId::DEFAULT {
            return Ok(InodeId::ROOT);
        }
        Ok(volumes::existing(&self.rows, volume)?
            .ok_or(Refusal::NoVolume(volume))?
            .root)
    }

    pub(in crate::state) fn abandon_snapshots(&mut self) -> Result<Outcome, StoreError> {
        let begun: Vec<Snapshot> = self.snapshots.all(Phase::Begun, SnapshotId(0)).cloned().collect();
        begun
            .into_iter()
            .try_for_each(|snapshot| self.put_snapshot(snapshot, Phase::Removed))?;
        Ok(Outcome::Done)
    }

    pub(in crate::state) fn begin_snapshots(
        &mut self,
        new: &NewSnapshots,
        now: Timestamp,
    ) -> Result<Outcome, StoreError> {
        self.abandon_snapshots()?;
        outcome(self.begin_each(new, now))
    }

    fn begin_each(&mut self, new: &NewSnapshots, now: Timestamp) -> OpResult<Vec<Snapshot>> {
        let mut volumes: BTreeSet<VolumeId> = new.volumes.iter().copied().collect();
        // A backup has listed them a moment ago, and needs only the first to be still there.
        if new.made_by == MadeBy::Backup && has_protocol_37(&self.rows)? {
            for &volume in new.volumes.iter().skip(1) {
                if volume != VolumeId::DEFAULT && volumes::existing(&self.rows, volume)?.is_none() {
                    volumes.remove(&volume);
                }
            }
        }
        if self.snapshots.count() + volumes.len() > SNAPSHOTS_MAX {
            return Err(Refusal::TooMany.into());
        }
        if self.counters.next_inode > InodeId::SNAPSHOT_LIMIT || self.snapshots.next_id().0 > u32::MAX / 2 {
            return Err(Refusal::NoNumbers.into());
        }
        let (free, has_shares) = (SNAPSHOTS_MAX - self.snapshots.count(), has_protocol_37(&self.rows)?);
        let mut roots = Vec::new();
        for &volume in &volumes {
            roots.push((volume, self.root_of(volume)?));
            if self.snapshots.complete(volume).any(|other| other.name == new.name) {
                return Err(Refusal::Exists(new.name.clone()).into());
            }
            let own = self.snapshots.of_volume(volume).count();
            if own >= VOLUME_SNAPSHOTS_MAX {
                return Err(Refusal::TooMany.into());
            }
            if has_shares && own >= share_of(free) {
                return Err(Refusal::OverShare(free).into());
            }
        }
        let mut begun = Vec::new();
        for (volume, root) in roots {
            let snapshot = Snapshot {
                id: self.snapshots.next_id(),
                volume,
                root,
                name: new.name.clone(),
                created_at: now,
                made_by: new.made_by,
                held_until: new.held_until,
                next_inode: self.counters.next_inode,
            };
            self.put_snapshot(snapshot.clone(), Phase::Begun)?;
            begun.push(snapshot);
        }
        Ok(begun)
    }

    pub(in crate::state) fn confirm_snapshots(&mut self, ids: &[SnapshotId]) -> Result<Outcome, StoreError> {
        let begun: Option<Vec<Snapshot>> = ids
            .iter()
            .map(|&id| self.snapshots.get(id, Phase::Begun).cloned())
            .collect();
        let Some(begun) = begun else {
            return outcome(Err(Refusal::Gone.into()));
        };
        begun
            .iter()
            .try_for_each(|snapshot| self.put_snapshot(snapshot.clone(), Phase::Complete))?;
        outcome(Ok(begun))
    }

    pub(in crate::state) fn change_snapshots(
        &mut self,
        change: &SnapshotChange,
        now: Timestamp,
    ) -> Result<Outcome, StoreError> {
        let done = self.make_change(change, now);
        self.administered(done)
    }

    fn make_change(&mut self, change: &SnapshotChange, now: Timestamp) -> OpResult<()> {
        let existing = |id| self.snapshots.get(id, Phase::Complete).cloned().ok_or(Refusal::Gone);
        let standby = self.snapshots.protection.standby.as_ref();
        let mut protection = self.snapshots.protection.clone();
        match change {
            SnapshotChange::Remove(id) => {
                let snapshot = existing(*id)?;
                if snapshot.is_held(now) {
                    return Err(Refusal::Held(snapshot.name).into());
                }
                return Ok(self.put_snapshot(snapshot, Phase::Removed)?);
            }
            SnapshotChange::Hold(id, until) => {
                let (snapshot, held_until) = (existing(*id)?, Some(*until));
                if held_until < snapshot.held_until {
                    return Err(Refusal::Held(snapshot.name).into());
                }
                return Ok(self.put_snapshot(Snapshot { held_until, ..snapshot }, Phase::Complete)?);
            }
            SnapshotChange::Schedule(volume, None) => drop(protection.schedules.remove(volume)),
            SnapshotChange::Schedule(volume, Some(retention)) => {
                self.root_of(*volume)?;
                if retention.total() >= VOLUME_SNAPSHOTS_MAX as u64 {
                    return Err(Refusal::KeepsTooMany.into());
                }
                let schedule = Schedule {
                    retention: retention.clone(),
                    since: now,
                };
                let is_new = protection.schedules.insert(*volume, schedule).is_none();
                if is_new && protection.schedules.len() > SCHEDULES_MAX && has_protocol_37(&self.rows)? {
                    return Err(Refusal::Schedules.into());
                }
            }
            SnapshotChange::NoteBackup(key, None) => {
                protection.backups.remove(key);
            }
            SnapshotChange::NoteBackup(key, Some(status)) => {
                let is_full = protection.backups.len() >= BACKUPS_MAX && !protection.backups.contains_key(key);
                if is_full || key.url.len().max(key.path.len()) > BACKUP_TEXT_MAX_BYTES {
                    return Err(Refusal::Backups.into());
                }
                protection.backups.insert(key.clone(), *status);
            }
            SnapshotChange::UpdateStandby(_) | SnapshotChange::Promote(_) if standby.is_none() => {
                return Err(Refusal::NoStandby.into());
            }
            SnapshotChange::Promote(Promotion::IfRestored)
                if standby.is_some_and(|it| it.restored.is_none() || it.restoring.is_some()) =>
            {
                return Err(Refusal::Restoring.into());
            }
            SnapshotChange::Promote(_) => protection.standby = None,
            SnapshotChange::BeginStandby(standby) | SnapshotChange::UpdateStandby(standby) => {
                protection.standby = Some(standby.clone());
            }
        }
        // An error of the store would stop every server, now and at each replay of the command.
        let row = store::encode(&protection).map_err(|_| Refusal::Schedules)?;
        self.rows.put(keys::PROTECTION, row);
        self.snapshots.to_mut().protection = protection;
        Ok(())
    }

    /// Refuses a change that has removed the directory of a volume with snapshots, which would
    /// have no path then.
    pub(in crate::state) fn check_volume_stays(&self, change: &NamespaceChange) -> OpResult<()> {
        let (NamespaceChange::Removed { inode, .. }
        | NamespaceChange::Renamed {
            replaced: Some((inode, _)),
        }) = *change
        else {
            return Ok(());
        };
        self.check_has_no_snapshots(inode)
    }

    pub(in crate::state) fn check_has_no_snapshots(&self, inode: InodeId) -> OpResult<()> {
        if inode >= self.snapshots.next_inode() {
            return Ok(());
        }
        let key = keys::inode(inode);
        let Some(before) = self.rows.before(&key)? else {
            return Ok(());
        };
        let volume = store::decode::<InodeRow>(&key, &before)?.volume;
        match self.snapshots.of_volume(volume).find(|row| row.phase != Phase::Removed) {
            Some(row) if row.snapshot.root == inode => Err(Refusal::HasSnapshots(volume).into()),
            _ => Ok(()),
        }
    }
}
