//! Feeds damaged bytes to the decoders of the store's files. `rot` damages whole stores.

use dfs_common::wire::storage::PinMark;
use dfs_common::{Generation, SnapshotId, VolumeId};
use dfs_disk::Disk;
use dfs_fuzz::decoder;
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::store::change::{BlockChange, LoggedMutation};
use crate::store::checkpoint::{self, CHECKPOINT_FILE, Checkpoint, framed, plain};
use crate::store::entry::{Extent, Health, Pin};
use crate::store::format::{
    DATA_START, Kind, Lsn, RECORD_HEADER_BYTES, Reader, RecordHeader, SegmentHeader, SegmentState, Sequence,
    Superblock, Writer, header_checksum, payload_bytes,
};
use crate::store::index::{Index, SegmentEnd};
use crate::store::packed::{pack, unpack};
use crate::store::patch::Patch;
use crate::store::scan::{list_chunks, scan};
use crate::store::shards::{Manifest, Marks, Shard, ShardId, ShardWriter};

const PLACE: (Sequence, u32) = (Sequence(9), 4096);

/// Headers are fixed, and what they describe is not copied.
const HEADER_MEMORY_BYTES: u64 = 4 << 10;

/// A decoded entry takes several times its bytes, in growing vectors.
const INDEX_MEMORY_BYTES: u64 = 64 << 10;

/// Writes the checksum of everything from byte 16 on into bytes 12 to 16.
fn mend(bytes: &mut [u8]) {
    if let Some((head, body)) = bytes.split_first_chunk_mut::<16>() {
        head[12..].copy_from_slice(&crc32c::crc32c(body).to_le_bytes());
    }
}

pub(super) fn entry() -> Entry {
    let extent = |first| Extent {
        sequence: Sequence(9),
        version: version(60),
        offset: 4096,
        first: BlockIndex(first),
        record_blocks: 2,
        skip: 1,
        blocks: 1,
        last_length_bytes: 100,
    };
    Entry {
        version: version(60),
        extents: [1, 6, 9].map(extent).to_vec(),
        remembered: [remembered(8, version(60)), remembered(9, version(61))].into(),
        earlier: vec![version(49)],
        ..Entry::default()
    }
}

#[test]
fn superblocks() {
    let superblock = Superblock {
        cluster: ClusterId([0xab; 16]),
        node: StorageId(3),
        segment_size_bytes: 64 << 20,
        store: StoreId([0xcd; 16]),
    };
    decoder(&[superblock.encode()], HEADER_MEMORY_BYTES, mend, Superblock::decode);
}

#[test]
fn segment_headers() {
    let header = SegmentHeader {
        cluster: ClusterId([0xab; 16]),
        node: StorageId(3),
        slot: 7,
        state: SegmentState::Used,
        sequence: Sequence(9),
        first: Lsn(1001),
        previous: Lsn(1000),
        durable: Lsn(990),
    };
    decoder(
        &[header.encode().to_vec()],
        HEADER_MEMORY_BYTES,
        mend,
        SegmentHeader::decode,
    );
}

fn header(kind: Kind, meta: &[u8], payload_length_bytes: u32) -> RecordHeader {
    RecordHeader {
        kind,
        chain: ChainId(5),
        chunk: chunk(4),
        lsn: Lsn(77),
        durable: Lsn(70),
        version: version(60),
        before: Some(version(59)),
        id: request(8),
        level: Level::All,
        cut: CutEpoch(0x0102),
        stamp: origin(8).stamp,
        first: BlockIndex(6),
        blocks: u32::from(kind.has_blocks()),
        last_length_bytes: 100,
        meta_length_bytes: meta.len() as u32,
        payload_length_bytes,
        generation: dfs_common::Generation::NONE,
    }
}

fn encoded(header: &RecordHeader, meta: &[u8]) -> Vec<u8> {
    let mut bytes = header.encode(PLACE.0, PLACE.1, meta).to_vec();
    bytes.extend(meta);
    bytes.resize(header.length_bytes(), 0);
    bytes
}

fn record(kind: Kind, meta: &[u8], payload_length_bytes: u32) -> Vec<u8> {
    encoded(&header(kind, meta, payload_length_bytes), meta)
}

#[test]
fn impossible_records_are_refused_in_spite_of_their_checksum() {
    let meta = [1, 2, 3, 4];
    let is_read = |header| RecordHeader::decode(&encoded(&header, &meta), PLACE.0, PLACE.1).is_some();
    let sound = header(Kind::Write, &meta, 128);
    assert!(is_read(sound));
    let (durable, first) = (sound.lsn, BlockIndex(u32::MAX));
    assert!(!is_read(RecordHeader { durable, ..sound }));
    assert!(!is_read(RecordHeader { first, ..sound }));
}

#[test]
fn an_extent_beyond_its_record_is_refused() {
    let mut state = Writer::default();
    entry().encode(&mut state);
    assert!(Entry::decode(&mut Reader(&state.0)).is_some());
    // The last extent ends with skip, blocks and last length, of two bytes each.
    let skip = state.0.len() - 6;
    state.0[skip] = 2;
    assert!(Entry::decode(&mut Reader(&state.0)).is_none());
}

#[test]
fn log_records() {
    let mut state = Writer::default();
    entry().encode(&mut state);
    let samples = [
        record(Kind::Write, &[1, 2, 3, 4], 128),
        record(Kind::Punch, &[], 0),
        record(Kind::State, &state.0, 0),
    ];
    // Where the meta's length is.
    let at = samples[0]
        .windows(8)
        .position(|word| word == [4, 0, 0, 0, 128, 0, 0, 0])
        .unwrap();
    let mend = |bytes: &mut [u8]| {
        let length = bytes
            .get(at..at + 4)
            .map_or(0, |word| u32::from_le_bytes(word.try_into().unwrap()));
        let end = RECORD_HEADER_BYTES + length as usize;
        let sum = bytes
            .get(8..end)
            .map(|covered| covered.split_at(RECORD_HEADER_BYTES - 8))
            .map(|(header, meta)| header_checksum(PLACE.0, PLACE.1, header, meta));
        if let Some(sum) = sum {
            bytes[4..8].copy_from_slice(&sum.to_le_bytes());
        }
    };
    decoder(&samples, INDEX_MEMORY_BYTES, mend, |bytes| {
        let (header, meta) = RecordHeader::decode(bytes, PLACE.0, PLACE.1)?;
        Some((header.punched(), Entry::decode(&mut Reader(meta))))
    });
}

#[test]
fn segments() {
    let mut state = Writer::default();
    entry().encode(&mut state);
    let mut sample = Vec::new();
    let mut places = Vec::new();
    let records = [
        (Kind::Write, &[1, 2, 3, 4][..], 128),
        (Kind::Punch, &[], 0),
        (Kind::State, &state.0, 0),
    ];
    for (lsn, (kind, meta, payload)) in (77..).map(Lsn).zip(records) {
        let header = RecordHeader {
            lsn,
            ..header(kind, meta, payload)
        };
        places.push((sample.len(), meta.len()));
        sample.extend(encoded(&header, meta));
    }
    // Mends the records that are still in their places.
    let mend = |bytes: &mut [u8]| {
        for &(at, meta) in &places {
            if let Some(record) = bytes.get_mut(at..at + RECORD_HEADER_BYTES + meta) {
                let (header, meta) = record.split_at(RECORD_HEADER_BYTES);
                let sum = header_checksum(PLACE.0, DATA_START + at as u32, &header[8..], meta);
                record[4..8].copy_from_slice(&sum.to_le_bytes());
            }
        }
    };
    let scanned = |records: &[u8]| scan(&[&[0; DATA_START as usize], records].concat(), PLACE.0, Lsn(77));
    mend(&mut sample);
    assert_eq!(scanned(&sample).records.len(), 3);
    decoder(&[sample], INDEX_MEMORY_BYTES, mend, scanned);
}

#[test]
fn checkpoints() {
    let mut index = Index::default();
    for n in 0..3 {
        index.restore((chain(n), chunk(n)), row(&entry()));
    }
    let mut chunks = plain::Chunks::default();
    while chunks.take(&index) {}
    index.restore((chain(3), chunk(3)), Row::Patch(patch().pack()));
    index.restore((chain(4), chunk(4)), Row::Dropped);
    let mut manifest = Manifest::default();
    manifest.tally.count(&entry(), 1);
    let header = checkpoint::Header {
        cluster: ClusterId([0xab; 16]),
        node: StorageId(3),
        published: Lsn(77),
        durable: Lsn(78),
        replay_from: Sequence(9),
        next_sequence: Sequence(10),
    };
    let segment = checkpoint::SegmentEntry {
        slot: 3,
        sealed: SegmentEnd {
            end: 8192,
            last: Lsn(60),
        },
        rotten: false,
    };
    let checkpoint = Checkpoint {
        header,
        segments: [(Sequence(8), segment)].into(),
        number: 2,
        manifest,
        free: Some(vec![4, 5]),
    };
    let load = |bytes: &[u8]| {
        let (disk, mut index) = (SimDisk::new(), Index::default());
        disk.replace(CHECKPOINT_FILE, &[bytes]).unwrap();
        let found = checkpoint::read(&disk, &mut |place, row| index.restore(place, row));
        index.recount(Arc::default(), &Vec::new());
        found.unwrap().map(|(found, _)| (found, index.len()))
    };
    let mut encoder = framed::Encoder::new();
    let sample = [encoder.chunks(&index).unwrap(), encoder.end(&checkpoint)].concat();
    assert_eq!(load(&sample), Some((checkpoint.clone(), 3)));
    assert!((0..sample.len()).all(|length| load(&sample[..length]).is_none()));
    let mend = |bytes: &mut [u8]| {
        if let Some((rest, hash)) = bytes.split_last_chunk_mut() {
            *hash = *blake3::hash(rest).as_bytes();
        }
    };
    decoder(&[sample], INDEX_MEMORY_BYTES, mend, load);
    let sample = plain::encode(&checkpoint, chunks).concat();
    // Magic, version, a zero, length and hash of the rest.
    let mend = |bytes: &mut [u8]| {
        if let Some((front, rest)) = bytes.split_first_chunk_mut::<56>() {
            front[16..24].copy_from_slice(&(rest.len() as u64).to_le_bytes());
            front[24..].copy_from_slice(blake3::hash(rest).as_bytes());
        }
    };
    decoder(&[sample], INDEX_MEMORY_BYTES, mend, load);
}

/// Has every kind of mutation, and every flag.
pub(super) fn patch() -> Patch {
    let write = |n: u64, blocks, last_length_bytes| {
        BlockChange::Write(Extent {
            sequence: Sequence(n / 2),
            version: version(n),
            offset: 4096 + 64 * n as u32,
            first: BlockIndex(3),
            record_blocks: blocks,
            skip: 0,
            blocks,
            last_length_bytes,
        })
    };
    let all = [
        write(48, 1, 4096),
        write(49, 2, 7),
        BlockChange::Punch(1..4),
        BlockChange::Remove,
    ];
    let mut patch = Patch::after(version(47));
    patch
        .mutations
        .extend((48..).zip(all).map(|(n, blocks)| LoggedMutation {
            lsn: Lsn(100 * n),
            version: version(n),
            origin: origin(n.min(50)),
            blocks,
        }));
    patch
}

#[test]
fn patches() {
    let sample = patch().pack().to_vec();
    assert_eq!(Patch::unpack(&sample), Some(patch()));
    let apply = |bytes: &[u8]| Patch::unpack(bytes).map(|it| it.apply(Some(entry()), drop));
    decoder(&[sample], INDEX_MEMORY_BYTES, |_: &mut [u8]| (), apply);
}

#[test]
fn footers_of_shards() {
    let mut writer = ShardWriter::new(1, chain(0), 100);
    for n in 0..6 {
        writer.push(chunk(n), &pack(&entry()), Marks::of(&entry()));
    }
    let (id, bytes) = writer.finish().unwrap();
    let (pages, sample) = bytes.split_at(id.footer_at as usize);
    let read = |footer: &[u8]| {
        let (disk, footer_bytes, footer_sum) = (SimDisk::new(), footer.len() as u32, crc32c::crc32c(footer));
        disk.replace(&id.name(), &[pages, footer]).unwrap();
        let id = ShardId {
            footer_bytes,
            footer_sum,
            ..id
        };
        let shard = Arc::new(Shard::open(&disk, id, &mut Vec::new()).ok()?);
        Some(shard.first_page(Places::ALL)?.read().ok()?.len())
    };
    assert_eq!(read(sample), Some(2));
    decoder(&[sample.to_vec()], INDEX_MEMORY_BYTES, |_: &mut [u8]| (), read);
}

/// Equal, small and huge numbers take different paths.
fn number() -> impl Strategy<Value = u64> {
    prop_oneof![0_u64..3, 0_u64..100_000, any::<u64>(), Just(u64::MAX)]
}

fn any_version() -> impl Strategy<Value = ChunkVersion> {
    (number(), number()).prop_map(|(epoch, counter)| ChunkVersion {
        epoch: Epoch(epoch),
        counter,
    })
}

fn any_extents() -> impl Strategy<Value = Vec<Extent>> {
    let shape = (
        0_u32..6,
        1_u16..3,
        0_u16..2,
        0_u16..2,
        prop_oneof![Just(4096), 1_u16..4096],
    );
    let extent = (number(), any_version(), number(), shape).prop_map(|(sequence, version, offset, shape)| {
        let (first, blocks, skip, after, last_length_bytes) = shape;
        Extent {
            sequence: Sequence(sequence),
            version,
            offset: offset as u32,
            first: BlockIndex(first),
            record_blocks: skip + blocks + after,
            skip,
            blocks,
            last_length_bytes,
        }
    });
    vec(extent, 0..6)
}

proptest! {
    #[test]
    fn a_packed_entry_comes_back(
        (numbers, versions) in (vec(number(), 8), vec(any_version(), 2..5)),
        requests in vec((number(), number(), number(), any_version()), 0..5),
        (extents, pins) in (any_extents(), vec((number(), any_version(), any_extents()), 0..3)),
    ) {
        let requests = requests.into_iter().map(|(session, channel, sequence, version)| Remembered {
            id: RequestId { session: SessionId(session), channel: channel as u32, sequence: SequenceNumber(sequence) },
            version,
            level: level(sequence % 3),
        });
        let pins = pins.into_iter().map(|(ids, version, kept)| {
            let generation = Generation { after: SnapshotId(ids as u32), volume: VolumeId((ids >> 32) as u32) };
            Pin { mark: PinMark { generation, version }, kept }
        });
        let entry = Entry {
            version: versions[0],
            lsn: Lsn(numbers[0]),
            base: Sequence(numbers[1]),
            base_bytes: numbers[2] as u32,
            extents,
            pins: pins.collect(),
            remembered: requests.collect(),
            earlier: versions[2..].to_vec(),
            trimmed: versions[1],
            cut: CutEpoch(numbers[3]),
            stamp: HybridClock { wall: Timestamp::from_nanos(numbers[4].cast_signed()), logical: numbers[5] as u32 },
            removed: numbers[6] % 2 == 1,
            health: Health::from_code(numbers[7] as u16 % 3),
        };
        let packed = pack(&entry);
        prop_assert_eq!(Reader(&packed).head(), Some(entry.head()));
        prop_assert_eq!(unpack(&packed), Some(entry));
    }
}

#[test]
fn the_chunks_of_a_segment_are_listed_piece_by_piece() {
    let mut bytes = vec![0; DATA_START as usize];
    let mut starts = Vec::new();
    let sizes = [vec![1; 100], vec![256; 8], vec![1_024, 1, 15, 16, 256]].concat();
    for (number, blocks) in (0_u8..).zip(sizes) {
        let meta = vec![number; blocks as usize * 4];
        let record = RecordHeader {
            chunk: chunk(number),
            lsn: Lsn(77 + u64::from(number)),
            blocks,
            ..header(Kind::Write, &meta, payload_bytes(blocks, 100) as u32)
        };
        let at = bytes.len();
        bytes.extend(record.encode(PLACE.0, at as u32, &meta));
        bytes.extend(meta);
        bytes.resize(at + record.length_bytes(), 0);
        starts.push(at);
    }
    let list = |bytes: &[u8], first| {
        let mut read_bytes = 0;
        let read = |offset, into: &mut [u8]| {
            read_bytes = into.len().max(read_bytes);
            into.copy_from_slice(&bytes[offset as usize..][..into.len()]);
            Ok::<_, ()>(())
        };
        let chunks = list_chunks((PLACE.0, first), bytes.len() as u32, read).unwrap();
        (chunks.map(|chunks| chunks.len()), read_bytes)
    };
    let (chunks, read_bytes) = list(&bytes, Lsn(77));
    assert_eq!(chunks, Some(starts.len()));
    assert!(read_bytes <= 1 << 20, "{read_bytes} bytes at once");
    assert_eq!(list(&bytes, Lsn(76)).0, None, "a record is missing");
    assert_eq!(list(&bytes[..bytes.len() - 64], Lsn(77)).0, None, "the last one is cut");
    bytes[starts[110] + 20] ^= 1;
    assert_eq!(list(&bytes, Lsn(77)).0, None, "a header is damaged");
}

#[test]
fn a_generation_takes_the_place_of_the_lengths() {
    let generation = dfs_common::Generation {
        after: dfs_common::SnapshotId(0x0a0b),
        volume: dfs_common::VolumeId(0x0c0d),
    };
    let meta = [1, 2, 3, 4];
    let written = RecordHeader {
        generation,
        ..header(Kind::Write, &meta, 128)
    };
    let bytes = encoded(&written, &meta);
    assert_eq!(
        RecordHeader::decode(&bytes, PLACE.0, PLACE.1),
        Some((written, &meta[..]))
    );
    assert!(
        bytes
            .windows(8)
            .any(|word| word == [0x0b, 0x0a, 0, 0, 0x0d, 0x0c, 0, 0])
    );
    assert_eq!(bytes.len(), record(Kind::Write, &meta, 128).len());
}
