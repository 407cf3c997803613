//! Changes that arrive after their hold has ended, and callers whom a kernel has checked too early.

use dfs_common::wire::meta::{HeldChange, Premise};
use dfs_common::wire::namespace::{Caller, NamespaceOp, RenameMode, SetAttributes, WriteCommit};
use dfs_common::{CutEpoch, ErrorCode, Hold, HoldEpoch, InodeId, Timestamp};

use super::TOP;
use super::holds::chmod_op;
use crate::command::{CommandKind, Outcome};
use crate::testing::{Bench, ROOT, USER, name};

/// A file `a`, and the epoch of a hold that has ended.
fn after_a_hold() -> (Bench, InodeId, HoldEpoch) {
    let mut bench = Bench::new();
    let inode = bench.create(TOP, "a").unwrap().inode;
    let (session, epoch) = (bench.session, bench.reserve(InodeId(0)).epoch);
    bench.submit(CommandKind::Release(Hold { session, epoch }));
    (bench, inode, epoch)
}

fn report(bench: &mut Bench, epoch: HoldEpoch, changes: Vec<(NamespaceOp, Premise)>) -> Vec<Result<(), ErrorCode>> {
    let held = |(op, premise)| HeldChange {
        request: bench.told(op, epoch, None),
        premise,
    };
    let changes = changes.into_iter().map(held).collect();
    let Outcome::Changes(answers) = bench.submit(CommandKind::HeldChanges(changes)) else {
        panic!("no answers");
    };
    let code = |answer: dfs_common::Result<_>| answer.map(drop).map_err(|error| error.code);
    answers.into_iter().map(code).collect()
}

fn unchanged(bench: &Bench, inode: InodeId) -> Premise {
    Premise::Unchanged(vec![(&bench.stat(inode).unwrap()).into()])
}

fn rename_op((parent, from): (InodeId, &str), (new_parent, to): (InodeId, &str)) -> NamespaceOp {
    NamespaceOp::Rename {
        parent,
        name: name(from),
        new_parent,
        new_name: name(to),
        mode: RenameMode::Replace,
    }
}

fn extend_op(inode: InodeId, length_bytes: u64) -> NamespaceOp {
    let commit = WriteCommit {
        sparse: false,
        extend_to_bytes: Some(length_bytes),
        mtime: Some(Timestamp::from_nanos(5)),
        clear_suid: false,
        growing: false,
        cut: CutEpoch::NONE,
        closes: false,
    };
    NamespaceOp::CommitWrite { inode, commit }
}

const LOST: Result<(), ErrorCode> = Err(ErrorCode::HoldLost);

#[test]
fn a_late_change_is_accepted_only_if_its_inodes_are_unchanged() {
    let (mut bench, inode, epoch) = after_a_hold();
    let chmod = (chmod_op(inode), unchanged(&bench, inode));
    assert_eq!(report(&mut bench, epoch, vec![chmod.clone(), chmod]), [Ok(()), LOST]);
    assert_eq!(bench.stat(inode).unwrap().mode & 0o777, 0o600);
}

#[test]
fn a_late_rename_never_replaces_a_file_that_its_mount_has_not_seen() {
    let (mut bench, inode, epoch) = after_a_hold();
    let other = bench.create(TOP, "b").unwrap().inode;
    for (target, outcome) in [("b", LOST), ("c", Ok(()))] {
        let rename = (rename_op((TOP, "a"), (TOP, target)), unchanged(&bench, inode));
        assert_eq!(report(&mut bench, epoch, vec![rename]), [outcome]);
    }
    assert_eq!(bench.lookup(TOP, "b").unwrap().inode, other);
}

#[test]
fn a_late_length_is_accepted_until_another_session_writes() {
    let (mut bench, inode, epoch) = after_a_hold();
    let writer = bench.session;
    let Outcome::SessionOpened(other) = bench.submit(CommandKind::OpenSession { label: "b".into() }) else {
        panic!("no session");
    };
    for (others_op, length, outcome) in [(chmod_op(inode), 100, Ok(())), (extend_op(inode, 100), 200, LOST)] {
        bench.session = other;
        bench.change(others_op).unwrap();
        bench.session = writer;
        let commit = (extend_op(inode, length), Premise::SoleWriter);
        assert_eq!(report(&mut bench, epoch, vec![commit]), [outcome]);
        assert_eq!(bench.stat(inode).unwrap().length_bytes, 100);
    }
}

#[test]
fn a_late_extension_is_accepted() {
    let (mut bench, inode, epoch) = after_a_hold();
    let extension = NamespaceOp::SetLength {
        inode,
        length_bytes: 100,
        mtime: None,
        cut: None,
    };
    assert_eq!(
        report(&mut bench, epoch, vec![(extension, Premise::SoleWriter)]),
        [Ok(())]
    );
    assert_eq!(bench.stat(inode).unwrap().length_bytes, 100);
}

#[test]
fn no_name_is_removed_late_after_a_refusal() {
    let (mut bench, inode, epoch) = after_a_hold();
    let unlink = NamespaceOp::Unlink {
        parent: TOP,
        name: name("a"),
    };
    let changes = vec![(chmod_op(inode), Premise::Hold), (unlink, unchanged(&bench, inode))];
    assert_eq!(report(&mut bench, epoch, changes), [LOST, LOST]);
}

#[test]
fn a_sticky_directory_protects_the_file_that_a_name_leads_to_now() {
    let mut bench = Bench::new();
    let set = SetAttributes {
        mode: Some(0o1777),
        ..SetAttributes::default()
    };
    let (inode, commit) = (TOP, None);
    bench.change(NamespaceOp::SetAttributes { inode, set, commit }).unwrap();
    bench.caller = Caller { uid: 7, gid: 7 };
    bench.create(TOP, "theirs").unwrap();
    bench.caller = USER;
    bench.create(TOP, "mine").unwrap();
    let refused = Some(ErrorCode::NotPermitted);
    assert_eq!(bench.unlink(TOP, "theirs").err(), refused);
    for (from, to) in [("mine", "theirs"), ("theirs", "new")] {
        assert_eq!(bench.change(rename_op((TOP, from), (TOP, to))).err(), refused);
    }
    bench.unlink(TOP, "mine").unwrap();
    bench.caller = ROOT;
    bench.unlink(TOP, "theirs").unwrap();
}
