//! The index: maps each block of each chunk to its place in a segment. Pure data; its callers do
//! the I/O.
//!
//! The index is a function of the log: records are published to it strictly in log order, at run
//! time and in recovery alike, so that a checkpoint and a replay agree. Consecutive blocks of one
//! record form one extent (40 bytes).

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::ops::{Bound, Range};
use std::sync::Arc;

use dfs_common::version::MAX_EARLIER_EPOCHS;
use dfs_common::wire::storage::{BlockRun, ChunkMemory, Origin, PinMark, Remembered};
use dfs_common::{BlockIndex, ChainId, ChunkId, ChunkVector, ChunkVersion, CutEpoch, HybridClock};
use dfs_disk::DiskFile;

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
    const fn cost_bytes(&self) -> u64 {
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
    fn is_possible(&self) -> bool {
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

/// Health of a chunk, as recovery found it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(super) enum Health {
    #[default]
    Sound,
    /// A block did not match its checksum: reads of it fail, and a resync must copy the chunk.
    Rotten,
    /// A mutation of the chunk was lost: nothing of the chunk may be read.
    Incomplete,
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
    /// Whether it is the tombstone of a removed file.
    pub(super) fn is_purged(&self) -> bool {
        self.removed && self.cut == CutEpoch::GONE
    }

    /// The same, and no snapshot has any of its blocks.
    pub(super) fn is_gone(&self) -> bool {
        self.is_purged() && !self.has_kept()
    }

    /// Records version, request and origin of a mutation that takes effect.
    fn advance(&mut self, origin: Origin, version: ChunkVersion) {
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

    /// Encodes this entry as the meta of a `State` record, and sets `base_bytes` to that record's
    /// length.
    pub(super) fn seal_state(&mut self) -> Vec<u8> {
        let mut meta = Writer::default();
        self.encode(&mut meta);
        self.base_bytes = record_length_bytes(meta.0.len(), 0) as u32;
        meta.0
    }

    /// Encodes the body of a `State` record, or of a chunk in a checkpoint.
    pub(super) fn encode(&self, out: &mut Writer) {
        out.u16(u16::from(self.removed) * REMOVED + u16::from(!self.pins.is_empty()) * HAS_PINS);
        out.u16(match self.health {
            Health::Sound => 0,
            Health::Rotten => 1,
            Health::Incomplete => 2,
        });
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
        let health = match reader.u16()? {
            0 => Health::Sound,
            1 => Health::Rotten,
            _ => Health::Incomplete,
        };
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

/// A segment in use.
pub(super) struct SegmentFile {
    pub(super) slot: u32,
    pub(super) sequence: Sequence,
    pub(super) file: Arc<dyn DiskFile>,
}

pub(super) struct Segment {
    pub(super) file: Arc<SegmentFile>,
    pub(super) live_bytes: u64,
    /// `Some` once nothing more is appended to it.
    pub(super) sealed: Option<Sealed>,
    /// Extents of staged copies in this segment.
    pub(super) staged: u32,
    /// The segment has known damage. It is not compacted, so that its sound data stays where it is.
    pub(super) rotten: bool,
}

impl Segment {
    pub(super) const fn new(file: Arc<SegmentFile>) -> Self {
        Self {
            file,
            live_bytes: 0,
            sealed: None,
            staged: 0,
            rotten: false,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sealed {
    /// Where its records end.
    pub(super) end: u32,
    pub(super) last: Lsn,
}

/// What a record does to the index.
#[derive(Clone, Debug)]
pub(super) enum IndexChange {
    Write(Extent),
    /// These blocks become holes.
    Punch(Range<u32>),
    Remove,
    State(Entry),
    Drop,
    /// Nothing yet: a later `State` refers to these blocks.
    Data,
}

/// A record as the index sees it.
#[derive(Clone, Debug)]
pub(super) struct Publication {
    pub(super) chain: ChainId,
    pub(super) chunk: ChunkId,
    pub(super) lsn: Lsn,
    pub(super) sequence: Sequence,
    pub(super) version: ChunkVersion,
    pub(super) origin: Origin,
    pub(super) effect: IndexChange,
}

#[derive(Default)]
pub(super) struct Index {
    chunks: BTreeMap<(ChainId, ChunkId), Entry>,
    chain_of: HashMap<ChunkId, ChainId>,
    pub(super) segments: BTreeMap<Sequence, Segment>,
    live_bytes: u64,
    live_chunks: u64,
    /// Chunks of `chunks` that are tombstones of removed files.
    gone: BTreeSet<(ChainId, ChunkId)>,
    /// Those that keep blocks for snapshots.
    pinned: BTreeSet<(ChainId, ChunkId)>,
}

impl Index {
    pub(super) fn chain_of(&self, chunk: ChunkId) -> Option<ChainId> {
        self.chain_of.get(&chunk).copied()
    }

    pub(super) fn get(&self, chunk: ChunkId) -> Option<&Entry> {
        self.chunks.get(&(self.chain_of(chunk)?, chunk))
    }

    pub(super) fn get_mut_health(&mut self, chunk: ChunkId) -> Option<&mut Health> {
        let chain = self.chain_of(chunk)?;
        self.chunks.get_mut(&(chain, chunk)).map(|entry| &mut entry.health)
    }

    pub(super) fn gone(&self, chain: ChainId) -> impl Iterator<Item = (ChunkId, ChunkVersion)> {
        let of_chain = self.gone.range((chain, ChunkId::default())..);
        of_chain
            .take_while(move |(of, _)| *of == chain)
            .filter_map(|key| Some((key.1, self.chunks.get(key)?.version)))
    }

    pub(super) fn pinned_after(
        &self,
        after: Option<(ChainId, ChunkId)>,
    ) -> impl Iterator<Item = (ChainId, ChunkId, &Entry)> {
        let keys = self
            .pinned
            .range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        keys.filter_map(|key| Some((key.0, key.1, self.chunks.get(key)?)))
    }

    pub(super) const fn live_bytes(&self) -> u64 {
        self.live_bytes
    }

    pub(super) const fn live_chunks(&self) -> u64 {
        self.live_chunks
    }

    pub(super) fn len(&self) -> usize {
        self.chunks.len()
    }

    /// Chunks after `after`, in order of chain and id.
    pub(super) fn after(&self, after: Option<(ChainId, ChunkId)>) -> impl Iterator<Item = (ChainId, ChunkId, &Entry)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.chunks
            .range((from, Bound::Unbounded))
            .map(|(&(chain, chunk), entry)| (chain, chunk, entry))
    }

    /// Chunks of one chain after `after`.
    pub(super) fn chain_after(
        &self,
        chain: ChainId,
        after: Option<ChunkId>,
    ) -> impl Iterator<Item = (ChunkId, &Entry)> {
        self.chain_from(chain, after.map_or(Bound::Unbounded, Bound::Excluded))
    }

    /// Chunks of one chain from this bound on.
    pub(super) fn chain_from(&self, chain: ChainId, from: Bound<ChunkId>) -> impl Iterator<Item = (ChunkId, &Entry)> {
        let from = match from {
            Bound::Unbounded => Bound::Included((chain, ChunkId::default())),
            bound => bound.map(|chunk| (chain, chunk)),
        };
        self.chunks
            .range((from, Bound::Unbounded))
            .take_while(move |((of, _), _)| *of == chain)
            .map(|(&(_, chunk), entry)| (chunk, entry))
    }

    fn account<'a>(&mut self, taken: impl IntoIterator<Item = &'a Extent>, put: impl IntoIterator<Item = &'a Extent>) {
        for extent in put {
            self.live_bytes += extent.cost_bytes();
            if let Some(segment) = self.segments.get_mut(&extent.sequence) {
                segment.live_bytes += extent.cost_bytes();
            }
        }
        for extent in taken {
            self.live_bytes = self.live_bytes.saturating_sub(extent.cost_bytes());
            if let Some(segment) = self.segments.get_mut(&extent.sequence) {
                segment.live_bytes = segment.live_bytes.saturating_sub(extent.cost_bytes());
            }
        }
    }

    /// Counts a chunk's base record as live.
    fn add_base(&mut self, base: Sequence, bytes: u32) {
        self.live_bytes += u64::from(bytes);
        if let Some(segment) = self.segments.get_mut(&base) {
            segment.live_bytes += u64::from(bytes);
        }
    }

    /// Counts a chunk's base record as dead.
    fn remove_base(&mut self, base: Sequence, bytes: u32) {
        self.live_bytes = self.live_bytes.saturating_sub(u64::from(bytes));
        if let Some(segment) = self.segments.get_mut(&base) {
            segment.live_bytes = segment.live_bytes.saturating_sub(u64::from(bytes));
        }
    }

    /// Recomputes all counts of live data. Call it after a recovery, when all segments are known.
    pub(super) fn recount(&mut self) {
        for segment in self.segments.values_mut() {
            segment.live_bytes = 0;
        }
        self.live_bytes = 0;
        self.live_chunks = 0;
        for entry in self.chunks.values() {
            self.live_chunks += u64::from(!entry.removed);
            self.live_bytes += u64::from(entry.base_bytes);
            if let Some(segment) = self.segments.get_mut(&entry.base) {
                segment.live_bytes += u64::from(entry.base_bytes);
            }
            for extent in entry.all_extents() {
                self.live_bytes += extent.cost_bytes();
                if let Some(segment) = self.segments.get_mut(&extent.sequence) {
                    segment.live_bytes += extent.cost_bytes();
                }
            }
        }
    }

    /// Inserts a chunk from a checkpoint or a `State` record.
    pub(super) fn restore(&mut self, chain: ChainId, chunk: ChunkId, entry: Entry) {
        self.live_chunks += u64::from(!entry.removed);
        if entry.is_gone() {
            self.gone.insert((chain, chunk));
        }
        if entry.has_kept() {
            self.pinned.insert((chain, chunk));
        }
        self.chain_of.insert(chunk, chain);
        self.chunks.insert((chain, chunk), entry);
    }

    /// Applies one record. Records have to come in log order.
    pub(super) fn publish(&mut self, publication: Publication) {
        let Publication {
            chain,
            chunk,
            lsn,
            sequence,
            version,
            origin,
            effect,
        } = publication;
        match effect {
            IndexChange::Data => {}
            IndexChange::Drop => self.forget(chunk),
            IndexChange::State(mut entry) => {
                self.forget(chunk);
                entry.version = version;
                entry.lsn = lsn;
                entry.base = sequence;
                self.account([], entry.all_extents());
                self.add_base(sequence, entry.base_bytes);
                self.restore(chain, chunk, entry);
            }
            IndexChange::Write(_) | IndexChange::Punch(_) | IndexChange::Remove => {
                // A chunk belongs to one chain; the caller has checked that.
                let chain = *self.chain_of.entry(chunk).or_insert(chain);
                let mut is_new = false;
                let entry = self.chunks.entry((chain, chunk)).or_insert_with(|| {
                    is_new = true;
                    Entry {
                        base: sequence,
                        base_bytes: RECORD_HEADER_BYTES as u32,
                        ..Entry::default()
                    }
                });
                let was_live = !is_new && !entry.removed;
                entry.lsn = lsn;
                entry.advance(origin, version);
                if !matches!(effect, IndexChange::Write(_)) {
                    entry.trimmed = version;
                }
                let (blocks, new) = match &effect {
                    IndexChange::Write(extent) => (extent.first.0..extent.end(), Some(*extent)),
                    IndexChange::Punch(blocks) => (blocks.clone(), None),
                    _ => (0..u32::MAX, None),
                };
                let kept = entry.preserve(
                    PinMark {
                        generation: origin.generation,
                        version,
                    },
                    blocks.clone(),
                );
                let (taken, put) = replace(&mut entry.extents, blocks, new);
                entry.removed = matches!(effect, IndexChange::Remove) || (entry.removed && new.is_none());
                // Damage may concern what snapshots show.
                if matches!(effect, IndexChange::Remove) && entry.pins.is_empty() {
                    entry.health = Health::Sound;
                }
                if !kept.is_empty() {
                    self.pinned.insert((chain, chunk));
                }
                if entry.is_gone() {
                    self.gone.insert((chain, chunk));
                } else {
                    self.gone.remove(&(chain, chunk));
                }
                let is_live = !entry.removed;
                self.live_chunks = self.live_chunks + u64::from(is_live) - u64::from(was_live);
                self.account(&taken, put.iter().chain(&kept));
                if is_new {
                    self.add_base(sequence, RECORD_HEADER_BYTES as u32);
                }
            }
        }
    }

    pub(super) fn forget(&mut self, chunk: ChunkId) {
        let Some(chain) = self.chain_of.remove(&chunk) else {
            return;
        };
        self.gone.remove(&(chain, chunk));
        self.pinned.remove(&(chain, chunk));
        if let Some(entry) = self.chunks.remove(&(chain, chunk)) {
            self.live_chunks -= u64::from(!entry.removed);
            self.account(entry.all_extents(), []);
            self.remove_base(entry.base, entry.base_bytes);
        }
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

    #[test]
    fn a_chunk_of_the_checkpoint_is_counted_until_it_is_dropped() {
        let mut index = Index::default();
        let (chain, chunk) = (
            ChainId(1),
            ChunkId::new(dfs_common::DataId::numbered(7), dfs_common::ChunkIndex(0)),
        );
        index.restore(chain, chunk, Entry::default());
        assert_eq!(index.live_chunks(), 1);
        index.forget(chunk);
        assert_eq!(index.live_chunks(), 0);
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
