//! No command may hold up the others for long, whatever a user has prepared for it.

use dfs_common::conflict::{Conflict, ConflictId, Resolution, Verdict};
use dfs_common::lock::MAX_LOCKED_FILES;
use dfs_common::policy::ConflictPolicy;
use dfs_common::wire::meta::{MAX_CHANGES_IN_FLIGHT, MAX_CHANGES_TOGETHER};
use dfs_common::wire::namespace::{NamespaceOp, RenameMode, XattrMode};
use dfs_common::{ErrorCode, InodeId, LockKind, PolicyChange, SequenceNumber, SessionId, VolumeId, VolumeLimits};

use super::TOP;
use super::access::user;
use super::conflicts::divergence;
use super::locks::lock;
use crate::command::{CommandKind, Outcome};
use crate::store::{self, Batch, Rows, Store, StoreError, keys};
use crate::testing::{Bench, Counting, ROWS_MAX, USER, export, name};

/// Proposes a command until it is done, as the leader does. Returns its outcome, and the rows of
/// each round.
fn finish(bench: &mut Bench<Counting>, command: &CommandKind) -> (Outcome, Vec<usize>) {
    let mut rounds = Vec::new();
    loop {
        bench.state.store().take_rows();
        let outcome = bench.submit(command.clone());
        let rows = bench.state.store().take_rows();
        rounds.push(rows);
        assert!(rows <= ROWS_MAX && rounds.len() < 100, "{rounds:?}");
        if outcome != Outcome::Paused {
            return (outcome, rounds);
        }
    }
}

fn moving(what: &str, parent: InodeId, new_parent: InodeId) -> NamespaceOp {
    NamespaceOp::Rename {
        parent,
        name: name(what),
        new_parent,
        new_name: name(what),
        mode: RenameMode::Replace,
    }
}

#[test]
fn moves_between_deep_places_read_the_levels_above_them_once() {
    let mut bench = Bench::over(Counting::default());
    let places = ["left", "right"].map(|side| (0..1_000).fold(TOP, |at, _| bench.mkdir(at, side).unwrap().inode));
    bench.mkdir(places[0], "moved").unwrap();
    let answered_below = SequenceNumber(bench.sequence);
    let moves = (0..MAX_CHANGES_TOGETHER).map(|turn| {
        let mut request = bench.request(moving("moved", places[turn % 2], places[1 - turn % 2]));
        request.answered_below = answered_below;
        request
    });
    let command = CommandKind::Changes(moves.collect());
    let (outcome, rounds) = finish(&mut bench, &command);
    assert!(matches!(outcome, Outcome::Changes(answers) if answers.iter().flatten().count() == MAX_CHANGES_TOGETHER));
    assert!(
        rounds.len() > 1 && rounds[1..].iter().all(|&rows| rows < 500),
        "{rounds:?}"
    );
}

#[test]
fn cached_parents_follow_moves_and_snapshots() {
    let mut bench = Bench::new();
    let [a, b, _] = ["a", "b", "c"].map(|name| bench.mkdir(TOP, name).unwrap().inode);
    let middle = bench.mkdir(a, "middle").unwrap().inode;
    let bottom = bench.mkdir(middle, "bottom").unwrap().inode;
    let (rows, _) = export(&bench.state);
    bench.change(moving("c", TOP, bottom)).unwrap();
    bench.change(moving("middle", a, b)).unwrap();
    assert_eq!(bench.change(moving("b", TOP, bottom)), Err(ErrorCode::InvalidArgument));
    bench
        .state
        .import(rows.into_iter().map(Ok::<_, StoreError>), b"earlier")
        .unwrap();
    assert_eq!(bench.change(moving("a", TOP, bottom)), Err(ErrorCode::InvalidArgument));
}

#[test]
fn files_full_of_attributes_are_purged_in_rounds() {
    let mut bench = Bench::over(Counting::default());
    let inodes = [(); 4].map(|()| {
        let inode = bench.create(TOP, "file").unwrap().inode;
        let attribute = |number| NamespaceOp::SetXattr {
            inode,
            name: format!("user.{number:x}").into_bytes(),
            value: Vec::new(),
            mode: XattrMode::Create,
        };
        let refused = (0..ROWS_MAX).find(|&number| bench.change(attribute(number)).is_err());
        assert!(refused > Some(5_000));
        bench.unlink(TOP, "file").unwrap();
        inode
    });
    finish(&mut bench, &CommandKind::Purged { inodes: inodes.into() });
    assert_eq!(bench.state.counts().orphans, 0);
}

#[test]
fn sessions_full_of_answers_end_in_rounds() {
    let mut bench = Bench::over(Counting::default());
    let sessions = [(); 24].map(|()| {
        let Outcome::SessionOpened(session) = bench.submit(CommandKind::OpenSession { label: String::new() }) else {
            panic!("no session");
        };
        (bench.session, bench.sequence) = (session, 0);
        for _ in 1..MAX_CHANGES_IN_FLIGHT {
            let mut request = bench.request(moving("nothing", TOP, TOP));
            request.answered_below = SequenceNumber(0);
            bench.submit(CommandKind::Change(request));
        }
        session
    });
    finish(
        &mut bench,
        &CommandKind::EndSessions {
            sessions: sessions.into(),
        },
    );
    assert_eq!(bench.state.counts().sessions, 1);
}

fn open_session(bench: &mut Bench<Counting>) -> SessionId {
    match bench.submit(CommandKind::OpenSession { label: String::new() }) {
        Outcome::SessionOpened(session) => session,
        other => panic!("{other:?}"),
    }
}

/// Finishes the largest batch of changes, and checks that all succeed.
fn finish_changes(bench: &mut Bench<Counting>, op: impl Fn(usize) -> NamespaceOp) {
    let answered_below = SequenceNumber(bench.sequence);
    let changes = (0..MAX_CHANGES_TOGETHER).map(|number| {
        let mut request = bench.request(op(number));
        request.answered_below = answered_below;
        request
    });
    let command = CommandKind::Changes(changes.collect());
    let (outcome, _) = finish(bench, &command);
    assert!(
        matches!(&outcome, Outcome::Changes(answers) if answers.iter().flatten().count() == MAX_CHANGES_TOGETHER),
        "{outcome:?}"
    );
}

fn mkdir(parent: InodeId, number: usize) -> NamespaceOp {
    let (name, mode) = (name(&number.to_string()), 0o755.into());
    NamespaceOp::Mkdir { parent, name, mode }
}

fn count(bench: &Bench<Counting>, (from, to): (Vec<u8>, Vec<u8>)) -> usize {
    bench.state.store().scan(&from, &to, usize::MAX).unwrap().len()
}

#[test]
fn a_users_changes_in_a_deep_directory_are_checked_in_rounds() {
    let mut bench = Bench::over(Counting::default());
    bench.caller = USER;
    let bottom = (0..1_000).fold(TOP, |at, _| bench.mkdir(at, "deep").unwrap().inode);
    let (mut user, secret) = (user("alice", &[]), [3; 32]);
    user.uid = USER.uid;
    let Outcome::UserAdded(Ok(user)) = bench.submit(CommandKind::AddUser { user, secret }) else {
        panic!("no user");
    };
    let (label, token) = (String::new(), None);
    let Outcome::SessionOpened(session) = bench.submit(CommandKind::OpenUserSession { label, user, token }) else {
        panic!("no session");
    };
    (bench.session, bench.sequence) = (session, 0);
    finish_changes(&mut bench, |number| mkdir(bottom, number));
}

/// A volume in which as many sessions as one certificate may have hold an allowance.
fn crowded_volume(bench: &mut Bench<Counting>) -> (InodeId, Vec<SessionId>) {
    let directory = bench.mkdir(TOP, "volume").unwrap().inode;
    let limits = VolumeLimits::default();
    bench.submit(CommandKind::SetVolume { directory, limits });
    let sessions: Vec<_> = (0..4_096).map(|_| open_session(bench)).collect();
    // As commands, these would take quadratic time.
    let mut batch = Batch::default();
    for &session in &sessions {
        batch.put(
            keys::allowance(VolumeId::FIRST, session, None),
            store::encode(&1_u64).unwrap(),
        );
    }
    bench.state.store().commit(batch).unwrap();
    (directory, sessions)
}

#[test]
fn sessions_that_end_together_read_the_allowances_once() {
    let mut bench = Bench::over(Counting::default());
    let (_, mut sessions) = crowded_volume(&mut bench);
    let others = sessions.split_off(256);
    finish(&mut bench, &CommandKind::EndSessions { sessions });
    assert_eq!(count(&bench, keys::allowances(VolumeId::FIRST)), others.len());
}

#[test]
fn changes_in_a_volume_with_many_allowances_are_made_in_rounds() {
    let mut bench = Bench::over(Counting::default());
    let (directory, _) = crowded_volume(&mut bench);
    finish_changes(&mut bench, |number| mkdir(directory, number));
}

#[test]
fn sessions_full_of_locks_end_in_rounds() {
    let mut bench = Bench::over(Counting::default());
    let sessions = [(); 3].map(|()| {
        let session = open_session(&mut bench);
        (bench.session, bench.sequence) = (session, 0);
        for number in 0..MAX_LOCKED_FILES {
            let inode = bench.fifo(TOP, &format!("{session}-{number}")).unwrap().inode;
            let (lock, waits) = (lock(session, (0, 0), LockKind::Exclusive), false);
            bench.change(NamespaceOp::Lock { inode, lock, waits }).unwrap();
        }
        session
    });
    let sessions = sessions.into();
    finish(&mut bench, &CommandKind::EndSessions { sessions });
    assert_eq!(count(&bench, (vec![b'k'], vec![b'l' + 1])), 0);
}

#[test]
fn a_file_full_of_conflicts_is_purged_in_rounds() {
    const CONFLICTS: u64 = 12_000;
    let mut bench = Bench::over(Counting::default());
    let inode = bench.create(TOP, "file").unwrap().inode;
    let change = PolicyChange {
        conflict: Some(ConflictPolicy::KeepBoth),
        ..PolicyChange::default()
    };
    bench.change(NamespaceOp::SetPolicy { inode, change }).unwrap();
    let diverged = CommandKind::Diverged(divergence(inode, 5, &[(0, 1)]));
    let Outcome::Verdict(Verdict::Keep(conflict)) = bench.submit(diverged.clone()) else {
        panic!("no conflict");
    };
    let first: Conflict = store::get(bench.state.store(), &keys::conflict(inode, conflict))
        .unwrap()
        .unwrap();
    // As commands, these would take quadratic time.
    let mut batch = Batch::default();
    for id in (0..CONFLICTS).map(|number| ConflictId(1_000_000 + number)) {
        let copy = Conflict { id, ..first.clone() };
        batch.put(keys::conflict(inode, id), store::encode(&copy).unwrap());
    }
    bench.state.store().commit(batch).unwrap();
    finish(&mut bench, &diverged);
    let resolve = CommandKind::ResolveConflict {
        inode,
        conflict,
        how: Resolution::Current,
        by: String::new(),
    };
    assert_eq!(finish(&mut bench, &resolve).0, Outcome::Administered(Ok(())));
    bench.unlink(TOP, "file").unwrap();
    finish(&mut bench, &CommandKind::Purged { inodes: vec![inode] });
    assert_eq!(count(&bench, keys::conflicts(inode)), 0);

    let orphans = bench.state.orphans(None, usize::MAX).unwrap();
    assert_eq!(orphans.len() as u64, CONFLICTS + 1, "one for each other version");
    let inodes = orphans.iter().map(|orphan| orphan.inode).collect();
    finish(&mut bench, &CommandKind::Purged { inodes });
    assert_eq!(bench.state.counts().orphans, 0);
}
