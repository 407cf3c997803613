//! Keeps searches that wait for the disk off the workers of the runtime.
//!
//! A search in memory costs less than a change of threads, so it runs on the worker. But a state
//! may be larger than the page cache. Then each miss would stop all of that worker's requests, and
//! the disk would get one read at a time. sled cannot tell whether a search will miss, so the
//! searches before it decide.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use dfs_tasks::inline::blocking;

/// Several times what a search in memory takes, and more than a change of threads.
const SLOW: Duration = Duration::from_micros(50);

/// A longer time counts as this much, so that one preemption does not look like a slow disk.
const COUNTED_MAX: Duration = Duration::from_millis(2);

/// The mean is that of about so many searches.
const REMEMBERED: u32 = 64;

#[derive(Debug, Default)]
pub(super) struct Searches {
    mean_ns: AtomicU32,
}

impl Searches {
    /// For a search of one row, whose time says whether the disk was needed.
    pub(super) fn run_timed<T>(&self, search: impl FnOnce() -> T) -> T {
        self.run(|| {
            let began = Instant::now();
            let found = search();
            self.note(began.elapsed());
            found
        })
    }

    pub(super) fn run<T>(&self, search: impl FnOnce() -> T) -> T {
        if self.are_slow() { blocking(search) } else { search() }
    }

    fn are_slow(&self) -> bool {
        u128::from(self.mean_ns.load(Ordering::Relaxed)) > SLOW.as_nanos()
    }

    /// Of two times that are noted at once, one may be lost.
    fn note(&self, time: Duration) {
        let (mean, time) = (
            self.mean_ns.load(Ordering::Relaxed),
            time.min(COUNTED_MAX).as_nanos() as u32,
        );
        let next = mean - mean / REMEMBERED + time / REMEMBERED;
        self.mean_ns.store(next, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, mpsc};

    use dfs_consensus::room::Room;
    use dfs_namespace::store::{Batch, MemoryStore, Row, Rows, Store, StoreError};
    use parking_lot::Mutex;

    use super::super::WriteBack;
    use super::*;

    #[test]
    fn a_share_of_misses_counts_as_slow_but_one_long_search_does_not() {
        let (searches, quick) = (Searches::default(), Duration::from_micros(10));
        let note = |count, time| (0..count).for_each(|_| searches.note(time));
        note(1_000, quick);
        note(1, Duration::from_secs(10));
        assert!(!searches.are_slow());
        for _ in 0..50 {
            note(1, Duration::from_micros(500));
            note(7, quick);
        }
        assert!(searches.are_slow());
        note(200, quick);
        assert!(!searches.are_slow());
    }

    /// Each search takes a seek. That of the key 0 lasts until a message comes.
    struct SlowDisk(MemoryStore, Mutex<mpsc::Receiver<()>>);

    impl Rows for SlowDisk {
        fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
            self.0.get(key)
        }
        fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
            std::thread::sleep(COUNTED_MAX);
            if from == [0] && self.1.lock().recv_timeout(Duration::from_secs(10)).is_err() {
                return Err(StoreError::Broken("no other task has run".into()));
            }
            self.0.scan(from, to, limit)
        }
    }

    impl Store for SlowDisk {
        fn commit(&self, batch: Batch) -> Result<(), StoreError> {
            self.0.commit(batch)
        }
        fn clear(&self) -> Result<(), StoreError> {
            self.0.clear()
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_requests_go_on_while_one_waits_for_a_slow_disk() {
        let (done, waiting) = mpsc::sync_channel(1);
        let room = Arc::new(Room::open(std::path::Path::new("/nowhere")));
        let store = WriteBack::new(SlowDisk(MemoryStore::default(), Mutex::new(waiting)), room).unwrap();
        let request = tokio::spawn(async move {
            (1..5).try_for_each(|key| store.get(&[key]).map(drop))?;
            tokio::spawn(async move { done.send(()) });
            store.get(&[0])
        });
        assert_eq!(request.await.unwrap().unwrap(), None);
    }
}
