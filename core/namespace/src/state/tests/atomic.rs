//! A transaction changes everything or nothing, and only if its guards hold.

use dfs_common::wire::namespace::{NamespaceOp, NewData, NewKey};
use dfs_common::wire::transaction::{Action, Atomic, Content, Guard, Step};
use dfs_common::{ErrorCode, InodeId};

use super::volumes::write;
use crate::testing::{Bench, key, name};

const ROOT: InodeId = InodeId::ROOT;

pub(super) fn step(path: &str, action: Action) -> Step {
    Step {
        path: path.split('/').map(name).collect(),
        action,
    }
}

/// `number` is that of its data id.
pub(super) fn put(bench: &mut Bench, path: &str, number: u64) -> Step {
    let staged = bench.entry(NamespaceOp::CreateUnnamed {
        parent: ROOT,
        mode: 0o600.into(),
        key: NewKey {
            data: NewData::OfSession(number),
            ..key()
        },
    });
    step(
        path,
        Action::Put {
            content: Content::Staged(staged.unwrap().inode),
            length_bytes: 7,
            mode: 0o640.into(),
        },
    )
}

/// As if the leader had recalled the leases of all inodes.
pub(super) fn atomic(guards: Vec<Guard>, steps: Vec<Step>) -> Atomic {
    Atomic {
        root: ROOT,
        guards,
        steps,
        claimed: (1..1_000).map(InodeId).collect(),
        ..Atomic::default()
    }
}

pub(super) fn commit(bench: &mut Bench, atomic: Atomic) -> Result<(), ErrorCode> {
    bench.change(NamespaceOp::Atomic(atomic.into())).map(drop)
}

#[test]
fn parts_of_uploads_never_go_to_the_trash_but_the_object_that_they_replace_does() {
    let mut bench = Bench::with_trash();
    bench.submit(crate::command::CommandKind::Finalize(37));
    let object = bench.create(ROOT, "object").unwrap().inode;
    let steps = vec![
        step(".dfs-uploads-0", Action::Mkdir(0o700.into())),
        put(&mut bench, ".dfs-uploads-0/part", 1),
        put(&mut bench, ".dfs-uploads-0/part", 2),
        put(&mut bench, ".dfs-uploads-0/data", 3),
    ];
    commit(&mut bench, atomic(vec![], steps)).unwrap();
    let to = vec![name("object")];
    let steps = vec![
        step(".dfs-uploads-0/part", Action::Remove),
        step(".dfs-uploads-0/data", Action::Rename { to }),
        step(".dfs-uploads-0", Action::Rmdir),
    ];
    commit(&mut bench, atomic(vec![], steps)).unwrap();
    assert_eq!(bench.trash().iter().map(|it| it.id.inode).collect::<Vec<_>>(), [object]);
}

#[test]
fn a_step_that_fails_undoes_those_before_it() {
    let mut bench = Bench::new();
    for text in ["kept", "moved"] {
        bench.create(ROOT, text).unwrap();
    }
    let steps = vec![
        step("new", Action::Mkdir(0o755.into())),
        put(&mut bench, "new/file", 1),
        put(&mut bench, "kept", 2),
        step(
            "moved",
            Action::Rename {
                to: vec![name("new"), name("moved")],
            },
        ),
    ];
    let before = bench.list_with_attributes(ROOT, 10);
    for length in 0..=steps.len() {
        let failing = [&steps[..length], &[step("missing", Action::Remove)]].concat();
        assert_eq!(commit(&mut bench, atomic(vec![], failing)), Err(ErrorCode::NotFound));
        assert_eq!(bench.list_with_attributes(ROOT, 10), before);
    }
    commit(&mut bench, atomic(vec![], steps)).unwrap();
    let (new, kept) = (
        bench.lookup(ROOT, "new").unwrap().inode,
        bench.lookup(ROOT, "kept").unwrap(),
    );
    assert_eq!((kept.length_bytes, kept.mode), (7, 0o644));
    assert_eq!(bench.lookup(new, "file").unwrap().mode, 0o640);
    assert!(bench.lookup(new, "moved").is_ok() && bench.lookup(ROOT, "moved").is_err());
}

#[test]
fn each_guard_notices_its_change() {
    for broken in 0..3 {
        let mut bench = Bench::new();
        let (file, directory) = (
            bench.create(ROOT, "file").unwrap(),
            bench.mkdir(ROOT, "directory").unwrap(),
        );
        let absent = Guard::Name {
            parent: ROOT,
            name: name("absent"),
            inode: None,
        };
        let guards = vec![
            Guard::Unchanged((&file).into()),
            Guard::Unchanged((&directory).into()),
            absent,
        ];
        commit(
            &mut bench,
            atomic(guards.clone(), vec![step("first", Action::Mkdir(0o755.into()))]),
        )
        .unwrap();
        match broken {
            0 => write(&mut bench, file.inode, 1).unwrap(),
            1 => drop(bench.create(directory.inode, "entry").unwrap()),
            _ => drop(bench.create(ROOT, "absent").unwrap()),
        }
        assert_eq!(
            commit(&mut bench, atomic(guards, vec![step("first", Action::Rmdir)])),
            Err(ErrorCode::ConditionFailed)
        );
        assert!(bench.lookup(ROOT, "first").is_ok());
    }
}

#[test]
fn nothing_changes_that_a_mount_may_still_have_cached() {
    let mut bench = Bench::new();
    bench.create(ROOT, "file").unwrap();
    let unclaimed = Atomic {
        claimed: vec![ROOT],
        ..atomic(vec![], vec![step("file", Action::Remove)])
    };
    assert_eq!(commit(&mut bench, unclaimed), Err(ErrorCode::Overloaded));
    assert!(bench.lookup(ROOT, "file").is_ok());
}
