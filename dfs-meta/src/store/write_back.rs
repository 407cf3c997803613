//! A write-back layer: it gathers batches in memory and writes them to a slower store later.
//!
//! A commit to sled costs half a millisecond of system calls and wakes a pool of threads, however
//! small it is. A command of consensus must not wait for that, and need not, since the store is a
//! cache of the log. So a commit returns when it is in memory, and one thread writes the gathered
//! batches to the store below.
//!
//! Invariant: after a crash, the store below holds the state after some commit. Commits are merged
//! whole and written in order, one batch at a time. Batches that are lost when the process dies are
//! replayed from the log, since the log's position is a row like any other.
//! Readers see every commit at once: they read the newest pending row, or else the store below.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_namespace::store::{Batch, Key, Row, Rows, Spill, Store, StoreError, Value, merge};
use dfs_tasks::inline::blocking;
use dfs_tasks::{Throttle, tolerated};
use parking_lot::{Condvar, Mutex, RwLock};

use super::block::BLOCK_BYTES;
use super::pending::{PACED_ABOVE, Pending};
use super::read_cache::{Generation, ReadCache};
use super::spill::WithinRoom;
use super::thread::{Builder, JoinHandle};
use dfs_consensus::room::Room;

/// How long rows gather before they are written. Rows that change often (a directory, the log's
/// position) are then written only once.
const GATHER: Duration = Duration::from_millis(100);

/// Pause between two checks whether the disk has room.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// While nothing is committed, pause between two checks whether the store below should be
/// compacted.
const TIDY_EVERY: Duration = Duration::from_secs(1);

/// Until a batch is full, the thread rests this many times as long as it took to write the last
/// one: requests need the processor more than the store below does.
const REST: u32 = 64;
/// A replaced file is purged in a tenth of this time, so its rows are seldom written at all.
const REST_MAX: Duration = Duration::from_secs(20);

/// While the next batch is empty, the rests within a batch are this many times as long as usual.
const STRETCH_MAX: u32 = 5;

/// For this many rows that are written, a compaction in progress takes one step. So it ends under
/// load too.
const ROWS_A_STEP: usize = 1_000;

/// Far more than the largest batch can need.
const COUNTED_BELOW_BYTES: u64 = 1 << 30;

/// A commit that waits this long for the store below is logged.
const LONG_WAIT: Duration = Duration::from_secs(1);

/// A store that commits to memory and writes to `S` in the background.
pub struct WriteBack<S: Store> {
    shared: Arc<Shared<S>>,
    writer: Option<JoinHandle<()>>,
}

struct Shared<S> {
    below: S,
    read: ReadCache,
    /// Free space on the disk of the store below, which cannot continue after a failed write.
    room: Arc<Room>,
    /// Readers hold the lock only for a lookup.
    pending: RwLock<Pending>,
    work: Mutex<Work>,
    /// Notified when there is a batch to write, when the thread must stop, and when a batch was
    /// written.
    changed: Condvar,
}

#[derive(Default)]
struct Work {
    /// Somebody waits until all batches are written, so do not gather.
    hurry: bool,
    stop: bool,
    /// What writing one row of the last batch took.
    row_time: Duration,
    /// Why no more batches are written.
    failed: Option<String>,
}

impl<S: Store> fmt::Debug for WriteBack<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WriteBack")
            .field("waiting_batches", &self.shared.pending.read().len())
            .finish_non_exhaustive()
    }
}

impl<S: Store> WriteBack<S> {
    /// # Errors
    /// [`StoreError::Backend`] if the system cannot start a thread.
    pub fn new(below: S, room: Arc<Room>) -> Result<Self, StoreError> {
        let mut pending = Pending::default();
        pending.disk = Some(room.report()).filter(|disk| disk.total_bytes > 0);
        let shared = Arc::new(Shared {
            below,
            read: ReadCache::new(),
            room,
            pending: RwLock::new(pending),
            work: Mutex::default(),
            changed: Condvar::new(),
        });
        let for_writer = Arc::clone(&shared);
        let writer = Builder::new()
            .name("meta-store".into())
            .spawn(move || for_writer.write_batches())
            .map_err(|source| StoreError::Backend {
                doing: "starting its thread",
                source: Box::new(source),
            })?;
        Ok(Self {
            shared,
            writer: Some(writer),
        })
    }

    pub fn below(&self) -> &S {
        &self.shared.below
    }

    /// Waits until every commit is in the store below.
    pub fn drain(&self) -> Result<(), StoreError> {
        self.shared.wait_until(0)
    }
}

impl<S: Store> Drop for WriteBack<S> {
    /// When this returns, the files of the store below are closed. Batches in memory are lost
    /// unless the caller runs [`WriteBack::drain`] first.
    fn drop(&mut self) {
        self.shared.work.lock().stop = true;
        self.shared.changed.notify_all();
        if let Some(writer) = self.writer.take() {
            let _ = writer.join();
        }
    }
}

impl<S: Store> Shared<S> {
    /// The body of the writing thread.
    fn write_batches(&self) {
        let mut is_compacting = false;
        loop {
            {
                let mut work = self.work.lock();
                if !work.stop && !is_compacting && self.pending.read().is_empty() {
                    self.changed.wait_for(&mut work, TIDY_EVERY);
                }
                let gathers = |work: &mut Work| !work.stop && !work.hurry && self.pending.read().len() == 1;
                if !is_compacting {
                    self.changed.wait_while_for(&mut work, gathers, GATHER);
                }
                if work.stop {
                    return;
                }
            }
            if !self.wait_for_room() {
                return;
            }
            let (start, mut throttle) = (Instant::now(), Throttle::begin());
            let written = self.write_oldest(&mut || throttle.step(|time| self.rest(self.stretched(time))));
            let step = &mut || throttle.step(|time| self.rest(time));
            let done = written.and_then(|rows| Ok((rows, self.compact(rows, step)?)));
            let took = start.elapsed().saturating_sub(throttle.rested());
            let rows;
            match done {
                Ok(done) => (rows, is_compacting) = done,
                Err(reason) => {
                    tracing::error!(reason, "the metadata store takes no more rows");
                    self.work.lock().failed = Some(reason);
                    self.changed.notify_all();
                    return;
                }
            }
            let mut work = self.work.lock();
            self.changed.notify_all();
            work.row_time = took.checked_div(rows as u32).unwrap_or(work.row_time);
            let rests = |work: &mut Work| !work.stop && !work.hurry && self.pending.read().len() <= 1;
            if !is_compacting {
                self.changed
                    .wait_while_for(&mut work, rests, (took * REST).min(REST_MAX));
            }
        }
    }

    /// A batch need not be written before the next one is full. The rests shrink until then, so the
    /// work is spread over that time.
    fn stretched(&self, rest: Duration) -> Duration {
        rest * STRETCH_MAX * self.pending.read().room_in_next() / 100
    }

    /// Pauses within a batch, unless the next one is full already. On a low disk, the room that was
    /// found for the batch may not last.
    fn rest(&self, time: Duration) {
        if self.room.report().is_low() {
            return;
        }
        let rests = |work: &mut Work| !work.stop && !work.hurry && self.pending.read().len() <= 2;
        self.changed.wait_while_for(&mut self.work.lock(), rests, time);
    }

    /// Lets the store below free space that it does not need, after it has taken `rows`. `true`:
    /// there is more to do.
    fn compact(&self, rows: usize, step: &mut dyn FnMut()) -> Result<bool, String> {
        for _ in 0..=rows / ROWS_A_STEP {
            let disk = self.room.report();
            self.pending.write().disk = Some(disk);
            if !guarded(|| self.below.compact(disk))? {
                return Ok(false);
            }
            step();
        }
        Ok(true)
    }

    /// Whether the disk has room for the oldest batch.
    fn has_room(&self) -> bool {
        let Some(oldest) = self.pending.write().oldest() else {
            return self.room.has_for_state(0);
        };
        // Each row may be in another block. Counting them is worth its time only if room is scarce.
        let mut around = oldest.keys().len() * BLOCK_BYTES;
        if self.room.report().free_bytes < COUNTED_BELOW_BYTES {
            let counted = guarded(|| self.below.bytes_around(&mut oldest.keys().map(|key| &key[..])));
            around = counted.unwrap_or(around);
        }
        let bytes = self.pending.read().oldest_bytes() + around;
        self.room.has_for_state(bytes as u64)
    }

    /// Returns `false` if the thread must stop.
    fn wait_for_room(&self) -> bool {
        while !self.has_room() {
            self.pending.write().disk = Some(self.room.report());
            let mut work = self.work.lock();
            if work.stop {
                return false;
            }
            self.changed.wait_for(&mut work, LOOK_EVERY);
        }
        true
    }

    /// Returns the number of rows.
    fn write_oldest(&self, step: &mut dyn FnMut()) -> Result<usize, String> {
        let Some(oldest) = self.pending.write().oldest() else {
            return Ok(0);
        };
        // The batch stays readable until its rows are in the store below.
        guarded(|| self.below.commit_in_steps(oldest.to_batch(step), step))?;
        // While the batch is pending, nobody reads these rows from the store below.
        self.read.forget(oldest.keys().inspect(|_| step()));
        guarded(|| oldest.last_keys().try_for_each(|key| self.learn_gap_after(key)))?;
        self.pending.write().written();
        Ok(oldest.keys().len())
    }

    /// Most kinds of rows get rising keys. One that comes and goes within a known gap leaves no
    /// deletion to write, even if nobody has searched for it.
    fn learn_gap_after(&self, key: &Key) -> Result<(), StoreError> {
        let next = Key::new(&[&key[..], &[0]].concat());
        if let Err(generation) = self.read.gap_end(&next) {
            self.first_below(&next, &next, generation)?;
        }
        Ok(())
    }

    /// The first row of the store below in `from..to`. The search goes on to the last key with the
    /// same tag, to learn how long the gap is.
    fn first_below(&self, from: &[u8], to: &[u8], generation: Generation) -> Result<Option<Row>, StoreError> {
        let next_tag = [from.first().map_or(0, |tag| tag.saturating_add(1))];
        let end = to.max(&next_tag);
        let first = self.below.scan(from, end, 1)?.pop();
        self.read
            .keep_gap(Key::range(from, first.as_ref().map_or(end, |row| &row.0)), generation);
        Ok(first.filter(|row| row.0[..] < *to))
    }

    fn scan_below(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        let first = match self.read.gap_end(&Key::new(from)) {
            Ok(end) if *to <= *end => return Ok(Vec::new()),
            Ok(end) => return self.below.scan(&end, to, limit),
            Err(generation) => self.first_below(from, to, generation)?,
        };
        match first {
            Some((key, _)) if limit > 1 => self.below.scan(&key, to, limit),
            first => Ok(Vec::from_iter(first)),
        }
    }

    fn check(work: &Work) -> Result<(), StoreError> {
        match &work.failed {
            None => Ok(()),
            Some(reason) => Err(StoreError::Broken(format!("writing to it failed: {reason}"))),
        }
    }

    /// Delays a commit of this many rows, at most until a batch is written.
    fn pace(&self, rows: usize) {
        let mut work = self.work.lock();
        let pause = self.pending.read().pause(work.row_time.saturating_mul(rows as u32));
        self.changed.wait_for(&mut work, pause);
    }

    /// Stops a commit until the buffer has room. Every change of the cluster may wait behind it.
    fn wait_for_buffer(&self) -> Result<(), StoreError> {
        let start = Instant::now();
        self.wait_until(100)?;
        let waited = start.elapsed();
        if waited >= LONG_WAIT {
            tracing::warn!(
                ms = waited.as_millis() as u64,
                "changes have waited for the metadata store; this server's disk or processors are too busy"
            );
        }
        Ok(())
    }

    /// Waits until no more than `percent` of the room for waiting rows is taken.
    fn wait_until(&self, percent: usize) -> Result<(), StoreError> {
        let mut work = self.work.lock();
        loop {
            Self::check(&work)?;
            if self.pending.read().fullness() <= percent {
                work.hurry = false;
                return Ok(());
            }
            if self.room.is_closing() && !self.has_room() {
                return Err(StoreError::Broken("its disk is full".into()));
            }
            work.hurry = true;
            self.changed.notify_all();
            self.changed.wait_for(&mut work, LOOK_EVERY);
        }
    }
}

/// Calls the store below. sled panics on some disk errors, and callers that wait for the writing
/// thread must learn of those too.
fn guarded<T>(call: impl FnOnce() -> Result<T, StoreError>) -> Result<T, String> {
    match tolerated(call) {
        Ok(done) => done.map_err(|error| dfs_common::Error::from(error).detail),
        Err(_) => Err("the store below panicked".to_owned()),
    }
}

impl<S: Store> Rows for WriteBack<S> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.value(key)?.map(Value::into_bytes))
    }

    fn value(&self, key: &[u8]) -> Result<Option<Value>, StoreError> {
        let key = Key::new(key);
        if let Some(row) = self.shared.pending.read().get(&key) {
            return Ok(row.clone());
        }
        // A batch is removed only after the store below has its rows, so no row is missed in
        // between.
        match self.shared.read.get(&key) {
            Ok(row) => Ok(row),
            Err(generation) => {
                let row = self.shared.first_below(&key, &[&key[..], &[0]].concat(), generation)?;
                Ok(row
                    .map(|row| Value::from(row.1))
                    .inspect(|row| self.shared.read.keep(key, row, generation)))
            }
        }
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        let pending = self.shared.pending.read().range(from, to, limit);
        // Pending deletions may remove any number of the rows below, or none: most of their rows
        // never got there. So this reads more only while rows are missing.
        let (mut below, mut from, mut page_rows) = (Vec::new(), Key::new(from), limit);
        let is_pending = |key: &[u8]| pending.binary_search_by(|row| row.0[..].cmp(key)).is_ok();
        while below.len() < limit {
            let page = self.shared.scan_below(&from, to, page_rows)?;
            let next = page
                .get(page_rows - 1)
                .map(|(key, _)| Key::new(&[key, &[0][..]].concat()));
            below.extend(page.into_iter().filter(|(key, _)| !is_pending(key)));
            let Some(next) = next else { break };
            (from, page_rows) = (next, page_rows.saturating_mul(2));
        }
        Ok(merge(below, pending.iter().map(|(key, value)| (key, value)), limit))
    }
}

impl<S: Store> Store for WriteBack<S> {
    fn commit(&self, batch: Batch) -> Result<(), StoreError> {
        if batch.is_empty() {
            return Ok(());
        }
        if self.shared.pending.read().fullness() > 100 {
            self.shared.wait_for_buffer()?;
        }
        let is_missing = |key: &Key| self.shared.read.gap_end(key).is_ok();
        let is_new = self.shared.pending.write().append(batch, is_missing);
        let work = self.shared.work.lock();
        Shared::<S>::check(&work)?;
        if is_new {
            self.shared.changed.notify_all();
        }
        Ok(())
    }

    fn pace(&self, next: &Batch) -> Result<(), StoreError> {
        let fullness = self.shared.pending.read().fullness();
        if fullness > 100 {
            blocking(|| self.shared.wait_for_buffer())?;
        } else if fullness > PACED_ABOVE {
            blocking(|| self.shared.pace(next.len()));
        }
        Ok(())
    }

    fn clear(&self) -> Result<(), StoreError> {
        self.drain()?;
        self.shared.below.clear()?;
        self.shared.read.forget_all();
        Ok(())
    }

    fn spill(&self) -> Box<dyn Spill + '_> {
        Box::new(WithinRoom(self.shared.below.spill(), &self.shared.room))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use dfs_namespace::store::MemoryStore;

    /// Refuses every commit, like a store whose disk is full.
    #[derive(Default)]
    struct Full(MemoryStore);

    impl Rows for Full {
        fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
            self.0.get(key)
        }

        fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
            self.0.scan(from, to, limit)
        }
    }

    impl Store for Full {
        fn commit(&self, _batch: Batch) -> Result<(), StoreError> {
            Err(StoreError::Broken("full".into()))
        }

        fn clear(&self) -> Result<(), StoreError> {
            self.0.clear()
        }
    }

    fn store<S: Store>(below: S) -> WriteBack<S> {
        WriteBack::new(below, Arc::new(Room::open(std::path::Path::new("/nowhere")))).unwrap()
    }

    fn batch(rows: &[(u8, Option<u8>)]) -> Batch {
        let mut batch = Batch::default();
        for &(key, value) in rows {
            match value {
                Some(value) => batch.put(vec![key], vec![value]),
                None => batch.delete(vec![key]),
            }
        }
        batch
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn reads_as_if_everything_were_below(
            commits in proptest::collection::vec(
                (proptest::collection::vec((0_u8..24, proptest::option::of(any::<u8>())), 1..6), any::<bool>()), 0..30),
            from in 0_u8..24, to in 0_u8..26, limit in 0_usize..12,
        ) {
            let store = store(MemoryStore::default());
            let oracle = MemoryStore::default();
            for (rows, drain) in commits {
                store.commit(batch(&rows)).unwrap();
                oracle.commit(batch(&rows)).unwrap();
                if drain {
                    store.drain().unwrap();
                }
                prop_assert_eq!(store.scan(&[from], &[to], limit).unwrap(), oracle.scan(&[from], &[to], limit).unwrap());
                for key in 0..24 {
                    prop_assert_eq!(store.get(&[key]).unwrap(), oracle.get(&[key]).unwrap());
                }
            }
            store.drain().unwrap();
            prop_assert_eq!(store.below().scan(&[], &[255], 100).unwrap(), oracle.scan(&[], &[255], 100).unwrap());
        }
    }

    proptest! {
        /// Few reads, so that gaps are known in part.
        #[test]
        fn gaps_hide_no_row(steps in proptest::collection::vec((0_u8..12, 0_u8..16, 0_u8..17, 1_usize..4), 0..120)) {
            let (store, oracle) = (store(MemoryStore::default()), MemoryStore::default());
            for (kind, at, to, limit) in steps {
                let [key, end] = [at, to].map(|number| [number / 8, number]);
                match kind {
                    0 => store.drain().unwrap(),
                    1..=3 => prop_assert_eq!(store.get(&key).unwrap(), oracle.get(&key).unwrap()),
                    4 | 5 => prop_assert_eq!(store.scan(&key, &end, limit).unwrap(), oracle.scan(&key, &end, limit).unwrap()),
                    _ => {
                        let mut batch = Batch::default();
                        batch.set(Key::new(&key), (kind < 8).then(|| vec![to].into()));
                        store.commit(batch.clone()).unwrap();
                        oracle.commit(batch).unwrap();
                    }
                }
            }
            store.drain().unwrap();
            prop_assert_eq!(store.below().scan(&[], &[255], 100).unwrap(), oracle.scan(&[], &[255], 100).unwrap());
        }
    }

    #[test]
    fn one_search_below_serves_a_whole_gap() {
        let (store, mut last) = (store(Watched::default()), Batch::default());
        last.put([1, 200], vec![]);
        store.below().commit(last).unwrap();
        for number in 0..200 {
            assert_eq!(store.get(&[1, number]).unwrap(), None);
            assert_eq!(store.scan(&[1, number], &[1, number + 1], 8).unwrap(), []);
        }
        assert_eq!(*store.below().scanned.lock(), 1);
    }

    #[test]
    fn the_gap_after_each_kind_of_written_row_is_known() {
        let (store, mut rows) = (store(MemoryStore::default()), Batch::default());
        for key in [[1, 1], [1, 5], [2, 7]] {
            rows.put(key, vec![]);
        }
        store.commit(rows).unwrap();
        store.drain().unwrap();
        let is_missing = |key: [u8; 2]| store.shared.read.gap_end(&Key::new(&key)).is_ok();
        assert_eq!(
            [[1, 5], [1, 6], [2, 7], [2, 8]].map(is_missing),
            [false, true, false, true]
        );
    }

    #[test]
    fn commits_are_carried_whole_and_in_order() {
        let store = Arc::new(store(MemoryStore::default()));
        let watched = Arc::clone(&store);
        let watcher = std::thread::spawn(move || {
            loop {
                let rows = watched.below().scan(&[], &[255], 10).unwrap();
                // Every commit writes the same value to all keys.
                assert!(rows.windows(2).all(|pair| pair[0].1 == pair[1].1), "{rows:?}");
                if rows.first().is_some_and(|row| row.1 == [0xff, 0xff]) {
                    return;
                }
            }
        });
        for number in 0..=u16::MAX {
            let mut commit = Batch::default();
            for key in 0..5_u8 {
                commit.put(vec![key], number.to_be_bytes().to_vec());
            }
            store.commit(commit).unwrap();
        }
        watcher.join().unwrap();
    }

    /// Counts the rows that scans return. Its commits wait while `gate` is locked.
    #[derive(Default)]
    struct Watched {
        rows: MemoryStore,
        scanned: Mutex<usize>,
        gate: Mutex<()>,
    }

    impl Rows for Watched {
        fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
            self.rows.get(key)
        }
        fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
            let rows = self.rows.scan(from, to, limit)?;
            *self.scanned.lock() += rows.len();
            Ok(rows)
        }
    }

    impl Store for Watched {
        fn commit(&self, batch: Batch) -> Result<(), StoreError> {
            let _gate = self.gate.lock();
            self.rows.commit(batch)
        }
        fn clear(&self) -> Result<(), StoreError> {
            self.rows.clear()
        }
    }

    #[test]
    fn a_scan_reads_no_more_for_deletions_of_rows_that_are_not_below() {
        let rows = |keys: std::ops::Range<u8>, value| batch(&keys.map(|key| (key, value)).collect::<Vec<_>>());
        let store = store(Watched::default());
        store.below().commit(rows(100..250, Some(1))).unwrap();
        let _stopped = store.below().gate.lock();
        store.commit(rows(0..100, None)).unwrap();
        assert_eq!(store.scan(&[], &[255], 1).unwrap(), [(vec![100], vec![1])]);
        assert_eq!(*store.below().scanned.lock(), 1);
        store.commit(rows(100..200, None)).unwrap();
        assert_eq!(store.scan(&[], &[255], 1).unwrap(), [(vec![200], vec![1])]);
    }

    #[test]
    fn commits_wait_while_the_store_below_is_stuck_and_go_on_after_it() {
        let store = store(Watched::default());
        let stopped = store.below().gate.lock();
        let large = |key| {
            let mut batch = Batch::default();
            batch.put(vec![key], vec![0; 3 << 20]);
            batch
        };
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| (0..20).try_for_each(|key| store.commit(large(key))));
            while !store.shared.work.lock().hurry {
                std::thread::sleep(Duration::from_millis(5));
            }
            let fullness = store.shared.pending.read().fullness();
            drop(stopped);
            writer.join().unwrap().unwrap();
            assert!((101..=110).contains(&fullness), "{fullness} %");
        });
        store.drain().unwrap();
        assert_eq!(store.below().scan(&[], &[255], 100).unwrap().len(), 20);
    }

    #[test]
    fn a_store_that_fails_is_told_to_the_next_commit() {
        let store = store(Full::default());
        store.commit(batch(&[(1, Some(1))])).unwrap();
        assert!(store.drain().is_err());
        assert!(store.commit(batch(&[(2, Some(2))])).is_err());
        assert_eq!(store.get(&[1]).unwrap(), Some(vec![1]));
    }
}
