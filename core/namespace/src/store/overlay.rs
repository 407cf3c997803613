//! A store with uncommitted rows laid over it.
//!
//! Commands of one batch must see each other's rows, and a command that fails halfway must leave
//! nothing. So a command writes in place, and notes what it replaces, until it is kept or discarded
//! as a whole.

use std::cell::RefCell;
use std::collections::BTreeSet;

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

/// Bounds of the rows that an overlay remembers, unless it has written more than that.
const READ_ROWS_MIN: usize = 56;
const READ_ROWS_MAX: usize = 1_024;
const READ_ROW_MAX_BYTES: usize = 1 << 10;

/// A command that works through a list pauses when it has taken this many steps. A step is a row
/// that is written or deleted, a level that a rename or the check of a user climbs, or an allowance
/// that is added up.
const STEPS_MAX: usize = 8_192;

/// A row as it is now.
#[derive(Clone, Debug)]
struct Slot {
    value: Option<Value>,
    /// `None`: it was only read.
    last_write: Option<Write>,
}

#[derive(Clone, Copy, Debug)]
struct Write {
    command: u64,
    /// Its place in that command's list of replaced rows.
    index: usize,
}

#[derive(Debug)]
struct Table {
    /// All rows that were written, and those that were read lately. A change reads its session, its
    /// user and the directories above it many times, and so does the next one.
    slots: FxHashMap<Key, Slot>,
    /// Rows that were read since the last ones were forgotten.
    reads: usize,
    /// The tags that were scanned. Most rows are never found that way, and need no order.
    scanned: [bool; 256],
    /// The keys with such a tag that were written.
    order: BTreeSet<Key>,
}

fn tag(key: &[u8]) -> usize {
    key.first().map_or(0, |&tag| tag.into())
}

impl Table {
    fn remember(&mut self, key: Key, value: Option<Value>) {
        if self.reads >= READ_ROWS_MAX.max(self.slots.len() / 2) {
            self.slots.retain(|_, slot| slot.last_write.is_some());
            self.reads = 0;
        }
        self.reads += 1;
        let last_write = None;
        self.slots.insert(key, Slot { value, last_write });
    }

    /// The written rows in `from..to`, in order of keys.
    fn written(&mut self, from: &[u8], to: &[u8]) -> Vec<(&Key, &Option<Value>)> {
        let tags = tag(from)..=tag(to.max(from));
        if self.scanned[tags.clone()].contains(&false) {
            let is_wanted = |(key, slot): &(&Key, &Slot)| slot.last_write.is_some() && tags.contains(&tag(key));
            let wanted = self.slots.iter().filter(is_wanted);
            self.order.extend(wanted.map(|(key, _)| key.clone()));
            self.scanned[tags].fill(true);
        }
        let keys = self.order.range(Key::range(from, to));
        keys.filter_map(|key| Some((key, &self.slots.get(key)?.value)))
            .collect()
    }
}

/// Reads through pending rows; see the module documentation.
#[derive(Debug)]
pub struct Overlay<'a, S: Rows + ?Sized> {
    base: &'a S,
    table: RefCell<Table>,
    /// Counts the commands that were kept or discarded.
    command: u64,
    /// Each key that the present command has written, and what the table had for it before.
    replaced: Vec<(Key, Option<Slot>)>,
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
            table: RefCell::new(Table {
                slots: FxHashMap::with_capacity_and_hasher(READ_ROWS_MIN, FxBuildHasher),
                reads: 0,
                scanned: [false; 256],
                order: BTreeSet::new(),
            }),
            command: 0,
            replaced: Vec::new(),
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
        let (key, table) = (Key::new(key), self.table.get_mut());
        let (command, index) = (self.command, self.replaced.len());
        let last_write = Some(Write { command, index });
        let before = match table.slots.get_mut(&key) {
            Some(slot) if slot.last_write.is_some_and(|write| write.command == command) => {
                slot.value = value;
                return;
            }
            Some(slot) => Some(std::mem::replace(slot, Slot { value, last_write })),
            None => table.slots.insert(key.clone(), Slot { value, last_write }),
        };
        if table.scanned[tag(&key)] && before.as_ref().is_none_or(|slot| slot.last_write.is_none()) {
            table.order.insert(key.clone());
        }
        self.replaced.push((key, before));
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
        if self.present_write(&Key::new(&keys::inode_array(directory))).is_none() {
            self.parents.insert(directory, parent);
        }
        Ok(parent)
    }

    /// The cache for the next batch. It is valid only if this batch is committed.
    pub(crate) fn take_parents(&mut self) -> Parents {
        std::mem::take(&mut self.parents)
    }

    /// Rows of this kind that the present command has written or deleted, in order of keys: their
    /// keys, and their values before it and now.
    pub(crate) fn changed(&self, kind: u8) -> Result<Vec<RowChange>, StoreError> {
        let mut changed = Vec::new();
        for (key, before) in self.replaced.iter().filter(|(key, _)| key.first() == Some(&kind)) {
            changed.push((key.clone(), self.value_of(key, before.as_ref())?, self.value(key)?));
        }
        changed.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        Ok(changed)
    }

    /// The keys that the present command has written or deleted, in the order of its first writes.
    pub(crate) fn changed_keys(&self) -> impl Iterator<Item = &Key> {
        self.replaced.iter().map(|(key, _)| key)
    }

    /// The value of a row before the present command.
    pub(crate) fn before(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let value = match self.present_write(&Key::new(key)) {
            Some(write) => self.value_of(key, self.replaced[write.index].1.as_ref()),
            None => self.value(key),
        };
        Ok(value?.map(Value::into_bytes))
    }

    fn present_write(&self, key: &Key) -> Option<Write> {
        let write = self.table.borrow().slots.get(key)?.last_write;
        write.filter(|write| write.command == self.command)
    }

    fn value_of(&self, key: &[u8], slot: Option<&Slot>) -> Result<Option<Value>, StoreError> {
        slot.map_or_else(|| self.base.value(key), |slot| Ok(slot.value.clone()))
    }

    /// Keeps the rows of the present command, because it succeeded.
    pub fn keep(&mut self) {
        self.replaced.clear();
        self.command += 1;
    }

    /// Discards the rows of the present command, because it failed.
    pub fn discard(&mut self) {
        let table = self.table.get_mut();
        for (key, before) in self.replaced.drain(..) {
            if let Some(kept) = before.filter(|slot| slot.last_write.is_some()) {
                table.slots.insert(key, kept);
            } else {
                table.slots.remove(&key);
                table.order.remove(&key);
            }
        }
        self.command += 1;
    }

    /// All kept rows, ready to commit.
    pub fn into_batch(mut self) -> Batch {
        self.discard();
        let slots = self.table.into_inner().slots.into_iter();
        let written = slots.filter(|(_, slot)| slot.last_write.is_some());
        written.map(|(key, slot)| (key, slot.value)).collect()
    }
}

impl<S: Rows + ?Sized> Rows for Overlay<'_, S> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.value(key)?.map(Value::into_bytes))
    }

    fn value(&self, key: &[u8]) -> Result<Option<Value>, StoreError> {
        let (key, mut table) = (Key::new(key), self.table.borrow_mut());
        if let Some(slot) = table.slots.get(&key) {
            return Ok(slot.value.clone());
        }
        let found = self.base.value(&key)?;
        if found.as_ref().is_none_or(|row| row.len() <= READ_ROW_MAX_BYTES) {
            table.remember(key, found.clone());
        }
        Ok(found)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        let mut table = self.table.borrow_mut();
        let pending = table.written(from, to);
        // Reads enough rows of the base that `limit` are left even if every pending deletion
        // removes one.
        let deleted = pending.iter().filter(|(_, value)| value.is_none()).count();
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
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::super::{MemoryStore, Store};
    use super::*;

    /// A tag and one more byte.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        (0_u8..4, 0_u8..6).prop_map(|(tag, rest)| vec![tag, rest])
    }

    #[derive(Clone, Debug)]
    enum Step {
        Put(Vec<u8>, u8),
        Delete(Vec<u8>),
        Read(Vec<u8>),
        /// So many other rows that the remembered ones are forgotten.
        ReadMany,
        Scan(Vec<u8>, Vec<u8>, usize),
        Changed(u8),
        Keep,
        Discard,
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            40 => (key(), any::<u8>()).prop_map(|(key, value)| Step::Put(key, value)),
            30 => key().prop_map(Step::Delete),
            30 => key().prop_map(Step::Read),
            1 => Just(Step::ReadMany),
            15 => (key(), key(), 0_usize..12).prop_map(|(from, to, limit)| Step::Scan(from, to, limit)),
            10 => (0_u8..4).prop_map(Step::Changed),
            10 => Just(Step::Keep),
            10 => Just(Step::Discard),
        ]
    }

    proptest! {
        #[test]
        fn reads_as_if_it_were_committed(
            before in proptest::collection::vec((key(), any::<u8>()), 0..16),
            steps in proptest::collection::vec(step(), 0..80),
        ) {
            let store = MemoryStore::default();
            let mut batch = Batch::default();
            let mut kept = BTreeMap::new();
            for (key, value) in before {
                batch.put(&key, vec![value]);
                kept.insert(key, vec![value]);
            }
            store.commit(batch).unwrap();
            let mut overlay = Overlay::new(&store);
            let (mut now, mut written) = (kept.clone(), BTreeSet::new());
            for step in steps {
                match step {
                    Step::Put(key, value) => {
                        overlay.put(&key, vec![value]);
                        written.insert(key.clone());
                        now.insert(key, vec![value]);
                    }
                    Step::Delete(key) => {
                        overlay.delete(&key);
                        now.remove(&key);
                        written.insert(key);
                    }
                    Step::Read(key) => {
                        prop_assert_eq!(overlay.before(&key).unwrap(), kept.get(&key).cloned());
                        prop_assert_eq!(overlay.get(&key).unwrap(), now.get(&key).cloned());
                    }
                    Step::ReadMany => {
                        for number in 0..=READ_ROWS_MAX {
                            overlay.get(&number.to_be_bytes()).unwrap();
                        }
                        prop_assert!(overlay.table.borrow().slots.len() <= READ_ROWS_MAX + 24);
                    }
                    Step::Scan(from, to, limit) => {
                        let rows = now.clone().into_iter().filter(|(key, _)| *key >= from && *key < to);
                        prop_assert_eq!(overlay.scan(&from, &to, limit).unwrap(), rows.take(limit).collect::<Vec<_>>());
                    }
                    Step::Changed(kind) => {
                        let value = |rows: &BTreeMap<_, Vec<u8>>, key| rows.get(key).cloned().map(Value::from);
                        let keys = written.iter().filter(|key| key[0] == kind);
                        let expected = keys.map(|key| (Key::new(key), value(&kept, key), value(&now, key)));
                        prop_assert_eq!(overlay.changed(kind).unwrap(), expected.collect::<Vec<_>>());
                        prop_assert_eq!(overlay.changed_keys().count(), written.len());
                    }
                    Step::Keep => {
                        overlay.keep();
                        (kept, written) = (now.clone(), BTreeSet::new());
                    }
                    Step::Discard => {
                        overlay.discard();
                        (now, written) = (kept.clone(), BTreeSet::new());
                    }
                }
            }
            prop_assert_eq!(overlay.scan(&[], &[255], 100).unwrap(), Vec::from_iter(now));
            let batch = overlay.into_batch();
            store.commit(batch).unwrap();
            prop_assert_eq!(store.scan(&[], &[255], 100).unwrap(), Vec::from_iter(kept));
        }
    }
}
