//! The size of a tree.

use dfs_common::wire::namespace::{NamespaceOp, SetAttributes, WriteCommit};
use dfs_common::wire::usage::{TreeUsage, Unread};
use dfs_common::{CutEpoch, InodeId};

use super::TOP;
use super::access::{add, attributes, user};
use crate::state::Reader;
use crate::testing::Bench;

fn file(bench: &mut Bench, directory: InodeId, name: &str, bytes: u64) -> InodeId {
    let inode = bench.create(directory, name).unwrap().inode;
    let commit = WriteCommit {
        extend_to_bytes: Some(bytes),
        growing: false,
        ..WriteCommit::announcement(CutEpoch::NONE)
    };
    bench.change(NamespaceOp::CommitWrite { inode, commit }).unwrap();
    inode
}

#[test]
fn a_tree_is_added_up_as_far_as_the_reader_may_list_it() {
    let mut bench = Bench::new();
    let private = bench.mkdir(TOP, "private").unwrap().inode;
    attributes(
        &mut bench,
        private,
        SetAttributes {
            mode: Some(0o700),
            ..SetAttributes::default()
        },
    )
    .unwrap();
    let below = bench.mkdir(private, "below").unwrap().inode;
    let linked = file(&mut bench, below, "secret", 1 << 20);
    bench.link(linked, private, "again").unwrap();
    for number in 0..300 {
        file(&mut bench, TOP, &number.to_string(), 10);
    }
    let alice = Reader {
        user: Some(add(&mut bench, user("alice", &[]))),
        token: None,
    };
    let page = |reader, directory| {
        bench
            .state
            .usage_below(reader, vec![Unread { directory, slot: 0 }])
            .unwrap()
    };
    let usage = |directories, unreadable| TreeUsage {
        bytes: 3_000,
        files: 300,
        directories,
        unreadable,
    };
    let all = page(Reader::default(), TOP);
    assert_eq!(
        (all.usage, all.linked, all.unread),
        (usage(2, 0), vec![(linked, 1 << 20); 2], Vec::new())
    );
    assert_eq!(
        (page(alice, TOP).usage, page(alice, TOP).linked),
        (usage(1, 1), Vec::new())
    );
    let guessed = page(alice, below);
    assert_eq!((guessed.usage.unreadable, guessed.linked), (1, Vec::new()));
}
