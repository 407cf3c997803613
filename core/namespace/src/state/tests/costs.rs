//! No command may hold up the others for long, whatever a user has prepared for it.

use std::sync::atomic::{AtomicUsize, Ordering};

use dfs_common::wire::meta::{MAX_CHANGES_IN_FLIGHT, MAX_CHANGES_TOGETHER};
use dfs_common::wire::namespace::{NamespaceOp, RenameMode, XattrMode};
use dfs_common::{ErrorCode, InodeId, SequenceNumber};

use super::TOP;
use crate::command::{CommandKind, Outcome};
use crate::store::{Batch, MemoryStore, Row, Rows, Store, StoreError};
use crate::testing::{Bench, export, name};

/// The bound that docs/THREATS.md states, in rows that are read or written.
const ROWS_MAX: usize = 40_000;

#[derive(Debug, Default)]
struct Counting {
    store: MemoryStore,
    rows: AtomicUsize,
}

impl Rows for Counting {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.rows.fetch_add(1, Ordering::Relaxed);
        self.store.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        let rows = self.store.scan(from, to, limit)?;
        self.rows.fetch_add(rows.len(), Ordering::Relaxed);
        Ok(rows)
    }
}

impl Store for Counting {
    fn commit(&self, batch: Batch) -> Result<(), StoreError> {
        self.rows.fetch_add(batch.len(), Ordering::Relaxed);
        self.store.commit(batch)
    }

    fn clear(&self) -> Result<(), StoreError> {
        self.store.clear()
    }
}

/// Proposes a command until it is done, as the leader does. Returns its outcome, and the rows of
/// each round.
fn finish(bench: &mut Bench<Counting>, command: &CommandKind) -> (Outcome, Vec<usize>) {
    let mut rounds = Vec::new();
    loop {
        bench.state.store().rows.store(0, Ordering::Relaxed);
        let outcome = bench.submit(command.clone());
        let rows = bench.state.store().rows.load(Ordering::Relaxed);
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
