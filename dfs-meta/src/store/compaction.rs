//! Compaction: copies a database that is much larger than its rows into a new one, while it is in
//! use.
//!
//! The copy goes through the keys in order. A commit meanwhile goes to the current database, and
//! also to the copy if the copy has already passed its key. After the last key the copy has the
//! same rows, which their sums prove, and replaces the current database. Sealed values are copied
//! as they are: they are bound to their keys, which do not change.
//!
//! If a copy fails, for lack of space or another reason, it is abandoned, and the current database
//! stays in use.

use std::fmt::Display;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use dfs_common::wire::meta::DiskRoom;
use dfs_namespace::store::StoreError;
use dfs_tasks::tolerated;

use super::checksum::{CHECKSUM_KEY, Sum};
use super::database::{Database, backend};
use super::writes::Writes;

/// A database is copied when it exceeds its rows by this much.
const WORTH: Excess = Excess {
    times: 4,
    bytes: 64 << 20,
};

/// The same when the disk is low on space.
const WORTH_WHILE_LOW: Excess = Excess {
    times: 2,
    bytes: 16 << 20,
};

/// Space for a copy, as a multiple of its rows. Most copies take about as much as their rows.
const COPY_TIMES: u64 = 2;

/// Bytes that must stay free beside a copy.
const KEPT_FREE_BYTES: u64 = 12 << 20;

/// Rows and bytes that one step copies, at most.
const STEP_ROWS: usize = 1_000;
const STEP_BYTES: usize = 1 << 20;

/// Pause between two checks whether a copy is worthwhile.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// Pause after an abandoned copy.
const PAUSE: Duration = Duration::from_secs(5);

/// sled closes a database in threads of its own. Its files are left alone for this long.
const RELEASE: Duration = Duration::from_secs(1);

/// How much larger than its rows a database is.
#[derive(Clone, Copy)]
struct Excess {
    times: u64,
    bytes: u64,
}

/// What the last copy took.
#[derive(Clone, Copy, Debug, Default)]
struct Baseline {
    rows_bytes: u64,
    database_bytes: u64,
}

impl Baseline {
    /// What these rows take in a new database, going by the last copy: no more than that took, and
    /// less if rows were removed since.
    fn least_bytes(self, rows_bytes: u64) -> u64 {
        let scaled = u128::from(self.database_bytes) * u128::from(rows_bytes) / u128::from(self.rows_bytes.max(1));
        let scaled = u64::try_from(scaled).unwrap_or(u64::MAX);
        self.database_bytes.min(scaled).max(rows_bytes)
    }
}

/// Whether a database of this size is worth a copy.
fn is_worth_it(disk: DiskRoom, rows_bytes: u64, database_bytes: u64, baseline: Baseline) -> bool {
    let excess = if disk.is_low() { WORTH_WHILE_LOW } else { WORTH };
    let least_bytes = baseline.least_bytes(rows_bytes);
    database_bytes > excess.times.saturating_mul(least_bytes).saturating_add(excess.bytes)
}

/// Bytes that must be free for a copy of these rows.
const fn needed(rows_bytes: u64) -> u64 {
    COPY_TIMES * rows_bytes + KEPT_FREE_BYTES
}

/// A copy in progress.
struct Copy {
    database: Database,
    sum: Sum,
    /// The copy has every row with a smaller key.
    passed: Vec<u8>,
    from_bytes: u64,
}

/// The rows of one commit that also go to the copy.
pub(super) struct CopiedBatch {
    passed: Vec<u8>,
    sum: Sum,
    batch: Writes,
}

impl CopiedBatch {
    /// Records that a row changed from `old` to `new`.
    pub(super) fn row(&mut self, key: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) {
        if key >= self.passed.as_slice() {
            return;
        }
        self.sum.replace(key, old, new);
        self.batch.push(key, new);
    }
}

/// The copy in progress, and when to check again.
#[derive(Default)]
pub(super) struct Compaction {
    copy: Option<Copy>,
    /// An unused database, to be deleted when sled has closed it.
    left: Option<(PathBuf, Instant)>,
    baseline: Baseline,
    /// The lack of space has been logged.
    is_logged: bool,
    not_before: Option<Instant>,
}

impl Compaction {
    pub(super) fn is_under_way(&self) -> bool {
        self.copy.is_some()
    }

    /// Collects the copy's rows of a commit. `None` if no copy is in progress.
    pub(super) fn batch(&self) -> Option<CopiedBatch> {
        self.copy.as_ref().map(|copy| CopiedBatch {
            passed: copy.passed.clone(),
            sum: copy.sum,
            batch: Writes::default(),
        })
    }

    /// Writes the copy's part of a commit that is already in the current database.
    pub(super) fn commit(&mut self, batch: Option<CopiedBatch>) {
        let Some(batch) = batch.filter(|copied| !copied.batch.is_empty()) else {
            return;
        };
        self.write(batch.batch, batch.sum);
    }

    /// Writes to the copy, and abandons it if that fails. sled panics on some disk errors.
    fn write(&mut self, batch: Writes, sum: Sum) {
        let Some(copy) = &mut self.copy else {
            return;
        };
        match tolerated(|| copy.database.fill(batch, sum)) {
            Ok(Ok(())) => copy.sum = sum,
            Ok(Err(error)) => self.give_up(&dfs_common::Error::from(error).detail),
            Err(_) => self.give_up("sled panicked"),
        }
    }

    pub(super) fn give_up(&mut self, why: &(impl Display + ?Sized)) {
        let Some(copy) = self.copy.take() else {
            return;
        };
        tracing::info!(%why, "compaction of the applied state is abandoned, and tried again later");
        let now = Instant::now();
        self.not_before = Some(now + PAUSE);
        self.left_behind(copy.database, now);
    }

    /// Closes a database that is no longer used, and has its files deleted later.
    pub(super) fn left_behind(&mut self, database: Database, now: Instant) {
        self.left = Some((database.path.clone(), now));
        drop(database.close());
    }

    /// Copies some rows. If no copy is in progress, checks whether one is worthwhile and begins it
    /// in a new database at `next`. Returns the copy when it has all rows.
    pub(super) fn step(
        &mut self,
        current: &Database,
        sum: Sum,
        disk: DiskRoom,
        next: PathBuf,
        now: Instant,
    ) -> Result<Option<Database>, StoreError> {
        self.remove_left(now);
        if self.copy.is_none() {
            self.begin(current, sum, disk, next, now)?;
        } else if disk.free_bytes < KEPT_FREE_BYTES {
            self.give_up("there is no room for a copy");
        }
        let Some(copy) = &self.copy else {
            return Ok(None);
        };
        let mut rows = Writes::default();
        let (mut copied, mut last, mut bytes) = (copy.sum, None, 0);
        for row in current
            .tree()?
            .range(copy.passed.as_slice()..&CHECKSUM_KEY)
            .take(STEP_ROWS)
        {
            let (key, sealed) = row.map_err(backend("reading rows"))?;
            bytes += key.len() + sealed.len();
            copied.add(&key, &sealed);
            rows.push(&key, Some(&sealed));
            last = Some(key);
            if bytes >= STEP_BYTES {
                break;
            }
        }
        let Some(last) = last else {
            return Ok(self.finish(sum, now));
        };
        self.write(rows, copied);
        if let Some(copy) = &mut self.copy {
            copy.passed = [&*last, &[0]].concat();
        }
        Ok(None)
    }

    fn begin(
        &mut self,
        current: &Database,
        sum: Sum,
        disk: DiskRoom,
        next: PathBuf,
        now: Instant,
    ) -> Result<(), StoreError> {
        if self.left.is_some() || self.not_before.is_some_and(|at| now < at) {
            return Ok(());
        }
        self.not_before = Some(now + LOOK_EVERY);
        let from_bytes = current.bytes_on_disk()?;
        if !is_worth_it(disk, sum.bytes, from_bytes, self.baseline) {
            return Ok(());
        }
        if disk.free_bytes < needed(sum.bytes) {
            if !self.is_logged {
                let (free_mib, needed_mib) = (disk.free_bytes >> 20, needed(sum.bytes) >> 20);
                tracing::info!(free_mib, needed_mib, "there is no room to compact the applied state");
            }
            self.is_logged = true;
            return Ok(());
        }
        self.is_logged = false;
        match Database::open(next) {
            Ok((database, sum)) => {
                self.copy = Some(Copy {
                    database,
                    sum,
                    passed: Vec::new(),
                    from_bytes,
                });
                if sum != Sum::default() {
                    self.give_up("an older copy is in the way");
                }
            }
            Err(error) => {
                tracing::info!(%error, "cannot compact the applied state now");
                self.not_before = Some(now + PAUSE);
            }
        }
        Ok(())
    }

    /// The copy has passed all rows.
    fn finish(&mut self, sum: Sum, now: Instant) -> Option<Database> {
        let copy = self.copy.as_ref()?;
        if copy.sum != sum {
            tracing::error!("a copy of the applied state is not what was copied");
            self.give_up("the copy differs");
            return None;
        }
        let size = tolerated(|| {
            copy.database.flush()?;
            copy.database.bytes_on_disk()
        });
        let Ok(Ok(to_bytes)) = size else {
            self.give_up("cannot write out the copy");
            return None;
        };
        tracing::info!(
            from_mib = copy.from_bytes >> 20,
            to_mib = to_bytes >> 20,
            "the applied state was compacted"
        );
        self.baseline = Baseline {
            rows_bytes: sum.bytes,
            database_bytes: to_bytes,
        };
        self.not_before = Some(now + LOOK_EVERY);
        self.copy.take().map(|copy| copy.database)
    }

    fn remove_left(&mut self, now: Instant) {
        let Some((path, since)) = &self.left else {
            return;
        };
        if now < *since + RELEASE {
            return;
        }
        // A start that finds only a part of it must not take it for a database, so its name is no
        // number.
        let gone = path.with_extension("gone");
        let removed = std::fs::rename(path, &gone).and_then(|()| std::fs::remove_dir_all(&gone));
        if let Err(error) = removed {
            tracing::warn!(%error, path = %gone.display(), "cannot remove an old copy of the applied state");
        }
        self.left = None;
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::super::SledStore;
    use super::super::digest::from_scratch;
    use super::super::sealed::Plain;
    use super::*;
    use dfs_namespace::store::{Batch, MemoryStore, Rows, Store};

    const LOW: DiskRoom = DiskRoom {
        total_bytes: 1 << 30,
        free_bytes: 40 << 20,
        kept_bytes: 50 << 20,
    };

    const EVERYTHING: ([u8; 0], [u8; 1]) = ([], [0xff]);

    /// The store, and the rows that it must contain.
    struct Pair(SledStore, MemoryStore);

    impl Pair {
        fn open(directory: &Path) -> Self {
            // sled releases its lock in a thread of its own, a moment after it was dropped.
            let opened = (0..500).find_map(|_| {
                std::thread::sleep(Duration::from_millis(10));
                SledStore::open(directory, Plain).ok()
            });
            Self(opened.unwrap(), MemoryStore::default())
        }

        fn commit(&self, rows: impl IntoIterator<Item = (u32, Option<Vec<u8>>)>) {
            let mut batch = Batch::default();
            for (key, value) in rows {
                match value {
                    Some(value) => batch.put(key.to_be_bytes(), value),
                    None => batch.delete(key.to_be_bytes()),
                }
            }
            self.0.commit(batch.clone()).unwrap();
            self.1.commit(batch).unwrap();
        }

        /// Writes 60 MiB and keeps one row in a hundred.
        fn bloat(&self) {
            for round in 0..30 {
                self.commit((0..100).map(|row| (round * 100 + row, Some(vec![row as u8; 20_000]))));
            }
            for round in 0..30 {
                self.commit((1..100).map(|row| (round * 100 + row, None)));
            }
        }

        fn check(&self) {
            let (from, to) = EVERYTHING;
            let rows = self.1.scan(&from, &to, 10_000).unwrap();
            assert_eq!(self.0.scan(&from, &to, 10_000).unwrap(), rows);
            assert_eq!(self.0.digest().unwrap().digest, from_scratch(&rows));
        }
    }

    fn size(directory: &Path) -> u64 {
        fs::read_dir(directory)
            .unwrap()
            .map(|entry| {
                let entry = entry.unwrap();
                // sled removes some of its files in the background.
                entry.metadata().map_or(0, |found| {
                    if found.is_dir() {
                        size(&entry.path())
                    } else {
                        found.len()
                    }
                })
            })
            .sum()
    }

    fn names(directory: &Path) -> Vec<String> {
        let mut names: Vec<_> = fs::read_dir(directory)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    #[test]
    fn a_database_becomes_smaller_while_it_is_written() {
        let directory = tempfile::tempdir().unwrap();
        let pair = Pair::open(directory.path());
        pair.bloat();
        pair.0.flush().unwrap();
        let before = size(directory.path());
        assert!(pair.0.compact(LOW).unwrap());
        // Changes, removes and adds rows before, at and after the position of the copy.
        let mut number: u32 = 0;
        loop {
            let more = pair.0.compact(LOW).unwrap();
            for _ in 0..10 {
                number = number.wrapping_mul(1_103_515_245).wrapping_add(12_345);
                let key = (number >> 8) % 3_000;
                let value = (number & 0x80 == 0).then(|| vec![number as u8; 30_000]);
                pair.commit([(key, value), (key + 1, None), (key / 2, Some(vec![1; 10]))]);
            }
            pair.check();
            if !more {
                break;
            }
        }
        std::thread::sleep(RELEASE);
        let _ = pair.0.compact(LOW).unwrap();
        pair.commit([(7, Some(vec![7]))]);
        pair.check();
        pair.0.flush().unwrap();
        let after = size(directory.path());
        assert!(after * 2 < before, "{before} bytes became {after}");
        assert_eq!(names(directory.path()), ["1"]);
        let Pair(store, expected) = pair;
        drop(store);
        Pair(Pair::open(directory.path()).0, expected).check();
    }

    #[test]
    fn a_copy_that_was_not_finished_is_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let pair = Pair::open(directory.path());
        pair.bloat();
        assert!(pair.0.compact(LOW).unwrap());
        pair.commit([(0, Some(vec![9])), (2_900, None)]);
        assert_eq!(names(directory.path()), ["0", "1"]);
        let Pair(store, expected) = pair;
        store.flush().unwrap();
        drop(store);
        let again = Pair(Pair::open(directory.path()).0, expected);
        again.check();
        assert_eq!(names(directory.path()), ["0"]);

        assert!(again.0.compact(LOW).unwrap());
        let full = DiskRoom {
            free_bytes: KEPT_FREE_BYTES - 1,
            ..LOW
        };
        assert!(!again.0.compact(full).unwrap(), "without room it is given up");
        std::thread::sleep(RELEASE);
        let _ = again.0.compact(full).unwrap();
        assert_eq!(names(directory.path()), ["0"]);
        again.check();
        assert!(!again.0.compact(LOW).unwrap(), "not again at once");
    }

    #[test]
    fn worth_it() {
        const MIB: u64 = 1 << 20;
        let roomy = DiskRoom {
            free_bytes: 900 * MIB,
            ..LOW
        };
        let none = Baseline::default();
        let baseline = |rows, database| Baseline {
            rows_bytes: rows * MIB,
            database_bytes: database * MIB,
        };
        assert!(is_worth_it(LOW, MIB, 19 * MIB, none));
        assert!(!is_worth_it(LOW, MIB, 17 * MIB, none), "little to win");
        assert!(!is_worth_it(roomy, MIB, 60 * MIB, none), "there is room");
        assert!(is_worth_it(roomy, MIB, 70 * MIB, none));
        assert!(!is_worth_it(LOW, 60 * MIB, 130 * MIB, none), "most of it is rows");
        assert!(
            !is_worth_it(LOW, 20 * MIB, 100 * MIB, baseline(20, 60)),
            "it did not help before"
        );
        assert!(
            is_worth_it(roomy, MIB, 90 * MIB, baseline(60, 66)),
            "most rows were removed since the last copy"
        );
        assert!(
            is_worth_it(roomy, 2 * MIB, 110 * MIB, baseline(0, 8)),
            "an empty database has a size too"
        );
        assert_eq!(needed(20 * MIB), 52 * MIB);
    }
}
