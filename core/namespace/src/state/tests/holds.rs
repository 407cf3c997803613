//! Holds, fencing, and files that were left growing.

use dfs_common::wire::meta::{ChangeRequest, Reservation, Shown};
use dfs_common::wire::namespace::{
    NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead, SetAttributes, StatFs, WriteCommit, XattrMode,
};
use dfs_common::{DataId, ErrorCode, Hold, HoldEpoch, InodeId, Layout, Timestamp};

use super::TOP;
use crate::command::{CommandKind, Outcome};
use crate::store::Store;
use crate::testing::{Bench, create_op, name};
use crate::{Growing, Obstacle};

impl<S: Store> Bench<S> {
    pub(super) fn reserve(&mut self, known: InodeId) -> Reservation {
        let session = self.session;
        match self.submit(CommandKind::Reserve {
            session,
            known,
            count: 10,
        }) {
            Outcome::Reserved(reserved) => reserved.unwrap(),
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn told(&mut self, op: NamespaceOp, epoch: HoldEpoch, inode: Option<InodeId>) -> ChangeRequest {
        ChangeRequest {
            hold: Some(epoch),
            shown: Some(Shown {
                time: self.now(),
                inode,
            }),
            ..self.request(op)
        }
    }
}

pub(super) fn chmod_op(inode: InodeId) -> NamespaceOp {
    NamespaceOp::SetAttributes {
        inode,
        set: SetAttributes {
            mode: Some(0o600),
            ..SetAttributes::default()
        },
        commit: None,
    }
}

#[test]
fn what_a_session_holds_is_nobody_elses_until_its_epoch_ends() {
    let mut bench = Bench::new();
    let holder = bench.session;
    let reserved = bench.reserve(InodeId(0));
    assert_eq!(bench.reserve(InodeId(0)), reserved, "a late copy of the question");
    let hold = Hold {
        session: holder,
        epoch: reserved.epoch,
    };
    let create = bench.told(create_op(TOP, "held"), hold.epoch, Some(reserved.first));
    assert!(matches!(
        bench.send(create),
        Ok(NamespaceChange::Entry { held: true, ref attributes, .. }) if attributes.inode == reserved.first
    ));
    let again = bench.told(create_op(TOP, "again"), hold.epoch, Some(reserved.first));
    assert_eq!(bench.send(again), Err(ErrorCode::InvalidArgument), "no number twice");
    assert!(bench.state.is_held(hold).unwrap());

    // Another session meets the hold, by name and by number, in reads and in changes.
    let Outcome::SessionOpened(other) = bench.submit(CommandKind::OpenSession { label: "b".into() }) else {
        panic!("no session");
    };
    let look = NamespaceRead::Lookup {
        parent: TOP,
        name: name("held"),
    };
    let list = NamespaceRead::ReadDirectory {
        inode: TOP,
        cookie: 0,
        limit: 10,
    };
    for read in [look.clone(), list] {
        let answer = bench.state.read(other, std::slice::from_ref(&read), StatFs::default());
        assert_eq!(
            answer.unwrap_err(),
            Obstacle::Held {
                inode: reserved.first,
                hold
            },
            "{read:?}"
        );
        assert!(bench.state.read(holder, &[read], StatFs::default()).is_ok());
    }
    bench.session = other;
    let unlink = bench.request(NamespaceOp::Unlink {
        parent: TOP,
        name: name("held"),
    });
    let fine = bench.request(create_op(TOP, "fine"));
    let mut chmod = bench.request(chmod_op(reserved.first));
    chmod.answered_below = fine.sequence;
    for request in [unlink, chmod.clone()] {
        assert_eq!(
            bench.submit(CommandKind::Change(request)),
            Outcome::Obstructed(Obstacle::Held {
                inode: reserved.first,
                hold
            })
        );
    }
    // Of several changes, those before the obstructed one are applied, and only once.
    let several = CommandKind::Changes(vec![fine, chmod]);
    assert_eq!(
        bench.submit(several.clone()),
        Outcome::Obstructed(Obstacle::Held {
            inode: reserved.first,
            hold
        })
    );

    assert_eq!(
        bench.submit(CommandKind::Release(hold)),
        Outcome::Released(hold.epoch.next())
    );
    assert!(!bench.state.is_held(hold).unwrap());
    match bench.submit(several) {
        Outcome::Changes(answers) => assert!(answers.iter().all(Result::is_ok), "{answers:?}"),
        other => panic!("{other:?}"),
    }

    // Changes that the holder reports now are too late, but a new name does no harm.
    bench.session = holder;
    let late = bench.told(chmod_op(reserved.first), hold.epoch, None);
    assert_eq!(bench.send(late.clone()), Err(ErrorCode::HoldLost));
    assert_eq!(bench.send(late), Err(ErrorCode::HoldLost));
    let late = bench.told(create_op(TOP, "late"), hold.epoch, Some(reserved.first.next()));
    assert!(matches!(
        bench.send(late),
        Ok(NamespaceChange::Entry { held: false, .. })
    ));
    assert_eq!(
        bench.submit(CommandKind::Release(hold)),
        Outcome::Released(hold.epoch.next())
    );
    let more = bench.reserve(reserved.end);
    assert_eq!(more.epoch, hold.epoch.next());
    assert!(more.first >= reserved.end);
    let sessions = vec![holder];
    bench.submit(CommandKind::EndSessions { sessions });
    let gone = Hold {
        session: holder,
        epoch: more.epoch,
    };
    assert!(!bench.state.is_held(gone).unwrap());
}

#[test]
fn what_was_left_growing_is_not_looked_at_before_its_length_is_found() {
    let mut bench = Bench::new();
    let holder = bench.session;
    let reserved = bench.reserve(InodeId(0));
    let hold = Hold {
        session: holder,
        epoch: reserved.epoch,
    };
    let create = bench.told(create_op(TOP, "log"), hold.epoch, Some(reserved.first));
    bench.send(create).unwrap();
    let inode = reserved.first;
    let commit = |to, growing| NamespaceOp::CommitWrite {
        inode,
        commit: WriteCommit {
            sparse: false,
            extend_to_bytes: to,
            mtime: to.map(|_| Timestamp::from_nanos(5)),
            clear_suid: false,
            growing,
            cut: dfs_common::CutEpoch::NONE,
            closes: false,
        },
    };
    let growing = bench.told(commit(Some(100), true), hold.epoch, None);
    bench.send(growing).unwrap();
    let read = [NamespaceRead::GetAttributes { inode }];
    let look = |bench: &Bench, asker| bench.state.read(asker, &read, StatFs::default());
    let Outcome::SessionOpened(other) = bench.submit(CommandKind::OpenSession { label: "b".into() }) else {
        panic!("no session");
    };
    // The holder knows the length. For others, the hold is the first obstacle.
    assert!(look(&bench, holder).is_ok());
    assert_eq!(look(&bench, other).unwrap_err(), Obstacle::Held { inode, hold });

    // The hold has ended, so its former holder knows no more than anybody else.
    bench.submit(CommandKind::Release(hold));
    let Obstacle::Growing(left) = look(&bench, other).unwrap_err() else {
        panic!("it is held");
    };
    assert_eq!((left.inode, left.hold, left.length_bytes), (inode, hold, 100));
    assert_eq!(look(&bench, holder).unwrap_err(), Obstacle::Growing(left));
    let unlink = bench.request(NamespaceOp::Unlink {
        parent: TOP,
        name: name("log"),
    });
    assert_eq!(
        bench.submit(CommandKind::Change(unlink)),
        Outcome::Obstructed(Obstacle::Growing(left))
    );

    let find = |bench: &mut Bench, length_bytes| {
        bench.submit(CommandKind::FoundLength(Growing { length_bytes, ..left }));
        match look(bench, other).map(|mut answers| answers.remove(0)) {
            Ok(Ok(NamespaceAnswer::Attributes(found))) => (found.length_bytes, found.mtime.nanos, found.change),
            other => panic!("{other:?}"),
        }
    };
    let found = find(&mut bench, 8_192);
    assert_eq!((found.0, found.1), (8_192, 5));
    assert_eq!(find(&mut bench, 9_000), found, "the second to find it changes nothing");

    // A session without the hold cannot mark the file as growing, and a bare commit changes no
    // times.
    bench.session = other;
    let request = bench.request(commit(None, true));
    bench.send(request).unwrap();
    assert_eq!(find(&mut bench, 9_000), found);
    // A late report of the former holder is refused.
    bench.session = holder;
    let late = bench.told(commit(Some(20_000), false), hold.epoch, None);
    assert_eq!(bench.send(late), Err(ErrorCode::HoldLost));
}

#[test]
fn a_length_is_not_found_while_the_hold_lasts() {
    let mut bench = Bench::new();
    let reserved = bench.reserve(InodeId(0));
    let (session, inode) = (bench.session, reserved.first);
    let hold = Hold {
        session,
        epoch: reserved.epoch,
    };
    let create = bench.told(create_op(TOP, "log"), hold.epoch, Some(inode));
    bench.send(create).unwrap();
    let grow = |growing| NamespaceOp::CommitWrite {
        inode,
        commit: WriteCommit {
            sparse: false,
            extend_to_bytes: Some(100),
            mtime: None,
            clear_suid: false,
            growing,
            cut: dfs_common::CutEpoch::NONE,
            closes: false,
        },
    };
    let length = |bench: &Bench| bench.stat(inode).unwrap().length_bytes;
    let growing = Growing {
        inode,
        hold,
        data: DataId::numbered(inode.0),
        layout: Layout::of(bench.state.routing().default_table.unwrap(), DataId::numbered(inode.0)),
        length_bytes: 5_000,
    };
    let request = bench.told(grow(true), hold.epoch, None);
    bench.send(request).unwrap();
    bench.submit(CommandKind::FoundLength(growing));
    assert_eq!(length(&bench), 100, "it is still held");
    // The holder reported the final length before its hold ended, so there is nothing to find.
    let request = bench.told(grow(false), hold.epoch, None);
    bench.send(request).unwrap();
    bench.submit(CommandKind::Release(hold));
    assert_eq!(length(&bench), 100);
    bench.submit(CommandKind::FoundLength(growing));
    assert_eq!(length(&bench), 100);
}

#[test]
fn existing_inodes_are_held_if_their_attributes_say_everything() {
    let mut bench = Bench::new();
    let holder = bench.session;
    let hold = Hold {
        session: holder,
        epoch: bench.reserve(InodeId(0)).epoch,
    };
    let directory = bench.mkdir(TOP, "old").unwrap().inode;
    let plain = bench.create(directory, "plain").unwrap().inode;
    let linked = bench.create(directory, "linked").unwrap().inode;
    bench.link(linked, TOP, "elsewhere").unwrap();
    let tagged = bench.create(directory, "tagged").unwrap().inode;
    bench
        .change(NamespaceOp::SetXattr {
            inode: tagged,
            name: b"user.a".to_vec(),
            value: vec![1],
            mode: XattrMode::Either,
        })
        .unwrap();
    let empty = bench.mkdir(directory, "empty").unwrap().inode;
    let full = bench.mkdir(directory, "full").unwrap().inode;
    bench.create(full, "file").unwrap();
    let files = vec![plain, linked, tagged, empty, full, InodeId(999)];
    let mut ask = |hold, directory| {
        let files = files.clone();
        let command = CommandKind::Hold { hold, directory, files };
        match bench.submit(command) {
            Outcome::Held(held) => held.iter().map(|attributes| attributes.inode).collect::<Vec<_>>(),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(ask(hold, directory), [directory, plain, empty]);
    assert_eq!(ask(hold, directory), [directory, plain, empty], "once more");
    assert_eq!(ask(hold, plain), [], "it is no directory");
    let epoch = hold.epoch.next();
    assert_eq!(ask(Hold { epoch, ..hold }, directory), [], "that epoch has not begun");

    let Outcome::SessionOpened(other) = bench.submit(CommandKind::OpenSession { label: "b".into() }) else {
        panic!("no session");
    };
    let look = |bench: &Bench, inode| {
        let read = [NamespaceRead::GetAttributes { inode }];
        bench.state.read(other, &read, StatFs::default()).err()
    };
    for (inode, obstacle) in [
        (directory, Some(Obstacle::Held { inode: directory, hold })),
        (tagged, None),
        (full, None),
    ] {
        assert_eq!(look(&bench, inode), obstacle, "{inode}");
    }
    // Nobody else can hold it meanwhile.
    bench.session = other;
    let session = other;
    let epoch = bench.reserve(InodeId(0)).epoch;
    let theirs = CommandKind::Hold {
        hold: Hold { session, epoch },
        directory,
        files: vec![],
    };
    assert_eq!(bench.submit(theirs.clone()), Outcome::Held(vec![]));
    bench.submit(CommandKind::Release(hold));
    assert!(matches!(bench.submit(theirs), Outcome::Held(held) if held.len() == 1));
}

/// A server that replays a log of format 18 must get the rows that the others have.
#[test]
fn commands_of_format_18_grant_no_holds_in_volumes() {
    let mut bench = Bench::new();
    let directory = bench.mkdir(TOP, "volume").unwrap().inode;
    let limits = dfs_common::VolumeLimits::default();
    bench.submit(CommandKind::SetVolume { directory, limits });
    let (session, epoch) = (bench.session, bench.reserve(InodeId(0)).epoch);
    let hold = Hold { session, epoch };
    let mut is_held = |text, command: fn(ChangeRequest) -> CommandKind| {
        let mut request = bench.request(create_op(directory, text));
        request.hold = Some(epoch);
        request.op.new_key().unwrap().1.volume = dfs_common::VolumeId::FIRST;
        match bench.submit(command(request)) {
            Outcome::Change(Ok(NamespaceChange::Entry { held, .. })) => held,
            other => panic!("{other:?}"),
        }
    };
    assert!(!is_held("old", CommandKind::ChangeOfFormat18));
    assert!(is_held("new", CommandKind::CheckedChange));
    let old = bench.submit(CommandKind::HoldOutsideVolumes {
        hold,
        directory,
        files: Vec::new(),
    });
    assert!(matches!(old, Outcome::Held(held) if held.is_empty()));
    let new = bench.submit(CommandKind::Hold {
        hold,
        directory,
        files: Vec::new(),
    });
    assert!(matches!(new, Outcome::Held(held) if held.len() == 1));
}

#[test]
fn only_numbers_that_no_file_can_get_are_abandoned() {
    let mut bench = Bench::new();
    bench.submit(CommandKind::Finalize(37));
    let (session, Reservation { first, end, epoch }) = (bench.session, bench.reserve(InodeId(0)));
    let create = |bench: &mut Bench, number: u64| {
        let create = bench.told(
            create_op(TOP, &number.to_string()),
            epoch,
            Some(InodeId(first.0 + number)),
        );
        bench.send(create).map(drop)
    };
    let sweep = |bench: &mut Bench| {
        let found = bench.state.abandoned_before(Timestamp::from_nanos(i64::MAX)).unwrap()?;
        bench.submit(CommandKind::Swept(found.clone()));
        Some(found.numbers.start - first.0..found.numbers.end - first.0)
    };
    assert_eq!((create(&mut bench, 0), sweep(&mut bench)), (Ok(()), None));
    assert_eq!((create(&mut bench, 3), sweep(&mut bench)), (Ok(()), Some(1..3)));
    bench.submit(CommandKind::Abandon { session, end });
    assert_eq!((create(&mut bench, 4).is_ok(), sweep(&mut bench)), (false, Some(4..10)));
    bench.reserve(end);
    bench.submit(CommandKind::Abandon { session, end });
    assert_eq!(
        (create(&mut bench, 10), sweep(&mut bench)),
        (Ok(()), None),
        "a late copy"
    );
    bench.submit(CommandKind::EndSessions {
        sessions: vec![session],
    });
    assert_eq!((sweep(&mut bench), sweep(&mut bench)), (Some(11..20), None));
}

#[test]
fn after_a_refusal_no_name_is_removed_although_the_hold_is_valid() {
    use dfs_common::wire::meta::{HeldChange, Premise};

    // Until the upgrade is finalized, all servers must follow the earlier rule.
    for (protocol, stays) in [(36, false), (37, true)] {
        let mut bench = Bench::new();
        bench.submit(CommandKind::Finalize(protocol));
        let original = bench.create(TOP, "original").unwrap();
        bench.create(TOP, "copy").unwrap();
        let Reservation { first, epoch, .. } = bench.reserve(InodeId(0));
        let copy = bench.told(create_op(TOP, "copy"), epoch, Some(first));
        let unlink = bench.told(
            NamespaceOp::Unlink {
                parent: TOP,
                name: name("original"),
            },
            epoch,
            None,
        );
        let changes = [copy, unlink].map(|request| HeldChange {
            request,
            premise: Premise::Unchanged(vec![(&original).into()]),
        });
        bench.submit(CommandKind::HeldChanges(changes.into()));
        assert_eq!(bench.unlink(TOP, "original").is_ok(), stays);
    }
}
