//! What grants allow, and what they must not.

use dfs_common::grants::{GRANTS_ATTRIBUTE, LIFECYCLE_ATTRIBUTE};
use dfs_common::wire::namespace::{NamespaceOp, NamespaceRead, SetAttributes, XattrMode};
use dfs_common::wire::transaction::{Action, Guard};
use dfs_common::{ErrorCode, InodeId, SessionId, User};

use super::access::{add, attributes, open_session, owned, set_access, user};
use super::atomic::{atomic, commit, step};
use crate::command::CommandKind;
use crate::testing::{Bench, name};

const DENIED: ErrorCode = ErrorCode::AccessDenied;

/// A bucket of alice with mode 700, which has `open/file` and `other/file`.
struct Scene {
    bench: Bench,
    bucket: InodeId,
    open: [InodeId; 2],
    other: [InodeId; 2],
    host: SessionId,
    alice: SessionId,
    bob: SessionId,
}

impl Scene {
    fn new(protocol: u32) -> Self {
        let mut bench = Bench::new();
        bench.submit(CommandKind::Finalize(protocol));
        let bucket = bench.mkdir(InodeId::ROOT, "bucket").unwrap().inode;
        attributes(&mut bench, bucket, owned(0o700)).unwrap();
        let [open, other] = ["open", "other"].map(|name| {
            let directory = bench.mkdir(bucket, name).unwrap().inode;
            let file = bench.create(directory, "file").unwrap().inode;
            attributes(&mut bench, directory, owned(0o755)).unwrap();
            attributes(&mut bench, file, owned(0o644)).unwrap();
            [directory, file]
        });
        let bob = User {
            uid: 6_000,
            gid: 60,
            ..user("bob", &[])
        };
        let [alice, bob] = [user("alice", &[]), bob].map(|user| {
            let id = add(&mut bench, user);
            open_session(&mut bench, id)
        });
        Self {
            host: bench.session,
            bench,
            bucket,
            open,
            other,
            alice,
            bob,
        }
    }

    fn with(grants: &str) -> Self {
        let mut scene = Self::new(37);
        scene.set(scene.alice, scene.bucket, GRANTS_ATTRIBUTE, grants).unwrap();
        scene
    }

    fn by(&mut self, session: SessionId) -> &mut Bench {
        self.bench.session = session;
        &mut self.bench
    }

    fn set(&mut self, session: SessionId, inode: InodeId, name: &[u8], text: &str) -> Result<(), ErrorCode> {
        let op = NamespaceOp::SetXattr {
            inode,
            name: name.to_vec(),
            value: text.into(),
            mode: XattrMode::Either,
        };
        self.by(session).change(op).map(drop)
    }

    /// Whether bob may read and write the data. His attributes must say the same.
    fn data(&mut self, inode: InodeId) -> (bool, bool) {
        let capability = self.bench.state.capability(self.bob, inode).unwrap();
        let may = capability.map_or((false, false), |it| (it.read, it.write));
        let shown = self
            .by(self.bob)
            .stat(inode)
            .ok()
            .and_then(|it| it.rights)
            .unwrap_or_default();
        assert_eq!((shown.read, shown.write), may);
        may
    }
}

#[test]
fn a_grant_gives_its_actions_on_its_path_and_nothing_else() {
    for action in ["get", "list", "put", "delete"] {
        let mut scene = Scene::with(&format!("user:bob={action}:/open/"));
        for ([directory, file], given) in [(scene.open, action), (scene.other, "")] {
            assert_eq!(scene.data(file), (given == "get", false));
            let bob = scene.by(scene.bob);
            let names = NamespaceRead::ReadNames {
                inode: directory,
                cookie: 0,
                limit: 9,
            };
            assert_eq!(bob.read(names).is_ok(), given == "list");
            let new = bob.create(directory, "new");
            assert_eq!(new.is_ok_and(|it| it.rights.unwrap().write), given == "put");
            assert_eq!(bob.unlink(directory, "file").is_ok(), given == "delete");
        }
        for name in ["other", "missing"] {
            assert_eq!(scene.bench.lookup(scene.bucket, name), Err(DENIED));
        }
    }
}

#[test]
fn what_is_closed_below_stays_closed() {
    for (at, how) in [0, 1]
        .into_iter()
        .flat_map(|at| ["mode", "list", "mark"].map(|how| (at, how)))
    {
        let mut scene = Scene::with("anyone=get:/");
        let inode = scene.open[at];
        match how {
            "mode" => attributes(&mut scene.bench, inode, owned(0o700)),
            "list" => set_access(&mut scene.bench, inode, "user:alice=all"),
            _ => scene.set(scene.alice, inode, GRANTS_ATTRIBUTE, "private"),
        }
        .unwrap();
        assert_eq!(
            [scene.open[1], scene.other[1]].map(|file| scene.data(file).0),
            [false, true],
            "{at} {how}"
        );
    }
}

#[test]
fn nobody_grants_the_files_of_others() {
    let mut scene = Scene::with("user:bob=get,put:/\npast-modes");
    let file = scene.open[1];
    for (uid, mode, may) in [
        (5_000, 0o600, (true, true)),
        (0, 0o600, (false, false)),
        (0, 0o644, (true, false)),
    ] {
        attributes(
            scene.by(scene.host),
            file,
            SetAttributes {
                uid: Some(uid),
                ..owned(mode)
            },
        )
        .unwrap();
        assert_eq!(scene.data(file), may);
    }
}

#[test]
fn a_grantee_creates_for_the_owner_and_changes_no_settings() {
    let mut scene = Scene::with("user:bob=get,list,put,delete:/");
    let bucket = scene.bucket;
    let mkdir = NamespaceOp::Mkdir {
        parent: bucket,
        name: crate::testing::name("new"),
        mode: 0o777.into(),
    };
    let new = scene.by(scene.bob).entry(mkdir).unwrap();
    assert_eq!((new.uid, new.mode), (5_000, 0o755));
    for (name, text) in [
        (GRANTS_ATTRIBUTE, "anyone=get"),
        (LIFECYCLE_ATTRIBUTE, "bob\n"),
        (b"user.s3.cors", ""),
    ] {
        assert!(scene.set(scene.bob, bucket, name, text).is_err(), "{text}");
    }
    assert!(scene.set(scene.alice, bucket, LIFECYCLE_ATTRIBUTE, "bob\n").is_err());
    scene.set(scene.alice, bucket, LIFECYCLE_ATTRIBUTE, "alice\n").unwrap();
}

#[test]
fn a_public_file_needs_a_passable_bucket_without_a_block() {
    for (of_bucket, is_public) in [("", false), ("passable", true), ("passable\nno-public-acls", false)] {
        let mut scene = Scene::with(of_bucket);
        scene
            .set(scene.alice, scene.open[1], GRANTS_ATTRIBUTE, "anyone=get")
            .unwrap();
        assert_eq!(
            [scene.open[1], scene.other[1]].map(|file| scene.data(file).0),
            [is_public, false]
        );
        assert_eq!(scene.bench.lookup(scene.other[0], "file"), Err(DENIED));
    }
}

#[test]
fn a_change_of_an_earlier_revision_is_refused() {
    let mut scene = Scene::with("revision 1");
    let late = scene.set(scene.alice, scene.bucket, GRANTS_ATTRIBUTE, "anyone=get\nrevision 1");
    assert_eq!(late, Err(ErrorCode::ConditionFailed));
}

#[test]
fn grants_wait_for_protocol_37() {
    let mut scene = Scene::new(36);
    let mut set =
        |session: fn(&Scene) -> SessionId| scene.set(session(&scene), scene.bucket, GRANTS_ATTRIBUTE, "anyone=get");
    assert_eq!(
        [set(|it| it.alice), set(|it| it.host)],
        [Err(ErrorCode::NotPermitted), Ok(())]
    );
    assert_eq!(scene.data(scene.open[1]), (false, false));
}

#[test]
fn no_user_blocks_the_buckets_of_others() {
    let mut scene = Scene::new(37);
    attributes(
        &mut scene.bench,
        InodeId::ROOT,
        SetAttributes {
            uid: Some(0),
            ..owned(0o1777)
        },
    )
    .unwrap();
    attributes(&mut scene.bench, scene.bucket, owned(0o777)).unwrap();
    for inode in [InodeId::ROOT, scene.bucket] {
        assert_eq!(
            scene.set(scene.bob, inode, GRANTS_ATTRIBUTE, "no-public-acls"),
            Err(ErrorCode::NotPermitted)
        );
    }
}

#[test]
fn no_grant_opens_unfinished_uploads() {
    let mut scene = Scene::with("anyone=get:/\npast-modes");
    let uploads = scene.bench.mkdir(scene.bucket, ".dfs-uploads-5000").unwrap().inode;
    let part = scene.bench.create(uploads, "data").unwrap().inode;
    attributes(&mut scene.bench, uploads, owned(0o700)).unwrap();
    assert_eq!(scene.data(part), (false, false));
}

#[test]
fn a_transaction_reuses_no_check_that_a_grant_has_passed() {
    let mut scene = Scene::with("user:bob=get:/open/");
    let [open, other] = [("open", scene.open[0]), ("other", scene.other[0])].map(|(text, inode)| Guard::Name {
        parent: scene.bucket,
        name: name(text),
        inode: Some(inode),
    });
    let bob = scene.by(scene.bob);
    assert_eq!(commit(bob, atomic(vec![open.clone()], vec![])), Ok(()));
    assert_eq!(commit(bob, atomic(vec![open, other], vec![])), Err(DENIED));
}

#[test]
fn a_transaction_cannot_search_a_directory_that_it_has_closed() {
    let mut scene = Scene::new(37);
    let search = step("bucket/missing", Action::RemoveIfThere);
    let close = step(
        "bucket",
        Action::SetAttributes(SetAttributes {
            mode: Some(0),
            ..SetAttributes::default()
        }),
    );
    let alice = scene.by(scene.alice);
    assert_eq!(
        commit(
            alice,
            atomic(vec![], vec![search.clone(), close.clone(), search.clone()])
        ),
        Err(DENIED)
    );
    assert_eq!(commit(alice, atomic(vec![], vec![search, close])), Ok(()));
}
