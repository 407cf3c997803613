//! Makes up the contents of a full simulated hard disk, without writing its data.
//!
//! Its segments have a header and no records. As much of their index as a store keeps in memory is
//! in a checkpoint. The rest is in shards of the real size, whose pages are zeros: a start that
//! read one would fail.

use dfs_disk::{Disk, HardDisk};

use super::*;
use crate::store::change::{BlockChange, LoggedMutation};
use crate::store::changed::ChangedSlots;
use crate::store::checkpoint::{CHECKPOINT_FILE, Checkpoint, Header, SegmentEntry, framed};
use crate::store::entry::Extent;
use crate::store::format::{
    DATA_START, Lsn, SegmentHeader, SegmentState, Sequence, payload_bytes, record_length_bytes,
};
use crate::store::index::{Index, SegmentEnd};
use crate::store::patch::Patch;
use crate::store::segments::segment_name;
use crate::store::shards::{Manifest, Marks, ShardId, ShardWriter};
use crate::store::superblock::superblock;

const CHAINS: u64 = 48;

/// How the disk was written.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shape {
    pub(super) name: &'static str,
    pub(super) write_blocks: u32,
    pub(super) chunk_writes: u64,
    pub(super) is_random: bool,
}

const fn files(name: &'static str, write_blocks: u32, chunk_writes: u64) -> Shape {
    Shape {
        name,
        write_blocks,
        chunk_writes,
        is_random: false,
    }
}

pub(super) const LARGE: Shape = files("large files", 256, 4);
pub(super) const SMALL: Shape = files("files of 64 KiB", 16, 1);
pub(super) const RANDOM: Shape = Shape {
    is_random: true,
    ..files("random writes of 4 KiB", 1, 1_024)
};

/// A prime, so that its multiples visit every remainder.
pub(super) const STRIDE: u64 = 2_654_435_761;

pub(super) fn place(number: u64) -> (ChainId, ChunkId) {
    let data = DataId {
        origin: SessionId(STRIDE * STRIDE),
        number,
    };
    (ChainId((number % CHAINS) as u32), ChunkId::new(data, ChunkIndex(0)))
}

/// The n-th write. There are a thousand a second.
pub(super) fn mutation(n: u64) -> (Origin, ChunkVersion) {
    let mut origin = origin(n);
    (origin.id.session, origin.cut) = (SessionId(STRIDE * STRIDE), CutEpoch::NONE);
    (origin.stamp.wall.nanos, origin.stamp.logical) = ((1 << 60) + n.cast_signed() * 1_000_000, 0);
    // As if versions were counted by chain, which makes them no shorter than real ones.
    let (epoch, counter) = (Epoch(3), n / CHAINS + 1);
    (origin, ChunkVersion { epoch, counter })
}

struct Filling {
    shape: Shape,
    record_bytes: u32,
    /// In a segment.
    records: u64,
    writes: u64,
}

impl Filling {
    fn write(&self, n: u64, part: u64) -> LoggedMutation {
        let ((origin, version), blocks) = (mutation(n), self.shape.write_blocks);
        let extent = Extent {
            sequence: Sequence(n / self.records + 1),
            version,
            offset: DATA_START + (n % self.records) as u32 * self.record_bytes,
            first: BlockIndex(part as u32 * blocks),
            record_blocks: blocks as u16,
            skip: 0,
            blocks: blocks as u16,
            last_length_bytes: 4096,
        };
        let (lsn, blocks) = (Lsn(n + 1), BlockChange::Write(extent));
        LoggedMutation {
            lsn,
            version,
            origin,
            blocks,
        }
    }

    fn entry(&self, number: u64) -> Row {
        let (mut entry, parts) = (Entry::default(), self.shape.chunk_writes);
        for part in 0..parts {
            let n = number * parts + part;
            let n = if self.shape.is_random {
                scattered(n, self.writes)
            } else {
                n
            };
            let write = self.write(n, part);
            let BlockChange::Write(extent) = write.blocks else {
                unreachable!()
            };
            entry.advance(write.origin, write.version);
            (entry.lsn, entry.base) = (write.lsn, extent.sequence);
            entry.extents.push(extent);
        }
        row(&entry)
    }

    /// The latest overwrites of a chunk, which weigh about this much.
    fn patch(&self, number: u64, weight_bytes: u64) -> Row {
        let (count, chunks) = (
            (weight_bytes.saturating_sub(96) / 28).max(1),
            self.writes / self.shape.chunk_writes,
        );
        let mut patch = Patch::after(mutation(self.writes / 2).1);
        let rounds = (1..=count)
            .rev()
            .map(|round| self.writes - round * chunks + scattered(number + round, chunks));
        patch
            .mutations
            .extend(rounds.map(|n| self.write(n, n % self.shape.chunk_writes)));
        Row::Patch(patch.pack())
    }

    fn index(&self, disk: &HardDisk, options: &StoreOptions) -> (Index, Manifest) {
        let (mut index, chunks) = (Index::default(), self.writes / self.shape.chunk_writes);
        let (usual, memory) = (self.entry(chunks / 2), options.index_memory_bytes);
        let mut on_disk = chunks.saturating_sub(memory / usual.weight_bytes());
        if on_disk > 0 && self.shape.is_random {
            on_disk = chunks;
            for number in 0..chunks {
                // Some shards have just been merged, and others are due.
                let weight_bytes = memory * (2 * (number % CHAINS) + 1) / CHAINS / chunks;
                index.restore(place(number), self.patch(number, weight_bytes));
            }
        }
        (on_disk..chunks).for_each(|number| index.restore(place(number), self.entry(number)));
        let mut manifest = Manifest::default();
        for chain in 0..CHAINS {
            let mut numbers = (chain..on_disk).step_by(CHAINS as usize);
            while let Some(id) = shard(
                disk,
                options,
                manifest.shards.len() as u64 + 1,
                &mut numbers,
                &usual.encode().1,
            ) {
                manifest.shards.push(id);
            }
        }
        let sequences = (1..=on_disk * self.shape.chunk_writes / self.records).map(Sequence);
        let bytes = self.records.cast_signed() * i64::from(self.record_bytes);
        (manifest.tally.chunks, manifest.tally.bytes) =
            (on_disk.cast_signed(), sequences.map(|it| (it, bytes)).collect());
        (index, manifest)
    }
}

pub(super) fn scattered(n: u64, count: u64) -> u64 {
    (u128::from(n) * u128::from(STRIDE) % u128::from(count)) as u64
}

fn shard(
    disk: &HardDisk,
    options: &StoreOptions,
    number: u64,
    chunks: &mut impl Iterator<Item = u64>,
    entry: &[u8],
) -> Option<ShardId> {
    let mut places = chunks.map(place).peekable();
    let mut writer = ShardWriter::new(number, places.peek()?.0, 32 << 10);
    for (_, chunk) in places {
        writer.push(chunk, entry, Marks::default());
        if writer.size_bytes() >= options.shard_bytes {
            break;
        }
    }
    let (id, bytes) = writer.finish()?;
    let file = disk.create(&id.name(), id.size_bytes()).unwrap();
    file.write_at(id.footer_at.into(), &[&bytes[id.footer_at as usize..]])
        .unwrap();
    Some(id)
}

/// A disk with this much data, and the number of writes that it stands for.
pub(super) fn filled(shape: Shape, options: &StoreOptions, bytes: u64) -> (HardDisk, u64) {
    let (disk, size, blocks) = (HardDisk::default(), options.segment_size_bytes, shape.write_blocks);
    superblock(&disk, options).unwrap();
    let length = record_length_bytes(4 * blocks as usize, payload_bytes(blocks, 4096)) as u32;
    let (records, segments) = (u64::from((size - DATA_START) / length), bytes / u64::from(size));
    let writes = segments * records;
    let filling = Filling {
        shape,
        record_bytes: length,
        records,
        writes,
    };
    let (index, manifest) = filling.index(&disk, options);
    let segment = |slot: u64| {
        let (sequence, previous) = (Sequence(slot + 1), Lsn(slot * records));
        let header = SegmentHeader {
            cluster: options.cluster,
            node: options.node,
            slot: slot as u32,
            state: SegmentState::Used,
            sequence,
            first: Lsn(previous.0 + 1),
            previous,
            durable: previous,
        };
        let file = disk.create(&segment_name(header.slot), size.into()).unwrap();
        file.write_at(0, &[&header.encode()]).unwrap();
        let (end, last) = (DATA_START + records as u32 * length, Lsn(previous.0 + records));
        let (slot, sealed, rotten) = (header.slot, SegmentEnd { end, last }, false);
        (sequence, SegmentEntry { slot, sealed, rotten })
    };
    let checkpoint = Checkpoint {
        header: Header {
            cluster: options.cluster,
            node: options.node,
            published: Lsn(writes),
            durable: Lsn(writes),
            replay_from: Sequence(segments + 1),
            next_sequence: Sequence(segments + 1),
        },
        segments: (0..segments).map(segment).collect(),
        number: 1,
        manifest,
        free: Some(Vec::new()),
    };
    let mut encoder = framed::Encoder::new();
    let mut pieces: Vec<_> = std::iter::from_fn(|| encoder.chunks(&index)).collect();
    pieces.push(encoder.end(&checkpoint));
    let mut pieces = pieces.into_iter().map(|piece| Ok(piece.into()));
    disk.replace_from(CHECKPOINT_FILE, &mut pieces).unwrap();
    ChangedSlots::load(&disk, None).unwrap().0.write(&disk).unwrap();
    (disk, writes)
}
