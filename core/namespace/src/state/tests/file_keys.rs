//! Scans for the keys of files.

use std::collections::BTreeSet;

use dfs_common::{InodeId, KekVersion, VolumeId};

use super::volumes::add_volume;
use crate::command::{CommandKind, KeyCommand};
use crate::testing::Bench;

#[test]
fn a_scan_ends_although_files_are_made_faster_than_it_reads() {
    let mut bench = Bench::new();
    let make = |bench: &mut Bench, round: usize| -> Vec<InodeId> {
        let names = (0..50).map(|number| format!("{round}-{number}"));
        names
            .map(|name| bench.create(InodeId::ROOT, &name).unwrap().inode)
            .collect()
    };
    let old = make(&mut bench, 0);
    let versions = BTreeSet::from([KekVersion(1)]);
    let (mut found, mut left) = (Vec::new(), Some(InodeId(0)..InodeId(u64::MAX)));
    for round in 1..10 {
        let Some(inodes) = left.take() else { break };
        let (files, next) = bench.state.wrapped_by(VolumeId::DEFAULT, &versions, inodes).unwrap();
        found.extend(files.iter().map(|file| file.inode));
        left = next;
        make(&mut bench, round);
    }
    assert_eq!((found, left), (old, None));
}

/// The files that a whole scan finds, and its pages.
fn scan(bench: &Bench, volume: VolumeId) -> (Vec<InodeId>, usize) {
    let (mut found, mut pages, mut left) = (Vec::new(), 0, Some(InodeId(0)..InodeId(u64::MAX)));
    while let Some(inodes) = left {
        let (files, next) = bench.state.wrapped_by(volume, &[KekVersion(1)].into(), inodes).unwrap();
        found.extend(files.iter().map(|file| file.inode));
        (pages, left) = (pages + 1, next);
    }
    (found, pages)
}

#[test]
fn a_scan_finds_all_files_of_a_volume_and_skips_most_others() {
    let mut bench = Bench::new();
    let old = add_volume(&mut bench, "old");
    bench.submit(CommandKind::Finalize(37));
    let volumes = [old, add_volume(&mut bench, "dense"), add_volume(&mut bench, "sparse")];
    let mut files = [Vec::new(), Vec::new(), Vec::new()];
    for number in 0..10_000 {
        let place = match number {
            _ if number % 2_003 == 0 => 2,
            _ if number % 3 == 0 => 0,
            _ => 1,
        };
        let inode = bench.create(volumes[place].1, &number.to_string()).unwrap().inode;
        // Whole spans become empty, too.
        if number % 7 == 1 || (3_000..3_500).contains(&number) {
            bench.unlink(volumes[place].1, &number.to_string()).unwrap();
            bench.submit(CommandKind::Purged { inodes: vec![inode] });
        } else {
            files[place].push(inode);
        }
    }
    assert_eq!(volumes.map(|(volume, _)| scan(&bench, volume).0), files);
    assert_eq!(scan(&bench, volumes[2].0).1, 1);
}

#[test]
fn a_volume_ends_with_its_last_file_and_then_leaves_no_row() {
    let mut bench = Bench::new();
    bench.submit(CommandKind::Finalize(37));
    let mut rows = Vec::new();
    for _ in 0..2 {
        let (volume, directory) = add_volume(&mut bench, "volume");
        let (floor, version) = (KekVersion(1), KekVersion(1));
        bench.submit(CommandKind::Keys(KeyCommand::SetFloor { volume, floor }));
        bench.submit(CommandKind::Keys(KeyCommand::Issued { volume, version }));
        let inode = bench.create(directory, "open").unwrap().inode;
        bench.unlink(directory, "open").unwrap();
        bench.rmdir(InodeId::ROOT, "volume").unwrap();
        bench.submit(CommandKind::Keys(KeyCommand::Forget(vec![volume])));
        assert_eq!(bench.state.ended_volumes().unwrap(), []);
        assert_eq!(bench.state.kek_floor(volume).unwrap(), floor);
        bench.submit(CommandKind::Purged { inodes: vec![inode] });
        assert_eq!(bench.state.ended_volumes().unwrap(), [volume]);
        bench.submit(CommandKind::Keys(KeyCommand::Forget(vec![volume])));
        assert_eq!(bench.state.ended_volumes().unwrap(), []);
        rows.push(bench.rows().len());
    }
    assert_eq!(rows[0], rows[1]);
}

#[test]
fn pages_of_ranges_have_what_each_volume_has() {
    let mut bench = Bench::new();
    let mut wanted = Vec::new();
    for (floor, version) in [(1, 1), (2, 5), (0, 0), (3, 0), (0, 4)] {
        let (volume, _) = add_volume(&mut bench, &format!("{floor}-{version}"));
        let (floor, version) = (KekVersion(floor), KekVersion(version));
        if floor.0 > 0 {
            bench.submit(CommandKind::Keys(KeyCommand::SetFloor { volume, floor }));
        }
        if version.0 > 0 {
            bench.submit(CommandKind::Keys(KeyCommand::Issued { volume, version }));
        }
        if floor.max(version).0 > 0 {
            wanted.push((volume, bench.state.kek_range(volume).unwrap()));
        }
    }
    for (at, &(first, _)) in wanted.iter().enumerate() {
        for limit in 1..=5 {
            let page = Vec::from_iter(bench.state.kek_ranges(first, limit).unwrap());
            assert_eq!(page, wanted[at..wanted.len().min(at + limit)]);
        }
    }
    assert!(bench.state.kek_ranges(VolumeId(999), 5).unwrap().is_empty());
}
