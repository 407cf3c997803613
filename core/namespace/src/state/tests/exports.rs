//! An export shows one position of the log, and keeps no command waiting.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use dfs_common::wire::namespace::NamespaceOp;
use parking_lot::Mutex;

use super::TOP;
use crate::command::{Command, CommandKind, Outcome};
use crate::state::{PAGE_ROWS, State};
use crate::store::{Batch, MemoryStore, Row, Rows, Store, StoreError, keys};
use crate::testing::{Bench, CLUSTER, TestHash, create_op, export, name};

const PATIENCE: Duration = Duration::from_mins(5);

#[test]
fn an_export_shows_one_position_while_commands_go_on() {
    for shadow_max_bytes in [usize::MAX, 4_000, 0] {
        export_beside_commands(shadow_max_bytes);
    }
}

fn export_beside_commands(shadow_max_bytes: usize) {
    let mut bench = Bench::new();
    let count = PAGE_ROWS + 500;
    for n in 0..count {
        bench.create(TOP, &format!("f{n}")).unwrap();
    }
    let expected = export(&bench.state);
    let state = Arc::new(std::mem::replace(
        &mut bench.state,
        State::open(MemoryStore::default(), TestHash, CLUSTER).unwrap(),
    ));
    let mut export = state.begin_export_within(shadow_max_bytes).unwrap();
    let mut rows = Vec::new();
    let mut round = 0;
    loop {
        // Between the pages, names are removed, added and changed.
        let unlink = NamespaceOp::Unlink {
            parent: TOP,
            name: name(&match round * 7 {
                old if old < count => format!("f{old}"),
                _ => format!("new{}", round - 1),
            }),
        };
        for op in [unlink, create_op(TOP, &format!("new{round}"))] {
            let request = bench.request(op);
            let kind = CommandKind::Change(request);
            let time = bench.now();
            let done = state.apply(&[Command { time, kind }], b"later").unwrap();
            assert!(matches!(done[0], Outcome::Change(Ok(_))), "{done:?}");
        }
        round += 1;
        let page = export.next_page().unwrap();
        if page.is_empty() {
            break;
        }
        rows.extend(page);
    }
    assert!(round > 3);
    assert_eq!((rows, export.position().map(<[u8]>::to_vec)), expected);
}

#[test]
fn an_export_returns_small_pages_although_every_name_is_removed_ahead_of_it() {
    const FILES: usize = 2_000;
    let mut bench = Bench::new();
    for n in 0..FILES {
        bench.create(TOP, &format!("f{n}")).unwrap();
    }
    let expected = export(&bench.state);
    let spare = State::open(MemoryStore::default(), TestHash, CLUSTER).unwrap();
    let state = std::mem::replace(&mut bench.state, spare);
    let mut export = state.begin_export_within(64 << 10).unwrap();
    for n in 0..FILES {
        let unlink = NamespaceOp::Unlink {
            parent: TOP,
            name: name(&format!("f{n}")),
        };
        let (kind, time) = (CommandKind::Change(bench.request(unlink)), bench.now());
        let done = state.apply(&[Command { time, kind }], b"later").unwrap();
        assert!(matches!(done[0], Outcome::Change(Ok(_))), "{done:?}");
    }
    let pages = std::iter::repeat_with(|| export.next_page().unwrap());
    let pages: Vec<_> = pages.take_while(|page| !page.is_empty()).collect();
    let largest = pages.iter().map(Vec::len).max().unwrap();
    assert!(largest < FILES / 4, "{largest} rows in a page");
    assert_eq!(pages.concat(), expected.0);
}

/// Pauses before and after it reads a page of an export, until the test answers.
#[derive(Default)]
struct PausingStore {
    rows: MemoryStore,
    test: Mutex<Option<(Sender<()>, Receiver<()>)>>,
}

impl PausingStore {
    fn pause(&self, to: &[u8]) {
        if to == keys::END
            && let Some((paused, resumed)) = &*self.test.lock()
        {
            paused.send(()).unwrap();
            let resumed = resumed.recv_timeout(PATIENCE);
            resumed.expect("commands wait for the export");
        }
    }
}

impl Rows for PausingStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.rows.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        self.pause(to);
        let rows = self.rows.scan(from, to, limit);
        self.pause(to);
        rows
    }
}

impl Store for PausingStore {
    fn commit(&self, batch: Batch) -> Result<(), StoreError> {
        self.rows.commit(batch)
    }

    fn clear(&self) -> Result<(), StoreError> {
        self.rows.clear()
    }
}

#[test]
fn commands_go_on_while_an_export_reads_a_page() {
    const FILES: usize = 1_000;
    let mut bench = Bench::over(PausingStore::default());
    for n in 0..FILES {
        bench.create(TOP, &format!("f{n}")).unwrap();
    }
    let expected = export(&bench.state);
    let spare = State::open(PausingStore::default(), TestHash, CLUSTER).unwrap();
    let state = std::mem::replace(&mut bench.state, spare);
    let ((paused, pauses), (resume, resumed)) = (channel(), channel());
    *state.store().test.lock() = Some((paused, resumed));

    let exported = std::thread::scope(|scope| {
        let exporter = scope.spawn(|| {
            let exported = export(&state);
            state.store().test.lock().take();
            exported
        });
        // Files all over the namespace change: before, in and after the page that is read.
        for round in (0..).take_while(|_| pauses.recv_timeout(PATIENCE).is_ok()) {
            for n in (round..FILES).step_by(200).filter(|_| round < 200) {
                let unlink = NamespaceOp::Unlink {
                    parent: TOP,
                    name: name(&format!("f{n}")),
                };
                for op in [unlink, create_op(TOP, &format!("new{n}"))] {
                    let (kind, time) = (CommandKind::Change(bench.request(op)), bench.now());
                    let done = state.apply(&[Command { time, kind }], b"later").unwrap();
                    assert!(matches!(done[0], Outcome::Change(Ok(_))), "{done:?}");
                }
            }
            resume.send(()).unwrap();
        }
        exporter.join().unwrap()
    });
    assert_eq!(exported, expected);
    assert_ne!(export(&state).0, expected.0);
}

#[test]
fn an_import_refuses_readers_at_once_and_lets_an_export_wait() {
    let (mut from, to) = (Bench::new(), Bench::new());
    for number in 0..PAGE_ROWS {
        from.change(create_op(TOP, &format!("{number}"))).unwrap();
    }
    let (state, before, rows) = (&to.state, to.state.counts(), from.rows());
    let (stalled, on_stall) = channel();
    std::thread::scope(|scope| {
        let (resume, on_resume) = channel::<()>();
        let stall = std::iter::from_fn(move || {
            stalled.send(()).unwrap();
            let _ = on_resume.recv();
            None
        });
        let source = rows.clone().into_iter().map(Ok::<_, StoreError>).chain(stall);
        scope.spawn(move || state.import(source, b"there").unwrap());
        on_stall.recv().unwrap();
        let (answer, on_answer) = channel();
        scope.spawn(move || answer.send((state.counts(), state.revoked())));
        let exported = scope.spawn(|| export(state));
        let (counts, revoked) = on_answer.recv_timeout(PATIENCE).unwrap();
        assert_eq!(counts, before);
        assert!(matches!(revoked, Err(StoreError::Importing)), "{revoked:?}");
        drop(resume);
        assert_eq!(exported.join().unwrap(), (rows, Some(b"there".to_vec())));
    });
    assert_eq!(state.counts(), from.state.counts());
    assert!(state.revoked().is_ok());
}

#[test]
fn an_export_does_not_wait_for_an_applier() {
    let bench = Bench::new();
    let (state, (done, on_done)) = (&bench.state, channel());
    std::thread::scope(|scope| {
        let _stalled = state.applying.lock();
        scope.spawn(move || done.send(export(state).0));
        assert_ne!(on_done.recv_timeout(PATIENCE).unwrap(), []);
    });
}
