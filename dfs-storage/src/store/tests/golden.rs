//! Golden bytes of the current format. If one of them changes, the format needs a new version.

use super::*;
use crate::store::checkpoint::{self, Checkpoint, framed, plain};
use crate::store::entry::Extent;
use crate::store::format::{
    Kind, Lsn, Reader, RecordHeader, SegmentHeader, SegmentHeaderRead, SegmentState, Sequence, Superblock, Writer,
    block_checksum,
};
use crate::store::shards::{Manifest, Marks, ShardWriter};

fn hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .fold(String::new(), |text, byte| format!("{text}{byte:02x}"))
}

#[test]
fn superblock() {
    let superblock = Superblock {
        cluster: ClusterId([0xab; 16]),
        node: StorageId(3),
        segment_size_bytes: 64 << 20,
        store: StoreId([0xcd; 16]),
    };
    let bytes = superblock.encode();
    assert_eq!(
        hex(&bytes),
        "44465353544f524505000000e423888eabababababababababababababababab0300000000000004cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd"
    );
    assert_eq!(Superblock::decode(&bytes), Ok(superblock));
}

#[test]
fn segment_header() {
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
    let bytes = header.encode();
    assert_eq!(
        hex(&bytes[..80]),
        concat!(
            "4446535345474d5405000000df159166abababababababababababababababab03000000070000000100000000000000",
            "0900000000000000e903000000000000e803000000000000de03000000000000"
        )
    );
    assert!(bytes[80..].iter().all(|&byte| byte == 0));
    assert_eq!(SegmentHeader::decode(&bytes), SegmentHeaderRead::Header(header));
}

#[test]
fn record_header() {
    let meta = [1, 2, 3, 4];
    let header = RecordHeader {
        kind: Kind::Write,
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
        blocks: 1,
        last_length_bytes: 100,
        meta_length_bytes: 4,
        payload_length_bytes: 128,
        generation: dfs_common::Generation::NONE,
    };
    let mut bytes = header.encode(Sequence(9), 4096, &meta).to_vec();
    assert_eq!(
        hex(&bytes),
        concat!(
            "646673527207803e01000500050000004d00000000000000460000000000000000000000000000006500000000000000",
            "0100000002000000000000003c0000000000000002000000000000003b00000000000000090000000000000001000000",
            "08000000000000000600000001000000640000000400000080000000f003000000000000010000000201000000000000"
        )
    );
    bytes.extend(meta);
    bytes.resize(header.length_bytes(), 0);
    assert_eq!(
        RecordHeader::decode(&bytes, Sequence(9), 4096),
        Some((header, &meta[..]))
    );
    // In another use of the segment, or at another offset, the record is not valid.
    assert_eq!(RecordHeader::decode(&bytes, Sequence(10), 4096), None);
    assert_eq!(RecordHeader::decode(&bytes, Sequence(9), 4160), None);
    assert_eq!(
        block_checksum(chunk(4), version(60), BlockIndex(6), &[1; 28], &[2; 100]),
        313_606_692
    );
}

#[test]
fn state_of_a_chunk() {
    let entry = Entry {
        extents: vec![Extent {
            sequence: Sequence(9),
            version: version(60),
            offset: 4096,
            first: BlockIndex(6),
            record_blocks: 2,
            skip: 1,
            blocks: 1,
            last_length_bytes: 100,
        }],
        remembered: [remembered(8, version(60))].into(),
        earlier: vec![version(49)],
        trimmed: version(3),
        cut: CutEpoch(0x0102),
        stamp: origin(8).stamp,
        ..Entry::default()
    };
    let mut bytes = Writer::default();
    entry.encode(&mut bytes);
    assert_eq!(
        hex(&bytes.0),
        concat!(
            "00000000010000000000000003000000000000000201000000000000f003000000000000010000000100000001000000",
            "00000000310000000000000001000000090000000000000001000000080000000000000002000000000000003c000000",
            "00000000020001000000090000000000000002000000000000003c000000000000000010000006000000020001000100",
            "6400"
        )
    );
    let decoded = Entry::decode(&mut Reader(&bytes.0)).unwrap();
    assert_eq!(
        Entry {
            base_bytes: 0,
            ..decoded
        },
        entry
    );
}

#[test]
fn checkpoint_header() {
    let header = checkpoint::Header {
        cluster: ClusterId([0xab; 16]),
        node: StorageId(3),
        published: Lsn(77),
        durable: Lsn(78),
        replay_from: Sequence(9),
        next_sequence: Sequence(10),
    };
    let mut checkpoint = Checkpoint {
        header,
        segments: checkpoint::SegmentTable::new(),
        number: 0,
        manifest: Manifest::default(),
        free: None,
    };
    let bytes = plain::encode(&checkpoint, plain::Chunks::default()).concat();
    assert_eq!(
        hex(&bytes),
        concat!(
            "444653434b504e5405000000000000004000000000000000f62859fa0e0fc814b4695a29af3a70356c3298a6596d1290",
            "21a9dc5158762711abababababababababababababababab030000004d000000000000004e0000000000000009000000",
            "000000000a00000000000000000000000000000000000000"
        )
    );
    assert_eq!(plain::decode(&bytes, &mut |_, _| ()).as_ref(), Some(&checkpoint));
    (checkpoint.number, checkpoint.free) = (4, Some(vec![5]));
    let mut index = crate::store::index::Index::default();
    for n in [0, 2] {
        index.restore((chain(n), chunk(n)), row(&super::decoders::entry()));
    }
    let mut encoder = framed::Encoder::new();
    let bytes = [encoder.chunks(&index).unwrap(), encoder.end(&checkpoint)].concat();
    assert_eq!(
        hex(&bytes),
        concat!(
            "444653434b504e540700000088000000030100000000000000000000000000000064000000003700023c000000000000",
            "00000000000000020a090110000001020200000101310333004012010201643100400402016431004002020164001702",
            "3700023c00000000000000000000000000020a0901100000010202000001013103330040120102016431004004020164",
            "3100400202016400000000004c000000abababababababababababababababab030000004d000000000000004e000000",
            "0000000009000000000000000a000000000000000000000004000000000000000000000001000000050000006acb0a8d",
            "581646f4f353bf09942dffec4850416493e9c4375a3f5782e9906079",
        )
    );
}

#[test]
fn shard_and_patch() {
    let (mut writer, entry) = (ShardWriter::new(7, chain(0), 1), Entry::default());
    let marks = Marks {
        has_kept: true,
        ..Marks::default()
    };
    writer.push(chunk(2), &row(&entry).encode().1, marks);
    let (id, bytes) = writer.finish().unwrap();
    let mut manifest = Manifest {
        shards: vec![id],
        ..Manifest::default()
    };
    manifest.tally.count(&super::decoders::entry(), 1);
    let mut out = Writer(bytes);
    manifest.encode(&mut out);
    out.bytes(&super::decoders::patch().pack());
    assert_eq!(
        hex(&out.0),
        concat!(
            "0301000000000000000000000000000000640000000216000000000000000000000000000000000000000000002a166a",
            "ce0100000001000000000000000000000064000000000000000200000001000000000000000000000064000000000000",
            "000200000031000000010000000000000000000000640000000000000002000000020000000000020020000000000000",
            "0020000000000000000018000010000000a0002000000000010000000000000000011040000000000800000000000000",
            "00000107000000000000003100000091000000427f32630102000009bc060000012f18804b02090160b0100000000630",
            "700331c80102010202c001000000007103020756c801020201020240000001010482c80102010000",
        )
    );
}

/// The library takes another path for each range of lengths and each alignment.
#[test]
fn the_checksum_of_a_block_is_a_crc32c_at_every_length() {
    let bytes: Vec<u8> = (0..4_200_u32).map(|at| (at * at / 7) as u8).collect();
    let sum = |data: &[u8]| block_checksum(chunk(4), version(60), BlockIndex(6), &[1; 28], data);
    for length in 1..=4_096 {
        let data = &bytes[length % 67..][..length];
        assert_eq!(sum(data), crc32c::crc32c_append(sum(&[]), data), "{length}");
    }
}
