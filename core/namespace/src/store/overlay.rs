//! A store with uncommitted rows laid over it.
//!
//! Commands of one batch must see each other's rows, and a command that fails halfway must leave
//! nothing. So there are two layers: one for the earlier commands of the batch, and one for the
//! present command, which is kept or discarded as a whole.

use std::cell::RefCell;
use std::collections::BTreeMap;

use dfs_common::InodeId;
use rustc_hash::FxHashMap;

use super::keys;
use super::map::{Batch, DecodedRows, Row, Rows, StoreError};

/// A key, and its value before and after a command.
pub(crate) type RowChange = (Vec<u8>, Option<Vec<u8>>, Option<Vec<u8>>);

/// The parents of directories, cached from batch to batch. It agrees with the kept rows, and has no
/// directory that the present command has changed.
pub(crate) type Parents = FxHashMap<InodeId, InodeId>;

/// A full cache of parents takes 9 MB, and is emptied.
const PARENTS_MAX: usize = 1 << 18;

/// Bounds of the rows of the base that an overlay remembers.
const READ_ROWS_MAX: usize = 1_024;
const READ_ROW_MAX_BYTES: usize = 1 << 10;

/// A command that works through a list pauses when it has taken this many steps. A step is a row
/// that is written or deleted, a level that a rename or the check of a user climbs, or an allowance
/// that is added up.
const STEPS_MAX: usize = 8_192;

/// Reads through two layers of pending rows; see the module documentation.
#[derive(Debug)]
pub struct Overlay<'a, S: Rows + ?Sized> {
    base: &'a S,
    /// What the base has, and lacks. A change reads its session, its user and the directories
    /// above it many times, and so does the next one.
    read: RefCell<FxHashMap<Vec<u8>, Option<Vec<u8>>>>,
    decoded: DecodedRows,
    kept: Batch,
    current: Batch,
    parents: Parents,
    /// Steps of the present command. Caches do not change the count, so all servers agree on it.
    steps: usize,
}

impl<'a, S: Rows + ?Sized> Overlay<'a, S> {
    pub fn new(base: &'a S) -> Self {
        Self::with_parents(base, Parents::default())
    }

    pub(crate) fn with_parents(base: &'a S, parents: Parents) -> Self {
        Self {
            parents,
            steps: 0,
            base,
            read: RefCell::default(),
            decoded: DecodedRows::default(),
            kept: Batch::default(),
            current: Batch::default(),
        }
    }

    pub fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.changes(&key);
        self.current.put(key, value);
    }

    pub fn delete(&mut self, key: Vec<u8>) {
        self.changes(&key);
        self.current.delete(key);
    }

    fn get_from_base(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let mut read = self.read.borrow_mut();
        if let Some(row) = read.get(key) {
            return Ok(row.clone());
        }
        let found = self.base.get(key)?;
        if found.as_ref().is_none_or(|row| row.len() <= READ_ROW_MAX_BYTES) {
            if read.len() >= READ_ROWS_MAX {
                read.clear();
            }
            read.insert(key.to_vec(), found.clone());
        }
        Ok(found)
    }

    fn changes(&mut self, key: &[u8]) {
        self.steps += 1;
        self.decoded.get_mut().remove(key);
        if let Some(inode) = keys::inode_of(key) {
            self.parents.remove(&inode);
        }
    }

    pub(crate) const fn begin_command(&mut self) {
        self.steps = 0;
    }

    /// Counts work that writes no row. The count must depend only on the rows and the command.
    pub(crate) const fn charge(&mut self, steps: usize) {
        self.steps += steps;
    }

    /// Whether the present command must leave the rest of its list for later.
    pub(crate) const fn must_pause(&self) -> bool {
        self.steps >= STEPS_MAX
    }

    /// The parent of a directory. If it is not cached, `read` gets it from the directory's row.
    pub(crate) fn parent(
        &mut self,
        directory: InodeId,
        read: impl FnOnce(&Self) -> Result<InodeId, StoreError>,
    ) -> Result<InodeId, StoreError> {
        self.steps += 1;
        if let Some(&parent) = self.parents.get(&directory) {
            return Ok(parent);
        }
        let parent = read(self)?;
        if self.parents.len() >= PARENTS_MAX {
            self.parents.clear();
        }
        if self.current.get(&keys::inode(directory)).is_none() {
            self.parents.insert(directory, parent);
        }
        Ok(parent)
    }

    /// The cache for the next batch. It is valid only if this batch is committed.
    pub(crate) fn take_parents(&mut self) -> Parents {
        std::mem::take(&mut self.parents)
    }

    /// Rows of this kind that the present command has written or deleted: their keys, and their
    /// values before it and now.
    pub(crate) fn changed(&self, kind: u8) -> Result<Vec<RowChange>, StoreError> {
        let (from, to) = ([kind], [kind + 1]);
        let changed = self
            .current
            .range(&from, &to)
            .map(|(key, after)| Ok((key.clone(), self.before(key)?, after.clone())));
        changed.collect()
    }

    /// Like [`Self::changed`], without reading anything.
    pub(crate) fn changed_keys(&self, kind: u8) -> impl Iterator<Item = &Vec<u8>> {
        self.current
            .range(&[kind], &[kind + 1])
            .map(|(key, _)| key)
            .collect::<Vec<_>>()
            .into_iter()
    }

    /// The value of a row before the present command.
    pub(crate) fn before(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        match self.kept.get(key) {
            Some(pending) => Ok(pending.map(<[u8]>::to_vec)),
            None => self.get_from_base(key),
        }
    }

    /// Keeps the rows of the present command, because it succeeded.
    pub fn keep(&mut self) {
        for (key, value) in std::mem::take(&mut self.current).into_rows() {
            match value {
                Some(value) => self.kept.put(key, value),
                None => self.kept.delete(key),
            }
        }
    }

    /// Discards the rows of the present command, because it failed.
    pub fn discard(&mut self) {
        self.decoded.get_mut().clear();
        self.current = Batch::default();
    }

    /// All kept rows, ready to commit.
    pub fn into_batch(self) -> Batch {
        self.kept
    }
}

impl<S: Rows + ?Sized> Rows for Overlay<'_, S> {
    fn decoded(&self) -> Option<&DecodedRows> {
        Some(&self.decoded)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        match self.current.get(key).or_else(|| self.kept.get(key)) {
            Some(pending) => Ok(pending.map(<[u8]>::to_vec)),
            None => self.get_from_base(key),
        }
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        let pending: BTreeMap<_, _> = self.kept.range(from, to).chain(self.current.range(from, to)).collect();
        // Reads enough rows of the base that `limit` are left even if every pending deletion
        // removes one.
        let deleted = pending.values().filter(|value| value.is_none()).count();
        let base = self.base.scan(from, to, limit.saturating_add(deleted))?;
        Ok(merge(base, pending, limit))
    }
}

/// Applies `pending` to `base`, and returns the first `limit` rows.
pub fn merge(base: Vec<Row>, pending: BTreeMap<&Vec<u8>, &Option<Vec<u8>>>, limit: usize) -> Vec<Row> {
    if pending.is_empty() {
        return base;
    }
    let mut rows: BTreeMap<Vec<u8>, Vec<u8>> = base.into_iter().collect();
    for (key, value) in pending {
        match value {
            Some(value) => rows.insert(key.clone(), value.clone()),
            None => rows.remove(key),
        };
    }
    rows.into_iter().take(limit).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::{MemoryStore, Store};
    use super::*;

    #[derive(Clone, Debug)]
    enum Step {
        Put(u8, u8),
        Delete(u8),
        Keep,
        Discard,
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            4 => (0_u8..24, any::<u8>()).prop_map(|(key, value)| Step::Put(key, value)),
            3 => (0_u8..24).prop_map(Step::Delete),
            1 => Just(Step::Keep),
            1 => Just(Step::Discard),
        ]
    }

    proptest! {
        #[test]
        fn reads_as_if_it_were_committed(
            before in proptest::collection::vec((0_u8..24, any::<u8>()), 0..16),
            steps in proptest::collection::vec(step(), 0..40),
            from in 0_u8..24, to in 0_u8..26, limit in 0_usize..12,
        ) {
            let store = MemoryStore::default();
            let mut batch = Batch::default();
            let mut kept = BTreeMap::new();
            for (key, value) in before {
                batch.put(vec![key], vec![value]);
                kept.insert(vec![key], vec![value]);
            }
            store.commit(batch).unwrap();
            let mut overlay = Overlay::new(&store);
            let mut now = kept.clone();
            for step in steps {
                match step {
                    Step::Put(key, value) => {
                        overlay.put(vec![key], vec![value]);
                        now.insert(vec![key], vec![value]);
                    }
                    Step::Delete(key) => {
                        overlay.delete(vec![key]);
                        now.remove(&vec![key]);
                    }
                    Step::Keep => {
                        overlay.keep();
                        kept = now.clone();
                    }
                    Step::Discard => {
                        overlay.discard();
                        now = kept.clone();
                    }
                }
            }
            let expected: Vec<Row> = now
                .iter()
                .filter(|(key, _)| **key >= vec![from] && **key < vec![to])
                .take(limit)
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect();
            prop_assert_eq!(overlay.scan(&[from], &[to], limit).unwrap(), expected);
            for key in 0..24 {
                prop_assert_eq!(overlay.get(&[key]).unwrap(), now.get(&vec![key]).cloned());
            }
            overlay.keep();
            let batch = overlay.into_batch();
            store.commit(batch).unwrap();
            let all: BTreeMap<_, _> = store.scan(&[], &[255], 100).unwrap().into_iter().collect();
            prop_assert_eq!(all, now);
        }
    }
}
