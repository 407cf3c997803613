//! A store with uncommitted rows laid over it.
//!
//! Commands of one batch must see each other's rows, and a command that fails halfway must leave
//! nothing. So there are two layers: one for the earlier commands of the batch, and one for the
//! present command, which is kept or discarded as a whole.

use std::cell::RefCell;
use std::collections::BTreeMap;

use dfs_common::InodeId;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::key::Key;
use super::keys;
use super::map::{Batch, Row, Rows, StoreError};
use super::value::Value;

/// A key, and its value before and after a command.
pub(crate) type RowChange = (Key, Option<Value>, Option<Value>);

/// The parents of directories, cached from batch to batch. It agrees with the kept rows, and has no
/// directory that the present command has changed.
pub(crate) type Parents = FxHashMap<InodeId, InodeId>;

/// A full cache of parents takes 9 MB, and is emptied.
const PARENTS_MAX: usize = 1 << 18;

/// Bounds of the rows that an overlay remembers.
const READ_ROWS_MIN: usize = 56;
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
    /// Rows that were read lately, as they are now. A change reads its session, its user and the
    /// directories above it many times, and so does the next one.
    read: RefCell<FxHashMap<Key, Option<Value>>>,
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
            read: RefCell::new(FxHashMap::with_capacity_and_hasher(READ_ROWS_MIN, FxBuildHasher)),
            kept: Batch::default(),
            current: Batch::default(),
        }
    }

    pub fn put(&mut self, key: impl AsRef<[u8]>, value: Vec<u8>) {
        self.set(key.as_ref(), Some(value.into()));
    }

    pub fn delete(&mut self, key: impl AsRef<[u8]>) {
        self.set(key.as_ref(), None);
    }

    pub(crate) fn set(&mut self, key: &[u8], value: Option<Value>) {
        self.steps += 1;
        if let Some(inode) = keys::inode_of(key) {
            self.parents.remove(&inode);
        }
        let key = Key::new(key);
        if let Some(read) = self.read.get_mut().get_mut(&key) {
            read.clone_from(&value);
        }
        self.current.set(key, value);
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
        if self.current.get(&Key::new(&keys::inode_array(directory))).is_none() {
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
            .map(|(key, after)| Ok((key.clone(), self.value_before(key)?, after.clone())));
        changed.collect()
    }

    /// Like [`Self::changed`], without reading anything.
    pub(crate) fn changed_keys(&self, kind: u8) -> impl Iterator<Item = &Key> {
        self.current.range(&[kind], &[kind + 1]).map(|(key, _)| key)
    }

    /// The value of a row before the present command.
    pub(crate) fn before(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.value_before(&Key::new(key))?.map(Value::into_bytes))
    }

    fn value_before(&self, key: &Key) -> Result<Option<Value>, StoreError> {
        match self.kept.get(key) {
            Some(pending) => Ok(pending.clone()),
            None => self.base.value(key),
        }
    }

    /// Keeps the rows of the present command, because it succeeded.
    pub fn keep(&mut self) {
        self.kept.append(std::mem::take(&mut self.current));
    }

    /// Discards the rows of the present command, because it failed.
    pub fn discard(&mut self) {
        for key in std::mem::take(&mut self.current).into_rows().keys() {
            self.read.get_mut().remove(key);
        }
    }

    /// All kept rows, ready to commit.
    pub fn into_batch(self) -> Batch {
        self.kept
    }
}

impl<S: Rows + ?Sized> Rows for Overlay<'_, S> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.value(key)?.map(Value::into_bytes))
    }

    fn value(&self, key: &[u8]) -> Result<Option<Value>, StoreError> {
        let (key, mut read) = (Key::new(key), self.read.borrow_mut());
        if let Some(row) = read.get(&key) {
            return Ok(row.clone());
        }
        let found = match self.current.get(&key) {
            Some(pending) => pending.clone(),
            None => self.value_before(&key)?,
        };
        if found.as_ref().is_none_or(|row| row.len() <= READ_ROW_MAX_BYTES) {
            if read.len() >= READ_ROWS_MAX {
                read.clear();
            }
            read.insert(key, found.clone());
        }
        Ok(found)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        let mut pending = BTreeMap::new();
        pending.extend(self.kept.range(from, to).chain(self.current.range(from, to)));
        // Reads enough rows of the base that `limit` are left even if every pending deletion
        // removes one.
        let deleted = pending.values().filter(|value| value.is_none()).count();
        let base = self.base.scan(from, to, limit.saturating_add(deleted))?;
        Ok(merge(base, pending, limit))
    }
}

/// Applies `pending` to `base`, and returns the first `limit` rows. Both are in order of keys.
pub fn merge<'p>(
    base: Vec<Row>,
    pending: impl IntoIterator<Item = (&'p Key, &'p Option<Value>)>,
    limit: usize,
) -> Vec<Row> {
    let (mut rows, mut base) = (Vec::with_capacity(base.len()), base.into_iter().peekable());
    for (key, value) in pending {
        rows.extend(std::iter::from_fn(|| base.next_if(|row| row.0[..] < key[..])));
        if rows.len() >= limit {
            break;
        }
        base.next_if(|row| row.0[..] == key[..]);
        rows.extend(value.as_ref().map(|value| (key.to_vec(), value.to_vec())));
    }
    rows.extend(base);
    rows.truncate(limit);
    rows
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
