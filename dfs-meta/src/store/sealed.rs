//! The store on disk: sled with sealed values. The key of each [item](super::items) is the
//! associated data of its value, so one that was moved to another key does not open.
//!
//! The database is in a numbered subdirectory. sled does not return the space of removed rows to
//! the file system. So a database that is much larger than its rows is copied to the next number
//! while it is in use; see [`compaction`](super::compaction). The database with the lowest number
//! is the valid one.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use dfs_common::wire::meta::DiskRoom;
use dfs_consensus::{MachineError, Seal};
use dfs_crypto::LtHash;
use dfs_namespace::store::{Batch, Row, Rows, Spill, Store, StoreError, keys};
use parking_lot::{Mutex, RwLock};

use super::block::BLOCK_BYTES;
use super::checksum::{CHECKSUM_KEY, Sum};
use super::compaction::Compaction;
use super::database::{Database, backend};
use super::digest::{DIGEST_KEY, StateDigest};
use super::items::{ItemChange, Items, Layout};
use super::spill::SpillFile;
use super::writes::Writes;

/// More than the key, the lengths and the seal that most items have in a redo record.
const ITEM_OVERHEAD_BYTES: usize = 64;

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
    /// The digest is then a block too. So the release before does not open the database, and
    /// rebuilds it.
    writes_blocks: AtomicBool,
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
            writes_blocks: AtomicBool::new(false),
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
        let digest = store.items(&store.current.read())?.first(&DIGEST_KEY, &CHECKSUM_KEY)?;
        if digest.is_none_or(|item| item.layout() == Layout::Blocks) {
            store.finalize();
        }
        Ok(store)
    }

    /// From now on rows are packed into blocks. A database of the release before stays readable for
    /// it until then, so that going back is quick.
    pub fn finalize(&self) {
        self.writes_blocks.store(true, Ordering::Relaxed);
    }

    /// Stores rows as the release before does.
    #[cfg(test)]
    pub(super) fn without_blocks(self) -> Self {
        self.writes_blocks.store(false, Ordering::Relaxed);
        self
    }

    #[cfg(test)]
    pub(super) fn tree(&self) -> sled::Tree {
        self.current.read().tree().unwrap().clone()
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

    pub fn bytes_on_disk(&self) -> Result<u64, StoreError> {
        self.current.read().bytes_on_disk()
    }

    /// Spares the next start the reading of sled's log. The store cannot be used afterwards.
    pub fn close_with_checkpoint(&self) -> Result<(), StoreError> {
        let mut writing = self.writing.lock();
        writing.compaction.give_up("the server stops");
        self.current.write().close_with_checkpoint()
    }

    fn items<'a>(&'a self, database: &'a Database) -> Result<Items<'a>, StoreError> {
        Ok(Items {
            tree: database.tree()?,
            sealer: &*self.sealer,
        })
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
        Ok(self.scan(key, &[key, &[0]].concat(), 1)?.pop().map(|row| row.1))
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        self.items(&self.current.read())?.scan(from, to, limit)
    }
}

impl Store for SledStore {
    fn commit(&self, batch: Batch) -> Result<(), StoreError> {
        self.commit_in_steps(batch, &mut || ())
    }

    fn commit_in_steps(&self, batch: Batch, step: &mut dyn FnMut()) -> Result<(), StoreError> {
        let mut writing = self.writing.lock();
        let current = self.current.read();
        let (items, mut hash, mut changes) = (self.items(&current)?, writing.hash.clone(), Vec::new());
        let layout = if self.writes_blocks.load(Ordering::Relaxed) {
            Layout::Blocks
        } else {
            Layout::Rows
        };
        {
            let mut rows = batch.iter().inspect(|_| step()).peekable();
            while rows.peek().is_some() {
                items.change_run(&mut rows, layout, &mut hash, &mut changes)?;
            }
        }
        let old_digest = items.first(&DIGEST_KEY, &CHECKSUM_KEY)?.map(|item| item.sealed);
        let digest = (DIGEST_KEY.into(), hash.as_bytes().into());
        changes.extend(ItemChange::put(&[digest], layout, old_digest));
        let size = |it: &ItemChange| ITEM_OVERHEAD_BYTES + it.new.as_ref().map_or(0, |new| new.1.len());
        let mut sealed = Writes::with_capacity(changes.iter().map(size).sum());
        let (mut sum, mut copied) = (writing.sum, writing.compaction.batch());
        let mut seal = self.sealer.run(changes.len() as u32).map_err(not_sealed)?;
        for change in changes {
            step();
            let new = change.sealed(&mut seal).map_err(not_sealed)?;
            let (key, old, new) = (&change.key, change.old.as_deref(), new.as_deref());
            sum.replace(key, old, new);
            if let Some(copied) = &mut copied {
                copied.row(key, old, new);
            }
            sealed.push(key, new);
        }
        current.commit(sealed, sum, step)?;
        writing.sum = sum;
        writing.hash = hash;
        writing.compaction.commit(copied);
        Ok(())
    }

    fn bytes_around(&self, changed: &mut dyn Iterator<Item = &[u8]>) -> Result<usize, StoreError> {
        let current = self.current.read();
        let (items, mut changed, mut bytes) = (self.items(&current)?, changed.peekable(), 0);
        while let Some(key) = changed.next()
            && let Some(item) = items.first(key, &keys::END)?
        {
            bytes += item.sealed.len().min(BLOCK_BYTES);
            while changed.next_if(|&key| *key <= *item.key).is_some() {}
        }
        Ok(bytes)
    }

    fn clear(&self) -> Result<(), StoreError> {
        let mut writing = self.writing.lock();
        writing.compaction.give_up("the state is replaced");
        self.current.read().tree()?.clear().map_err(backend("clearing"))?;
        self.finalize();
        writing.sum = Sum::default();
        writing.hash = LtHash::EMPTY;
        Ok(())
    }

    fn compact(&self, disk: DiskRoom) -> Result<bool, StoreError> {
        let mut writing = self.writing.lock();
        if self.current.read().is_closed() {
            return Ok(false);
        }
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
