//! Scans for the keys of files.

use std::collections::BTreeSet;

use dfs_common::{InodeId, KekVersion, VolumeId};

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
