//! Remembers what the store below has, and what it lacks. A search there costs microseconds.
//!
//! Most searches find nothing: an answer that is not there yet, a free name, the locks of a new
//! file. Their keys are all different, but lie in a few *gaps* between rows. So one search shows
//! that all of them are missing.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::ops::Bound::{Excluded, Unbounded};

use dfs_namespace::store::{Key, Value};
use lru::LruCache;
use parking_lot::Mutex;

const ROWS: NonZeroUsize = NonZeroUsize::new(1 << 16).unwrap();
/// Larger rows, such as extended attributes, are not cached. So the cache holds at most 64 MiB, and
/// the decoded forms.
const ROW_MAX_BYTES: usize = 1 << 10;
/// With so many gaps, all are forgotten. The useful ones are few, and soon found again.
const GAPS_MAX: usize = 4_096;

/// The number of batches that the store below has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Generation(u64);

pub(super) struct ReadCache {
    inner: Mutex<Inner>,
}

struct Inner {
    generation: Generation,
    rows: LruCache<Key, Value>,
    /// The start of each range without rows, by its end.
    gaps: BTreeMap<Key, Key>,
}

impl Inner {
    fn gap_end(&self, key: &Key) -> Result<&Key, Generation> {
        let next = self.gaps.range((Excluded(key), Unbounded)).next();
        next.and_then(|(end, start)| (start <= key).then_some(end))
            .ok_or(self.generation)
    }
}

impl ReadCache {
    pub(super) fn new() -> Self {
        Self {
            inner: Mutex::new(Inner {
                generation: Generation(0),
                rows: LruCache::new(ROWS),
                gaps: BTreeMap::new(),
            }),
        }
    }

    /// Returns the row, or that there is none. If that is unknown, returns the present generation
    /// for [`ReadCache::keep`].
    pub(super) fn get(&self, key: &Key) -> Result<Option<Value>, Generation> {
        let mut inner = self.inner.lock();
        match inner.rows.get(key) {
            Some(row) => Ok(Some(row.clone())),
            None => inner.gap_end(key).map(|_| None),
        }
    }

    /// The end of the gap that has this key, or else the present generation.
    pub(super) fn gap_end(&self, key: &Key) -> Result<Key, Generation> {
        self.inner.lock().gap_end(key).cloned()
    }

    /// Caches a row that was read from below, unless a batch was written there since: the row may
    /// be out of date.
    pub(super) fn keep(&self, key: Key, row: &Value, read_in: Generation) {
        let mut inner = self.inner.lock();
        if inner.generation == read_in && row.len() <= ROW_MAX_BYTES {
            inner.rows.put(key, row.clone());
        }
    }

    /// The same for a range without rows.
    pub(super) fn keep_gap(&self, gap: std::ops::Range<Key>, read_in: Generation) {
        let mut inner = self.inner.lock();
        if inner.generation == read_in && !gap.is_empty() {
            if inner.gaps.len() >= GAPS_MAX {
                inner.gaps.clear();
            }
            inner.gaps.insert(gap.end, gap.start);
        }
    }

    /// Removes rows that have changed in the store below. Must be called before anybody reads them
    /// there.
    pub(super) fn forget<'a>(&self, keys: impl Iterator<Item = &'a Key>) {
        {
            let mut inner = self.inner.lock();
            inner.generation.0 += 1;
            inner.gaps.clear();
        }
        // Readers must not wait for a whole batch.
        for key in keys {
            self.inner.lock().rows.pop(key);
        }
    }

    pub(super) fn forget_all(&self) {
        let mut inner = self.inner.lock();
        inner.generation.0 += 1;
        inner.gaps.clear();
        inner.rows.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_read_before_a_write_is_not_kept_after_it() {
        let (cache, key) = (ReadCache::new(), Key::new(b"a"));
        let before = cache.get(&key).unwrap_err();
        cache.forget([&key].into_iter());
        cache.keep(key.clone(), &b"old".to_vec().into(), before);
        cache.keep_gap(Key::range(b"a", b"b"), before);
        let now = cache.get(&key).unwrap_err();
        cache.keep(key.clone(), &b"new".to_vec().into(), now);
        assert_eq!(cache.get(&key), Ok(Some(b"new".to_vec().into())));
    }

    #[test]
    fn large_rows_fill_no_memory() {
        let (cache, key) = (ReadCache::new(), Key::new(b"a"));
        let now = cache.get(&key).unwrap_err();
        cache.keep(key.clone(), &vec![0; ROW_MAX_BYTES + 1].into(), now);
        assert_eq!(cache.get(&key), Err(now));
    }
}
