//! A snapshot shows the tree as it was, whatever is changed, made or removed afterwards.

use std::collections::BTreeMap;

use dfs_common::snapshot::MadeBy;
use dfs_common::wire::namespace::{FileKind, NamespaceAnswer, NamespaceOp, NamespaceRead, RenameMode, XattrMode};
use dfs_common::wire::snapshots::{NewSnapshots, SnapshotAnswer, SnapshotChange, SnapshotQuery};
use dfs_common::{ErrorCode, InodeId, Snapshot, Timestamp, VolumeId};
use proptest::prelude::*;

use super::volumes::write;
use crate::command::{CommandKind, Outcome};
use crate::testing::{Bench, name};

/// Each path with its inode and a description.
type Tree = BTreeMap<String, (InodeId, String)>;

pub(super) fn take(bench: &mut Bench) -> Snapshot {
    let new = NewSnapshots {
        volumes: vec![VolumeId::DEFAULT],
        name: bench.clock.to_string().parse().unwrap(),
        made_by: MadeBy::Administrator,
        held_until: None,
    };
    let Outcome::Snapshots(Ok(mut begun)) = bench.submit(CommandKind::BeginSnapshots(new)) else {
        panic!()
    };
    bench.submit(CommandKind::ConfirmSnapshots(vec![begun[0].id]));
    begun.remove(0)
}

pub(super) fn change(bench: &mut Bench, change: SnapshotChange) -> Result<(), ErrorCode> {
    match bench.submit(CommandKind::ChangeSnapshots(change)) {
        Outcome::Administered(done) => done.map_err(|error| error.code),
        other => panic!("{other:?}"),
    }
}

pub(super) fn tree(bench: &Bench, top: InodeId) -> Tree {
    let (mut found, mut left) = (Tree::new(), vec![(String::new(), top)]);
    while let Some((path, directory)) = left.pop() {
        for entry in bench.list(directory, 2) {
            let (path, it) = (
                format!("{path}/{}", entry.name.as_bytes().escape_ascii()),
                entry.attributes,
            );
            let xattr = bench.read(NamespaceRead::GetXattr {
                inode: it.inode,
                name: b"user.x".to_vec(),
            });
            let xattr = xattr.ok().filter(|answer| matches!(answer, NamespaceAnswer::Xattr(_)));
            let text = format!("{:?}", (it.kind, it.length_bytes, it.nlink, it.mtime, it.ctime, xattr));
            found.insert(path.clone(), (it.inode.original(), text));
            left.extend((it.kind == FileKind::Directory).then_some((path, it.inode)));
        }
    }
    found
}

/// Many of these fail, which must change nothing either.
pub(super) fn act(bench: &mut Bench, (kind, one, other): (u8, usize, usize)) {
    let inodes = tree(bench, InodeId::ROOT).into_values().map(|(inode, _)| inode);
    let inodes: Vec<InodeId> = inodes.chain([InodeId::ROOT; 2]).collect();
    let (first, second) = (inodes[one % inodes.len()], inodes[other % inodes.len()]);
    let (text, new_name) = (["a", "b", "c"][other % 3], name(["a", "b", "c"][one % 3]));
    match kind {
        0 | 1 => drop(bench.create(first, text)),
        2 | 3 => drop(bench.mkdir(first, text)),
        4 => drop(bench.link(second, first, text)),
        5 => {
            if let Ok(file) = bench.lookup(first, text)
                && bench.unlink(first, text) == Ok(0)
            {
                bench.submit(CommandKind::Purged {
                    inodes: vec![file.inode],
                });
            }
        }
        6 => drop(bench.rmdir(first, text)),
        7 => drop(write(bench, first, other as u64)),
        8 => drop(bench.change(NamespaceOp::SetXattr {
            inode: first,
            name: b"user.x".to_vec(),
            value: vec![other as u8],
            mode: XattrMode::Either,
        })),
        _ => drop(bench.change(NamespaceOp::Rename {
            parent: first,
            name: name(text),
            new_parent: second,
            new_name,
            mode: RenameMode::Replace,
        })),
    }
}

/// A backup reads only the inodes that the answer names.
fn check_changes(bench: &Bench, (snapshot, then): &(Snapshot, Tree)) {
    let query = SnapshotQuery::Changes {
        from: snapshot.id,
        to: None,
        cursor: None,
    };
    let Ok(SnapshotAnswer::Changes(page)) = bench.state.ask_snapshots(&query) else {
        panic!()
    };
    let now = tree(bench, InodeId::ROOT);
    for (path, before) in then.iter().filter(|_| !page.needs_scan) {
        let below = |tree: &Tree| {
            tree.iter()
                .filter(|(other, _)| other.starts_with(path))
                .map(|(path, it)| (path.clone(), it.clone()))
                .collect::<Tree>()
        };
        if now.get(path).is_some_and(|after| after.0 == before.0) && below(then) != below(&now) {
            assert!(page.inodes.contains(&before.0), "{path} has changed");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn snapshots_stay_as_they_were_and_leave_no_rows(
        steps in proptest::collection::vec((0_u8..14, 0_usize..100, 0_usize..100), 1..120)
    ) {
        let (mut bench, mut taken) = (Bench::new(), Vec::<(Snapshot, Tree)>::new());
        for step in steps {
            match step.0 {
                10 | 11 => taken.push((take(&mut bench), tree(&bench, InodeId::ROOT))),
                12 if !taken.is_empty() => {
                    let (snapshot, _) = taken.remove(step.1 % taken.len());
                    change(&mut bench, SnapshotChange::Remove(snapshot.id)).unwrap();
                    prop_assert_eq!(bench.stat(snapshot.inode(InodeId::ROOT)), Err(ErrorCode::StaleInode));
                }
                13 => drop(bench.submit(CommandKind::CollectSnapshots)),
                _ => act(&mut bench, step),
            }
            if let Some(one) = step.2.checked_rem(taken.len()).map(|place| &taken[place]) {
                prop_assert_eq!(&tree(&bench, one.0.inode(InodeId::ROOT)), &one.1);
                check_changes(&bench, one);
            }
        }
        for (snapshot, then) in taken {
            prop_assert_eq!(tree(&bench, snapshot.inode(InodeId::ROOT)), then);
            change(&mut bench, SnapshotChange::Remove(snapshot.id)).unwrap();
        }
        while bench.state.has_removed_snapshots() {
            bench.submit(CommandKind::CollectSnapshots);
        }
        prop_assert!(bench.rows().iter().all(|(key, _)| !b"ZSU".contains(&key[0])));
    }
}

#[test]
fn a_directory_of_many_pages_is_listed_as_it_was() {
    let mut bench = Bench::new();
    for number in 0..1_500 {
        bench.create(InodeId::ROOT, &format!("old{number}")).unwrap();
    }
    let names = |bench: &Bench, top| {
        bench
            .list_with_attributes(top, 400)
            .into_iter()
            .map(|entry| entry.name)
            .collect::<Vec<_>>()
    };
    let (snapshot, then) = (take(&mut bench), names(&bench, InodeId::ROOT));
    for number in 0..1_400 {
        bench.unlink(InodeId::ROOT, &format!("old{number}")).unwrap();
        bench.create(InodeId::ROOT, &format!("new{number}")).unwrap();
    }
    assert_eq!(names(&bench, snapshot.inode(InodeId::ROOT)), then);
}

#[test]
fn a_hold_only_grows_and_ends_at_its_time() {
    let mut bench = Bench::new();
    let (id, until) = (take(&mut bench).id, bench.clock + 10);
    let hold = |nanos| SnapshotChange::Hold(id, Timestamp::from_nanos(nanos));
    change(&mut bench, hold(until)).unwrap();
    assert_eq!(change(&mut bench, hold(until - 1)), Err(ErrorCode::NotPermitted));
    assert_eq!(
        change(&mut bench, SnapshotChange::Remove(id)),
        Err(ErrorCode::NotPermitted)
    );
    bench.clock = until;
    change(&mut bench, SnapshotChange::Remove(id)).unwrap();
}
