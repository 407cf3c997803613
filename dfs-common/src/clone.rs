//! Clones: files that show the data of other files (docs/internals/snapshots.md).
//!
//! A *base* is a snapshot of one file's data. A clone has a data id and a key of its own, and reads
//! from its base the blocks that it has never written. If the base is a clone itself, the next
//! *layer* follows.
//!
//! Invariant: the ranges of a file's first layer lie within its length, and no cut has touched
//! them.

use std::fmt;
use std::ops::Range;

use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::cut::CutKind;
use crate::id::{DataId, SnapshotId};
use crate::inline::Placement;
use crate::layout::Layout;
use crate::ranges::ByteRanges;
use crate::wire::file_key::WrappedKey;

/// A read takes one request for each layer.
pub const LAYERS_MAX: usize = 4;
/// Ranges of one layer. They are part of the inode.
pub const RANGES_MAX: usize = 32;
/// Their list must fit into the answer to a heartbeat.
pub const BASES_MAX: usize = 16_384;
/// Read-only extended attribute: how many of a file's bytes are backed by a base.
pub const SHARED_ATTRIBUTE: &str = "user.dfs.shared";

/// A file's data as it was at a snapshot. Volumes and bases take their numbers from one counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BaseId {
    pub data: DataId,
    pub snapshot: SnapshotId,
}

impl BaseId {
    /// A *cold base* is erasure-coded data. It never changes, so it needs no snapshot.
    pub const fn cold(data: DataId) -> Self {
        Self {
            data,
            snapshot: SnapshotId(0),
        }
    }

    pub const fn is_cold(self) -> bool {
        self.snapshot.0 == 0
    }
}

/// Whether a file may have ranges that were never written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Holes {
    #[default]
    None,
    Possible,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layer {
    pub base: BaseId,
    pub layout: Layout,
    pub length_bytes: u64,
    /// In this layer and those below it together.
    pub holes: Holes,
    /// The key of the base, wrapped with that of the file or layer above. So a rotation has only
    /// the file's own key to wrap again. A cold base has none, since it is sealed like the one
    /// above.
    pub key: WrappedKey,
    /// Where the file or layer above shows this one, unless it has the block itself.
    pub ranges: ByteRanges,
}

/// What a file shows of other files, the nearest first. Empty unless it is a clone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Layers(pub Vec<Layer>);

impl Layers {
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[must_use]
    pub fn top(&self) -> Option<&Layer> {
        self.0.first()
    }

    pub fn bases(&self) -> impl Iterator<Item = BaseId> {
        self.0.iter().map(|layer| layer.base)
    }

    /// Whether a file of this length shows all of a cold base, and no other.
    pub fn is_whole_cold(&self, length_bytes: u64) -> bool {
        let is_whole = |it: &Layer| {
            it.length_bytes == length_bytes && matches!(it.ranges.as_slice(), [all] if *all == (0..length_bytes))
        };
        self.0.len() == 1 && self.cold().is_some_and(is_whole)
    }

    /// Only the last layer can be cold, since a file is encoded whole.
    pub fn cold(&self) -> Option<&Layer> {
        self.0.last().filter(|layer| layer.base.is_cold())
    }

    /// Each layer with the bytes at which the file can show it.
    pub fn visible(&self) -> impl Iterator<Item = (&Layer, ByteRanges)> {
        self.0.iter().scan(ByteRanges::from(0..u64::MAX), |visible, layer| {
            *visible = visible.intersection(&layer.ranges);
            (!visible.is_empty()).then(|| (layer, visible.clone()))
        })
    }

    /// The length of the longest base. A quota counts at least this, since all of it is kept.
    #[must_use]
    pub fn kept_bytes(&self) -> u64 {
        self.0.iter().map(|layer| layer.length_bytes).max().unwrap_or(0)
    }

    pub fn cut(&mut self, kind: CutKind) {
        let removed = match kind {
            CutKind::Truncation { length_bytes } => length_bytes..u64::MAX,
            CutKind::Hole { start, end } => start..end,
            CutKind::Garbage => return,
        };
        if let Some(top) = self.0.first_mut() {
            top.ranges.remove(&removed);
            let visible = self.visible().count();
            self.0.truncate(visible);
        }
    }

    #[must_use]
    pub fn has_too_many_ranges(&self) -> bool {
        self.top().is_some_and(|top| top.ranges.as_slice().len() > RANGES_MAX)
    }

    /// Where two states of one file may show different bytes of their bases.
    #[must_use]
    pub fn differences(&self, other: &Self) -> ByteRanges {
        let mut all = ByteRanges::default();
        let ranges = [self, other]
            .into_iter()
            .filter_map(Self::top)
            .flat_map(|top| top.ranges.as_slice());
        ranges.for_each(|range: &Range<u64>| all.insert(range.clone()));
        if let Some((one, other)) = self
            .top()
            .zip(other.top())
            .filter(|(one, other)| one.base == other.base)
        {
            let common = one.ranges.intersection(&other.ranges);
            common.as_slice().iter().for_each(|range| all.remove(range));
        }
        all
    }
}

/// Where a file's bytes are if it has no block for them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backing {
    pub holes: Holes,
    pub layers: Layers,
    pub placement: Placement,
    /// The data id that a file had before its first move to another tier.
    pub origin: Option<DataId>,
}

/// Up to metadata format 21, the byte of flags was a `bool` for the holes.
const HAS_HOLES: u8 = 1;
const HAS_LAYERS: u8 = 2;
/// These stand alone, since an inline file has neither holes nor layers.
const INLINE: u8 = 4;
const MOVING: u8 = 8;

const LEAVING: u8 = 16;
const COLD: u8 = 32;
const DETACHED: u8 = LEAVING | COLD;
const HAS_ORIGIN: u8 = 64;

/// A [`Backing`] whose parts are elsewhere.
pub(crate) struct BackingRef<'a> {
    pub(crate) holes: Holes,
    pub(crate) layers: &'a Layers,
    pub(crate) placement: Placement,
    pub(crate) origin: Option<DataId>,
}

impl Serialize for BackingRef<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let placement = match self.placement {
            Placement::Inline => return (INLINE,).serialize(to),
            Placement::Moving => return (MOVING,).serialize(to),
            Placement::Chains => 0,
            Placement::Leaving => LEAVING,
            Placement::Cold => COLD,
            Placement::Detached => DETACHED,
        };
        let flags = placement | (u8::from(self.holes == Holes::Possible) * HAS_HOLES);
        match (self.layers.is_empty(), self.origin) {
            (true, None) => (flags,).serialize(to),
            (false, None) => (flags | HAS_LAYERS, self.layers).serialize(to),
            (true, Some(origin)) => (flags | HAS_ORIGIN, origin).serialize(to),
            (false, Some(origin)) => (flags | HAS_LAYERS | HAS_ORIGIN, self.layers, origin).serialize(to),
        }
    }
}

impl Serialize for Backing {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let parts = BackingRef {
            holes: self.holes,
            layers: &self.layers,
            placement: self.placement,
            origin: self.origin,
        };
        parts.serialize(to)
    }
}

struct Flagged;

impl<'de> Visitor<'de> for Flagged {
    type Value = Backing;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the flags and layers of a file")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<Backing, A::Error> {
        let invalid = || de::Error::custom("the flags or layers of a file are invalid");
        let flags = parts.next_element::<u8>()?.ok_or_else(invalid)?;
        let placement = match (flags, flags & !(HAS_HOLES | HAS_LAYERS | HAS_ORIGIN)) {
            (INLINE, _) => Placement::Inline,
            (MOVING, _) => Placement::Moving,
            (_, 0) => Placement::Chains,
            (_, LEAVING) => Placement::Leaving,
            (_, COLD) => Placement::Cold,
            (_, DETACHED) => Placement::Detached,
            _ => return Err(invalid()),
        };
        let mut backing = Backing {
            placement,
            ..Backing::default()
        };
        if flags & HAS_HOLES != 0 {
            backing.holes = Holes::Possible;
        }
        if flags & HAS_LAYERS != 0 {
            let is_valid = |layers: &Layers| (1..=LAYERS_MAX).contains(&layers.0.len());
            backing.layers = parts.next_element()?.filter(is_valid).ok_or_else(invalid)?;
        }
        if flags & HAS_ORIGIN != 0 {
            backing.origin = Some(parts.next_element()?.ok_or_else(invalid)?);
        }
        Ok(backing)
    }
}

impl<'de> Deserialize<'de> for Backing {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_tuple(3, Flagged)
    }
}
