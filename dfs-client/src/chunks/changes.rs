//! Counts this mount's changes of data, so that a cache can tell whether it has made any.

use std::sync::atomic::{AtomicU64, Ordering};

use dfs_common::DataId;

/// Files share this many counters. A change of one then looks like a change of the others.
const COUNTERS: usize = 1_024;

#[derive(Default)]
struct Counter {
    begun: AtomicU64,
    ended: AtomicU64,
}

pub(super) struct Changes(Box<[Counter]>);

impl Default for Changes {
    fn default() -> Self {
        Self(std::iter::repeat_with(Counter::default).take(COUNTERS).collect())
    }
}

/// A change that ends when this is dropped.
pub(super) struct ChangeGuard<'a>(&'a Counter);

impl Drop for ChangeGuard<'_> {
    fn drop(&mut self) {
        self.0.ended.fetch_add(1, Ordering::SeqCst);
    }
}

impl Changes {
    fn of(&self, data: DataId) -> &Counter {
        &self.0[data.spread() as usize % COUNTERS]
    }

    pub(super) fn begin(&self, data: DataId) -> ChangeGuard<'_> {
        let counter = self.of(data);
        counter.begun.fetch_add(1, Ordering::SeqCst);
        ChangeGuard(counter)
    }

    /// `None`: one is in progress.
    pub(super) fn count(&self, data: DataId) -> Option<u64> {
        let counter = self.of(data);
        let ended = counter.ended.load(Ordering::SeqCst);
        (counter.begun.load(Ordering::SeqCst) == ended).then_some(ended)
    }
}
