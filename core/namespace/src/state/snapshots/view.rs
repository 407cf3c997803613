//! The rows as a snapshot has them.
//!
//! A snapshot does not change, so no lock is held from one access to the next. The present rows are
//! read before the saved ones: a row that changes in between has been saved by then.

use std::collections::BTreeMap;

use dfs_common::{InodeId, Snapshot, SnapshotId};

use super::saved::{SAVED_KINDS, SavedRow};
use crate::rows::{Body, Growth, InodeRow};
use crate::state::machine::State;
use crate::state::rows::PAGE_ROWS;
use crate::store::{self, Row, Rows, Store, StoreError, keys};

const _: () = assert!(
    dfs_common::snapshot::VOLUME_SNAPSHOTS_MAX < PAGE_ROWS,
    "a page must get past one key"
);

pub(in crate::state) struct AsOf<'a, S: Store> {
    pub(super) state: &'a State<S>,
    /// `None`: the present.
    pub(super) snapshot: Option<&'a Snapshot>,
}

impl<S: Store> AsOf<'_, S> {
    fn scan_stored(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        let _cache = self.state.cache.read();
        self.state.store.scan(from, to, limit)
    }

    fn concerning(&self, key: &[u8]) -> Option<&Snapshot> {
        self.snapshot
            .filter(|_| key.first().is_some_and(|kind| SAVED_KINDS.contains(kind)))
    }

    /// The rows from `from` on as far as one page of each kind reaches, and where that is.
    fn page(
        &self,
        snapshot: &Snapshot,
        from: &[u8],
        to: &[u8],
        limit: usize,
    ) -> Result<(Vec<Row>, Vec<u8>), StoreError> {
        let present = self.scan_stored(from, to, limit)?;
        let mut end = present
            .get(limit - 1)
            .map_or_else(|| to.to_vec(), |(key, _)| [key, &[0][..]].concat());
        // All saved versions of the last key lie before this bound.
        let last = present
            .get(limit - 1)
            .map(|(key, _)| keys::saved(snapshot.volume, key, SnapshotId(u32::MAX)));
        let bound = last.unwrap_or_else(|| keys::saved_rows(snapshot.volume, to));
        let saved = self.scan_stored(&keys::saved_rows(snapshot.volume, from), &bound, PAGE_ROWS)?;
        if let Some((last, _)) = saved.get(PAGE_ROWS - 1).and_then(|(key, _)| keys::split_saved(key)) {
            end = end.min(last.to_vec());
        }
        let mut rows: BTreeMap<Vec<u8>, SavedRow> =
            present.into_iter().map(|(key, value)| (key, Some(value))).collect();
        for (key, value) in saved.iter().rev() {
            if let Some((original, _)) = keys::split_saved(key).filter(|&(_, id)| id >= snapshot.id) {
                rows.insert(original.to_vec(), store::decode(key, value)?);
            }
        }
        let within = rows.into_iter().filter(|(key, _)| (from..&end[..]).contains(&&key[..]));
        Ok((within.filter_map(|(key, value)| Some((key, value?))).collect(), end))
    }
}

impl<S: Store> Rows for AsOf<'_, S> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let cache = self.state.cache.read();
        let Some(snapshot) = self.concerning(key) else {
            return self.state.store.get(key);
        };
        let [from, to] = [snapshot.id, SnapshotId(u32::MAX)].map(|id| keys::saved(snapshot.volume, key, id));
        let saved = self.state.store.scan(&from, &to, 1)?.pop();
        let value: SavedRow = match &saved {
            Some((key, value)) => store::decode(key, value)?,
            None => self.state.store.get(key)?,
        };
        let is_root = saved.is_some() && keys::inode_of(key) == Some(snapshot.root);
        let moved = if is_root {
            InodeRow::get(&self.state.store, snapshot.root)?
        } else {
            None
        };
        drop(cache);
        let (Some(inode), Some(value)) = (keys::inode_of(key), &value) else {
            return Ok(value);
        };
        let mut row: InodeRow = store::decode(key, value)?;
        // The length of a file that was left growing must be found for the snapshot too.
        if saved.is_some() || !row.is_growing() {
            (row.hold, row.growth) = (None, Growth::Reported);
        }
        // Directories above the volume are those of the present.
        if let (
            Body::Directory { parent, place, .. },
            Some(Body::Directory {
                parent: above,
                place: slot,
                ..
            }),
        ) = (&mut row.body, moved.map(|row| row.body))
        {
            (*parent, *place) = (above, slot);
        }
        let is_later = row.volume == snapshot.volume && inode >= snapshot.next_inode && inode != InodeId::ROOT;
        (!is_later).then(|| row.encode()).transpose()
    }

    /// Only for entries and extended attributes.
    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        let Some(snapshot) = self.concerning(from) else {
            return self.scan_stored(from, to, limit);
        };
        let (mut found, mut from) = (Vec::new(), from.to_vec());
        while found.len() < limit && from.as_slice() < to {
            let (rows, end) = self.page(snapshot, &from, to, limit.min(PAGE_ROWS))?;
            found.extend(rows);
            from = end;
        }
        found.truncate(limit);
        Ok(found)
    }
}
