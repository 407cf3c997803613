//! The list of snapshots, which is kept in memory because every change of a row consults it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dfs_common::clone::BaseId;
use dfs_common::wire::snapshots::Protection;
use dfs_common::{InodeId, LiveSnapshots, Snapshot, SnapshotId, SnapshotSlot, VolumeId};
use serde::{Deserialize, Serialize};

use crate::state::rows::PAGE_ROWS;
use crate::store::{self, Overlay, Rows, StoreError, for_each_row, keys};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Phase {
    Begun,
    Complete,
    /// Its saved rows still go to the snapshot before it, or are dropped.
    Removed,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SnapshotRow {
    pub(super) snapshot: Snapshot,
    pub(super) phase: Phase,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Head {
    last: SnapshotId,
    revision: u64,
}

#[derive(Clone, Debug, Default)]
pub(in crate::state) struct Catalog {
    head: Head,
    rows: BTreeMap<SnapshotId, SnapshotRow>,
    by_volume: BTreeSet<(VolumeId, SnapshotId)>,
    pub(in crate::state) bases: BTreeSet<BaseId>,
    /// Of the bases that were kept under protocol 37.
    pub(super) base_volumes: BTreeMap<BaseId, VolumeId>,
    pub(in crate::state) protection: Protection,
    pub(in crate::state) live: Arc<LiveSnapshots>,
}

impl Catalog {
    pub(in crate::state) fn load<R: Rows + ?Sized>(rows: &R) -> Result<Self, StoreError> {
        let mut catalog = Self {
            head: store::get(rows, &keys::SNAPSHOT_HEAD)?.unwrap_or_default(),
            protection: store::get(rows, &keys::PROTECTION)?.unwrap_or_default(),
            ..Self::default()
        };
        let all = (keys::snapshot(SnapshotId(0)), keys::snapshot(SnapshotId(u32::MAX)));
        for_each_row(rows, all, PAGE_ROWS, |(key, value)| {
            catalog.insert(store::decode(&key, &value)?);
            Ok(())
        })?;
        for_each_row(rows, (b"B".to_vec(), b"C".to_vec()), PAGE_ROWS, |(key, value)| {
            match keys::base_of(&key) {
                Some(id) if key == keys::base_volume(id) => {
                    catalog.base_volumes.insert(id, store::decode(&key, &value)?);
                }
                id => catalog.bases.extend(id),
            }
            Ok(())
        })?;
        Ok(catalog.with_live_list())
    }

    /// Must follow any changes.
    pub(in crate::state) fn with_live_list(mut self) -> Self {
        let live = self.rows.values().filter(|row| row.phase != Phase::Removed);
        let live = live.map(|row| (row.snapshot.id, row.snapshot.volume)).collect();
        self.live = Arc::new(
            LiveSnapshots::new(self.head.revision, self.head.last.next(), live).with_bases(self.bases.clone()),
        );
        self
    }

    fn insert(&mut self, row: SnapshotRow) {
        self.by_volume.insert((row.snapshot.volume, row.snapshot.id));
        self.rows.insert(row.snapshot.id, row);
    }

    pub(super) fn put<S: Rows + ?Sized>(
        &mut self,
        rows: &mut Overlay<'_, S>,
        row: SnapshotRow,
    ) -> Result<(), StoreError> {
        self.revise(rows, row.snapshot.id)?;
        rows.put(keys::snapshot(row.snapshot.id), store::encode(&row)?);
        self.insert(row);
        Ok(())
    }

    /// Storage nodes must hear that this snapshot or base has begun or ended.
    pub(super) fn revise<S: Rows + ?Sized>(
        &mut self,
        rows: &mut Overlay<'_, S>,
        id: SnapshotId,
    ) -> Result<(), StoreError> {
        self.head.last = self.head.last.max(id);
        self.head.revision += 1;
        rows.put(keys::SNAPSHOT_HEAD, store::encode(&self.head)?);
        Ok(())
    }

    /// Leaves out so many numbers of snapshots, and far more revisions of their list.
    pub(in crate::state) fn skip<S: Rows + ?Sized>(
        &mut self,
        rows: &mut Overlay<'_, S>,
        count: u32,
    ) -> Result<(), StoreError> {
        self.head.revision += u64::from(u32::MAX);
        self.revise(rows, SnapshotId(self.head.last.0.saturating_add(count)))
    }

    pub(super) fn forget<S: Rows + ?Sized>(&mut self, rows: &mut Overlay<'_, S>, snapshot: &Snapshot) {
        rows.delete(keys::snapshot(snapshot.id));
        self.by_volume.remove(&(snapshot.volume, snapshot.id));
        self.rows.remove(&snapshot.id);
    }

    /// The next number whose slot is free. There are far more slots than snapshots.
    pub(super) fn next_id(&self) -> SnapshotId {
        let mut id = self.head.last.next();
        let exists = |id| self.rows.contains_key(&id) || self.bases.iter().any(|base| base.snapshot == id);
        while id.slot() == SnapshotSlot::LIST || id.slot().candidates(id).any(exists) {
            id = id.next();
        }
        id
    }

    /// No snapshot has an inode from this number on.
    pub(super) fn next_inode(&self) -> InodeId {
        self.rows
            .last_key_value()
            .map_or(InodeId(0), |(_, row)| row.snapshot.next_inode)
    }

    pub(super) fn get(&self, id: SnapshotId, phase: Phase) -> Option<&Snapshot> {
        self.rows
            .get(&id)
            .filter(|row| row.phase == phase)
            .map(|row| &row.snapshot)
    }

    pub(super) fn in_slot(&self, slot: SnapshotSlot) -> Option<&Snapshot> {
        self.get(self.live.in_slot(slot)?, Phase::Complete)
    }

    pub(super) fn all(&self, phase: Phase, after: SnapshotId) -> impl Iterator<Item = &Snapshot> {
        let rows = self.rows.range(after.next()..).map(|(_, row)| row);
        rows.filter(move |row| row.phase == phase).map(|row| &row.snapshot)
    }

    pub(in crate::state) fn volumes(&self) -> impl Iterator<Item = VolumeId> {
        let first_from = |from: VolumeId| {
            self.by_volume
                .range((from, SnapshotId(0))..)
                .next()
                .map(|&(volume, _)| volume)
        };
        std::iter::successors(first_from(VolumeId::DEFAULT), move |volume| {
            first_from(VolumeId(volume.0.checked_add(1)?))
        })
    }

    pub(in crate::state) fn count(&self) -> usize {
        self.rows.len()
    }

    /// In every phase, the oldest first.
    pub(super) fn of_volume(&self, volume: VolumeId) -> impl DoubleEndedIterator<Item = &SnapshotRow> {
        let ids = self
            .by_volume
            .range((volume, SnapshotId(0))..=(volume, SnapshotId(u32::MAX)));
        ids.filter_map(|(_, id)| self.rows.get(id))
    }

    pub(super) fn complete(&self, volume: VolumeId) -> impl DoubleEndedIterator<Item = &Snapshot> {
        self.of_volume(volume)
            .filter(|row| row.phase == Phase::Complete)
            .map(|row| &row.snapshot)
    }
}
