//! What the index knows of one chunk, and how that is encoded. Pure.
//!
//! Consecutive blocks of one record form one extent (40 bytes).

use std::collections::VecDeque;
use std::ops::Range;

use dfs_common::version::MAX_EARLIER_EPOCHS;
use dfs_common::wire::storage::{BlockRun, ChunkMemory, Origin, PinMark, Remembered};
use dfs_common::{BlockIndex, ChunkVector, ChunkVersion, CutEpoch, HybridClock};

use super::format::{
    Lsn, RECORD_HEADER_BYTES, Reader, Sequence, Writer, data_bytes, is_run, level_code, level_from, record_length_bytes,
};
use super::types::REMEMBERED_REQUESTS;

/// Consecutive blocks of one record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Extent {
    pub(super) sequence: Sequence,
    pub(super) version: ChunkVersion,
    /// Offset of the record in its segment.
    pub(super) offset: u32,
    pub(super) first: BlockIndex,
    /// Blocks in the whole record. They determine where its seals and ciphertexts begin.
    pub(super) record_blocks: u16,
    /// Blocks of the record before the first one of this extent.
    pub(super) skip: u16,
    pub(super) blocks: u16,
    pub(super) last_length_bytes: u16,
}

impl Extent {
    pub(super) fn run(&self) -> BlockRun {
        BlockRun {
            first: self.first,
            blocks: u32::from(self.blocks),
            last_length_bytes: u32::from(self.last_length_bytes),
            version: self.version,
        }
    }

    pub(super) const fn end(&self) -> u32 {
        self.first.0 + self.blocks as u32
    }

    /// Log bytes that the extent keeps alive: its blocks with seals and checksums, and the size of
    /// a header.
    pub(super) const fn cost_bytes(&self) -> u64 {
        (RECORD_HEADER_BYTES
            + 32 * self.blocks as usize
            + data_bytes(self.blocks as u32, self.last_length_bytes as u32)) as u64
    }

    /// The part of the extent within `from .. to`, if there is one.
    pub(super) fn cut(&self, from: u32, to: u32) -> Option<Self> {
        let (start, end) = (self.first.0.max(from), self.end().min(to));
        (start < end).then(|| Self {
            first: BlockIndex(start),
            skip: self.skip + (start - self.first.0) as u16,
            blocks: (end - start) as u16,
            last_length_bytes: if end == self.end() {
                self.last_length_bytes
            } else {
                dfs_common::units::BLOCK_SIZE_BYTES as u16
            },
            ..*self
        })
    }

    /// Whether its blocks lie within their record. Reads compute their offsets from that.
    pub(super) fn is_possible(&self) -> bool {
        let blocks = u32::from(self.blocks);
        is_run(self.first, blocks, self.last_length_bytes.into())
            && u32::from(self.skip) + blocks <= self.record_blocks.into()
    }

    fn encode(&self, out: &mut Writer) {
        assert!(self.is_possible(), "a start would refuse {self:?}");
        out.u64(self.sequence.0);
        out.version(self.version);
        out.u32(self.offset);
        out.u32(self.first.0);
        out.u16(self.record_blocks);
        out.u16(self.skip);
        out.u16(self.blocks);
        out.u16(self.last_length_bytes);
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let extent = Self {
            sequence: Sequence(reader.u64()?),
            version: reader.version()?,
            offset: reader.u32()?,
            first: BlockIndex(reader.u32()?),
            record_blocks: reader.u16()?,
            skip: reader.u16()?,
            blocks: reader.u16()?,
            last_length_bytes: reader.u16()?,
        };
        extent.is_possible().then_some(extent)
    }
}

/// The parts of sorted, disjoint extents that lie within these blocks.
pub(super) fn within(extents: &[Extent], blocks: Range<u32>) -> impl Iterator<Item = Extent> + '_ {
    extents[extents.partition_point(|extent| extent.end() <= blocks.start)..]
        .iter()
        .map_while(move |extent| extent.cut(blocks.start, blocks.end))
}

/// Replaces these blocks by `new`, or by a hole. Returns the extents that were taken out and those
/// that were put in.
pub(super) fn replace(
    extents: &mut Vec<Extent>,
    blocks: Range<u32>,
    new: Option<Extent>,
) -> (Vec<Extent>, Vec<Extent>) {
    let start = extents.partition_point(|extent| extent.end() <= blocks.start);
    let end = start + extents[start..].partition_point(|extent| extent.first.0 < blocks.end);
    let left = extents[start..end]
        .first()
        .and_then(|extent| extent.cut(0, blocks.start));
    let right = extents[start..end]
        .last()
        .and_then(|extent| extent.cut(blocks.end, u32::MAX));
    let put: Vec<Extent> = [left, new, right].into_iter().flatten().collect();
    let taken = extents.splice(start..end, put.iter().copied()).collect();
    (taken, put)
}

pub(super) fn encode_extents(extents: &[Extent], out: &mut Writer) {
    out.u32(extents.len() as u32);
    for extent in extents {
        extent.encode(out);
    }
}

pub(super) fn decode_extents(reader: &mut Reader<'_>) -> Option<Vec<Extent>> {
    (0..reader.u32()?).map(|_| Extent::decode(reader)).collect()
}

/// See `pins`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pin {
    pub(super) mark: PinMark,
    /// What was replaced while this pin was the last. Sorted, disjoint.
    pub(super) kept: Vec<Extent>,
}

impl Pin {
    pub(super) fn encode(&self, out: &mut Writer) {
        out.generation(self.mark.generation);
        out.version(self.mark.version);
        encode_extents(&self.kept, out);
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let (generation, version) = (reader.generation()?, reader.version()?);
        Some(Self {
            mark: PinMark { generation, version },
            kept: decode_extents(reader)?,
        })
    }
}

/// Flags of an encoded [`Entry`].
const REMOVED: u16 = 1;
const HAS_PINS: u16 = 2;

/// Health of a chunk, as recovery found it. The worst comes last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) enum Health {
    #[default]
    Sound,
    /// A block did not match its checksum: reads of it fail, and a resync must copy the chunk.
    Rotten,
    /// A mutation of the chunk was lost: nothing of the chunk may be read.
    Incomplete,
}

impl Health {
    pub(super) const fn code(self) -> u16 {
        match self {
            Self::Sound => 0,
            Self::Rotten => 1,
            Self::Incomplete => 2,
        }
    }

    pub(super) const fn from_code(code: u16) -> Self {
        match code {
            0 => Self::Sound,
            1 => Self::Rotten,
            _ => Self::Incomplete,
        }
    }
}

/// The part of an [`Entry`] that has a fixed size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(super) struct Head {
    pub(super) version: ChunkVersion,
    pub(super) lsn: Lsn,
    pub(super) trimmed: ChunkVersion,
    pub(super) cut: CutEpoch,
    pub(super) stamp: HybridClock,
    pub(super) removed: bool,
    pub(super) health: Health,
}

impl Head {
    /// Whether it is the tombstone of a removed file.
    pub(super) fn is_purged(&self) -> bool {
        self.removed && self.cut == CutEpoch::GONE
    }
}

/// One chunk.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub(super) struct Entry {
    pub(super) version: ChunkVersion,
    /// Last record that changed the chunk.
    pub(super) lsn: Lsn,
    /// Segment of the chunk's base record: its first record, or its last `State`. No earlier record
    /// counts for the chunk.
    pub(super) base: Sequence,
    /// Log bytes of the base record, which stays live in its segment.
    pub(super) base_bytes: u32,
    /// Sorted, disjoint.
    pub(super) extents: Vec<Extent>,
    /// The oldest first.
    pub(super) pins: Vec<Pin>,
    /// Oldest first, at most [`REMEMBERED_REQUESTS`].
    pub(super) remembered: VecDeque<Remembered>,
    /// See [`ChunkVector::advance`].
    pub(super) earlier: Vec<ChunkVersion>,
    /// The last mutation that removed blocks.
    pub(super) trimmed: ChunkVersion,
    /// The newest truncation epoch of all its mutations.
    pub(super) cut: CutEpoch,
    /// When the newest version was assigned.
    pub(super) stamp: HybridClock,
    pub(super) removed: bool,
    pub(super) health: Health,
}

impl Entry {
    pub(super) const fn head(&self) -> Head {
        Head {
            version: self.version,
            lsn: self.lsn,
            trimmed: self.trimmed,
            cut: self.cut,
            stamp: self.stamp,
            removed: self.removed,
            health: self.health,
        }
    }

    /// Whether it is the tombstone of a removed file, and no snapshot has any of its blocks.
    pub(super) fn is_gone(&self) -> bool {
        self.head().is_purged() && !self.has_kept()
    }

    /// Records version, request and origin of a mutation that takes effect.
    pub(super) fn advance(&mut self, origin: Origin, version: ChunkVersion) {
        ChunkVector::advance(&mut self.earlier, self.version, version);
        self.version = version;
        self.cut = self.cut.max(origin.cut);
        self.stamp = origin.stamp;
        if origin.id.is_system() {
            return;
        }
        if self.remembered.len() >= REMEMBERED_REQUESTS {
            self.remembered.pop_front();
        }
        self.remembered.push_back(Remembered {
            id: origin.id,
            version,
            level: origin.level,
        });
    }

    pub(super) fn memory(&self) -> ChunkMemory {
        ChunkMemory {
            earlier: self.earlier.clone(),
            trimmed: self.trimmed,
            cut: self.cut,
            stamp: self.stamp,
            requests: self.remembered.iter().copied().collect(),
            pins: self.pins.iter().map(|pin| pin.mark).collect(),
        }
    }

    /// Replaces the chunk's memory with the one that came with a copy.
    pub(super) fn set_memory(&mut self, memory: &ChunkMemory) {
        let newest = |count: usize, most: usize| count.saturating_sub(most);
        let earlier = newest(memory.earlier.len(), MAX_EARLIER_EPOCHS);
        let requests = newest(memory.requests.len(), REMEMBERED_REQUESTS);
        self.earlier = memory.earlier[earlier..].to_vec();
        self.trimmed = memory.trimmed;
        self.cut = memory.cut;
        self.stamp = memory.stamp;
        self.pins = memory.pins.iter().map(|&mark| Pin { mark, kept: Vec::new() }).collect();
        self.remembered = memory.requests[requests..].iter().copied().collect();
    }

    pub(super) fn runs(&self) -> Vec<BlockRun> {
        self.extents.iter().map(Extent::run).collect()
    }

    /// Log bytes that its blocks take.
    pub(super) fn size_bytes(&self) -> u64 {
        self.all_extents().map(Extent::cost_bytes).sum()
    }

    /// The log bytes that it keeps alive, each with its segment.
    pub(super) fn costs(&self) -> impl Iterator<Item = (Sequence, u64)> {
        let extents = self.all_extents().map(|it| (it.sequence, it.cost_bytes()));
        extents.chain([(self.base, self.base_bytes.into())])
    }

    /// Encodes this entry as the meta of a `State` record, and sets `base_bytes` to that record's
    /// length.
    pub(super) fn seal_state(&mut self) -> Vec<u8> {
        let mut meta = Writer::default();
        self.encode(&mut meta);
        self.base_bytes = record_length_bytes(meta.0.len(), 0) as u32;
        meta.0
    }

    /// Encodes the entry with its version and its place in the log, as a checkpoint of format 6
    /// has it.
    pub(super) fn encode_placed(&self, out: &mut Writer) {
        out.version(self.version);
        out.u64(self.lsn.0);
        out.u64(self.base.0);
        out.u32(self.base_bytes);
        self.encode(out);
    }

    pub(super) fn decode_placed(reader: &mut Reader<'_>) -> Option<Self> {
        let version = reader.version()?;
        let (lsn, base) = (Lsn(reader.u64()?), Sequence(reader.u64()?));
        let base_bytes = reader.u32()?;
        Some(Self {
            version,
            lsn,
            base,
            base_bytes,
            ..Self::decode(reader)?
        })
    }

    /// Encodes the body of a `State` record.
    pub(super) fn encode(&self, out: &mut Writer) {
        out.u16(u16::from(self.removed) * REMOVED + u16::from(!self.pins.is_empty()) * HAS_PINS);
        out.u16(self.health.code());
        out.version(self.trimmed);
        out.cut(self.cut);
        out.stamp(self.stamp);
        out.u32(self.earlier.len() as u32);
        for &version in &self.earlier {
            out.version(version);
        }
        out.u32(self.remembered.len() as u32);
        for remembered in &self.remembered {
            out.request(remembered.id);
            out.version(remembered.version);
            out.u16(level_code(remembered.level));
        }
        encode_extents(&self.extents, out);
        if !self.pins.is_empty() {
            out.u32(self.pins.len() as u32);
            for pin in &self.pins {
                pin.encode(out);
            }
        }
    }

    /// Decodes such a body. The caller has to fill in version, LSN and base; `base_bytes` is the
    /// length of a `State` record with this body.
    pub(super) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let length = reader.0.len();
        let flags = reader.u16()?;
        let health = Health::from_code(reader.u16()?);
        let (trimmed, cut, stamp) = (reader.version()?, reader.cut()?, reader.stamp()?);
        let earlier = reader.u32()?;
        if earlier as usize > MAX_EARLIER_EPOCHS {
            return None;
        }
        let earlier = (0..earlier).map(|_| reader.version()).collect::<Option<_>>()?;
        let remembered = reader.u32()?;
        if remembered as usize > REMEMBERED_REQUESTS {
            return None;
        }
        let remembered = (0..remembered)
            .map(|_| {
                Some(Remembered {
                    id: reader.request()?,
                    version: reader.version()?,
                    level: level_from(reader.u16()?)?,
                })
            })
            .collect::<Option<VecDeque<_>>>()?;
        let extents = decode_extents(reader)?;
        let pins = if flags & HAS_PINS == 0 { 0 } else { reader.u32()? };
        let pins = (0..pins).map(|_| Pin::decode(reader)).collect::<Option<_>>()?;
        Some(Self {
            base_bytes: record_length_bytes(length - reader.0.len(), 0) as u32,
            extents,
            pins,
            remembered,
            earlier,
            trimmed,
            cut,
            stamp,
            removed: flags & REMOVED != 0,
            health,
            ..Self::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn extent(first: u32, blocks: u16, version: u64) -> Extent {
        Extent {
            sequence: Sequence(1),
            version: ChunkVersion {
                epoch: dfs_common::Epoch(1),
                counter: version,
            },
            offset: 4096,
            first: BlockIndex(first),
            record_blocks: blocks,
            skip: 0,
            blocks,
            last_length_bytes: 100,
        }
    }

    proptest! {
        #[test]
        fn extents_agree_with_an_array_of_blocks(
            steps in proptest::collection::vec((0_u32..60, 0_u16..20), 1..60)
        ) {
            let mut entry = Entry::default();
            // For each block: version, position in its record, length.
            let mut naive: Vec<Option<(u64, u16, u16)>> = vec![None; 100];
            for (version, (first, blocks)) in (1_u64..).zip(steps) {
                if blocks == 0 {
                    replace(&mut entry.extents, first..u32::MAX, None);
                    naive[first as usize..].fill(None);
                } else {
                    let new = extent(first, blocks, version);
                    replace(&mut entry.extents, first..new.end(), Some(new));
                    for position in 0..blocks {
                        let length = if position + 1 == blocks { 100 } else { 4096 };
                        naive[first as usize + position as usize] = Some((version, position, length));
                    }
                }
                let mut seen = vec![None; 100];
                let mut end = 0;
                for extent in &entry.extents {
                    prop_assert!(extent.first.0 >= end && extent.blocks > 0);
                    end = extent.end();
                    for position in 0..extent.blocks {
                        let length = if position + 1 == extent.blocks { extent.last_length_bytes } else { 4096 };
                        seen[extent.first.0 as usize + position as usize] =
                            Some((extent.version.counter, extent.skip + position, length));
                    }
                }
                prop_assert_eq!(&seen, &naive);
            }
        }
    }
}
