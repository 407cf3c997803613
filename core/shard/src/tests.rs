use std::cell::RefCell;
use std::ops::Range;

use bytes::Bytes;
use dfs_common::erasure::{DATA_SHARDS, SHARDS};
use dfs_common::units::{BLOCK_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::wire::storage::BlockRun;
use dfs_common::{BlockIndex, ChunkId, ChunkIndex, ChunkVersion, DataId, ErrorCode, InodeId, Result};
use futures_util::FutureExt;
use proptest::prelude::*;

use super::survey::{Need, compare};
use super::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Away,
    Silent,
    Absent,
    Rotten,
    Wrong,
    Short,
}

#[derive(Default)]
struct Set {
    shards: RefCell<[Bytes; SHARDS]>,
    faults: [Option<Fault>; SHARDS],
    reads: RefCell<usize>,
}

fn slice(payload: &[u8], blocks: &Range<u32>) -> Vec<u8> {
    let (seals, data) = payload.split_at(payload.len() / BLOCK_BYTES * SEAL_SIZE_BYTES);
    let (from, to) = (blocks.start as usize, blocks.end as usize);
    [
        &seals[from * SEAL_SIZE_BYTES..to * SEAL_SIZE_BYTES],
        &data[from * BLOCK_SIZE_BYTES..to * BLOCK_SIZE_BYTES],
    ]
    .concat()
}

impl ShardSource for Set {
    fn is_served(&self, shard: usize) -> bool {
        self.faults[shard] != Some(Fault::Away)
    }

    async fn read(&self, shard: usize, blocks: Range<u32>) -> Result<(Vec<BlockRun>, Bytes)> {
        *self.reads.borrow_mut() += 1;
        let stored = self.shards.borrow()[shard].clone();
        let mut blocks = blocks.start..blocks.end.min((stored.len() / BLOCK_BYTES) as u32);
        match self.faults[shard] {
            Some(Fault::Away | Fault::Silent) => return Err(ErrorCode::Timeout.into()),
            Some(Fault::Rotten) => return Err(ErrorCode::Corrupt.into()),
            Some(Fault::Absent) => blocks.end = blocks.start,
            Some(Fault::Short) => blocks.end -= 1,
            Some(Fault::Wrong) | None => {}
        }
        // In two runs, as after a resync.
        let middle = blocks.start.midpoint(blocks.end);
        let parts = [blocks.start..middle, middle..blocks.end];
        let parts = parts.iter().filter(|part| !part.is_empty());
        let run = |part: &Range<u32>| BlockRun {
            first: BlockIndex(part.start),
            blocks: part.len() as u32,
            last_length_bytes: BLOCK_SIZE_BYTES as u32,
            version: ChunkVersion::NONE,
        };
        let mut payload: Vec<u8> = parts.clone().flat_map(|part| slice(&stored, part)).collect();
        if self.faults[shard] == Some(Fault::Wrong) {
            payload[7 + shard] ^= 1;
        }
        Ok((parts.map(run).collect(), payload.into()))
    }
}

impl ShardSink for Set {
    async fn write(&self, shard: usize, payload: Bytes) -> Result<()> {
        self.shards.borrow_mut()[shard] = payload;
        Ok(())
    }
}

fn data(blocks: u32, seed: u64) -> [Bytes; DATA_SHARDS] {
    let mut state = seed | 1;
    let mut byte = move || {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 56) as u8
    };
    std::array::from_fn(|_| (0..blocks as usize * BLOCK_BYTES).map(|_| byte()).collect())
}

fn now<T>(step: impl Future<Output = T>) -> T {
    step.now_or_never().unwrap()
}

fn stored(blocks: u32, seed: u64) -> Set {
    let set = Set::default();
    now(store(&set, data(blocks, seed))).unwrap();
    set.reads.take();
    set
}

fn read_from(set: &Set, shard: usize, blocks: Range<u32>) -> Result<Route> {
    let right = slice(&set.shards.borrow()[shard], &blocks);
    let open = |found: Bytes| {
        if found == right {
            Ok(())
        } else {
            Err(ErrorCode::Corrupt.into())
        }
    };
    now(read(
        set,
        &Piece {
            shard,
            blocks,
            first: 0,
        },
        open,
    ))
    .map(|((), route)| route)
}

fn fault() -> impl Strategy<Value = Fault> {
    prop::sample::select(
        &[
            Fault::Away,
            Fault::Silent,
            Fault::Absent,
            Fault::Rotten,
            Fault::Wrong,
            Fault::Short,
        ][..],
    )
}

/// Stored parity must mean the same to every later version of the library.
#[test]
fn parity_has_these_bytes() {
    let sum = |bytes: &Bytes| {
        bytes.iter().fold(0xcbf2_9ce4_8422_2325_u64, |sum, &byte| {
            (sum ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        })
    };
    let [.., p, q] = encode(data(11, 7)).unwrap();
    assert_eq!(
        (&p[..4], &q[..4], sum(&p), sum(&q)),
        (
            &[108, 251, 126, 53][..],
            &[77, 63, 25, 128][..],
            1_323_648_552_203_314_414,
            11_702_392_520_703_287_542
        )
    );
}

#[test]
fn a_healthy_read_asks_one_node_and_a_rebuild_four() {
    let set = stored(9, 1);
    assert_eq!(
        (read_from(&set, 2, 1..8).unwrap(), set.reads.take()),
        (Route::Direct, 1)
    );
    for shard in 0..SHARDS {
        assert_eq!(
            (now(rebuild(&set, shard)).unwrap(), set.reads.take()),
            (set.shards.borrow()[shard].clone(), 4)
        );
    }
}

#[test]
fn three_missing_shards_are_an_error() {
    let mut set = stored(3, 2);
    set.faults[..3].fill(Some(Fault::Absent));
    assert_eq!(read_from(&set, 0, 0..3).unwrap_err().code, ErrorCode::Corrupt);
    set.faults[2] = Some(Fault::Away);
    assert_eq!(read_from(&set, 0, 0..3).unwrap_err().code, ErrorCode::TooFewReplicas);
    assert_eq!(now(rebuild(&set, 0)).unwrap_err().code, ErrorCode::TooFewReplicas);
}

#[test]
fn parity_finds_one_wrong_shard_and_never_blames_a_right_one() {
    let mut set = stored(2, 3);
    assert_eq!(now(examine(&set)), Finding::Sound);
    for wrong in 0..SHARDS {
        set.faults = [None; SHARDS];
        set.faults[wrong] = Some(Fault::Wrong);
        assert_eq!(
            now(examine(&set)),
            Finding::Wrong(wrong, set.shards.borrow()[wrong].clone())
        );
        for fault in [Fault::Away, Fault::Wrong] {
            set.faults[(wrong + 1) % SHARDS] = Some(fault);
            assert_eq!(now(examine(&set)), Finding::Inconsistent);
        }
    }
}

#[test]
fn only_purged_remains_are_removed() {
    let chunk = |number| ChunkId::new(DataId::numbered(number), ChunkIndex(0));
    let listing = |numbers: &[u64]| Listing {
        chunks: numbers.iter().map(|&it| chunk(it)).collect(),
        more_after: None,
    };
    let others = [
        listing(&[1, 3, 4]),
        listing(&[1, 3, 4]),
        listing(&[1, 3]),
        listing(&[1, 3]),
    ];
    let (found, next) = compare(&listing(&[1, 2]), &others);
    let needs = |owner| {
        found
            .iter()
            .map(|it| (it.chunk.data.number, it.need(owner)))
            .collect::<Vec<_>>()
    };
    assert_eq!(next, None);
    assert_eq!(needs(None), [(2, Need::Remove), (3, Need::Nothing), (4, Need::Nothing)]);
    assert_eq!(
        needs(Some(InodeId(9))),
        [(2, Need::Nothing), (3, Need::Rebuild), (4, Need::Undecodable)]
    );
    assert_eq!(found[2].need(Some(InodeId(4))), Need::Nothing);
    // With three chains away, the chunk may still be whole.
    assert_eq!(compare(&listing(&[2]), &[listing(&[]), listing(&[])]).0, []);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn any_two_faults_leave_every_range_readable(
        (width, seed) in (1_u32..20, any::<u64>()),
        faults in [(0..SHARDS, fault()), (0..SHARDS, fault())],
        (shard, from, count) in (0..DATA_SHARDS, 0_u32..20, 1_u32..20),
    ) {
        let mut set = stored(width, seed);
        for (at, fault) in faults {
            set.faults[at] = Some(fault);
        }
        let route = read_from(&set, shard, from % width..(from % width + count).min(width)).unwrap();
        prop_assert_eq!(route == Route::Direct, set.faults[shard].is_none());
    }

    #[test]
    fn pieces_cover_the_blocks_of_a_chunk_once(length in 1_u64..20 << 20, chunk in 0_u32..5, from in 0..CHUNK_BLOCKS) {
        let width = shard_blocks(length, chunk);
        let blocks = length.div_ceil(4_096).saturating_sub(u64::from(chunk) * 1_024).min(1_024) as u32;
        prop_assert!((blocks..blocks + 4).contains(&(4 * width)));
        let found = pieces(width, from..blocks).flat_map(|it| {
            assert_eq!(it.first, it.shard as u32 * width + it.blocks.start);
            it.first..it.first + it.blocks.len() as u32
        });
        prop_assert!(found.eq(from..blocks));
    }
}
