//! The chunks of the index, in as little memory as a node with many millions of small files needs.
//! Pure.
//!
//! An entry is kept [packed](super::packed), and is decoded for each use. Only large entries that
//! were changed lately stay decoded, because more writes are likely to follow.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::ops::Bound;

use dfs_common::{ChainId, ChunkId, ChunkIndex, ChunkVersion, DataId, RequestId, SessionId};
use hashbrown::HashTable;

use super::entry::{Entry, Head, Health};
use super::format::Reader;
use super::packed::{pack, unpack};

/// A chunk with more extents, pins and remembered requests is worth keeping decoded.
const SMALL_PARTS_MAX: usize = 12;

/// Entries that stay decoded. If every block has its own extent, they take 90 MiB.
const DECODED_MAX: usize = 2_048;

/// Chain and chunk in their order, without padding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key([u32; 6]);

impl Key {
    const fn new(chain: ChainId, ChunkId { data, index }: ChunkId) -> Self {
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

    fn parts(self) -> (ChainId, ChunkId) {
        let wide = |at: usize| u64::from(self.0[at]) << 32 | u64::from(self.0[at + 1]);
        let (origin, number) = (SessionId(wide(1)), wide(3));
        (
            ChainId(self.0[0]),
            ChunkId::new(DataId { origin, number }, ChunkIndex(self.0[5])),
        )
    }
}

/// An entry as the table keeps it.
#[derive(Debug)]
pub(super) enum StoredEntry {
    Packed(Box<[u8]>),
    Whole(Box<Entry>),
}

impl From<&Entry> for StoredEntry {
    fn from(entry: &Entry) -> Self {
        Self::Packed(pack(entry)[..].into())
    }
}

fn is_small(entry: &Entry) -> bool {
    let parts = entry.pins.len() + entry.remembered.len() + entry.earlier.len();
    parts <= SMALL_PARTS_MAX && entry.all_extents().nth(SMALL_PARTS_MAX - parts).is_none()
}

/// Only damaged memory does not decode. The chunk is then copied from another member.
fn unreadable() -> Entry {
    Entry {
        health: Health::Incomplete,
        ..Entry::default()
    }
}

impl StoredEntry {
    pub(super) fn entry(&self) -> Cow<'_, Entry> {
        match self {
            Self::Whole(entry) => Cow::Borrowed(entry),
            Self::Packed(bytes) => Cow::Owned(unpack(bytes).unwrap_or_else(unreadable)),
        }
    }

    pub(super) fn head(&self) -> Head {
        match self {
            Self::Whole(entry) => entry.head(),
            Self::Packed(bytes) => Reader(bytes).head().unwrap_or_else(|| unreadable().head()),
        }
    }

    /// Version that request `id` produced, if the chunk still remembers it.
    pub(super) fn remembered(&self, id: RequestId) -> Option<ChunkVersion> {
        let all = match self {
            Self::Whole(entry) => Cow::Borrowed(&entry.remembered),
            Self::Packed(bytes) => {
                let mut reader = Reader(bytes);
                let newest = reader.head()?.version;
                Cow::Owned(reader.requests(newest)?)
            }
        };
        all.iter().rev().find(|it| it.id == id).map(|it| it.version)
    }

    pub(super) fn packed(&self) -> Cow<'_, [u8]> {
        match self {
            Self::Whole(entry) => Cow::Owned(pack(entry)),
            Self::Packed(bytes) => Cow::Borrowed(bytes),
        }
    }
}

/// Maps chunks to their entries, in the order of chain and id. A chunk is in one chain.
#[derive(Default)]
pub(super) struct Table {
    chunks: BTreeMap<Key, StoredEntry>,
    /// A hash and the chain of each chunk. `chunks` decides between those with the same hash.
    chains: HashTable<(u32, ChainId)>,
    hasher: RandomState,
    /// Has every decoded entry, the oldest first.
    decoded: VecDeque<Key>,
}

/// hashbrown uses the lowest and the highest bits.
fn widen(hash: u32) -> u64 {
    u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl Table {
    fn hash(&self, chunk: ChunkId) -> u32 {
        self.hasher.hash_one(chunk) as u32
    }

    pub(super) fn find(&self, chunk: ChunkId) -> Option<(ChainId, &StoredEntry)> {
        let hash = self.hash(chunk);
        let mut candidates = self.chains.iter_hash(widen(hash)).filter(|known| known.0 == hash);
        candidates.find_map(|&(_, chain)| Some((chain, self.chunks.get(&Key::new(chain, chunk))?)))
    }

    /// Adds a chunk that is not in the table.
    pub(super) fn insert(&mut self, chain: ChainId, chunk: ChunkId, entry: &Entry) {
        let hash = self.hash(chunk);
        if self.chunks.insert(Key::new(chain, chunk), entry.into()).is_none() {
            self.chains
                .insert_unique(widen(hash), (hash, chain), |known| widen(known.0));
        }
    }

    pub(super) fn remove(&mut self, chunk: ChunkId) -> Option<(ChainId, StoredEntry)> {
        let (hash, (chain, _)) = (self.hash(chunk), self.find(chunk)?);
        if let Ok(found) = self.chains.find_entry(widen(hash), |&known| known == (hash, chain)) {
            found.remove();
        }
        Some((chain, self.chunks.remove(&Key::new(chain, chunk))?))
    }

    /// Changes the entry of a chunk. `None`: there is none in this chain.
    pub(super) fn edit<T>(
        &mut self,
        chain: ChainId,
        chunk: ChunkId,
        change: impl FnOnce(&mut Entry) -> T,
    ) -> Option<T> {
        let key = Key::new(chain, chunk);
        let stored = self.chunks.get_mut(&key)?;
        if let StoredEntry::Whole(entry) = stored {
            return Some(change(entry));
        }
        let mut entry = stored.entry().into_owned();
        let outcome = change(&mut entry);
        if is_small(&entry) {
            *stored = (&entry).into();
            return Some(outcome);
        }
        *stored = StoredEntry::Whole(Box::new(entry));
        self.decoded.push_back(key);
        if self.decoded.len() > DECODED_MAX
            && let Some(oldest) = self.decoded.pop_front().and_then(|key| self.chunks.get_mut(&key))
            && let StoredEntry::Whole(entry) = oldest
        {
            *oldest = (&**entry).into();
        }
        Some(outcome)
    }

    pub(super) fn len(&self) -> usize {
        self.chunks.len()
    }

    pub(super) fn from(
        &self,
        from: Bound<(ChainId, ChunkId)>,
    ) -> impl Iterator<Item = (ChainId, ChunkId, &StoredEntry)> {
        let from = from.map(|(chain, chunk)| Key::new(chain, chunk));
        self.chunks.range((from, Bound::Unbounded)).map(|(key, stored)| {
            let (chain, chunk) = key.parts();
            (chain, chunk, stored)
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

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
            table.insert(chains.0, one, &Entry::default());
            assert!(table.find(other).is_none());
            table.insert(chains.1, other, &Entry::default());
            assert_eq!(table.remove(one).unwrap().0, chains.0);
            assert!(table.find(one).is_none());
            assert_eq!(table.remove(other).unwrap().0, chains.1);
            assert!(table.chains.is_empty());
        }
    }

    #[test]
    fn few_entries_stay_decoded() {
        let mut table = Table::default();
        let earlier = vec![ChunkVersion::NONE; SMALL_PARTS_MAX + 1];
        for number in 0..2 * DECODED_MAX as u64 {
            let (chain, chunk) = id((1, 0, number, 0));
            table.insert(chain, chunk, &Entry::default());
            table.edit(chain, chunk, |entry| entry.earlier.clone_from(&earlier));
        }
        let all = || table.from(Bound::Unbounded).map(|(.., stored)| stored);
        let decoded = all().filter(|stored| matches!(stored, StoredEntry::Whole(_)));
        assert_eq!(decoded.count(), DECODED_MAX);
        assert!(all().all(|stored| stored.entry().earlier == earlier));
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
            let key = |parts| Key::new(id(parts).0, id(parts).1);
            prop_assert_eq!(key(one).parts(), id(one));
            prop_assert_eq!(key(one).cmp(&key(other)), id(one).cmp(&id(other)));
        }
    }
}
