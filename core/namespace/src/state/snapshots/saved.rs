//! Saves rows before their first change after a snapshot, and drops them after its removal.

use dfs_common::{InodeId, Snapshot, SnapshotId, VolumeId};

use super::catalog::Phase;
use crate::command::Outcome;
use crate::rows::InodeRow;
use crate::state::applier::Applier;
use crate::store::{self, Key, Rows, Store, StoreError, keys};
use crate::volumes;

/// Inodes, entries, extended attributes, access lists and inline blocks. Each key begins with an
/// inode's number.
pub(super) const SAVED_KINDS: [u8; 5] = *b"idxaI";
/// Saved rows that one command drops or moves. Clients wait for it.
const COLLECTED_TOGETHER: usize = 256;

/// `None`: the snapshot has no row with that key.
pub(super) type SavedRow = Option<Vec<u8>>;

/// The key of a saved row, its inode, and the row.
type SavedInode = (Vec<u8>, InodeId, Option<InodeRow>);

fn inode_in(key: &[u8]) -> InodeId {
    InodeId(keys::first_id(key).unwrap_or(u64::MAX))
}

fn cold_base(row: &InodeRow) -> Option<dfs_common::clone::BaseId> {
    Some(row.layers()?.cold()?.base)
}

/// The saved rows of an inode, with their keys, the oldest first.
pub(in crate::state) fn versions_of<R: Rows + ?Sized>(
    rows: &R,
    volume: VolumeId,
    inodes: std::ops::Range<InodeId>,
    limit: usize,
) -> Result<Vec<SavedInode>, StoreError> {
    let [from, to] = [inodes.start, inodes.end].map(|inode| keys::saved_rows(volume, &keys::inode(inode)));
    let decode = |(key, value): store::Row| {
        let saved: SavedRow = store::decode(&key, &value)?;
        let row = saved.map(|row| store::decode(&key, &row)).transpose()?;
        let inode = inode_in(keys::split_saved(&key).map_or(&[], |(original, _)| original));
        Ok((key, inode, row))
    };
    rows.scan(&from, &to, limit)?.into_iter().map(decode).collect()
}

impl<S: Store> Applier<'_, S> {
    /// Keeps the rows of the present command, and for snapshots what they replace.
    pub(in crate::state) fn keep(&mut self) -> Result<(), StoreError> {
        if self.routing.shard_chains().next().is_some() {
            self.note_dropped_cold_bases()?;
        }
        let next_inode = self.snapshots.next_inode();
        if next_inode > InodeId(0) {
            let is_saved = |key: &&Key| key.first().is_some_and(|kind| SAVED_KINDS.contains(kind));
            let changed = self.rows.changed_keys().filter(is_saved);
            let old: Vec<_> = changed.filter(|key| inode_in(key) < next_inode).cloned().collect();
            old.iter().try_for_each(|key| self.save(key))?;
        }
        self.rows.keep();
        Ok(())
    }

    /// Has the search examine the claims whose bases the present command's rows no longer show.
    fn note_dropped_cold_bases(&mut self) -> Result<(), StoreError> {
        for (key, before, after) in self.rows.changed(b'i')? {
            let cold = |value: Option<store::Value>| {
                let base = |value| Ok(cold_base(store::decode_often(&key, &value)?));
                value.map_or(Ok::<_, StoreError>(None), base)
            };
            if let Some(base) = cold(before)?
                && cold(after)? != Some(base)
            {
                self.rows.put(keys::searched_claim(base, inode_in(&key)), Vec::new());
            }
        }
        Ok(())
    }

    fn save(&mut self, key: &[u8]) -> Result<(), StoreError> {
        let inode = inode_in(key);
        let inode_key = keys::inode(inode);
        let Some(value) = self.rows.before(&inode_key)?.or(self.rows.get(&inode_key)?) else {
            return Ok(());
        };
        let row: InodeRow = store::decode(&inode_key, &value)?;
        self.save_for(row.volume, key)?;
        // The default volume shows the directories of the others, which may have been its own
        // before.
        if row.volume != VolumeId::DEFAULT
            && row.is_directory()
            && self.snapshots.of_volume(VolumeId::DEFAULT).next().is_some()
        {
            let volume = volumes::get(&self.rows, row.volume)?;
            if volume.is_none_or(|volume| volume.root == inode) {
                self.save_for(VolumeId::DEFAULT, key)?;
            }
        }
        Ok(())
    }

    fn save_for(&mut self, volume: VolumeId, key: &[u8]) -> Result<(), StoreError> {
        let mut newest = None;
        for row in self.snapshots.of_volume(volume).rev() {
            let id = row.snapshot.id;
            if inode_in(key) >= row.snapshot.next_inode || self.rows.get(&keys::saved(volume, key, id))?.is_some() {
                break;
            }
            if row.phase != Phase::Removed {
                newest = Some(id);
                break;
            }
        }
        let Some(id) = newest else { return Ok(()) };
        let before: SavedRow = self.rows.before(key)?;
        if !is_same(key, before.as_deref(), self.rows.get(key)?.as_deref())? {
            self.rows.put(keys::saved(volume, key, id), store::encode(&before)?);
            self.rows.put(keys::saved_mark(id, key), Vec::new());
        }
        Ok(())
    }

    /// The oldest removed snapshot comes first, so that the snapshot before gets the oldest value.
    pub(in crate::state) fn collect_snapshots(&mut self) -> Result<Outcome, StoreError> {
        let Some(removed) = self.snapshots.all(Phase::Removed, SnapshotId(0)).next().cloned() else {
            return Ok(Outcome::Done);
        };
        let Snapshot { id, volume, .. } = removed;
        let earlier = self.snapshots.of_volume(volume).rfind(|row| row.snapshot.id < id);
        let earlier = earlier.map(|row| (row.snapshot.id, row.snapshot.next_inode));
        let marks = self.rows.scan(
            &keys::saved_mark(id, &[]),
            &keys::saved_mark(id.next(), &[]),
            COLLECTED_TOGETHER,
        )?;
        if marks.len() < COLLECTED_TOGETHER {
            self.snapshots.to_mut().forget(&mut self.rows, &removed);
        }
        for (mark, _) in marks {
            let key = keys::marked_key(&mark);
            if let Some((heir, _)) = earlier.filter(|&(_, next_inode)| inode_in(key) < next_inode)
                && self.rows.get(&keys::saved(volume, key, heir))?.is_none()
                && let Some(value) = self.rows.get(&keys::saved(volume, key, id))?
            {
                self.rows.put(keys::saved(volume, key, heir), value);
                self.rows.put(keys::saved_mark(heir, key), Vec::new());
            }
            if key.starts_with(b"i")
                && self.routing.shard_chains().next().is_some()
                && let Some(Some(row)) = store::get::<SavedRow, _>(&self.rows, &keys::saved(volume, key, id))?
                && let Some(base) = cold_base(&store::decode(key, &row)?)
            {
                self.rows.put(keys::searched_claim(base, inode_in(key)), Vec::new());
            }
            self.rows.delete(keys::saved(volume, key, id));
            self.rows.delete(mark);
        }
        Ok(Outcome::Done)
    }
}

/// Whether two values differ at most in who holds the inode, which no snapshot shows.
fn is_same(key: &[u8], before: Option<&[u8]>, after: Option<&[u8]>) -> Result<bool, StoreError> {
    let unheld = |value| store::decode(key, value).map(|row| InodeRow { hold: None, ..row });
    match (before, after) {
        (Some(before), Some(after)) if key.starts_with(b"i") => Ok(unheld(before)? == unheld(after)?),
        _ => Ok(before == after),
    }
}
