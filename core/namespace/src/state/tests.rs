//! Tests of the replicated state: exactly-once changes, sessions, determinism, exports and formats.

mod access;
mod atomic;
mod audit;
mod bounds;
mod clones;
mod conditions;
mod confined;
mod conflicts;
mod costs;
mod data_ids;
mod decoded_rows;
mod decoders;
mod events;
mod exports;
mod file_keys;
mod grants;
mod health;
mod holds;
mod inline;
mod locks;
mod principals;
mod quotas;
mod removals;
mod snapshots;
mod tables;
mod tiering;
mod tokens;
mod trash;
mod usage;
mod visitors;
mod volumes;
mod xattrs;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use dfs_common::wire::meta::{ChangeRequest, MAX_CHANGES_IN_FLIGHT};
use dfs_common::wire::namespace::{NamespaceChange, NamespaceOp, NamespaceRead, SetAccess, StatFs};
use dfs_common::{ClusterId, ErrorCode, HealthCode, InodeId, SequenceNumber, SessionId, codec};

use super::State;
use crate::command::{Command, CommandKind, HealthCommand, Outcome};
use crate::store::{Batch, MemoryStore, Row, Store, StoreError, keys};
use crate::testing::{Bench, CLUSTER, TestHash, create_op, export, name, script};

const TOP: InodeId = InodeId::ROOT;

impl<S: Store> Bench<S> {
    fn send(&mut self, request: ChangeRequest) -> Result<NamespaceChange, ErrorCode> {
        match self.submit(CommandKind::Change(request)) {
            Outcome::Change(answer) => answer.map_err(|error| error.code),
            other => panic!("{other:?}"),
        }
    }

    fn answers(&self) -> usize {
        let (from, to) = keys::answers(self.session);
        self.state.store().scan(&from, &to, usize::MAX).unwrap().len()
    }
}

#[test]
fn a_retry_gets_the_same_answer_and_changes_nothing() {
    let mut bench = Bench::new();
    let request = bench.request(create_op(TOP, "a"));
    let first = bench.send(request.clone()).unwrap();
    let rows = bench.rows();
    assert_eq!(bench.send(request.clone()), Ok(first));
    assert_eq!(bench.rows(), rows);
    // Errors are answers too, even if the same request would succeed now.
    let refused = bench.request(create_op(TOP, "a"));
    assert_eq!(bench.send(refused.clone()), Err(ErrorCode::Exists));
    bench.unlink(TOP, "a").unwrap();
    let late = bench.send(ChangeRequest {
        answered_below: SequenceNumber(0),
        ..refused
    });
    assert_eq!(
        late,
        Err(ErrorCode::BadMessage),
        "its answer was given up by the change after it"
    );
    assert_eq!(bench.lookup(TOP, "a"), Err(ErrorCode::NotFound));
}

#[test]
fn copies_in_one_batch_take_effect_once() {
    let mut bench = Bench::new();
    let request = bench.request(create_op(TOP, "a"));
    let command = Command {
        time: bench.now(),
        kind: CommandKind::Change(request),
    };
    let outcomes = bench
        .state
        .apply(&[command.clone(), command.clone(), command], b"p")
        .unwrap();
    assert!(matches!(&outcomes[0], Outcome::Change(Ok(_))));
    assert!(outcomes.iter().all(|outcome| *outcome == outcomes[0]));
    assert_eq!(bench.list(TOP, 10).len(), 1);
    assert_eq!(bench.state.position().unwrap().as_deref(), Some(&b"p"[..]));
}

#[test]
fn answers_are_kept_until_the_session_lets_go_and_bounded() {
    let mut bench = Bench::new();
    for n in 0..MAX_CHANGES_IN_FLIGHT {
        let mut request = bench.request(create_op(TOP, &format!("f{n}")));
        request.answered_below = SequenceNumber(1);
        assert!(bench.send(request).is_ok());
    }
    assert_eq!(bench.answers() as u64, MAX_CHANGES_IN_FLIGHT);
    let mut request = bench.request(create_op(TOP, "one-more"));
    request.answered_below = SequenceNumber(1);
    assert_eq!(bench.send(request.clone()), Err(ErrorCode::Overloaded));
    // That error is not remembered: the same change succeeds once there is room.
    request.answered_below = SequenceNumber(200);
    assert!(bench.send(request).is_ok());
    // Change 200 and those after it, and this one.
    assert_eq!(bench.answers() as u64, MAX_CHANGES_IN_FLIGHT - 199 + 1);
    let mut wrong = bench.request(create_op(TOP, "wrong"));
    wrong.answered_below = wrong.sequence.next();
    assert_eq!(bench.send(wrong), Err(ErrorCode::BadMessage));
}

#[test]
fn sessions_end_with_their_answers() {
    let mut bench = Bench::new();
    bench.create(TOP, "a").unwrap();
    assert!(bench.state.has_session(bench.session).unwrap());
    assert_eq!(bench.state.sessions().unwrap()[0].label, "bench");
    let sessions = vec![bench.session, SessionId(77)];
    bench.submit(CommandKind::EndSessions { sessions });
    assert_eq!((bench.answers(), bench.state.counts().sessions), (0, 0));
    let request = bench.request(create_op(TOP, "b"));
    assert_eq!(bench.send(request), Err(ErrorCode::SessionExpired));
    // Session ids are not used again.
    let next = bench.submit(CommandKind::OpenSession { label: String::new() });
    assert_eq!(next, Outcome::SessionOpened(bench.session.next()));
}

#[test]
fn the_routing_table_is_state_like_any_other() {
    let bench = Bench::new();
    let table = bench.state.routing();
    assert_eq!(table.nodes.len(), 3);
    assert!(table.default_table.is_some());
    let state = State::open(MemoryStore::default(), TestHash, CLUSTER).unwrap();
    let rows: Vec<Result<Row, StoreError>> = bench.rows().into_iter().map(Ok).collect();
    state.import(rows, b"there").unwrap();
    assert_eq!(state.routing(), table);
}

#[test]
fn import_replaces_everything() {
    let memory = State::open(MemoryStore::default(), TestHash, CLUSTER).unwrap();
    memory.apply(&script(), b"end").unwrap();
    let (rows, position) = export(&memory);
    let mut other = Bench::new();
    other.create(TOP, "to-be-gone").unwrap();
    let mut running = other.state.begin_export().unwrap();
    other
        .state
        .import(rows.iter().cloned().map(Ok::<_, StoreError>), b"end")
        .unwrap();
    assert!(running.next_page().is_err(), "what it was reading is gone");
    drop(running);
    assert_eq!(export(&other.state), (rows, position));
    assert_eq!(other.lookup(TOP, "to-be-gone"), Err(ErrorCode::NotFound));
    assert_eq!(other.state.counts(), memory.counts());
}

#[test]
fn stores_that_are_not_ours_or_not_whole_are_refused() {
    let bench = Bench::new();
    let rows = bench.rows();
    let store = |without: &[u8]| {
        let store = MemoryStore::default();
        let mut batch = Batch::default();
        for (key, value) in rows.iter().filter(|(key, _)| key != without) {
            batch.put(key.clone(), value.clone());
        }
        store.commit(batch).unwrap();
        store
    };
    let open = |store, cluster| State::open(store, TestHash, cluster).map(|_| ());
    assert!(open(store(b""), CLUSTER).is_ok());
    assert!(matches!(
        open(store(b""), ClusterId([8; 16])),
        Err(StoreError::OtherCluster { .. })
    ));
    for key in [keys::FORMAT, keys::COUNTERS, keys::ROUTING_HEAD] {
        assert!(matches!(open(store(&key), CLUSTER), Err(StoreError::Broken(_))));
    }
}

#[test]
fn readers_see_whole_batches_only() {
    let bench = Bench::new();
    let (state, session) = (Arc::new(bench.state), bench.session);
    let stop = Arc::new(AtomicBool::new(false));
    let reader = std::thread::spawn({
        let (state, stop) = (Arc::clone(&state), Arc::clone(&stop));
        move || {
            let look = |text: &str| NamespaceRead::Lookup {
                parent: TOP,
                name: name(text),
            };
            while !stop.load(Ordering::Relaxed) {
                // One batch creates both names, and one removes them.
                let both = state
                    .read(SessionId(1), &[look("one"), look("two")], StatFs::default())
                    .unwrap();
                assert_eq!(both[0].is_ok(), both[1].is_ok());
            }
        }
    });
    let mut sequence = 0;
    for round in 0..400 {
        let commands: Vec<Command> = ["one", "two"]
            .into_iter()
            .map(|text| {
                sequence += 1;
                let op = if round % 2 == 0 {
                    create_op(TOP, text)
                } else {
                    NamespaceOp::Unlink {
                        parent: TOP,
                        name: name(text),
                    }
                };
                let kind = CommandKind::Change(ChangeRequest {
                    session,
                    sequence: SequenceNumber(sequence),
                    answered_below: SequenceNumber(sequence),
                    caller: crate::testing::ROOT,
                    op,
                    hold: None,
                    shown: None,
                });
                let time = dfs_common::Timestamp::from_nanos(round);
                Command { time, kind }
            })
            .collect();
        let outcomes = state.apply(&commands, b"p").unwrap();
        assert!(outcomes.iter().all(|outcome| matches!(outcome, Outcome::Change(Ok(_)))));
    }
    stop.store(true, Ordering::Relaxed);
    reader.join().unwrap();
}

#[test]
fn golden_rows() {
    let state = State::open(MemoryStore::default(), TestHash, CLUSTER).unwrap();
    state.apply(&script(), b"end").unwrap();
    let (rows, _) = export(&state);
    let mut seen: Vec<(char, String)> = Vec::new();
    for (key, value) in rows {
        let kind = char::from(key[0]);
        // The first row of each kind, and every `m` row.
        if kind != 'm' && seen.iter().any(|other| other.0 == kind) {
            continue;
        }
        let hash = |bytes: &[u8]| blake3::hash(bytes).to_hex()[..16].to_owned();
        seen.push((kind, format!("{} {}", value.len(), hash(&[key, value].concat()))));
    }
    let seen: Vec<String> = seen.into_iter().map(|(kind, text)| format!("{kind} {text}")).collect();
    assert_eq!(seen, GOLDEN, "a stored format changed: raise FORMAT_VERSION");
}

/// Kind, length of the value, hash of key and value.
const GOLDEN: [&str; 14] = [
    "R 97 cdbd36d17873866a",
    "b 8 c1b2b4c89c24b7eb",
    "d 21 c6cf1b6a6939b09a",
    "g 3010 88624ff2e2fdd0c6",
    "i 112 10c8069f3db374f7",
    "k 4 35cbb48319ce4bc7",
    "l 12 d046745c0b19986d",
    "m 20 91ff1479742de46d",
    "m 85 569c4ff6a0cf998a",
    "m 31 d5706312e75099e6",
    "o 9 894c985de35b5494",
    "r 8 fe752682ef0ed6c0",
    "s 49 f747438eaa8665e6",
    "x 49 cd3eca0c02b387f3",
];

/// The consensus log contains commands. A variant that is added, removed or moved changes the
/// numbers of those after it, so the last variant of each enum is among them.
#[test]
fn golden_commands() {
    let last = CommandKind::Health(HealthCommand::Mute {
        code: HealthCode::RemovedFilesOpen,
        seconds: 60,
    });
    let last_op = NamespaceOp::SetAccess {
        inode: InodeId(30),
        access: SetAccess::Inherit(InodeId(1)),
    };
    let bytes = codec::encode(&(script(), last, last_op)).unwrap();
    let found = blake3::hash(&bytes).to_hex()[..16].to_owned();
    assert_eq!(
        found, "4bf30f7220bac73e",
        "commands are written differently: raise FORMAT in service/data_directory.rs"
    );
}
