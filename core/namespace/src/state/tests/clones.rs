//! A base stays exactly as long as a file shows it, now or in a snapshot.

use std::ops::Range;

use dfs_common::clone::{BaseId, LAYERS_MAX, Layer, RANGES_MAX};
use dfs_common::ranges::ByteRanges;
use dfs_common::wire::clones::{BaseAge, Share};
use dfs_common::wire::namespace::{NamespaceOp, WrappedKey};
use dfs_common::wire::snapshots::SnapshotChange;
use dfs_common::{CutKind, ErrorCode, InodeId, SnapshotId, Timestamp};

use super::snapshots::{change, take};
use super::volumes::write;
use crate::BaseRow;
use crate::command::{Command, CommandKind, NewBase, Outcome};
use crate::testing::Bench;

const LENGTH: u64 = 1 << 20;

pub(super) fn keep(bench: &mut Bench, source: InodeId, target: InodeId) -> Result<BaseId, ErrorCode> {
    let found = bench.stat(source)?;
    let file = found.file.unwrap();
    let layer = Layer {
        base: BaseId {
            data: file.data,
            snapshot: SnapshotId(0),
        },
        layout: file.layout,
        length_bytes: found.length_bytes,
        holes: file.holes(),
        key: WrappedKey::default(),
        ranges: ByteRanges::default(),
    };
    let row = BaseRow {
        layer,
        stamp: (found.ctime, file.versions.sum(), file.cut),
        below: file.layers,
    };
    match bench.submit(CommandKind::KeepBase(Box::new(NewBase {
        source,
        target,
        volume: found.volume,
        row,
        age: BaseAge::Earlier,
    }))) {
        Outcome::Base(kept) => kept.map(|(base, _)| base).map_err(|error| error.code),
        other => panic!("{other:?}"),
    }
}

pub(super) fn share(bench: &mut Bench, inode: InodeId, base: BaseId, range: Range<u64>) -> Result<(), ErrorCode> {
    let share = Share {
        base,
        key: WrappedKey::default(),
        range,
        cut: bench.stat(inode)?.file.unwrap().cut,
        mtime: bench.now(),
    };
    bench.change(NamespaceOp::Share { inode, share }).map(drop)
}

fn clone(bench: &mut Bench, source: InodeId, name: &str) -> Result<(InodeId, BaseId), ErrorCode> {
    let target = bench.create(InodeId::ROOT, name)?.inode;
    let base = keep(bench, source, target)?;
    share(bench, target, base, 0..LENGTH).map(|()| (target, base))
}

fn cut(bench: &mut Bench, inode: InodeId, kind: CutKind) -> Result<(), ErrorCode> {
    bench
        .change(NamespaceOp::BeginCut {
            inode,
            kind,
            mtime: None,
            only_in: None,
        })
        .map(drop)
}

fn with_source() -> (Bench, InodeId) {
    let mut bench = Bench::new();
    let source = bench.create(InodeId::ROOT, "source").unwrap().inode;
    write(&mut bench, source, LENGTH).unwrap();
    (bench, source)
}

/// Names every claim, since the command must not trust the search. Returns how many bases are left.
fn release(bench: &mut Bench) -> usize {
    let time = Timestamp::from_nanos(bench.now().nanos + 60_000_000_000);
    let claims = bench.rows().into_iter().filter(|(key, _)| key[0] == b'C');
    let claims = claims
        .filter_map(|(key, _)| crate::store::keys::clone_of(&key))
        .collect();
    let command = Command {
        time,
        kind: CommandKind::ReleaseBases(claims),
    };
    bench.state.apply(&[command], b"released").unwrap();
    assert_eq!(bench.state.unused_claims(None, time).unwrap(), (Vec::new(), None));
    bench.rows().iter().filter(|(key, _)| key[0] == b'B').count()
}

#[test]
fn clones_share_a_base_until_the_source_changes_and_snapshots_keep_it() {
    let (mut bench, source) = with_source();
    let (one, base) = clone(&mut bench, source, "one").unwrap();
    let (two, same) = clone(&mut bench, source, "two").unwrap();
    write(&mut bench, source, LENGTH).unwrap();
    let (three, later) = clone(&mut bench, source, "three").unwrap();
    assert!(base == same && base < later);
    let snapshot = take(&mut bench);
    assert_eq!(release(&mut bench), 2);
    for inode in [one, two, three] {
        cut(&mut bench, inode, CutKind::Truncation { length_bytes: 0 }).unwrap();
    }
    assert_eq!(release(&mut bench), 2);
    assert_eq!(
        bench.state.live_snapshots().of_data(base.data, base.snapshot.slot()),
        Some(base.snapshot)
    );
    change(&mut bench, SnapshotChange::Remove(snapshot.id)).unwrap();
    bench.submit(CommandKind::CollectSnapshots);
    assert_eq!(release(&mut bench), 0);
    assert_eq!(
        bench.state.live_snapshots().of_data(base.data, base.snapshot.slot()),
        None
    );
}

#[test]
fn a_file_shows_only_a_base_that_was_kept_for_it_and_only_beyond_its_end() {
    let (mut bench, source) = with_source();
    let (_, base) = clone(&mut bench, source, "one").unwrap();
    let other = bench.create(InodeId::ROOT, "other").unwrap().inode;
    assert_eq!(share(&mut bench, other, base, 0..LENGTH), Err(ErrorCode::NotSupported));
    keep(&mut bench, source, other).unwrap();
    write(&mut bench, other, 10).unwrap();
    for range in [0..LENGTH, 10..LENGTH, 4_096..LENGTH + 1, 4_096..4_096] {
        assert_eq!(share(&mut bench, other, base, range), Err(ErrorCode::NotSupported));
    }
    share(&mut bench, other, base, 4_096..8_192).unwrap();
    assert!(bench.stat(other).unwrap().file.unwrap().sparse);
}

#[test]
fn layers_and_ranges_are_bounded() {
    let (mut bench, mut last) = with_source();
    for depth in 0..LAYERS_MAX {
        last = clone(&mut bench, last, &depth.to_string()).unwrap().0;
    }
    assert_eq!(clone(&mut bench, last, "deep"), Err(ErrorCode::NotSupported));
    let holes = (1..=RANGES_MAX as u64).map(|at| CutKind::Hole {
        start: 2 * at,
        end: 2 * at + 1,
    });
    let refused: Vec<bool> = holes.map(|hole| cut(&mut bench, last, hole).is_err()).collect();
    assert_eq!(refused.iter().position(|&is_refused| is_refused), Some(RANGES_MAX - 1));
}
