//! Segments of files that were fetched on a guess, for any handle.
//!
//! Invariant: a segment is returned only under the [`Calm`] with which its fetch began.

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::{InodeId, Result};
use dfs_file::window::SEGMENT_SIZE_BYTES;
use lru::LruCache;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use super::cached::Calm;
use super::read_ahead::SegmentReceiver;

/// Bound on all segments. A full table takes no more: replacing segments would fetch a large file
/// again and again.
const PREFETCHED_BYTES: usize = 256 << 20;

/// The least that a segment counts for, which bounds their number.
const LEAST_BYTES: u64 = 64 << 10;

/// A segment is dropped when it was not read for one to two times this long.
const UNUSED: Duration = Duration::from_secs(5);

/// A segment is fetched after this many small reads in it. They have then cost about half as much.
const READS_BEFORE: u32 = 5;

/// Segments whose reads are counted: as many as fit. In a much larger file, none collects enough.
const COUNTED: NonZeroUsize = NonZeroUsize::new(PREFETCHED_BYTES / SEGMENT_SIZE_BYTES as usize).unwrap();

/// A file, and the index of a segment in it.
pub(crate) type SegmentId = (InodeId, u64);

struct Segment {
    calm: Calm,
    data: SegmentReceiver,
    was_read: bool,
}

struct Reads {
    calm: Calm,
    since: Instant,
    count: u32,
}

pub(crate) struct PrefetchCache {
    segments: Mutex<HashMap<SegmentId, Segment>>,
    reads: Mutex<LruCache<SegmentId, Reads>>,
    room: Arc<Semaphore>,
}

impl Default for PrefetchCache {
    fn default() -> Self {
        Self {
            segments: Mutex::default(),
            reads: Mutex::new(LruCache::new(COUNTED)),
            room: Arc::new(Semaphore::new(PREFETCHED_BYTES)),
        }
    }
}

impl PrefetchCache {
    pub(crate) fn has(&self, id: SegmentId, calm: Calm) -> bool {
        self.segments
            .lock()
            .get(&id)
            .is_some_and(|segment| segment.calm == calm)
    }

    /// The segment, which may still be on its way.
    pub(crate) fn get(&self, id: SegmentId, calm: Calm) -> Option<SegmentReceiver> {
        let mut segments = self.segments.lock();
        let segment = segments.get_mut(&id)?;
        if segment.calm != calm {
            segments.remove(&id);
            return None;
        }
        segment.was_read = true;
        Some(segment.data.clone())
    }

    pub(crate) fn remove(&self, id: SegmentId) {
        self.segments.lock().remove(&id);
    }

    /// Counts a read that went to a chain. Returns whether its segment is worth fetching. A file
    /// that is being written never is.
    pub(crate) fn is_dense_after_read(&self, id: SegmentId, calm: Calm) -> bool {
        let (mut all, since) = (self.reads.lock(), Instant::now());
        let none = || Reads { calm, since, count: 0 };
        let reads = all.get_or_insert_mut(id, none);
        if reads.calm != calm || since - reads.since > UNUSED {
            *reads = none();
        }
        reads.count += 1;
        reads.count == READS_BEFORE
    }

    /// Runs `fetch` in the background if there is room, and keeps its result while that is read.
    pub(crate) fn add(
        self: &Arc<Self>,
        (id, calm): (SegmentId, Calm),
        size_bytes: u64,
        fetch: impl Future<Output = Result<Bytes>> + Send + 'static,
    ) {
        let Ok(room) = Arc::clone(&self.room).try_acquire_many_owned(size_bytes.max(LEAST_BYTES) as u32) else {
            return;
        };
        let (sender, data) = watch::channel(None);
        let (was_read, table) = (false, Arc::clone(self));
        self.segments.lock().insert(id, Segment { calm, data, was_read });
        let fetch = Box::pin(fetch);
        dfs_tasks::spawn(async move {
            let _room = room;
            // The channel closes when the segment is removed and nobody reads it.
            sender.send_replace(Some(fetch.await));
            while tokio::time::timeout(UNUSED, sender.closed()).await.is_err() {
                let mut segments = table.segments.lock();
                if segments
                    .get_mut(&id)
                    .is_some_and(|segment| !std::mem::take(&mut segment.was_read))
                {
                    segments.remove(&id);
                }
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: SegmentId = (InodeId(7), 0);
    const CALM: Calm = Calm {
        recalls: 0,
        own_changes: 0,
        change: 1,
    };

    fn add(table: &Arc<PrefetchCache>, id: SegmentId) {
        table.add((id, CALM), SEGMENT_SIZE_BYTES, async { Ok(Bytes::new()) });
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_table_takes_more_once_segments_are_unused() {
        let table = Arc::<PrefetchCache>::default();
        let (ids, extra) = (0..COUNTED.get() as u64, (InodeId(8), 0));
        ids.for_each(|index| add(&table, (ID.0, index)));
        add(&table, extra);
        assert!(!table.has(extra, CALM));
        for _ in 0..5 {
            assert!(table.get(ID, CALM).is_some());
            tokio::time::sleep(UNUSED / 2).await;
        }
        assert_eq!(table.segments.lock().len(), 1);
        add(&table, extra);
        assert!(table.has(extra, CALM));
    }

    #[tokio::test]
    async fn only_dense_reads_of_an_unchanged_file_are_worth_a_segment() {
        let table = PrefetchCache::default();
        assert!(!(0..100).any(|own_changes| table.is_dense_after_read(ID, Calm { own_changes, ..CALM })));
        let mut sparse = (0..100_000).map(|read| (InodeId(8), read % (2 * COUNTED.get() as u64)));
        assert!(!sparse.any(|id| table.is_dense_after_read(id, CALM)));
        assert_eq!((0..100).filter(|_| table.is_dense_after_read(ID, CALM)).count(), 1);
    }
}
