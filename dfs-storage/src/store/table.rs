//! The rows of the index that are in memory. Pure.
//!
//! An entry is kept [packed](super::packed), and is decoded for each use. Only large entries that
//! were changed lately stay decoded, because more writes are likely to follow.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::ops::Bound;
use std::sync::Arc;

use dfs_common::{ChainId, ChunkId, ChunkIndex, DataId, SessionId};
use hashbrown::HashTable;

use super::entry::Entry;
use super::places::{Place, Places};
use super::rows::{Row, StoredEntry, is_small};

/// Entries that stay decoded. If every block has its own extent, they take 90 MiB.
const DECODED_MAX: usize = 2_048;

/// Chain and chunk in their order, without padding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key([u32; 6]);

impl Key {
    const fn new((chain, ChunkId { data, index }): Place) -> Self {
        let (origin, number) = (data.origin.0, data.number);
        Self([
            chain.0,
            (origin >> 32) as u32,
            origin as u32,
            (number >> 32) as u32,
            number as u32,
            index.0,
        ])
    }

    fn parts(self) -> Place {
        let wide = |at: usize| u64::from(self.0[at]) << 32 | u64::from(self.0[at + 1]);
        let (origin, number) = (SessionId(wide(1)), wide(3));
        (
            ChainId(self.0[0]),
            ChunkId::new(DataId { origin, number }, ChunkIndex(self.0[5])),
        )
    }
}

/// Maps places to their rows. A chunk is in one chain, apart from rows that say it was dropped.
#[derive(Default)]
pub(super) struct Table {
    rows: BTreeMap<Key, Row>,
    /// A hash and the chain of each chunk that is not dropped. `rows` decides between those with
    /// the same hash.
    chains: HashTable<(u32, ChainId)>,
    hasher: RandomState,
    /// Has every decoded entry, the oldest first.
    decoded: VecDeque<Key>,
    weight_bytes: u64,
}

/// hashbrown uses the lowest and the highest bits.
fn widen(hash: u32) -> u64 {
    u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

const fn exists(row: &Row) -> bool {
    !matches!(row, Row::Dropped)
}

impl Table {
    fn hash(&self, chunk: ChunkId) -> u32 {
        self.hasher.hash_one(chunk) as u32
    }

    /// The entry or the patch of a chunk.
    pub(super) fn find(&self, chunk: ChunkId) -> Option<(ChainId, &Row)> {
        let hash = self.hash(chunk);
        let mut candidates = self.chains.iter_hash(widen(hash)).filter(|known| known.0 == hash);
        candidates.find_map(|&(_, chain)| Some((chain, self.get((chain, chunk)).filter(|row| exists(row))?)))
    }

    pub(super) fn get(&self, place: Place) -> Option<&Row> {
        self.rows.get(&Key::new(place))
    }

    /// Replaces or removes a row, and returns the old one.
    pub(super) fn set(&mut self, place: Place, row: Option<Row>) -> Option<Row> {
        let (key, is_there) = (Key::new(place), row.as_ref().is_some_and(exists));
        self.weight_bytes += row.as_ref().map_or(0, Row::weight_bytes);
        let old = match row {
            Some(row) => self.rows.insert(key, row),
            None => self.rows.remove(&key),
        };
        self.weight_bytes -= old.as_ref().map_or(0, Row::weight_bytes);
        let (was_there, hash) = (old.as_ref().is_some_and(exists), self.hash(place.1));
        if is_there && !was_there {
            self.chains
                .insert_unique(widen(hash), (hash, place.0), |known| widen(known.0));
        } else if was_there
            && !is_there
            && let Ok(found) = self.chains.find_entry(widen(hash), |&known| known == (hash, place.0))
        {
            found.remove();
        }
        old
    }

    /// Changes an entry. `None`: this place has none in memory.
    pub(super) fn edit<T>(&mut self, place: Place, change: impl FnOnce(&mut Entry) -> T) -> Option<T> {
        let key = Key::new(place);
        let (outcome, is_decoded_now) = self.change(key, |stored| {
            if let StoredEntry::Whole(entry) = stored {
                return (change(Arc::make_mut(entry)), false);
            }
            let mut entry = stored.entry().into_owned();
            let (outcome, is_large) = (change(&mut entry), !is_small(&entry));
            *stored = if is_large {
                StoredEntry::Whole(entry.into())
            } else {
                (&entry).into()
            };
            (outcome, is_large)
        })?;
        self.decoded.extend(is_decoded_now.then_some(key));
        if self.decoded.len() > DECODED_MAX
            && let Some(oldest) = self.decoded.pop_front()
        {
            self.change(oldest, |stored| {
                *stored = StoredEntry::Packed(stored.packed()[..].into());
            });
        }
        Some(outcome)
    }

    fn change<T>(&mut self, key: Key, change: impl FnOnce(&mut StoredEntry) -> T) -> Option<T> {
        let row = self.rows.get_mut(&key)?;
        let before = row.weight_bytes();
        let Row::Entry(stored) = row else { return None };
        let outcome = change(stored);
        self.weight_bytes = self.weight_bytes + row.weight_bytes() - before;
        Some(outcome)
    }

    pub(super) const fn weight_bytes(&self) -> u64 {
        self.weight_bytes
    }

    pub(super) fn rows(&self, places: Places) -> impl Iterator<Item = (Place, &Row)> {
        let keys = (places.from.map(Key::new), Bound::Included(Key::new(places.to)));
        self.rows.range(keys).map(|(key, row)| (key.parts(), row))
    }

    pub(super) fn entries(&self, places: Places) -> impl Iterator<Item = (Place, &StoredEntry)> {
        self.rows(places).filter_map(|(place, row)| match row {
            Row::Entry(stored) => Some((place, stored)),
            Row::Patch(_) | Row::Dropped => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::ChunkVersion;
    use proptest::prelude::*;

    use super::*;
    use crate::store::rows::SMALL_PARTS_MAX;

    fn empty() -> Row {
        Row::Entry((&Entry::default()).into())
    }

    fn id((chain, origin, number, index): (u32, u64, u64, u32)) -> (ChainId, ChunkId) {
        let origin = SessionId(origin);
        (
            ChainId(chain),
            ChunkId::new(DataId { origin, number }, ChunkIndex(index)),
        )
    }

    #[test]
    fn chunks_with_the_same_hash_stay_apart() {
        let mut table = Table::default();
        let mut hashes = BTreeMap::new();
        let mut chunks = (0..).map(|number| id((0, 0, number, 0)).1);
        let twins = chunks.find_map(|chunk| Some((hashes.insert(table.hash(chunk), chunk)?, chunk)));
        let (one, other) = twins.unwrap();
        for chains in [(ChainId(1), ChainId(1)), (ChainId(1), ChainId(2))] {
            table.set((chains.0, one), Some(empty()));
            assert!(table.find(other).is_none());
            table.set((chains.1, other), Some(empty()));
            assert_eq!(table.find(one).unwrap().0, chains.0);
            table.set((chains.0, one), Some(Row::Dropped));
            assert!(table.find(one).is_none());
            assert_eq!(table.find(other).unwrap().0, chains.1);
            table.set((chains.1, other), None);
            assert!(table.chains.is_empty());
            table.set((chains.0, one), None);
            assert_eq!(table.weight_bytes(), 0);
        }
    }

    #[test]
    fn few_entries_stay_decoded() {
        let mut table = Table::default();
        let earlier = vec![ChunkVersion::NONE; SMALL_PARTS_MAX + 1];
        for number in 0..2 * DECODED_MAX as u64 {
            let place = id((1, 0, number, 0));
            table.set(place, Some(empty()));
            table.edit(place, |entry| entry.earlier.clone_from(&earlier));
        }
        let all = || table.entries(Places::ALL).map(|(_, stored)| stored);
        let decoded = all().filter(|stored| matches!(stored, StoredEntry::Whole(_)));
        assert_eq!(decoded.count(), DECODED_MAX);
        assert!(all().all(|stored| stored.entry().earlier == earlier));
        let weights = table.rows(Places::ALL).map(|(_, row)| row.weight_bytes());
        assert_eq!(table.weight_bytes(), weights.sum::<u64>());
    }

    proptest! {
        #[test]
        fn keys_keep_their_order(one: (u32, u64, u64, u32), other: (u32, u64, u64, u32), shared in 0..4) {
            let other = match shared {
                0 => other,
                1 => (one.0, other.1, other.2, other.3),
                2 => (one.0, one.1, other.2, other.3),
                _ => (one.0, one.1, one.2, other.3),
            };
            let key = |parts| Key::new(id(parts));
            prop_assert_eq!(key(one).parts(), id(one));
            prop_assert_eq!(key(one).cmp(&key(other)), id(one).cmp(&id(other)));
        }
    }
}
