//! The compact encoding of an entry, in memory, in the checkpoint and in shards. Pure.
//!
//! Numbers are LEB128. Those that resemble an earlier one are stored as the difference, and the
//! usual values of an extent as flags. A small file takes about 50 bytes, and a random write of one
//! block about 9. The [`Head`] comes first, so that most questions need not decode the rest.

use std::collections::VecDeque;

use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::version::MAX_EARLIER_EPOCHS;
use dfs_common::wire::storage::{PinMark, Remembered};
use dfs_common::{
    BlockIndex, ChunkVersion, CutEpoch, Epoch, Generation, HybridClock, RequestId, SequenceNumber, SessionId,
    SnapshotId, Timestamp, VolumeId,
};

use super::entry::{Entry, Extent, Head, Health, Pin};
use super::format::{Lsn, RECORD_ALIGN_BYTES, Reader, Sequence, Writer, level_code, level_from};
use super::types::REMEMBERED_REQUESTS;

/// Flags of an extent. Each announces the numbers in which it differs from the usual.
const AFTER_HOLE: u8 = 1;
const OTHER_SEGMENT: u8 = 2;
pub(super) const OTHER_EPOCH: u8 = 4;
const MANY_BLOCKS: u8 = 8;
const PART_OF_RECORD: u8 = 16;
const SHORT_END: u8 = 32;

/// Flags of a remembered request, above its level.
const OTHER_SESSION: u8 = 8;

/// The low bits of a record's offset are zero.
pub(super) const ALIGN_BITS: u32 = RECORD_ALIGN_BYTES.ilog2();

impl Writer {
    pub(super) fn number(&mut self, value: impl Into<u64>) {
        let mut value = value.into();
        while value >= 0x80 {
            self.0.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.0.push(value as u8);
    }

    /// The sign is the lowest bit, so that small differences are short in both directions.
    pub(super) fn difference(&mut self, value: u64, from: u64) {
        let signed = value.wrapping_sub(from).cast_signed();
        self.number((signed << 1 ^ signed >> 63).cast_unsigned());
    }

    pub(super) fn short_version(&mut self, version: ChunkVersion) {
        self.number(version.epoch.0);
        self.number(version.counter);
    }

    pub(super) fn version_near(&mut self, version: ChunkVersion, newest: ChunkVersion) {
        if version.epoch != newest.epoch {
            self.number(version.epoch.0);
        }
        self.difference(version.counter, newest.counter);
    }

    fn requests(&mut self, all: &VecDeque<Remembered>, newest: ChunkVersion) {
        self.number(all.len() as u64);
        let (mut session, mut sequence) = (0, 0);
        for Remembered { id, version, level } in all {
            let is_other = id.session.0 != session;
            let flags = flag(is_other, OTHER_SESSION) | flag(version.epoch != newest.epoch, OTHER_EPOCH);
            self.0.push(level_code(*level) as u8 | flags);
            if is_other {
                self.number(id.session.0);
            }
            self.number(id.channel);
            self.difference(id.sequence.0, sequence);
            self.version_near(*version, newest);
            (session, sequence) = (id.session.0, id.sequence.0);
        }
    }

    fn extents(&mut self, all: &[Extent], entry: &Entry) {
        self.number(all.len() as u64);
        let (mut end, mut sequence) = (0, entry.base);
        for extent in all {
            let flags = flag(extent.first.0 != end, AFTER_HOLE)
                | flag(extent.sequence != sequence, OTHER_SEGMENT)
                | flag(extent.version.epoch != entry.version.epoch, OTHER_EPOCH)
                | flag(extent.blocks != 1, MANY_BLOCKS)
                | flag(extent.record_blocks != extent.blocks, PART_OF_RECORD)
                | flag(usize::from(extent.last_length_bytes) != BLOCK_SIZE_BYTES, SHORT_END);
            assert!(extent.is_possible(), "a start would refuse {extent:?}");
            self.0.push(flags);
            self.version_near(extent.version, entry.version);
            self.number(extent.offset.rotate_right(ALIGN_BITS));
            if flags & OTHER_SEGMENT != 0 {
                self.difference(extent.sequence.0, sequence.0);
            }
            let optional = [
                (AFTER_HOLE, extent.first.0.wrapping_sub(end)),
                (MANY_BLOCKS, extent.blocks.into()),
                (PART_OF_RECORD, extent.record_blocks.into()),
                (PART_OF_RECORD, extent.skip.into()),
                (SHORT_END, extent.last_length_bytes.into()),
            ];
            for (flag, value) in optional {
                if flags & flag != 0 {
                    self.number(value);
                }
            }
            (end, sequence) = (extent.end(), extent.sequence);
        }
    }
}

#[expect(clippy::fn_params_excessive_bools, reason = "it turns one into a bit")]
pub(super) const fn flag(is_set: bool, flag: u8) -> u8 {
    if is_set { flag } else { 0 }
}

impl Reader<'_> {
    pub(super) fn byte(&mut self) -> Option<u8> {
        self.array().map(u8::from_le_bytes)
    }

    pub(super) fn number<T: TryFrom<u64>>(&mut self) -> Option<T> {
        let (mut value, mut shift) = (0, 0);
        loop {
            let byte = self.byte()?;
            value |= u64::from(byte & 0x7f).checked_shl(shift)?;
            if byte < 0x80 {
                return value.try_into().ok();
            }
            shift += 7;
        }
    }

    pub(super) fn number_or<T: TryFrom<u64>>(&mut self, flag: u8, usual: T) -> Option<T> {
        if flag == 0 { Some(usual) } else { self.number() }
    }

    /// The length of a list, whose items take at least three bytes each.
    fn count(&mut self, most: usize) -> Option<usize> {
        self.number().filter(|&count| count <= most.min(self.0.len() / 3))
    }

    pub(super) fn difference(&mut self, from: u64) -> Option<u64> {
        let folded: u64 = self.number()?;
        Some(from.wrapping_add(folded >> 1 ^ (folded & 1).wrapping_neg()))
    }

    pub(super) fn short_version(&mut self) -> Option<ChunkVersion> {
        Some(ChunkVersion {
            epoch: Epoch(self.number()?),
            counter: self.number()?,
        })
    }

    pub(super) fn version_near(&mut self, flags: u8, newest: ChunkVersion) -> Option<ChunkVersion> {
        Some(ChunkVersion {
            epoch: Epoch(self.number_or(flags & OTHER_EPOCH, newest.epoch.0)?),
            counter: self.difference(newest.counter)?,
        })
    }

    pub(super) fn head(&mut self) -> Option<Head> {
        let flags = self.byte()?;
        Some(Head {
            removed: flags & 1 != 0,
            health: Health::from_code((flags >> 1).into()),
            version: self.short_version()?,
            lsn: Lsn(self.number()?),
            trimmed: self.short_version()?,
            // The epoch of a removed file has all bits set.
            cut: CutEpoch(self.difference(0)?),
            stamp: HybridClock {
                wall: Timestamp::from_nanos(self.array().map(i64::from_le_bytes)?),
                logical: self.number()?,
            },
        })
    }

    /// They follow the head.
    pub(super) fn requests(&mut self, newest: ChunkVersion) -> Option<VecDeque<Remembered>> {
        let count = self.count(REMEMBERED_REQUESTS)?;
        let (mut all, mut session, mut sequence) = (VecDeque::with_capacity(count), 0, 0);
        for _ in 0..count {
            let flags = self.byte()?;
            session = self.number_or(flags & OTHER_SESSION, session)?;
            let channel = self.number()?;
            sequence = self.difference(sequence)?;
            all.push_back(Remembered {
                id: RequestId {
                    session: SessionId(session),
                    channel,
                    sequence: SequenceNumber(sequence),
                },
                version: self.version_near(flags, newest)?,
                level: level_from((flags & 3).into())?,
            });
        }
        Some(all)
    }

    fn extents(&mut self, mut sequence: Sequence, newest: ChunkVersion) -> Option<Vec<Extent>> {
        let count = self.count(usize::MAX)?;
        let (mut all, mut end) = (Vec::with_capacity(count), 0_u32);
        for _ in 0..count {
            let flags = self.byte()?;
            let version = self.version_near(flags, newest)?;
            let offset = self.number::<u32>()?.rotate_left(ALIGN_BITS);
            if flags & OTHER_SEGMENT != 0 {
                sequence.0 = self.difference(sequence.0)?;
            }
            let first = BlockIndex(end.wrapping_add(self.number_or(flags & AFTER_HOLE, 0)?));
            let blocks = self.number_or(flags & MANY_BLOCKS, 1)?;
            let extent = Extent {
                sequence,
                version,
                offset,
                first,
                blocks,
                record_blocks: self.number_or(flags & PART_OF_RECORD, blocks)?,
                skip: self.number_or(flags & PART_OF_RECORD, 0)?,
                last_length_bytes: self.number_or(flags & SHORT_END, BLOCK_SIZE_BYTES as u16)?,
            };
            end = extent.is_possible().then(|| extent.end())?;
            all.push(extent);
        }
        Some(all)
    }
}

pub(super) fn pack(entry: &Entry) -> Vec<u8> {
    let mut out = Writer::with_capacity(128 + 12 * entry.extents.len() + 8 * entry.remembered.len());
    out.0.push(u8::from(entry.removed) | (entry.health.code() as u8) << 1);
    out.short_version(entry.version);
    out.number(entry.lsn.0);
    out.short_version(entry.trimmed);
    out.difference(entry.cut.0, 0);
    out.bytes(&entry.stamp.wall.nanos.to_le_bytes());
    out.number(entry.stamp.logical);
    out.requests(&entry.remembered, entry.version);
    out.number(entry.base.0);
    out.number(entry.base_bytes);
    out.number(entry.earlier.len() as u64);
    for &version in &entry.earlier {
        out.short_version(version);
    }
    out.extents(&entry.extents, entry);
    out.number(entry.pins.len() as u64);
    for Pin { mark, kept } in &entry.pins {
        out.number(mark.generation.after.0);
        out.number(mark.generation.volume.0);
        out.short_version(mark.version);
        out.extents(kept, entry);
    }
    out.0
}

pub(super) fn unpack(bytes: &[u8]) -> Option<Entry> {
    let mut reader = Reader(bytes);
    let head = reader.head()?;
    let remembered = reader.requests(head.version)?;
    let (base, base_bytes) = (Sequence(reader.number()?), reader.number()?);
    let earlier = reader.number().filter(|&count| count <= MAX_EARLIER_EPOCHS)?;
    let earlier = (0..earlier).map(|_| reader.short_version()).collect::<Option<_>>()?;
    let extents = reader.extents(base, head.version)?;
    let pins = (0..reader.count(usize::MAX)?).map(|_| {
        let (after, volume) = (SnapshotId(reader.number()?), VolumeId(reader.number()?));
        let (generation, version) = (Generation { after, volume }, reader.short_version()?);
        Some(Pin {
            mark: PinMark { generation, version },
            kept: reader.extents(base, head.version)?,
        })
    });
    let entry = Entry {
        version: head.version,
        lsn: head.lsn,
        base,
        base_bytes,
        extents,
        pins: pins.collect::<Option<_>>()?,
        remembered,
        earlier,
        trimmed: head.trimmed,
        cut: head.cut,
        stamp: head.stamp,
        removed: head.removed,
        health: head.health,
    };
    reader.0.is_empty().then_some(entry)
}
