//! Roles, groups, the last administrator, and what a mapped host may do.

use dfs_common::wire::namespace::{Caller, SetAttributes};
use dfs_common::{
    ErrorCode, HostMap, IdMap, InodeId, PrincipalChange, PrincipalKind, PrincipalName, Standing, User, UserId,
};

use super::access::{attributes, open_session, set_access, user};
use crate::command::{CommandKind, Outcome};
use crate::testing::{Bench, ROOT};

pub(super) fn change(bench: &mut Bench, change: PrincipalChange) -> Result<Option<UserId>, ErrorCode> {
    let done = match bench.submit(CommandKind::ChangePrincipals {
        change,
        secret: [3; 32],
    }) {
        Outcome::UserAdded(added) => added.map(Some),
        Outcome::Administered(done) => done.map(|()| None),
        other => panic!("{other:?}"),
    };
    done.map_err(|error| error.code)
}

fn add(bench: &mut Bench, user: User, kind: PrincipalKind) -> Result<UserId, ErrorCode> {
    change(bench, PrincipalChange::Add(user, kind)).map(Option::unwrap)
}

fn named(text: &str) -> PrincipalName {
    text.parse().unwrap()
}

fn give(bench: &mut Bench, inode: InodeId, (uid, gid): (u32, u32), mode: u32) -> Result<(), ErrorCode> {
    let (uid, gid, mode) = (Some(uid), Some(gid), Some(mode));
    attributes(
        bench,
        inode,
        SetAttributes {
            mode,
            uid,
            gid,
            ..Default::default()
        },
    )
}

fn file(bench: &mut Bench, name: &str, owner: (u32, u32), mode: u32) -> InodeId {
    let inode = bench.create(InodeId::ROOT, name).unwrap().inode;
    give(bench, inode, owner, mode).unwrap();
    inode
}

#[test]
fn disabled_roles_and_groups_grant_nothing_and_removed_names_do_not_come_back() {
    let mut bench = Bench::new();
    let mut alice = user("alice", &["builder"]);
    alice.groups = vec![70];
    assert_eq!(
        add(&mut bench, alice.clone(), PrincipalKind::Person),
        Err(ErrorCode::NotFound)
    );
    change(&mut bench, PrincipalChange::AddRole(named("builder"))).unwrap();
    change(&mut bench, PrincipalChange::AddGroup(named("staff"), 70)).unwrap();
    let id = add(&mut bench, alice, PrincipalKind::Person).unwrap();
    let inode = file(&mut bench, "f", (1, 70), 0o640);
    set_access(&mut bench, inode, "role:builder=read").unwrap();
    let session = open_session(&mut bench, id);
    let role = |standing| PrincipalChange::SetRole(named("builder"), standing);
    let group = |standing| PrincipalChange::SetGroup(named("staff"), standing);
    let sets: [&dyn Fn(Standing) -> PrincipalChange; 2] = [&role, &group];
    for set in sets {
        for (standing, may) in [(Standing::Disabled, false), (Standing::Enabled, true)] {
            bench.submit(CommandKind::RenewCapabilities);
            change(&mut bench, set(standing)).unwrap();
            assert_eq!(bench.state.capability(session, inode).unwrap().is_ok(), may);
            assert!(bench.state.has_old_capabilities(bench.now()).unwrap());
        }
        assert_eq!(
            change(&mut bench, set(Standing::Removed)),
            Err(ErrorCode::InvalidArgument)
        );
    }
    change(&mut bench, PrincipalChange::Remove(id, named("alice"))).unwrap();
    assert_eq!(bench.state.refused_sessions(bench.now()).unwrap(), [session]);
    for set in sets {
        change(&mut bench, set(Standing::Removed)).unwrap();
        assert_eq!(change(&mut bench, set(Standing::Enabled)), Err(ErrorCode::NotFound));
    }
    for (again, code) in [
        (PrincipalChange::AddRole(named("builder")), ErrorCode::Exists),
        (PrincipalChange::AddGroup(named("other"), 70), ErrorCode::Exists),
        (
            PrincipalChange::Add(user("alice", &[]), PrincipalKind::Service),
            ErrorCode::Exists,
        ),
        (
            PrincipalChange::Set(id, user("alice", &[]), PrincipalKind::Person),
            ErrorCode::NotFound,
        ),
    ] {
        assert_eq!(change(&mut bench, again), Err(code));
    }
}

#[test]
fn the_last_admin_stays() {
    let mut bench = Bench::new();
    let (admin, person) = (user("alice", &["admin"]), || PrincipalKind::Person);
    let id = add(&mut bench, admin.clone(), person()).unwrap();
    let disable = PrincipalChange::Set(
        id,
        User {
            disabled: true,
            ..admin
        },
        person(),
    );
    for refused in [
        disable.clone(),
        PrincipalChange::Set(id, user("alice", &[]), person()),
        PrincipalChange::Remove(id, named("alice")),
        PrincipalChange::SetRole(named("admin"), Standing::Disabled),
    ] {
        assert_eq!(change(&mut bench, refused), Err(ErrorCode::NotPermitted));
    }
    add(&mut bench, user("bob", &["admin"]), person()).unwrap();
    change(&mut bench, disable).unwrap();
}

/// A bench in the session of a host with this map, and files of its users and of others.
fn mapped(ranges: &str) -> (Bench, [InodeId; 4]) {
    let mut bench = Bench::new();
    give(&mut bench, InodeId::ROOT, (0, 0), 0o1777).unwrap();
    let files = [
        ("own", (201, 9), 0o600),
        ("group", (9, 202), 0o640),
        ("foreign", (9, 9), 0o660),
        ("roots", (0, 0), 0o660),
    ];
    let files = files.map(|(name, owner, mode)| file(&mut bench, name, owner, mode));
    let ids = IdMap(vec![ranges.parse().unwrap()]);
    let map = HostMap {
        uids: ids.clone(),
        gids: ids,
    };
    let id = add(&mut bench, user("farm", &[]), PrincipalKind::Host(map)).unwrap();
    (bench.session, bench.sequence) = (open_session(&mut bench, id), 0);
    (bench, files)
}

#[test]
fn a_mapped_host_speaks_for_its_map_and_for_nobody_else() {
    let (mut bench, files) = mapped("1-9:201");
    let data = |inode| {
        bench
            .state
            .capability(bench.session, inode)
            .unwrap()
            .ok()
            .map(|it| (it.read, it.write))
    };
    assert_eq!(files.map(data), [Some((true, true)), Some((true, false)), None, None]);
    for (stated, owner) in [((203, 204), (203, 204)), ((9, 9), (5_000, 50)), ((0, 0), (5_000, 50))] {
        bench.caller = Caller {
            uid: stated.0,
            gid: stated.1,
        };
        let made = bench.create(InodeId::ROOT, &stated.0.to_string()).unwrap();
        assert_eq!((made.uid, made.gid), owner);
        assert_eq!(bench.unlink(InodeId::ROOT, "foreign"), Err(ErrorCode::NotPermitted));
    }
    assert_eq!(
        give(&mut bench, files[0], (202, 202), 0o600),
        Err(ErrorCode::NotPermitted),
        "root is squashed"
    );
    bench.caller = Caller { uid: 5_000, gid: 50 };
    assert_eq!(bench.unlink(InodeId::ROOT, "own"), Err(ErrorCode::NotPermitted));
    bench.caller = Caller { uid: 201, gid: 201 };
    bench.unlink(InodeId::ROOT, "own").unwrap();
}

#[test]
fn a_granted_root_is_root_within_the_map() {
    let (mut bench, [own, _, foreign, _]) = mapped("0-9:200");
    bench.caller = ROOT;
    give(&mut bench, own, (205, 205), 0).unwrap();
    assert!(bench.stat(own).unwrap().rights.unwrap().write);
    for (inode, owner) in [(own, (0, 205)), (own, (205, 0)), (foreign, (205, 205))] {
        assert_eq!(give(&mut bench, inode, owner, 0o600), Err(ErrorCode::NotPermitted));
    }
}

#[test]
fn a_user_of_a_mapped_host_cannot_lock_out_another() {
    let (mut bench, [own, ..]) = mapped("1-9:201");
    for (uid, outcome) in [(202, Err(ErrorCode::NotPermitted)), (201, Ok(()))] {
        bench.caller = Caller { uid, gid: uid };
        assert_eq!(set_access(&mut bench, own, "everyone=none"), outcome);
    }
}
