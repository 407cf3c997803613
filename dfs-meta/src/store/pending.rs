//! Commits that wait in memory for the store below, merged into a few large batches. Pure.
//!
//! Many rows are short-lived: the answer to a change, or a removed file that waits to be purged. A
//! batch keeps only the last value of each row, so the larger it is, the fewer of them are written.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use dfs_namespace::store::Batch;

/// Rows in one merged batch: some seconds of heavy load.
const MAX_BATCH_ROWS: usize = 32 << 10;

/// Bytes of keys and values in one merged batch.
const MAX_BATCH_BYTES: usize = 4 << 20;

/// The same on a disk that is nearly full, where a batch must fit into the reserved room.
const MAX_BATCH_BYTES_WHILE_LOW: usize = 1 << 20;

/// Rows and bytes that may wait. They bound the memory, and what a nearly full disk must still
/// take.
const MAX_ROWS: usize = 4 * MAX_BATCH_ROWS;
const MAX_BYTES: usize = 32 << 20;

/// Rows by key. `None`: the row is deleted.
pub(super) type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// Whole commits that are written together.
#[derive(Clone, Debug, Default)]
pub(super) struct MergedBatch {
    rows: Changes,
    /// Size of the keys and values in `rows`.
    bytes: usize,
}

impl MergedBatch {
    fn add(&mut self, commit: Batch) {
        let size = |value: &Option<Vec<u8>>| value.as_ref().map_or(0, Vec::len);
        for (key, value) in commit.into_rows() {
            let key_bytes = key.len();
            self.bytes += key_bytes + size(&value);
            if let Some(replaced) = self.rows.insert(key, value) {
                self.bytes -= key_bytes + size(&replaced);
            }
        }
    }

    pub(super) fn keys(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        self.rows.keys().map(Vec::as_slice)
    }

    pub(super) fn to_batch(&self) -> Batch {
        let mut batch = Batch::default();
        for (key, value) in &self.rows {
            match value {
                Some(value) => batch.put(key.clone(), value.clone()),
                None => batch.delete(key.clone()),
            }
        }
        batch
    }
}

#[derive(Debug, Default)]
pub(super) struct Pending {
    /// Oldest first; the last one still accepts rows.
    batches: VecDeque<Arc<MergedBatch>>,
    /// The disk of the store below is nearly full.
    pub(super) is_disk_low: bool,
}

impl Pending {
    pub(super) fn len(&self) -> usize {
        self.batches.len()
    }

    /// How much of the room for waiting rows is taken, in percent. 0 if none waits.
    pub(super) fn fullness(&self) -> usize {
        let rows: usize = self.batches.iter().map(|batch| batch.rows.len()).sum();
        let bytes: usize = self.batches.iter().map(|batch| batch.bytes).sum();
        (rows * 100).div_ceil(MAX_ROWS).max((bytes * 100).div_ceil(MAX_BYTES))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Size of the oldest batch.
    pub(super) fn oldest_bytes(&self) -> usize {
        self.batches.front().map_or(0, |batch| batch.bytes)
    }

    /// The newest row with this key: a value or a deletion.
    pub(super) fn get(&self, key: &[u8]) -> Option<&Option<Vec<u8>>> {
        self.batches.iter().rev().find_map(|batch| batch.rows.get(key))
    }

    /// The first rows from `from` to `to`, up to `limit` values and the deletions between them.
    pub(super) fn range(&self, from: &[u8], to: &[u8], limit: usize) -> Changes {
        let mut rows = Changes::new();
        if to <= from {
            return rows;
        }
        let range = (Bound::Included(from), Bound::Excluded(to));
        let mut cursors: Vec<_> = (self.batches.iter())
            .map(|batch| batch.rows.range::<[u8], _>(range).peekable())
            .collect();
        let mut values = 0;
        while values < limit
            && let Some(key) = cursors.iter_mut().filter_map(|cursor| Some(cursor.peek()?.0)).min()
        {
            let mut newest = None;
            for cursor in &mut cursors {
                if let Some((_, value)) = cursor.next_if(|(next, _)| *next == key) {
                    newest = value.as_ref();
                }
            }
            values += usize::from(newest.is_some());
            rows.insert(key.clone(), newest.cloned());
        }
        rows
    }

    /// Adds a commit. Returns whether a new batch begins with it.
    pub(super) fn append(&mut self, commit: Batch) -> bool {
        let is_new = !self.batches.back().is_some_and(|last| self.fits(last, &commit));
        if is_new {
            self.batches.push_back(Arc::default());
        }
        if let Some(last) = self.batches.back_mut() {
            // The last batch is never being written, so this copies nothing.
            Arc::make_mut(last).add(commit);
        }
        is_new
    }

    /// Whether a commit may be written together with this batch.
    fn fits(&self, batch: &MergedBatch, commit: &Batch) -> bool {
        let max_bytes = if self.is_disk_low {
            MAX_BATCH_BYTES_WHILE_LOW
        } else {
            MAX_BATCH_BYTES
        };
        batch.rows.is_empty()
            || (batch.rows.len() + commit.len() <= MAX_BATCH_ROWS && batch.bytes + commit.bytes() <= max_bytes)
    }

    /// The oldest batch, which does not change any more.
    pub(super) fn oldest(&mut self) -> Option<Arc<MergedBatch>> {
        let oldest = self.batches.front().cloned()?;
        if self.batches.len() == 1 {
            self.batches.push_back(Arc::default());
        }
        Some(oldest)
    }

    /// Removes the oldest batch, whose rows are in the store below.
    pub(super) fn written(&mut self) {
        self.batches.pop_front();
        if self.batches.len() == 1 && self.batches[0].rows.is_empty() {
            self.batches.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Puts or deletes the rows with these numbers.
    fn commit(numbers: std::ops::Range<u32>, value: Option<&[u8]>) -> Batch {
        let mut batch = Batch::default();
        for key in numbers.map(|number| number.to_be_bytes().to_vec()) {
            match value {
                Some(value) => batch.put(key, value.to_vec()),
                None => batch.delete(key),
            }
        }
        batch
    }

    #[test]
    fn rows_that_a_later_commit_removes_are_not_written_and_take_little_room() {
        let mut pending = Pending::default();
        for first in (0..20_000).step_by(1_000) {
            pending.append(commit(first..first + 1_000, Some(&[0; 300])));
            pending.append(commit(first..first + 1_000, None));
        }
        assert_eq!((pending.len(), pending.oldest_bytes()), (1, 20_000 * 4));
        let batch = pending.oldest().unwrap().to_batch();
        assert!(batch.iter().all(|(_, value)| value.is_none()));
        pending.written();
        assert_eq!((pending.len(), pending.fullness()), (0, 0));
    }

    #[test]
    fn batches_are_smaller_on_a_disk_that_is_nearly_full() {
        for (is_disk_low, batches) in [(false, 1), (true, 3)] {
            let mut pending = Pending {
                is_disk_low,
                ..Pending::default()
            };
            for number in 0..30 {
                pending.append(commit(number..number + 1, Some(&vec![0; 100 << 10])));
            }
            assert_eq!(pending.len(), batches);
        }
    }

    #[test]
    fn the_newest_batch_decides_about_each_row_of_a_range() {
        let mut pending = Pending::default();
        for batch in [
            commit(0..6, Some(b"old")),
            commit(0..3, None),
            commit(2..4, Some(b"new")),
        ] {
            pending.append(batch);
            pending.batches.push_back(Arc::default());
        }
        let found: Vec<_> = pending.range(&[], &[0xff], 3).into_values().collect();
        let value = |value: &[u8]| Some(value.to_vec());
        assert_eq!(found, [None, None, value(b"new"), value(b"new"), value(b"old")]);
        assert_eq!(pending.get(&1_u32.to_be_bytes()), Some(&None));
    }
}
