//! What the index keeps for a chunk, and the encoding of such rows in checkpoints and shards. Pure.
//!
//! ```text
//! row   kind × 64 + key bytes shared with the row before u8 | rest of the key | length | bytes
//! ```

use std::borrow::Cow;
use std::sync::Arc;

use dfs_common::{ChainId, ChunkId, ChunkIndex, ChunkVersion, DataId, RequestId, SessionId};

use super::entry::{Entry, Head, Health};
use super::format::{Reader, Writer};
use super::packed::{pack, unpack};
use super::patch::Patch;
use super::places::Place;

/// A chunk with more extents, pins and remembered requests is worth keeping decoded.
pub(super) const SMALL_PARTS_MAX: usize = 12;

/// What a row counts as in memory, besides its bytes. It really takes about 100.
const ROW_BYTES: usize = 64;

#[derive(Clone, Debug)]
pub(super) enum StoredEntry {
    Packed(Box<[u8]>),
    Whole(Arc<Entry>),
}

impl From<&Entry> for StoredEntry {
    fn from(entry: &Entry) -> Self {
        Self::Packed(pack(entry)[..].into())
    }
}

pub(super) fn is_small(entry: &Entry) -> bool {
    let parts = entry.pins.len() + entry.remembered.len() + entry.earlier.len();
    parts <= SMALL_PARTS_MAX && entry.all_extents().nth(SMALL_PARTS_MAX - parts).is_none()
}

/// Stands in for an entry that cannot be read. Nothing of such a chunk is served.
pub(super) fn unreadable() -> Entry {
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

    pub(super) fn into_entry(self) -> Entry {
        match self {
            Self::Whole(entry) => Arc::unwrap_or_clone(entry),
            Self::Packed(_) => self.entry().into_owned(),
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

/// A row in memory takes the place of the entry that a shard may have for its chunk.
#[derive(Clone, Debug)]
pub(super) enum Row {
    Entry(StoredEntry),
    /// A packed [`Patch`] of that entry.
    Patch(Box<[u8]>),
    Dropped,
}

impl PartialEq for Row {
    fn eq(&self, other: &Self) -> bool {
        self.encode() == other.encode()
    }
}

impl Row {
    /// The present entry, given that of the shard.
    pub(super) fn over(&self, base: Option<StoredEntry>) -> Option<Cow<'_, StoredEntry>> {
        match self {
            Self::Entry(stored) => Some(Cow::Borrowed(stored)),
            Self::Patch(bytes) => {
                let entry = Patch::of(bytes).apply(base.map(StoredEntry::into_entry), drop);
                Some(Cow::Owned(StoredEntry::Whole(entry.into())))
            }
            Self::Dropped => None,
        }
    }

    /// How much of the index's memory it uses up.
    pub(super) fn weight_bytes(&self) -> u64 {
        let bytes = match self {
            Self::Entry(StoredEntry::Whole(entry)) => 10 * entry.extents.len(),
            Self::Entry(StoredEntry::Packed(bytes)) | Self::Patch(bytes) => bytes.len(),
            Self::Dropped => 0,
        };
        (ROW_BYTES + bytes) as u64
    }

    pub(super) fn encode(&self) -> (u8, Cow<'_, [u8]>) {
        match self {
            Self::Entry(stored) => (ENTRY, stored.packed()),
            Self::Patch(bytes) => (1, Cow::Borrowed(bytes)),
            Self::Dropped => (2, Cow::Borrowed(&[])),
        }
    }

    pub(super) fn decode((kind, bytes): (u8, &[u8])) -> Option<Self> {
        match kind {
            ENTRY => unpack(bytes).map(|_| Self::Entry(StoredEntry::Packed(bytes.into()))),
            1 => Patch::unpack(bytes).map(|_| Self::Patch(bytes.into())),
            2 => Some(Self::Dropped),
            _ => None,
        }
    }
}

/// The only kind of row that a shard has.
pub(super) const ENTRY: u8 = 0;
const KIND_SHIFT: u32 = 6;

/// Big-endian, so that neighbours begin with the same bytes.
type Key = [u8; 24];

fn key_of((chain, ChunkId { data, index }): Place) -> Key {
    let mut key = Key::default();
    key[..4].copy_from_slice(&chain.0.to_be_bytes());
    key[4..12].copy_from_slice(&data.origin.0.to_be_bytes());
    key[12..20].copy_from_slice(&data.number.to_be_bytes());
    key[20..].copy_from_slice(&index.0.to_be_bytes());
    key
}

fn place_of(key: &Key) -> Option<Place> {
    let mut reader = Reader(key);
    let chain = ChainId(u32::from_be_bytes(reader.array()?));
    let origin = SessionId(u64::from_be_bytes(reader.array()?));
    let number = u64::from_be_bytes(reader.array()?);
    let index = ChunkIndex(u32::from_be_bytes(reader.array()?));
    Some((chain, ChunkId::new(DataId { origin, number }, index)))
}

/// Encodes a run of rows that is decoded together.
#[derive(Default)]
pub(super) struct RowEncoder {
    before: Key,
}

impl RowEncoder {
    pub(super) fn push(&mut self, out: &mut Writer, place: Place, (kind, bytes): (u8, &[u8])) {
        let key = key_of(place);
        let shared = key
            .iter()
            .zip(self.before)
            .take_while(|&(&new, old)| new == old)
            .count();
        out.0.push(kind << KIND_SHIFT | shared as u8);
        out.bytes(&key[shared..]);
        out.number(bytes.len() as u64);
        out.bytes(bytes);
        self.before = key;
    }
}

/// `None`: these bytes are no rows, or `visit` has refused one.
pub(super) fn decode_rows(bytes: &[u8], mut visit: impl FnMut(Place, (u8, &[u8])) -> Option<()>) -> Option<()> {
    let (mut reader, mut key) = (Reader(bytes), Key::default());
    while let Some(first) = reader.byte() {
        let rest = key.get_mut(usize::from(first) % (1 << KIND_SHIFT)..)?;
        rest.copy_from_slice(reader.0.split_off(..rest.len())?);
        let length = reader.number()?;
        visit(place_of(&key)?, (first >> KIND_SHIFT, reader.0.split_off(..length)?))?;
    }
    Some(())
}
