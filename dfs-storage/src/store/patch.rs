//! The mutations of a chunk since a [shard](super::shards) got its entry. Pure.
//!
//! A patch is far smaller than the entry of a chunk with many extents, and a start can extend it
//! without reading the shard. Each mutation is encoded as its difference from the one before.

use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::storage::Origin;
use dfs_common::{
    BlockIndex, ChunkVersion, CutEpoch, Generation, HybridClock, Level, RequestId, SequenceNumber, SessionId,
    SnapshotId, Timestamp, VolumeId,
};

use super::change::{BlockChange, EntryChange, LoggedMutation};
use super::entry::{Entry, Extent, Health};
use super::format::{Lsn, Reader, Sequence, Writer, level_code, level_from};
use super::packed::{ALIGN_BITS, OTHER_EPOCH, flag};

/// Flags of a mutation, above its level and [`OTHER_EPOCH`].
const OTHER_SESSION: u8 = 8;
/// The truncation epoch, the generation or the logical clock.
const OTHER_TERMS: u8 = 16;
const NOT_ONE_BLOCK: u8 = 32;
const PUNCH: u8 = 64;
const REMOVE: u8 = 128;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Patch {
    /// The version that the first mutation follows.
    before: ChunkVersion,
    /// What a start has found out about the records.
    pub(super) health: Health,
    pub(super) mutations: Vec<LoggedMutation>,
}

/// What the next mutation is compared with.
#[derive(Clone, Copy)]
struct Last {
    lsn: Lsn,
    version: ChunkVersion,
    origin: Origin,
    sequence: Sequence,
}

impl Last {
    fn first(version: ChunkVersion) -> Self {
        let origin = Origin {
            id: RequestId::SYSTEM,
            level: Level::One,
            cut: CutEpoch::NONE,
            stamp: HybridClock::default(),
            generation: Generation::NONE,
        };
        Self {
            lsn: Lsn(0),
            version,
            origin,
            sequence: Sequence(0),
        }
    }

    fn encode(&mut self, mutation: &LoggedMutation, out: &mut Writer) {
        let (new, old) = (mutation.origin, self.origin);
        let terms = |it: Origin| (it.cut, it.generation, it.stamp.logical);
        let kind = match &mutation.blocks {
            BlockChange::Write(it) => flag(
                (it.blocks, it.last_length_bytes.into()) != (1, BLOCK_SIZE_BYTES),
                NOT_ONE_BLOCK,
            ),
            BlockChange::Punch(_) => PUNCH,
            BlockChange::Remove => REMOVE,
        };
        let flags = kind
            | flag(mutation.version.epoch != self.version.epoch, OTHER_EPOCH)
            | flag(new.id.session != old.id.session, OTHER_SESSION)
            | flag(terms(new) != terms(old), OTHER_TERMS);
        out.0.push(flags | level_code(new.level) as u8);
        out.difference(mutation.lsn.0, self.lsn.0);
        out.version_near(mutation.version, self.version);
        if flags & OTHER_SESSION != 0 {
            out.number(new.id.session.0);
        }
        out.number(new.id.channel);
        out.difference(new.id.sequence.0, old.id.sequence.0);
        out.difference(
            new.stamp.wall.nanos.cast_unsigned(),
            old.stamp.wall.nanos.cast_unsigned(),
        );
        if flags & OTHER_TERMS != 0 {
            out.difference(new.cut.0, 0);
            for number in [new.generation.after.0, new.generation.volume.0, new.stamp.logical] {
                out.number(number);
            }
        }
        match &mutation.blocks {
            BlockChange::Write(extent) => {
                out.difference(extent.sequence.0, self.sequence.0);
                out.number(extent.offset.rotate_right(ALIGN_BITS));
                out.number(extent.first.0);
                if flags & NOT_ONE_BLOCK != 0 {
                    out.number(extent.blocks);
                    out.number(extent.last_length_bytes);
                }
                self.sequence = extent.sequence;
            }
            BlockChange::Punch(blocks) => {
                out.number(blocks.start);
                out.number(blocks.end);
            }
            BlockChange::Remove => {}
        }
        (self.lsn, self.version, self.origin) = (mutation.lsn, mutation.version, new);
    }

    fn decode(&mut self, reader: &mut Reader<'_>) -> Option<LoggedMutation> {
        let (flags, origin) = (reader.byte()?, &mut self.origin);
        origin.level = level_from((flags & 3).into())?;
        self.lsn = Lsn(reader.difference(self.lsn.0)?);
        self.version = reader.version_near(flags, self.version)?;
        origin.id = RequestId {
            session: SessionId(reader.number_or(flags & OTHER_SESSION, origin.id.session.0)?),
            channel: reader.number()?,
            sequence: SequenceNumber(reader.difference(origin.id.sequence.0)?),
        };
        let wall = reader.difference(origin.stamp.wall.nanos.cast_unsigned())?;
        origin.stamp.wall = Timestamp::from_nanos(wall.cast_signed());
        if flags & OTHER_TERMS != 0 {
            origin.cut = CutEpoch(reader.difference(0)?);
            (origin.generation.after, origin.generation.volume) =
                (SnapshotId(reader.number()?), VolumeId(reader.number()?));
            origin.stamp.logical = reader.number()?;
        }
        let blocks = if flags & REMOVE != 0 {
            BlockChange::Remove
        } else if flags & PUNCH != 0 {
            BlockChange::Punch(Some(reader.number()?..reader.number()?).filter(|it| it.start <= it.end)?)
        } else {
            self.sequence = Sequence(reader.difference(self.sequence.0)?);
            let (offset, first) = (
                reader.number::<u32>()?.rotate_left(ALIGN_BITS),
                BlockIndex(reader.number()?),
            );
            let blocks = reader.number_or(flags & NOT_ONE_BLOCK, 1)?;
            let extent = Extent {
                sequence: self.sequence,
                version: self.version,
                offset,
                first,
                record_blocks: blocks,
                skip: 0,
                blocks,
                last_length_bytes: reader.number_or(flags & NOT_ONE_BLOCK, BLOCK_SIZE_BYTES as u16)?,
            };
            BlockChange::Write(Some(extent).filter(Extent::is_possible)?)
        };
        Some(LoggedMutation {
            lsn: self.lsn,
            version: self.version,
            origin: self.origin,
            blocks,
        })
    }
}

impl Patch {
    pub(super) const fn after(before: ChunkVersion) -> Self {
        Self {
            before,
            health: Health::Sound,
            mutations: Vec::new(),
        }
    }

    pub(super) fn version(&self) -> ChunkVersion {
        self.mutations.last().map_or(self.before, |it| it.version)
    }

    pub(super) fn written(&self) -> impl Iterator<Item = &Extent> {
        self.mutations.iter().filter_map(|it| match &it.blocks {
            BlockChange::Write(extent) => Some(extent),
            _ => None,
        })
    }

    /// The present entry. `base` may have some of the mutations already. If it is not what the
    /// others follow, a record is lost, and the entry is incomplete.
    pub(super) fn apply(&self, base: Option<Entry>, mut changed: impl FnMut(EntryChange)) -> Entry {
        // What came before a removal does not matter.
        let begins_empty = self
            .mutations
            .first()
            .is_some_and(|it| it.blocks == BlockChange::Remove);
        let mut is_lost = base.is_none() && !begins_empty;
        let mut entry = base.unwrap_or_else(|| Entry {
            version: self.before,
            ..Entry::default()
        });
        let (included, mut before) = (entry.lsn, self.before);
        for mutation in &self.mutations {
            if mutation.lsn > included {
                is_lost |= entry.version != before;
                changed(entry.mutate(mutation));
            }
            before = mutation.version;
        }
        entry.health = entry.health.max(if is_lost { Health::Incomplete } else { self.health });
        entry
    }

    pub(super) fn pack(&self) -> Box<[u8]> {
        let (mut out, mut last) = (
            Writer::with_capacity(64 + 32 * self.mutations.len()),
            Last::first(self.before),
        );
        out.0.push(self.health.code() as u8);
        out.short_version(self.before);
        self.mutations.iter().for_each(|it| last.encode(it, &mut out));
        out.0[..].into()
    }

    pub(super) fn unpack(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader(bytes);
        let health = Health::from_code(reader.byte()?.into());
        let mut patch = Self::after(reader.short_version()?);
        let mut last = Last::first(patch.before);
        while !reader.0.is_empty() {
            patch.mutations.push(last.decode(&mut reader)?);
        }
        Some(Self { health, ..patch })
    }

    /// Only damaged memory does not decode. The chunk is then copied from another member.
    pub(super) fn of(bytes: &[u8]) -> Self {
        Self::unpack(bytes).unwrap_or(Self {
            health: Health::Incomplete,
            ..Self::after(ChunkVersion::NONE)
        })
    }
}
