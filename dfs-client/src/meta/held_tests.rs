//! Checks that changes computed by a mount have the same outcome at the metadata group. Both make
//! the same random changes.

mod filters;
mod names;
mod overlaps;
mod users;
mod world;

use dfs_common::wire::hold::{HeldDirectory, InodeRequest};
use dfs_common::wire::meta::{ChangeRequest, Reservation, Shown};
use dfs_common::wire::namespace::{
    Attributes, Caller, FileKind, NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead, NewKey, RenameMode,
    SetAttributes, SetTime, StatFs, WrappedKey, WriteCommit, XattrMode,
};
use dfs_common::{CutEpoch, CutKind, Error, InodeId, SequenceNumber, SessionId, Timestamp, ValidName, VolumeId};
use dfs_namespace::Obstacle;
use dfs_namespace::command::{Command, CommandKind, Outcome as Done};
use dfs_namespace::state::State;
use dfs_namespace::store::MemoryStore;
use proptest::prelude::*;

use super::held::{Foreseen, HoldTable, Outcome, Setting};
use super::opens::OpenSet;
use world::World;

const TOP: InodeId = InodeId::ROOT;

const ROOT: Caller = Caller { uid: 0, gid: 0 };
const NAMES: u8 = 5;

/// Kinds of changes that [`op`] makes.
const KINDS: u8 = 20;

fn name(number: u8) -> ValidName {
    ValidName::new(vec![b'a' + number % NAMES]).unwrap()
}

/// Whether [`op`] of this kind takes a directory as `at`.
const fn is_in_directory(kind: u8) -> bool {
    matches!(kind % KINDS, 0..=4 | 9 | 10 | 13..=16)
}

fn op(kind: u8, at: InodeId, other: InodeId, number: u8, value: u32) -> NamespaceOp {
    let (parent, name) = (at, name(number));
    let inode = at;
    let time = Timestamp::from_nanos(i64::from(value));
    match kind % KINDS {
        0 | 1 | 3 => NamespaceOp::Create {
            parent,
            name,
            mode: value.into(),
            exclusive: !value.is_multiple_of(3),
            key: NewKey {
                wrapped: WrappedKey {
                    kek_version: 1,
                    bytes: vec![number; 60],
                },
                ..NewKey::default()
            },
        },
        2 => NamespaceOp::Mkdir {
            parent,
            name,
            mode: value.into(),
        },
        4 => NamespaceOp::Symlink {
            parent,
            name,
            target: vec![b'x'; (value % 9) as usize],
        },
        5 | 6 => NamespaceOp::SetAttributes {
            inode,
            set: SetAttributes {
                mode: value.is_multiple_of(2).then_some(value),
                uid: value.is_multiple_of(3).then_some(value % 7),
                gid: value.is_multiple_of(5).then_some(value % 7),
                atime: value.is_multiple_of(7).then_some(SetTime::Now),
                mtime: value.is_multiple_of(11).then_some(SetTime::To(time)),
                ctime: value.is_multiple_of(13).then_some(time),
            },
            commit: value.is_multiple_of(17).then_some(WriteCommit {
                sparse: value.is_multiple_of(3),
                extend_to_bytes: Some(u64::from(value)),
                mtime: None,
                clear_suid: true,
                growing: value.is_multiple_of(2),
                cut: CutEpoch::NONE,
                closes: false,
            }),
        },
        7 => NamespaceOp::CommitWrite {
            inode,
            commit: WriteCommit {
                sparse: value.is_multiple_of(3),
                extend_to_bytes: value.is_multiple_of(2).then_some(u64::from(value)),
                mtime: value.is_multiple_of(3).then_some(time),
                clear_suid: value.is_multiple_of(5),
                growing: value.is_multiple_of(4),
                cut: CutEpoch::NONE,
                closes: false,
            },
        },
        8 => NamespaceOp::SetLength {
            inode,
            length_bytes: if value.is_multiple_of(19) {
                u64::MAX
            } else {
                u64::from(value)
            },
            mtime: None,
            cut: None,
        },
        9 | 13 => NamespaceOp::Unlink { parent, name },
        10 | 14 | 15 => NamespaceOp::Rename {
            parent,
            name,
            new_parent: if kind % KINDS == 10 { other } else { parent },
            new_name: self::name(number.wrapping_add(value as u8)),
            mode: match value % 16 {
                0..=2 => RenameMode::NoReplace,
                3 => RenameMode::Exchange,
                4 => RenameMode::Whiteout,
                _ => RenameMode::Replace,
            },
        },
        16 => NamespaceOp::Rmdir { parent, name },
        17 => NamespaceOp::BeginCut {
            inode,
            kind: match value % 4 {
                0 => CutKind::Garbage,
                1 => CutKind::Hole { start: 1, end: 9 },
                _ => CutKind::Truncation {
                    length_bytes: u64::from(value % 100),
                },
            },
            mtime: value.is_multiple_of(3).then_some(time),
            only_in: None,
        },
        18 | 19 => NamespaceOp::SetLength {
            inode,
            length_bytes: u64::from(value),
            mtime: None,
            cut: Some(CutEpoch(u64::from(value % 3) * 2 + 1)),
        },
        11 => NamespaceOp::Link {
            inode,
            parent: other,
            name,
        },
        _ => NamespaceOp::SetXattr {
            inode,
            name: b"user.a".to_vec(),
            value: vec![1],
            mode: XattrMode::Either,
        },
    }
}

type Step = (u8, u8, u8, u8, u32, u8);

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let byte = any::<u8>;
    prop::collection::vec((byte(), byte(), byte(), byte(), 0_u32..0o10000, byte()), 1..120)
}

fn play(world: &mut World, eager: bool, steps: Vec<Step>) {
    for (kind, at, other, number, value, act) in steps {
        let anywhere = value % 16 == 7;
        world.begin_tree();
        let at = world.pick(at, is_in_directory(kind), anywhere);
        let other = world.pick(other, true, anywhere);
        let number = if kind % KINDS >= 9 && !anywhere {
            world.taken(at, number)
        } else {
            number
        };
        let op = op(kind, at, other, number, value);
        match act {
            0..=3 => world.interfere(at, Some(op)),
            4..=7 => world.interfere(at, None),
            16..=23 => world.compare(),
            24..=31 => world.flush(),
            32..=39 => world.purge(),
            100..=119 => {
                let directory = world.pick(act, true, true);
                let kind = [0, 9, 14, 16][usize::from(number) % 4];
                world.hold_for(&self::op(kind, directory, other, number, value));
            }
            120..=139 => world.look_up(at, name(number)),
            140..=149 => world.list(at, (act < 145).then_some(&op)),
            40..=79 => world.open(world.pick(number, false, anywhere)),
            80..=99 => world.close(world.pick(number, false, anywhere)),
            _ => {
                let caller = if value % 4 == 0 {
                    Caller { uid: 5, gid: 6 }
                } else {
                    ROOT
                };
                world.step(caller, &op);
            }
        }
        if eager {
            world.compare();
        }
    }
    world.compare();
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, ..ProptestConfig::default() })]
    #[test]
    fn what_is_foreseen_comes_to_pass(
        // Whether the queue is sent and everything is compared after every step.
        eager in prop::bool::weighted(0.3),
        steps in steps()
    ) {
        let mut world = World::new();
        play(&mut world, eager, steps);
}
}

#[test]
fn most_of_an_unpacked_tree_is_done_here() {
    let mut world = World::new();
    world.change(ROOT, &op(2, TOP, TOP, 0, 0o755)).unwrap();
    let mut parent = TOP;
    for _ in 0..10 {
        let Ok(NamespaceChange::Entry { attributes, .. }) = world.change(ROOT, &op(2, parent, TOP, 0, 0o755)) else {
            // The first directory exists already.
            let read = NamespaceRead::Lookup { parent, name: name(0) };
            let Some(Ok(NamespaceAnswer::Attributes(found))) = world.ask(world.mount, read).ok() else {
                panic!("the directory is gone");
            };
            parent = found.inode;
            continue;
        };
        parent = attributes.inode;
        for number in 1..NAMES {
            let created = world.change(ROOT, &op(0, parent, TOP, number, 0o644 | 1)).unwrap();
            let NamespaceChange::Entry { attributes, .. } = created else {
                panic!("{created:?}");
            };
            world.change(ROOT, &op(5, attributes.inode, TOP, 0, 0o600)).unwrap();
        }
    }
    assert!(world.local > 80, "{}", world.local);
    world.compare();
}

#[test]
fn what_a_sent_change_concerned_is_held_again_after_its_answer() {
    let mut world = World::new();
    let made = |answer: Result<NamespaceChange, Error>| match answer {
        Ok(NamespaceChange::Entry { attributes, .. }) => attributes.inode,
        other => panic!("{other:?}"),
    };
    let parent = made(world.change(ROOT, &op(2, TOP, TOP, 0, 0o755)));
    let file = made(world.change(ROOT, &op(0, parent, TOP, 1, 1)));
    let other = made(world.change(ROOT, &op(0, parent, TOP, 2, 1)));
    let is_held = |world: &World, inode| world.held.attributes(inode).is_some();
    // A truncation is sent.
    let begin = NamespaceOp::BeginCut {
        inode: file,
        kind: CutKind::Truncation { length_bytes: 0 },
        mtime: None,
        only_in: None,
    };
    world.change(ROOT, &begin).unwrap();
    assert!(is_held(&world, file));
    // Extended attributes are not known here, and so neither is how to unlink such a file.
    world.change(ROOT, &op(12, other, TOP, 0, 0)).unwrap();
    assert!(!is_held(&world, other));
    world.change(ROOT, &op(9, parent, TOP, 2, 0)).unwrap();
    assert!(is_held(&world, parent) && world.held.lacks(parent, &name(2)));
    world.compare();

    // Two changes at once: nobody knows which answer is the later one.
    let chmod = op(12, parent, TOP, 0, 0);
    let first = world.held.leave(&chmod, &[]);
    let second = world.held.leave(&chmod, &[]);
    let present = world.present(&chmod);
    world.held.back(&first, &chmod, &NamespaceChange::Done, &present);
    world.held.back(&second, &chmod, &NamespaceChange::Done, &present);
    assert!(!is_held(&world, parent));
}
