//! Commits that wait in memory for the store below, merged into a few large batches. Pure.
//!
//! Many rows are short-lived: the answer to a change, or a removed file that waits to be purged. A
//! batch keeps only the last value of each row, so the larger it is, the fewer of them are written.

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::DiskRoom;
use dfs_namespace::store::{Batch, Key, Value};

use super::block::BLOCK_BYTES;

/// Rows in one merged batch: some seconds of heavy load.
const MAX_BATCH_ROWS: usize = 32 << 10;

/// Bytes of keys and values in one merged batch. It must fit into the room that the disk has in
/// reserve, which is less on a small disk, and least on one that is nearly full.
const MAX_BATCH_BYTES: usize = 8 << 20;
const MAX_BATCH_BYTES_ON_SMALL_DISK: usize = 4 << 20;
const MAX_BATCH_BYTES_WHILE_LOW: usize = 1 << 20;
const SMALL_DISK_BYTES: u64 = 4 << 30;

/// Rows and bytes that may wait. They bound the memory, and what a nearly full disk must still
/// take.
const MAX_ROWS: usize = 4 * MAX_BATCH_ROWS;
const MAX_BYTES: usize = 8 * MAX_BATCH_BYTES;
const MAX_BYTES_ON_SMALL_DISK: usize = 8 * MAX_BATCH_BYTES_ON_SMALL_DISK;

/// When more than this percentage of that room is taken, commits slow down to the pace of the store
/// below. Without that, one of them would wait for a whole batch, which can take seconds.
pub(super) const PACED_ABOVE: usize = 60;

/// Each further so many percent add the time that the store below needs for a commit. That time is
/// only an estimate, and a compaction doubles it without warning.
const PACE_STEP: u32 = 10;

/// The longest pause, in case the estimate is far too high.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Rows in order of keys. `None`: the row is deleted.
pub(super) type Changes = Vec<(Key, Option<Value>)>;

/// Whole commits that are written together.
#[derive(Clone, Debug, Default)]
pub(super) struct MergedBatch {
    /// Clients choose parts of some keys, so the hash has a random seed.
    rows: HashMap<Key, Option<Value>, lru::DefaultHasher>,
    /// The keys of `rows`.
    order: BTreeSet<Key>,
    /// Size of the keys and values in `rows`.
    bytes: usize,
}

fn size(key: &Key, value: Option<&Value>) -> usize {
    key.len() + value.map_or(0, |value| value.len())
}

impl MergedBatch {
    fn set(&mut self, key: Key, value: Option<Value>) {
        self.bytes += size(&key, value.as_ref());
        match self.rows.entry(key) {
            Entry::Occupied(mut row) => {
                self.bytes -= size(row.key(), row.get().as_ref());
                row.insert(value);
            }
            Entry::Vacant(row) => {
                self.order.insert(row.key().clone());
                row.insert(value);
            }
        }
    }

    fn forget(&mut self, key: &Key) {
        if let Some(value) = self.rows.remove(key) {
            self.bytes -= size(key, value.as_ref());
            self.order.remove(key);
        }
    }

    pub(super) fn keys(&self) -> impl ExactSizeIterator<Item = &Key> {
        self.order.iter()
    }

    /// The last key with each tag.
    pub(super) fn last_keys(&self) -> impl Iterator<Item = &Key> {
        let before_tag = |key: &&Key| self.order.range(..Key::new(key.get(..1)?)).next_back();
        std::iter::successors(self.order.last(), before_tag)
    }

    pub(super) fn to_batch(&self, step: &mut dyn FnMut()) -> Batch {
        let rows = self.order.iter().inspect(|_| step());
        rows.map(|key| (key.clone(), self.rows[key].clone())).collect()
    }
}

#[derive(Debug, Default)]
pub(super) struct Pending {
    /// Oldest first; the last one still accepts rows.
    batches: VecDeque<Arc<MergedBatch>>,
    /// That of the store below, once it is known.
    pub(super) disk: Option<DiskRoom>,
}

impl Pending {
    pub(super) fn len(&self) -> usize {
        self.batches.len()
    }

    /// How much of the room for waiting rows is taken, in percent. 0 if none waits.
    pub(super) fn fullness(&self) -> usize {
        let rows: usize = self.batches.iter().map(|batch| batch.rows.len()).sum();
        let bytes: usize = self.batches.iter().map(|batch| batch.bytes).sum();
        let max_bytes = if self.has_large_disk() {
            MAX_BYTES
        } else {
            MAX_BYTES_ON_SMALL_DISK
        };
        (rows * 100).div_ceil(MAX_ROWS).max((bytes * 100).div_ceil(max_bytes))
    }

    /// How long to delay a commit that the store below will take `writing` for.
    pub(super) fn pause(&self, writing: Duration) -> Duration {
        let excess = self.fullness().saturating_sub(PACED_ABOVE) as u32;
        (writing.saturating_mul(excess) / PACE_STEP).min(PAUSE_MAX)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Size of the oldest batch.
    pub(super) fn oldest_bytes(&self) -> usize {
        self.batches.front().map_or(0, |batch| batch.bytes)
    }

    /// The newest row with this key: a value or a deletion.
    pub(super) fn get(&self, key: &Key) -> Option<&Option<Value>> {
        self.batches.iter().rev().find_map(|batch| batch.rows.get(key))
    }

    /// The first rows from `from` to `to`, up to `limit` values and the deletions between them.
    pub(super) fn range(&self, from: &[u8], to: &[u8], limit: usize) -> Changes {
        let mut rows = Changes::new();
        let Range { start, end } = Key::range(from, to);
        // A range with both ends would take two searches.
        let keys = self.batches.iter().map(|batch| batch.order.range(&start..));
        let cursors = keys.map(|keys| keys.take_while(|key| **key < end).peekable());
        let mut cursors: Vec<_> = cursors
            .filter_map(|mut cursor| cursor.peek().is_some().then_some(cursor))
            .collect();
        let mut values = 0;
        while values < limit
            && let Some(key) = cursors.iter_mut().filter_map(|cursor| cursor.peek().copied()).min()
        {
            for cursor in &mut cursors {
                cursor.next_if_eq(&key);
            }
            let newest = self.get(key).cloned().flatten();
            values += usize::from(newest.is_some());
            rows.push((key.clone(), newest));
        }
        rows
    }

    /// Adds a commit. Returns whether a new batch begins with it. A deleted row leaves nothing
    /// behind if the store below is known to lack it, and no earlier batch has it.
    pub(super) fn append(&mut self, commit: Batch, is_missing_below: impl Fn(&Key) -> bool) -> bool {
        let is_new = !self.batches.back().is_some_and(|last| self.fits(last, &commit));
        if is_new {
            self.batches.push_back(Arc::default());
        }
        if let Some((last, earlier)) = self.batches.make_contiguous().split_last_mut() {
            // The last batch is never being written, so this copies nothing.
            let last = Arc::make_mut(last);
            for (key, value) in commit.into_rows() {
                if value.is_none()
                    && !earlier.iter().any(|batch| batch.rows.contains_key(&key))
                    && is_missing_below(&key)
                {
                    last.forget(&key);
                } else {
                    last.set(key, value);
                }
            }
        }
        is_new
    }

    /// Whether a commit may be written together with this batch.
    fn fits(&self, batch: &MergedBatch, commit: &Batch) -> bool {
        let (rows, bytes) = (batch.rows.len() + commit.len(), batch.bytes + commit.bytes());
        batch.rows.is_empty() || (rows <= MAX_BATCH_ROWS && self.counted_bytes(rows, bytes) <= self.max_batch_bytes())
    }

    fn has_large_disk(&self) -> bool {
        self.disk.is_some_and(|disk| disk.total_bytes >= SMALL_DISK_BYTES)
    }

    /// Where room is scarce, a row counts with the block that it may cause to be written.
    fn counted_bytes(&self, rows: usize, bytes: usize) -> usize {
        match self.disk {
            Some(disk) if disk.is_low() || !self.has_large_disk() => bytes + rows * BLOCK_BYTES,
            _ => bytes,
        }
    }

    fn max_batch_bytes(&self) -> usize {
        match self.disk {
            Some(disk) if disk.is_low() => MAX_BATCH_BYTES_WHILE_LOW,
            _ if self.has_large_disk() => MAX_BATCH_BYTES,
            _ => MAX_BATCH_BYTES_ON_SMALL_DISK,
        }
    }

    /// How much room is left, in percent, in the batch after the one that is being written.
    pub(super) fn room_in_next(&self) -> u32 {
        let taken = match self.batches.get(1) {
            _ if self.batches.len() > 2 => 100,
            Some(next) => {
                let (rows, bytes) = (next.rows.len(), self.counted_bytes(next.rows.len(), next.bytes));
                (rows * 100 / MAX_BATCH_ROWS).max(bytes * 100 / self.max_batch_bytes())
            }
            None => 0,
        };
        100_u32.saturating_sub(taken as u32)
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
            pending.append(commit(first..first + 1_000, Some(&[0; 300])), |_| false);
            pending.append(commit(first..first + 1_000, None), |_| false);
        }
        assert_eq!((pending.len(), pending.oldest_bytes()), (1, 20_000 * 4));
        let batch = pending.oldest().unwrap().to_batch(&mut || ());
        assert!(batch.iter().all(|(_, value)| value.is_none()));
        pending.written();
        assert_eq!((pending.len(), pending.fullness()), (0, 0));
    }

    #[test]
    fn a_deletion_is_kept_only_while_an_older_row_may_exist() {
        let mut pending = Pending::default();
        pending.append(commit(0..2, Some(b"being written")), |_| true);
        pending.oldest();
        pending.append(commit(1..4, Some(b"new")), |_| true);
        pending.append(commit(0..5, None), |key| key[3] != 3);
        let left: Vec<_> = pending
            .range(&[], &[0xff], 9)
            .into_iter()
            .map(|(key, value)| (key[3], value))
            .collect();
        assert_eq!(left, [(0, None), (1, None), (3, None)]);
    }

    #[test]
    fn batches_are_smaller_on_a_disk_that_is_small_or_nearly_full() {
        for (total_bytes, free_bytes, batches) in [(1 << 40, 1 << 39, 1), (1 << 30, 1 << 29, 2), (1 << 40, 1 << 20, 7)]
        {
            let mut pending = Pending {
                disk: Some(DiskRoom {
                    total_bytes,
                    free_bytes,
                    kept_bytes: 32 << 20,
                }),
                ..Pending::default()
            };
            for number in 0..70 {
                pending.append(commit(number..number + 1, Some(&vec![0; 100 << 10])), |_| false);
            }
            assert_eq!(pending.len(), batches);
            assert_eq!(pending.fullness(), if total_bytes < SMALL_DISK_BYTES { 22 } else { 11 });
        }
    }

    #[test]
    fn the_room_in_the_next_batch_shrinks_with_its_rows_or_its_bytes() {
        let quarter = MAX_BATCH_ROWS as u32 / 4;
        for (rows, value) in [(quarter, vec![]), (1, vec![0; MAX_BATCH_BYTES_ON_SMALL_DISK / 4 - 4])] {
            let mut pending = Pending::default();
            pending.append(commit(0..1, Some(b"being written")), |_| false);
            pending.oldest();
            for (step, room) in (0..).zip([100, 75, 50, 25, 0, 0]) {
                assert_eq!(pending.room_in_next(), room);
                pending.append(commit(step * rows..(step + 1) * rows, Some(&value)), |_| false);
            }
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
            pending.append(batch, |_| false);
            pending.batches.push_back(Arc::default());
        }
        let found: Vec<_> = pending.range(&[], &[0xff], 3).into_iter().map(|row| row.1).collect();
        let value = |value: &[u8]| Some(Value::from(value.to_vec()));
        assert_eq!(found, [None, None, value(b"new"), value(b"new"), value(b"old")]);
        assert_eq!(pending.get(&Key::new(&1_u32.to_be_bytes())), Some(&None));
    }

    /// Commits follow each other as fast as their pauses allow. Returns the highest fullness.
    fn flood(commit_rows: u32, estimate: Duration, row_time: Duration) -> usize {
        let (mut pending, value) = (Pending::default(), Value::from(vec![0; 4 << 10]));
        let (mut writing, mut highest) = (Duration::ZERO, 0);
        for first in (0..20_000_u32).step_by(commit_rows as usize) {
            writing += pending.pause(estimate * commit_rows);
            if let Some(needed) = pending.batches.front().map(|it| row_time * it.rows.len() as u32)
                && writing >= needed
            {
                writing -= needed;
                pending.written();
            }
            let row = |number: u32| (Key::new(&number.to_be_bytes()), Some(value.clone()));
            pending.append((first..first + commit_rows).map(row).collect(), |_| false);
            highest = highest.max(pending.fullness());
        }
        highest
    }

    #[test]
    fn pauses_keep_room_whatever_the_size_of_commits_and_with_a_low_estimate() {
        let estimate = Duration::from_millis(2);
        for commit_rows in [1, 10, 100] {
            for slowdown in [1, 2] {
                let highest = flood(commit_rows, estimate, estimate * slowdown);
                assert!(
                    (PACED_ABOVE..=100).contains(&highest),
                    "{commit_rows} rows, {slowdown} times slower: {highest} %"
                );
            }
        }
    }
}
