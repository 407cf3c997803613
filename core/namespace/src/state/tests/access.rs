//! Executes the table "What users may do" of docs/concepts/semantics.md, for every combination of
//! permission bits and access lists.

use dfs_common::access::{FIRST_USER, Reason};
use dfs_common::wire::namespace::{
    FileKind, NamespaceAnswer, NamespaceOp, NamespaceRead, RenameMode, SetAccess, SetAttributes, SetTime, WriteCommit,
    XattrMode,
};
use dfs_common::{
    AccessList, CutEpoch, CutKind, ErrorCode, InodeId, Permissions, PolicyChange, Rights, SessionId, Timestamp, User,
    UserId,
};

use crate::command::{CommandKind, Outcome};
use crate::testing::{Bench, ROOT, name};

const SEMANTICS: &str = include_str!("../../../../../docs/concepts/semantics.md");

const UID: u32 = 5_000;
const GID: u32 = 50;

/// Whose permission bits count for the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    Owner,
    Group,
    Others,
}

pub(super) fn user(text: &str, roles: &[&str]) -> User {
    User {
        name: text.parse().unwrap(),
        roles: roles.iter().map(|role| role.parse().unwrap()).collect(),
        uid: UID,
        gid: GID,
        groups: Vec::new(),
        disabled: false,
    }
}

pub(super) fn add(bench: &mut Bench, user: User) -> UserId {
    let secret = [3; 32];
    match bench.submit(CommandKind::AddUser { user, secret }) {
        Outcome::UserAdded(added) => added.unwrap(),
        other => panic!("{other:?}"),
    }
}

pub(super) fn open_session(bench: &mut Bench, user: UserId) -> SessionId {
    let label = "alice".to_owned();
    match bench.submit(CommandKind::OpenUserSession {
        label,
        user,
        token: None,
    }) {
        Outcome::SessionOpened(session) => session,
        other => panic!("{other:?}"),
    }
}

pub(super) fn set_access(bench: &mut Bench, inode: InodeId, list: &str) -> Result<(), ErrorCode> {
    let access = SetAccess::Own(list.parse().unwrap());
    bench.change(NamespaceOp::SetAccess { inode, access }).map(|_| ())
}

pub(super) fn attributes(bench: &mut Bench, inode: InodeId, set: SetAttributes) -> Result<(), ErrorCode> {
    let commit = None;
    bench
        .change(NamespaceOp::SetAttributes { inode, set, commit })
        .map(|_| ())
}

/// Attributes of what belongs to [`user`].
pub(super) fn owned(mode: u32) -> SetAttributes {
    SetAttributes {
        mode: Some(mode),
        uid: Some(UID),
        gid: Some(GID),
        ..Default::default()
    }
}

/// A directory that everybody may use, and in it what the operations are tried on.
struct Fixture {
    bench: Bench,
    open: InodeId,
    target: InodeId,
}

impl Fixture {
    fn new(on_directory: bool, (class, bits): (Class, u32), list: Option<Permissions>) -> Self {
        let mut bench = Bench::new();
        let open = bench.mkdir(InodeId::ROOT, "open").unwrap().inode;
        let mode = Some(0o777);
        attributes(
            &mut bench,
            open,
            SetAttributes {
                mode,
                ..Default::default()
            },
        )
        .unwrap();
        let target = if on_directory {
            bench.mkdir(open, "target").unwrap().inode
        } else {
            bench.create(open, "target").unwrap().inode
        };
        if let Some(list) = list {
            set_access(&mut bench, target, &format!("role:tester={list}")).unwrap();
        }
        if on_directory {
            for entry in ["file", "other"] {
                bench.create(target, entry).unwrap();
            }
            bench.mkdir(target, "directory").unwrap();
        }
        let name = b"user.colour".to_vec();
        let value = b"blue".to_vec();
        let mode = XattrMode::Either;
        let inode = target;
        bench
            .change(NamespaceOp::SetXattr {
                inode,
                name,
                value,
                mode,
            })
            .unwrap();
        // The bits of the other classes allow what these do not, so that a mistake shows.
        let (mode, uid, gid) = match class {
            Class::Owner => (bits << 6 | (!bits & 7) << 3 | !bits & 7, UID, GID),
            Class::Group => ((!bits & 7) << 6 | bits << 3 | !bits & 7, 1, GID),
            Class::Others => ((!bits & 7) << 6 | (!bits & 7) << 3 | bits, 1, 1),
        };
        let set = SetAttributes {
            mode: Some(mode),
            uid: Some(uid),
            gid: Some(gid),
            ..Default::default()
        };
        attributes(&mut bench, target, set).unwrap();
        let id = add(&mut bench, user("alice", &["tester"]));
        bench.session = open_session(&mut bench, id);
        bench.sequence = 0;
        // What the machine says of the caller does not count.
        bench.caller = ROOT;
        Self { bench, open, target }
    }

    fn rename(&mut self, from: (InodeId, &str), to: (InodeId, &str)) -> Result<(), ErrorCode> {
        let op = NamespaceOp::Rename {
            parent: from.0,
            name: name(from.1),
            new_parent: to.0,
            new_name: name(to.1),
            mode: RenameMode::Replace,
        };
        self.bench.change(op).map(|_| ())
    }

    fn rights(&self) -> Rights {
        self.bench.lookup(self.open, "target").unwrap().rights.unwrap()
    }

    fn commit(&mut self) -> Result<(), ErrorCode> {
        let commit = WriteCommit {
            extend_to_bytes: Some(10),
            mtime: None,
            clear_suid: false,
            growing: false,
            cut: CutEpoch::default(),
            sparse: false,
            closes: false,
        };
        let inode = self.target;
        self.bench
            .change(NamespaceOp::CommitWrite { inode, commit })
            .map(|_| ())
    }

    fn set_times(&mut self, time: SetTime) -> Result<(), ErrorCode> {
        let (atime, mtime) = (Some(time), Some(time));
        let set = SetAttributes {
            atime,
            mtime,
            ..Default::default()
        };
        attributes(&mut self.bench, self.target, set)
    }

    /// Tries the operation that a row of the table names.
    fn attempt(&mut self, operation: &str) -> Result<(), ErrorCode> {
        let target = self.target;
        let allowed = |allowed: bool| allowed.then_some(()).ok_or(ErrorCode::AccessDenied);
        let bench = &mut self.bench;
        match operation {
            "look up a name" => bench.lookup(target, "file").map(|_| ()),
            "list the names" => {
                let (inode, cookie, limit) = (target, 0, 10);
                bench
                    .read(NamespaceRead::ReadNames { inode, cookie, limit })
                    .map(|_| ())
            }
            "create a file" => bench.create(target, "new").map(|_| ()),
            "make a directory" => bench.mkdir(target, "new").map(|_| ()),
            "make a symlink" => bench.symlink(target, "new", "x").map(|_| ()),
            "remove a file" => bench.unlink(target, "file").map(|_| ()),
            "remove a directory" => bench.rmdir(target, "directory"),
            "rename a file" => self.rename((target, "file"), (target, "new")),
            "replace a file" => self.rename((target, "file"), (target, "other")),
            "move a file away" => self.rename((target, "file"), (self.open, "new")),
            "open to read" => allowed(self.rights().read),
            "open to write" => allowed(self.rights().write),
            "run as a program" => allowed(self.rights().execute),
            "read the data" => {
                let found = bench.state.capability(bench.session, target).unwrap();
                found.map_err(|error| error.code).and_then(|it| allowed(it.read))
            }
            "write the data" => self.commit(),
            "truncate" => {
                let (inode, kind) = (target, CutKind::Truncation { length_bytes: 0 });
                let (mtime, only_in) = (None, None);
                bench
                    .change(NamespaceOp::BeginCut {
                        inode,
                        kind,
                        mtime,
                        only_in,
                    })
                    .map(|_| ())
            }
            "give another name" => bench.link(target, self.open, "new").map(|_| ()),
            "change the mode" => {
                let mode = Some(0o600);
                attributes(
                    bench,
                    target,
                    SetAttributes {
                        mode,
                        ..Default::default()
                    },
                )
            }
            "set the times to now" => self.set_times(SetTime::Now),
            "set other times" => self.set_times(SetTime::To(Timestamp::from_nanos(5))),
            "read an extended attribute" => {
                let (inode, name) = (target, b"user.colour".to_vec());
                bench.read(NamespaceRead::GetXattr { inode, name }).map(|_| ())
            }
            "set an extended attribute" => bench.set_xattr(target, "user.colour", b"red", XattrMode::Either),
            "set a POSIX list" => {
                let list = [
                    &[2, 0, 0, 0][..],
                    &[1, 0, 6, 0, 255, 255, 255, 255, 4, 0, 4, 0, 255, 255, 255, 255],
                ]
                .concat();
                let list = [&list[..], &[32, 0, 4, 0, 255, 255, 255, 255]].concat();
                bench.set_xattr(target, "system.posix_acl_access", &list, XattrMode::Either)
            }
            "set the policy" => {
                let (inode, change) = (target, PolicyChange::default());
                bench.change(NamespaceOp::SetPolicy { inode, change }).map(|_| ())
            }
            "set the first access list" | "change the access list" => set_access(bench, target, "everyone=all"),
            other => panic!("the table names an operation that this test does not know: {other}"),
        }
    }
}

/// Whether the column of permission bits is satisfied.
fn bits_allow(needed: &str, class: Class, bits: u32) -> bool {
    let one = |needed: &str| match needed {
        "any" => true,
        "owner" => class == Class::Owner,
        letters => letters.chars().all(|letter| match letter {
            'r' => bits & 4 != 0,
            'w' => bits & 2 != 0,
            'x' => bits & 1 != 0,
            other => panic!("{other}"),
        }),
    };
    needed.split(" or ").any(one)
}

#[test]
fn the_table_in_the_documentation_holds() {
    let (_, table) = SEMANTICS.split_once("| operation | on | bits | access list |").unwrap();
    let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
    let mut cells = 0;
    for row in rows {
        let columns: Vec<&str> = row.trim_matches('|').split('|').map(str::trim).collect();
        let [operation, on, bits_needed, list_needed] = columns.as_slice() else {
            panic!("{row}")
        };
        let first = *list_needed == "has none";
        let needed: Permissions = if first {
            Permissions::NONE
        } else {
            list_needed.parse().unwrap()
        };
        let lists = (0..16).map(|number| {
            let all = [
                Permissions::READ,
                Permissions::WRITE,
                Permissions::DELETE,
                Permissions::SHARE,
            ];
            let chosen = all.into_iter().zip(0..).filter(|(_, bit)| number >> bit & 1 == 1);
            Some(chosen.fold(Permissions::NONE, |all, (one, _)| all.union(one)))
        });
        for list in lists.chain([None]) {
            if (first && list.is_some()) || (*operation == "change the access list" && list.is_none()) {
                continue;
            }
            for class in [Class::Owner, Class::Group, Class::Others] {
                for bits in 0..8 {
                    let mut place = Fixture::new(*on == "directory", (class, bits), list);
                    let done = place.attempt(operation);
                    let expected =
                        bits_allow(bits_needed, class, bits) && list.is_none_or(|list| list.contains(needed));
                    assert_eq!(
                        done.is_ok(),
                        expected,
                        "{operation} of a {on}, {class:?} with bits {bits:o}, list {list:?}: {done:?}"
                    );
                    let refusals = [ErrorCode::AccessDenied, ErrorCode::NotPermitted];
                    assert!(done.is_ok() || refusals.contains(&done.unwrap_err()), "{operation}");
                    cells += 1;
                }
            }
        }
    }
    assert!(cells >= 5_000, "{cells}");
}

/// A host makes a file with this mode, in a directory that a user may use.
fn shared_file(mode: u32) -> (Bench, InodeId, UserId) {
    let mut bench = Bench::new();
    let file = bench.create(InodeId::ROOT, "f").unwrap().inode;
    let mode = Some(mode);
    attributes(
        &mut bench,
        file,
        SetAttributes {
            mode,
            ..Default::default()
        },
    )
    .unwrap();
    let id = add(&mut bench, user("alice", &["engineer"]));
    (bench, file, id)
}

#[test]
fn who_may_not_reach_the_data_does_not_get_its_key() {
    for (mode, has_key) in [(0o600, false), (0o604, true), (0o602, true)] {
        let (mut bench, file, id) = shared_file(mode);
        let of_host = bench.stat(file).unwrap();
        assert_eq!((of_host.rights, of_host.file.unwrap().key.bytes.len()), (None, 60));
        bench.session = open_session(&mut bench, id);
        let shown = bench.lookup(InodeId::ROOT, "f").unwrap();
        assert_eq!(!shown.file.unwrap().key.bytes.is_empty(), has_key, "{mode:o}");
        let (inode, cookie, limit) = (InodeId::ROOT, 0, 10);
        let listed = bench
            .read(NamespaceRead::ReadDirectory { inode, cookie, limit })
            .unwrap();
        let NamespaceAnswer::Directory { entries, .. } = listed else {
            panic!()
        };
        let key = &entries[0].attributes.file.as_ref().unwrap().key;
        assert_eq!(!key.bytes.is_empty(), has_key, "{mode:o}");
        assert_eq!(bench.state.capability(bench.session, file).unwrap().is_ok(), has_key);
    }
}

#[test]
fn what_a_user_makes_is_the_users_whatever_the_machine_says() {
    let (mut bench, _, id) = shared_file(0o600);
    let open = bench.mkdir(InodeId::ROOT, "open").unwrap().inode;
    let mode = Some(0o1777);
    attributes(
        &mut bench,
        open,
        SetAttributes {
            mode,
            ..Default::default()
        },
    )
    .unwrap();
    bench.create(open, "roots").unwrap();
    bench.session = open_session(&mut bench, id);
    bench.sequence = 0;
    bench.caller = ROOT;
    let made = bench.create(open, "mine").unwrap();
    assert_eq!((made.uid, made.gid), (UID, GID));
    assert_eq!(made.file.unwrap().key.bytes.len(), 60);
    assert_eq!(
        bench.unlink(open, "roots"),
        Err(ErrorCode::NotPermitted),
        "the directory is sticky"
    );
    assert_eq!(bench.unlink(open, "mine"), Ok(0));
    let device = NamespaceOp::Mknod {
        parent: open,
        name: name("disk"),
        kind: FileKind::BlockDevice,
        mode: 0o666.into(),
        rdev: 0x801,
        key: None,
    };
    assert_eq!(bench.change(device), Err(ErrorCode::NotPermitted));
    let file = bench.create(open, "program").unwrap().inode;
    for set in [
        SetAttributes {
            mode: Some(0o4755),
            ..Default::default()
        },
        SetAttributes {
            uid: Some(0),
            ..Default::default()
        },
        SetAttributes {
            gid: Some(0),
            ..Default::default()
        },
    ] {
        assert_eq!(
            attributes(&mut bench, file, set),
            Err(ErrorCode::NotPermitted),
            "{set:?}"
        );
    }
}

#[test]
fn nobody_but_hosts_writes_to_what_runs_as_another_user() {
    let (mut bench, file, id) = shared_file(0o4777);
    bench.session = open_session(&mut bench, id);
    let rights = bench.lookup(InodeId::ROOT, "f").unwrap().rights.unwrap();
    assert!(rights.read && rights.execute && !rights.write);
    let capability = bench.state.capability(bench.session, file).unwrap().unwrap();
    assert!(capability.read && !capability.write);
}

#[test]
fn lists_are_inherited_and_change_for_all_heirs() {
    let mut bench = Bench::new();
    let top = bench.mkdir(InodeId::ROOT, "top").unwrap().inode;
    let before = bench.create(top, "before").unwrap().inode;
    set_access(&mut bench, top, "role:engineer=read").unwrap();
    let below = bench.mkdir(top, "below").unwrap().inode;
    let file = bench.create(below, "f").unwrap().inode;
    let id = add(&mut bench, user("alice", &["engineer"]));
    let granted = |bench: &Bench, inode| {
        let user = Some("alice".parse().unwrap());
        match bench.read(NamespaceRead::Access { inode, user }).unwrap() {
            NamespaceAnswer::Access(answer) => {
                let of = answer.list.map(|(of, _)| of);
                (of, answer.user.unwrap().granted)
            }
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(granted(&bench, file), (Some(top), Permissions::READ));
    assert_eq!(granted(&bench, before), (None, Permissions::ALL));
    let adopt = |bench: &mut Bench, inode, before| {
        let access = SetAccess::Adopt { from: top, before };
        bench.change(NamespaceOp::SetAccess { inode, access }).unwrap();
    };
    adopt(&mut bench, before, Some(below));
    assert_eq!(
        granted(&bench, before),
        (None, Permissions::ALL),
        "it was not governed by that"
    );
    adopt(&mut bench, before, None);
    set_access(&mut bench, top, "role:engineer=none").unwrap();
    for inode in [file, below, before] {
        assert_eq!(granted(&bench, inode), (Some(top), Permissions::NONE));
    }
    set_access(&mut bench, below, "user:alice=all").unwrap();
    assert_eq!(granted(&bench, below), (Some(below), Permissions::ALL));
    assert_eq!(
        granted(&bench, file),
        (Some(top), Permissions::NONE),
        "it was made before"
    );
    let session = open_session(&mut bench, id);
    let epoch = |bench: &Bench| bench.state.live_sessions().unwrap().1.access.unwrap().epoch;
    let old = epoch(&bench);
    assert!(bench.state.capability(session, file).unwrap().is_err());
    set_access(&mut bench, top, "role:engineer=read").unwrap();
    assert!(is_due(&bench));
    bench.submit(CommandKind::RenewCapabilities);
    assert!(epoch(&bench) > old, "so that storage nodes refuse earlier capabilities");
    assert!(!is_due(&bench));
    set_access(&mut bench, top, "role:engineer=read").unwrap();
    assert!(!is_due(&bench), "nothing has changed");
    assert!(bench.state.capability(session, file).unwrap().is_ok());
}

/// Whether storage nodes have to be told that users may do less.
fn is_due(bench: &Bench) -> bool {
    bench.state.has_old_capabilities(Timestamp::from_nanos(0)).unwrap()
}

#[test]
fn only_what_lets_users_do_less_ends_capabilities() {
    let (mut bench, file, id) = shared_file(0o644);
    let session = open_session(&mut bench, id);
    bench.submit(CommandKind::RenewCapabilities);
    for (mode, uid, ends) in [
        (0o666, 0, false),
        (0o664, 0, true),
        (0o664, 7, true),
        (0o4775, 7, true),
        (0o4775, 7, false),
    ] {
        let set = SetAttributes {
            mode: Some(mode),
            uid: Some(uid),
            ..Default::default()
        };
        attributes(&mut bench, file, set).unwrap();
        assert_eq!(is_due(&bench), ends, "{mode:o} {uid}");
        bench.submit(CommandKind::RenewCapabilities);
    }
    let capability = bench.state.capability(session, file).unwrap().unwrap();
    assert!(!capability.write, "it runs as another user now");
}

#[test]
fn a_user_gets_to_a_file_only_by_a_path() {
    let mut bench = Bench::new();
    let home = bench.mkdir(InodeId::ROOT, "home").unwrap().inode;
    let below = bench.mkdir(home, "below").unwrap().inode;
    let file = bench.create(below, "f").unwrap().inode;
    let open = bench.mkdir(InodeId::ROOT, "open").unwrap().inode;
    let mode = |bench: &mut Bench, inode, mode| {
        let set = SetAttributes {
            mode: Some(mode),
            ..Default::default()
        };
        attributes(bench, inode, set).unwrap();
    };
    mode(&mut bench, below, 0o777);
    mode(&mut bench, open, 0o777);
    mode(&mut bench, file, 0o666);
    let id = add(&mut bench, user("alice", &["engineer"]));
    let (host, session) = (bench.session, open_session(&mut bench, id));
    let reached = |bench: &mut Bench| {
        let may = bench.state.capability(session, file).unwrap().is_ok();
        bench.session = session;
        let stat = bench.stat(file);
        assert_eq!(stat.is_ok(), may, "{stat:?}");
        assert_eq!(bench.lookup(below, "f").is_ok(), may);
        let list = bench.read(NamespaceRead::ListXattr { inode: file });
        assert_eq!(list.is_ok(), may);
        bench.session = host;
        may
    };
    mode(&mut bench, home, 0o711);
    assert!(reached(&mut bench));
    mode(&mut bench, home, 0o700);
    assert!(!reached(&mut bench));
    mode(&mut bench, home, 0o755);
    set_access(&mut bench, home, "role:engineer=write").unwrap();
    assert!(!reached(&mut bench), "the list does not let her in");
    let explained = bench.read(NamespaceRead::Access {
        inode: file,
        user: Some("alice".parse().unwrap()),
    });
    match explained.unwrap() {
        NamespaceAnswer::Access(answer) => {
            let explained = answer.user.unwrap();
            assert_eq!((explained.barrier, explained.rights), (Some(home), Rights::default()));
        }
        other => panic!("{other:?}"),
    }
    let op = NamespaceOp::Rename {
        parent: below,
        name: name("f"),
        new_parent: open,
        new_name: name("f"),
        mode: RenameMode::Replace,
    };
    bench.change(op).unwrap();
    assert!(bench.state.capability(session, file).unwrap().is_ok(), "it has moved");
}

#[test]
fn a_disabled_user_and_an_ended_session_get_nothing() {
    let (mut bench, file, id) = shared_file(0o644);
    let host = bench.session;
    bench.session = open_session(&mut bench, id);
    let session = bench.session;
    assert!(bench.stat(file).is_ok());
    let mut alice = user("alice", &["engineer"]);
    alice.disabled = true;
    let set = CommandKind::SetUser {
        id,
        user: alice.clone(),
    };
    assert_eq!(bench.submit(set), Outcome::Administered(Ok(())));
    assert_eq!(bench.stat(file), Err(ErrorCode::Unauthorized));
    assert_eq!(
        bench.create(InodeId::ROOT, "new").map(|_| ()),
        Err(ErrorCode::Unauthorized)
    );
    assert!(bench.state.capability(session, file).unwrap().is_err());
    let (label, user) = (String::new(), id);
    let opened = bench.submit(CommandKind::OpenUserSession {
        label,
        user,
        token: None,
    });
    assert!(matches!(opened, Outcome::Administered(Err(error)) if error.code == ErrorCode::Unauthorized));
    alice.disabled = false;
    bench.submit(CommandKind::SetUser { id, user: alice });
    assert!(bench.stat(file).is_ok());
    bench.submit(CommandKind::EndSessions {
        sessions: vec![session],
    });
    assert_eq!(bench.stat(file), Err(ErrorCode::SessionExpired));
    bench.session = host;
    assert!(bench.stat(file).is_ok());
}

#[test]
fn users_have_names_of_their_own_and_are_no_roots() {
    let mut bench = Bench::new();
    let id = add(&mut bench, user("alice", &[]));
    assert_eq!(id, UserId(FIRST_USER));
    let code = |outcome| match outcome {
        Outcome::UserAdded(Err(error)) | Outcome::Administered(Err(error)) => error.code,
        other => panic!("{other:?}"),
    };
    let secret = [4; 32];
    let again = CommandKind::AddUser {
        user: user("alice", &[]),
        secret,
    };
    assert_eq!(code(bench.submit(again)), ErrorCode::Exists);
    let root = User {
        uid: 0,
        ..user("root", &[])
    };
    assert_eq!(
        code(bench.submit(CommandKind::AddUser { user: root, secret })),
        ErrorCode::InvalidArgument
    );
    let renamed = CommandKind::SetUser {
        id,
        user: user("bob", &[]),
    };
    assert_eq!(code(bench.submit(renamed)), ErrorCode::NotFound);
    let all = bench.state.principals().unwrap().all.into_iter();
    assert_eq!(
        all.map(|it| (it.id, it.user)).collect::<Vec<_>>(),
        [(id, user("alice", &[]))]
    );
}

#[test]
fn admins_cannot_be_locked_out() {
    let list: AccessList = "everyone=none".parse().unwrap();
    assert_eq!(
        list.decide(&user("alice", &["admin"])),
        (Permissions::ALL, Reason::Admin)
    );
}

/// Such a file may still be open, and its number is easy to guess.
#[test]
fn removed_directories_still_hide_what_was_in_them() {
    let mut bench = Bench::new();
    let private = bench.mkdir(InodeId::ROOT, "private").unwrap().inode;
    let mode = Some(0o700);
    let set = SetAttributes {
        mode,
        ..Default::default()
    };
    attributes(&mut bench, private, set).unwrap();
    let [theirs, own] = ["theirs", "own"].map(|name| bench.create(private, name).unwrap().inode);
    attributes(&mut bench, own, owned(0o600)).unwrap();
    let id = add(&mut bench, user("alice", &[]));
    let alice = open_session(&mut bench, id);
    bench.unlink(private, "theirs").unwrap();
    bench.unlink(private, "own").unwrap();
    bench.rmdir(InodeId::ROOT, "private").unwrap();
    assert!(bench.stat(theirs).is_ok(), "it may be open");
    let may_use = |inode| bench.state.capability(alice, inode).unwrap().is_ok();
    assert!(!may_use(theirs));
    assert!(may_use(own));
}

#[test]
fn users_do_not_write_into_programs_with_capabilities() {
    let mut bench = Bench::new();
    let program = bench.create(InodeId::ROOT, "ping").unwrap().inode;
    attributes(&mut bench, program, owned(0o755)).unwrap();
    let id = add(&mut bench, user("alice", &[]));
    let alice = open_session(&mut bench, id);
    let may_write = |bench: &Bench| bench.state.capability(alice, program).unwrap().unwrap().write;
    assert!(may_write(&bench));
    let set = NamespaceOp::SetXattr {
        inode: program,
        name: b"security.capability".to_vec(),
        value: vec![1],
        mode: XattrMode::Either,
    };
    bench.change(set).unwrap();
    assert!(!may_write(&bench));
}
