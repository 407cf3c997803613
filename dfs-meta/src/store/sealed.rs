//! The store on disk: sled with sealed values. The key of each row is the associated data of its
//! value, so a row that was moved to another key does not open.
//!
//! The database is in a numbered subdirectory. sled does not return the space of removed rows to
//! the file system. So a database that is much larger than its rows is copied to the next number
//! while it is in use; see [`compaction`](super::compaction). The database with the lowest number
//! is the valid one.

use std::path::{Path, PathBuf};
use std::time::Instant;

use dfs_common::wire::meta::DiskRoom;
use dfs_consensus::{MachineError, Seal};
use dfs_crypto::LtHash;
use dfs_namespace::store::{Batch, Row, Rows, Spill, Store, StoreError, keys};
use parking_lot::{Mutex, RwLock};

use super::compaction::Compaction;
use super::database::{Database, Sum, backend};
use super::digest::{self, DIGEST_KEY, StateDigest};
use super::spill::SpillFile;
use super::writes::Writes;

/// More than the lengths and the seal that a row has in a redo record.
const ROW_OVERHEAD_BYTES: usize = 64;

/// Returns the number of the valid database. Removes everything else in the store's directory: an
/// unfinished copy, and what a finished copy has left over.
fn numbered(directory: &Path) -> std::io::Result<u64> {
    std::fs::create_dir_all(directory)?;
    let mut numbers = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let number = entry.file_name().to_str().and_then(|name| name.parse::<u64>().ok());
        numbers.push((number, entry.path()));
    }
    let lowest = numbers.iter().filter_map(|(number, _)| *number).min();
    for (_, path) in numbers
        .iter()
        .filter(|(number, _)| number.is_none() || *number != lowest)
    {
        if path.is_dir() {
            std::fs::remove_dir_all(path)?;
        } else {
            std::fs::remove_file(path)?;
        }
    }
    Ok(lowest.unwrap_or(0))
}

/// Rows in sled, with sealed values.
///
/// A reader never waits for a commit, and may see a part of it. [`WriteBack`](super::WriteBack)
/// hides that, since it answers for the rows of a batch until all of them are here.
#[derive(derive_more::Debug)]
#[debug("SledStore {{ .. }}")]
pub struct SledStore {
    directory: PathBuf,
    sealer: Box<dyn Seal>,
    /// Readers lock it for one call. A finished copy replaces it.
    current: RwLock<Database>,
    /// Locked during every operation that writes.
    writing: Mutex<WriteState>,
}

struct WriteState {
    /// The sum of all rows in the current database.
    sum: Sum,
    /// The hash of its plain rows.
    hash: LtHash,
    number: u64,
    compaction: Compaction,
}

impl SledStore {
    /// Opens or creates the store in `directory`, which must contain nothing else.
    ///
    /// # Errors
    /// [`StoreError::Open`] if sled cannot open it. The caller then deletes the directory and
    /// rebuilds the state.
    pub fn open(directory: &Path, sealer: impl Seal) -> Result<Self, StoreError> {
        let failed = |source| StoreError::Open {
            directory: directory.display().to_string(),
            source,
        };
        let number = numbered(directory).map_err(|error| failed(error.into()))?;
        let (database, sum) = Database::open(directory.join(number.to_string())).map_err(failed)?;
        let store = Self {
            directory: directory.to_owned(),
            sealer: Box::new(sealer),
            current: RwLock::new(database),
            writing: Mutex::new(WriteState {
                sum,
                hash: LtHash::EMPTY,
                number,
                compaction: Compaction::default(),
            }),
        };
        if sum != Sum::default() {
            let stored = store.get(&DIGEST_KEY)?.and_then(|bytes| LtHash::from_bytes(&bytes));
            store.writing.lock().hash = stored.ok_or_else(|| failed("it has rows, but no digest".into()))?;
        }
        Ok(store)
    }

    /// The digest after the last commit.
    pub fn digest(&self) -> Result<StateDigest, StoreError> {
        let writing = self.writing.lock();
        Ok(StateDigest {
            position: self.get(&keys::POSITION)?,
            digest: writing.hash.digest(),
        })
    }

    /// Writes out what sled holds in memory, so that the next start is quick. It is not durable,
    /// and does not have to be.
    pub fn flush(&self) -> Result<(), StoreError> {
        self.current.read().flush()
    }

    fn open_value(&self, key: &[u8], sealed: &[u8]) -> Result<Vec<u8>, StoreError> {
        self.sealer
            .open(key, sealed)
            .map_err(|source| StoreError::Unsealable { source })
    }
}

fn not_sealed(source: MachineError) -> StoreError {
    StoreError::Backend {
        doing: "sealing a row",
        source,
    }
}

impl Rows for SledStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let sealed = self.current.read().tree()?.get(key).map_err(backend("reading a row"))?;
        sealed.map(|sealed| self.open_value(key, &sealed)).transpose()
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        if to <= from {
            return Ok(Vec::new());
        }
        self.current
            .read()
            .tree()?
            .range(from..to)
            .take(limit)
            .map(|row| {
                let (key, sealed) = row.map_err(backend("reading rows"))?;
                let value = self.open_value(&key, &sealed)?;
                Ok((key.to_vec(), value))
            })
            .collect()
    }
}

impl Store for SledStore {
    fn commit(&self, batch: Batch) -> Result<(), StoreError> {
        self.commit_in_steps(batch, &mut || ())
    }

    fn commit_in_steps(&self, batch: Batch, step: &mut dyn FnMut()) -> Result<(), StoreError> {
        let mut writing = self.writing.lock();
        let current = self.current.read();
        let mut sealed =
            Writes::with_capacity(batch.bytes() + batch.len() * ROW_OVERHEAD_BYTES + 2 * writing.hash.as_bytes().len());
        let mut sum = writing.sum;
        let mut copied = writing.compaction.batch();
        let mut hash = writing.hash.clone();
        let stored = |key: &[u8]| current.tree()?.get(key).map_err(backend("reading a row"));
        // The digest is one more row.
        let mut seal = self.sealer.run(batch.len() as u32 + 1).map_err(not_sealed)?;
        let mut write = |key: &[u8], old: Option<&[u8]>, plain: Option<&[u8]>| {
            let new = plain.map(|plain| seal(key, plain)).transpose().map_err(not_sealed)?;
            sum.replace(key, old, new.as_deref());
            if let Some(copied) = &mut copied {
                copied.row(key, old, new.as_deref());
            }
            sealed.push(key, new.as_deref());
            Ok::<_, StoreError>(())
        };
        for (key, value) in batch.iter() {
            step();
            let old = stored(key)?;
            let old_value = old.as_ref().map(|old| self.open_value(key, old)).transpose()?;
            // Most remembered answers are written and removed before they get here.
            if old_value.as_deref() != value {
                digest::update(&mut hash, key, old_value.as_deref(), value)?;
                write(key, old.as_deref(), value)?;
            }
        }
        write(&DIGEST_KEY, stored(&DIGEST_KEY)?.as_deref(), Some(hash.as_bytes()))?;
        current.commit(sealed, sum, step)?;
        writing.sum = sum;
        writing.hash = hash;
        writing.compaction.commit(copied);
        Ok(())
    }

    fn clear(&self) -> Result<(), StoreError> {
        let mut writing = self.writing.lock();
        writing.compaction.give_up("the state is replaced");
        self.current.read().tree()?.clear().map_err(backend("clearing"))?;
        writing.sum = Sum::default();
        writing.hash = LtHash::EMPTY;
        Ok(())
    }

    fn compact(&self, disk: DiskRoom) -> Result<bool, StoreError> {
        let mut writing = self.writing.lock();
        let WriteState {
            sum,
            number,
            compaction,
            ..
        } = &mut *writing;
        let next = self.directory.join((*number + 1).to_string());
        let copy = compaction.step(&self.current.read(), *sum, disk, next, Instant::now())?;
        if let Some(copy) = copy {
            let before = std::mem::replace(&mut *self.current.write(), copy);
            *number += 1;
            compaction.left_behind(before, Instant::now());
        }
        Ok(compaction.is_under_way())
    }

    fn spill(&self) -> Box<dyn Spill + '_> {
        Box::new(SpillFile::new(&self.directory, &*self.sealer))
    }
}

/// Leaves values unsealed. The sealing itself has its own tests.
#[cfg(test)]
pub(super) struct Plain;

#[cfg(test)]
impl Seal for Plain {
    fn seal(&self, _: &[u8], plain: &[u8]) -> Result<Vec<u8>, MachineError> {
        Ok(plain.to_vec())
    }
    fn open(&self, _: &[u8], sealed: &[u8]) -> Result<Vec<u8>, MachineError> {
        Ok(sealed.to_vec())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(rows: &[(&[u8], Option<&[u8]>)]) -> Batch {
        let mut batch = Batch::default();
        for (key, value) in rows {
            match value {
                Some(value) => batch.put(key, value.to_vec()),
                None => batch.delete(key),
            }
        }
        batch
    }

    #[test]
    fn a_store_with_a_lost_or_changed_row_does_not_open() {
        let directory = tempfile::tempdir().unwrap();
        let open = || SledStore::open(directory.path(), Plain);
        let store = open().unwrap();
        store
            .commit(batch(&[(b"a", Some(b"1")), (b"b", Some(b"2")), (b"c", Some(b"3"))]))
            .unwrap();
        store
            .commit(batch(&[(b"a", Some(b"4")), (b"b", None), (b"x", None)]))
            .unwrap();
        assert_eq!(store.scan(&[], &[0xff], 10).unwrap().len(), 2);
        store.flush().unwrap();
        drop(store);
        let store = open().unwrap();
        store.current.read().tree().unwrap().remove(b"c").unwrap();
        store.flush().unwrap();
        drop(store);
        let error = dfs_common::Error::from(open().unwrap_err());
        assert!(error.detail.contains("do not add up"), "{error}");
    }

    /// Copies the files of an open store, as the death of its process would leave them.
    fn copy_files(from: &Path, to: &Path) {
        std::fs::create_dir_all(to).unwrap();
        for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
            let target = to.join(entry.file_name());
            if entry.path().is_dir() {
                copy_files(&entry.path(), &target);
            } else {
                std::fs::copy(entry.path(), target).unwrap();
            }
        }
    }

    #[test]
    fn a_commit_that_is_stuck_halfway_stops_no_reader_and_a_start_completes_it() {
        // sled stops a writer when a subscriber has left 1,024 events unread.
        const ROWS: u32 = 2_000;
        let (directory, crashed) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let store = SledStore::open(directory.path(), Plain).unwrap();
        store.commit(batch(&[(b"old", Some(b"1"))])).unwrap();
        let mut large = Batch::default();
        for row in 0..ROWS {
            large.put(row.to_be_bytes(), value(row));
        }
        let mut events = store.current.read().tree().unwrap().watch_prefix([0]);
        let answer = std::thread::scope(|scope| {
            scope.spawn(|| store.commit(large).unwrap());
            events.next().unwrap();
            let (answer, answered) = std::sync::mpsc::channel();
            let (store, from, to) = (&store, directory.path(), crashed.path());
            scope.spawn(move || {
                while store.get(&1_024_u32.to_be_bytes()).unwrap().is_none() {
                    std::thread::yield_now();
                }
                store.flush().unwrap();
                copy_files(from, to);
                answer.send(store.scan(&[], &[0xff], usize::MAX).unwrap().len())
            });
            let answer = answered.recv_timeout(std::time::Duration::from_secs(30));
            events.by_ref().take(ROWS as usize - 1).for_each(drop);
            answer
        });
        assert!(answer.unwrap() < ROWS as usize, "the commit was not stuck");
        let started = SledStore::open(crashed.path(), Plain).unwrap();
        let rows = |store: &SledStore| store.scan(&[], &[0xff], usize::MAX).unwrap();
        assert!(rows(&started) == rows(&store));
        assert_eq!(started.digest().unwrap(), store.digest().unwrap());
    }

    /// Bits that are flipped in turn, spread evenly over the file.
    const PLACES: usize = 40;

    fn value(commit: u32) -> Vec<u8> {
        [commit.to_be_bytes(); 40].concat()
    }

    /// A closed store. Each of its commits has added one row and replaced another.
    struct Written(tempfile::TempDir);

    impl Written {
        fn new(commits: u32) -> Self {
            let directory = tempfile::tempdir().unwrap();
            let store = SledStore::open(directory.path(), Plain).unwrap();
            for commit in 1..=commits {
                let (key, value) = (commit.to_be_bytes(), value(commit));
                store
                    .commit(batch(&[(&key, Some(&value)), (b"last", Some(&value))]))
                    .unwrap();
            }
            store.flush().unwrap();
            drop(store);
            Self(directory)
        }

        fn read_back(&self) {
            drop(SledStore::open(self.0.path(), Plain).unwrap());
        }

        /// Opens a damaged copy, checks that it has exactly the rows of some commit, and returns
        /// that commit. `None`: it does not open.
        fn damaged(&self, damage: impl FnOnce(&mut [u8])) -> Option<u32> {
            let directory = tempfile::tempdir().unwrap();
            let copy = directory.path().join("0");
            std::fs::create_dir(&copy).unwrap();
            for entry in std::fs::read_dir(self.0.path().join("0")).unwrap().map(Result::unwrap) {
                if entry.path().is_file() {
                    std::fs::copy(entry.path(), copy.join(entry.file_name())).unwrap();
                }
            }
            let mut bytes = std::fs::read(copy.join("db")).unwrap();
            damage(&mut bytes);
            std::fs::write(copy.join("db"), bytes).unwrap();
            let store = SledStore::open(directory.path(), Plain).ok()?;
            let rows = store.scan(&[], &[0xff], 1_000).unwrap();
            let last = rows.len().saturating_sub(1) as u32;
            let mut expected: Vec<Row> = (1..=last)
                .map(|commit| (commit.to_be_bytes().to_vec(), value(commit)))
                .collect();
            expected.extend((last > 0).then(|| (b"last".to_vec(), value(last))));
            assert!(rows == expected, "{last} commits");
            Some(last)
        }

        fn flip_each_place(&self) -> Vec<Option<u32>> {
            let flip = |place: usize| {
                self.damaged(|bytes| {
                    let end = bytes.iter().rposition(|&byte| byte != 0).unwrap();
                    bytes[end * place / PLACES] ^= 0x10;
                })
            };
            (0..PLACES).map(flip).collect()
        }

        /// Flips a bit in every copy of the row that this commit added.
        fn flip_row(&self, commit: u32) -> Option<u32> {
            let value = value(commit);
            self.damaged(|bytes| {
                let windows = bytes.windows(value.len()).enumerate();
                let copies: Vec<usize> = windows.filter(|(_, it)| *it == value).map(|(at, _)| at).collect();
                assert!(!copies.is_empty());
                for at in copies {
                    bytes[at + value.len() / 2] ^= 0x10;
                }
            })
        }
    }

    /// sled writes a log and cuts it off at a damaged record, unless a start has already read it
    /// back. So damage may return an older state, which consensus brings up to date, but never a
    /// state that did not exist.
    #[test]
    fn a_flipped_bit_changes_no_row_unnoticed() {
        // They fit into one segment of sled.
        const COMMITS: u32 = 100;
        let written = Written::new(COMMITS);
        assert!(written.flip_each_place().into_iter().flatten().max() < Some(COMMITS));
        written.read_back();
        let read_back = written.flip_each_place();
        assert!(read_back.contains(&None), "nothing was noticed");
        assert!(read_back.iter().flatten().all(|&last| last == COMMITS), "{read_back:?}");
    }

    /// In a log of several segments, sled skips the rest of a damaged one and goes on with the
    /// next. If later records have replaced all that it skips, no row is lost. So only a flip in a
    /// live row must be noticed.
    #[test]
    fn a_flipped_bit_in_an_earlier_segment_changes_no_row_unnoticed() {
        const COMMITS: u32 = 600;
        const HIT: u32 = COMMITS / 2;
        let written = Written::new(COMMITS);
        let fresh = written.flip_each_place();
        assert!(fresh.iter().any(|&last| last != Some(COMMITS)), "nothing was noticed");
        assert!(written.flip_row(HIT) < Some(HIT));
        written.read_back();
        let read_back = written.flip_each_place();
        assert!(read_back.iter().flatten().all(|&last| last == COMMITS), "{read_back:?}");
        assert_eq!(written.flip_row(HIT), None);
    }

    #[test]
    fn an_emptied_store_opens() {
        let directory = tempfile::tempdir().unwrap();
        let store = SledStore::open(directory.path(), Plain).unwrap();
        store.commit(batch(&[(b"a", Some(b"1"))])).unwrap();
        store.clear().unwrap();
        store.flush().unwrap();
        drop(store);
        let store = SledStore::open(directory.path(), Plain).unwrap();
        store.commit(batch(&[(b"a", Some(b"1"))])).unwrap();
        assert_eq!(store.get(b"a").unwrap().unwrap(), b"1");
    }
}
