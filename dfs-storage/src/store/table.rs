//! The chunks of the index, in as little memory as a node with many millions of small files needs.
//! Pure.
//!
//! A chunk with few extents is kept in the encoding of the checkpoint, without its zero bytes, and
//! is decoded for each use. That takes about 60 bytes in place of 500.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::ops::Bound;

use dfs_common::{ChainId, ChunkId, ChunkIndex, DataId, SessionId};
use hashbrown::HashTable;

use super::entry::{Entry, Health};
use super::format::{Reader, Writer};

/// A chunk with more extents, pins and remembered requests takes too long to decode.
const PACKED_PARTS_MAX: usize = 12;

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

impl From<Entry> for StoredEntry {
    fn from(entry: Entry) -> Self {
        if !is_small(&entry) {
            return Self::Whole(Box::new(entry));
        }
        let mut encoded = Writer::with_capacity(256);
        entry.encode_placed(&mut encoded);
        Self::Packed(pack(&encoded.0))
    }
}

fn is_small(entry: &Entry) -> bool {
    let parts = entry.pins.len() + entry.remembered.len() + entry.earlier.len();
    parts <= PACKED_PARTS_MAX && entry.all_extents().nth(PACKED_PARTS_MAX - parts).is_none()
}

impl StoredEntry {
    pub(super) fn entry(&self) -> Cow<'_, Entry> {
        match self {
            Self::Whole(entry) => Cow::Borrowed(entry),
            // Only damaged memory does not decode. The chunk is then copied from another member.
            Self::Packed(bytes) => {
                Cow::Owned(
                    Entry::decode_placed(&mut Reader(&unpack(bytes))).unwrap_or_else(|| Entry {
                        health: Health::Incomplete,
                        ..Entry::default()
                    }),
                )
            }
        }
    }
}

/// Replaces every eight bytes by a mask of those that are not zero, followed by these.
fn pack(bytes: &[u8]) -> Box<[u8]> {
    let mut packed = Vec::with_capacity(bytes.len());
    for word in bytes.chunks(8) {
        packed.push(word.iter().rev().fold(0, |mask, &byte| mask << 1 | u8::from(byte != 0)));
        packed.extend(word.iter().filter(|&&byte| byte != 0));
    }
    packed[..].into()
}

/// The reverse, with zeros up to a multiple of eight bytes.
fn unpack(packed: &[u8]) -> Vec<u8> {
    let (mut packed, mut bytes) = (packed.iter().copied(), Vec::with_capacity(256));
    while let Some(mut mask) = packed.next() {
        let mut word = [0; 8];
        while mask != 0 {
            word[mask.trailing_zeros() as usize] = packed.next().unwrap_or(0);
            mask &= mask - 1;
        }
        bytes.extend_from_slice(&word);
    }
    bytes
}

/// Maps chunks to their entries, in the order of chain and id. A chunk is in one chain.
#[derive(Default)]
pub(super) struct Table {
    chunks: BTreeMap<Key, StoredEntry>,
    /// A hash and the chain of each chunk. `chunks` decides between those with the same hash.
    chains: HashTable<(u32, ChainId)>,
    hasher: RandomState,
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
    pub(super) fn insert(&mut self, chain: ChainId, chunk: ChunkId, stored: StoredEntry) {
        let hash = self.hash(chunk);
        if self.chunks.insert(Key::new(chain, chunk), stored).is_none() {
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
        let stored = self.chunks.get_mut(&Key::new(chain, chunk))?;
        if let StoredEntry::Whole(entry) = stored {
            return Some(change(entry));
        }
        let mut entry = stored.entry().into_owned();
        let outcome = change(&mut entry);
        *stored = entry.into();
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
            table.insert(chains.0, one, Entry::default().into());
            assert!(table.find(other).is_none());
            table.insert(chains.1, other, Entry::default().into());
            assert_eq!(table.remove(one).unwrap().0, chains.0);
            assert!(table.find(one).is_none());
            assert_eq!(table.remove(other).unwrap().0, chains.1);
            assert!(table.chains.is_empty());
        }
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

        #[test]
        fn packed_bytes_come_back(mut bytes in proptest::collection::vec(prop_oneof![Just(0), any::<u8>()], 0..100)) {
            let unpacked = unpack(&pack(&bytes));
            bytes.resize(bytes.len().next_multiple_of(8), 0);
            prop_assert_eq!(unpacked, bytes);
        }
    }
}
