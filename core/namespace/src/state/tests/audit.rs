//! The audit trail: what is in it, and that all servers have the same one.

use dfs_audit::{Checkpoint, Segment};
use dfs_common::wire::audit::AuditSettings;
use dfs_common::wire::namespace::{NamespaceOp, RenameMode, SetAccess, SetAttributes};
use dfs_common::{Error, ErrorCode, InodeId, NodeName, Role, SessionId, User, UserId};

use super::{Bench, export};
use crate::command::{CommandKind, Denial, Outcome};
use crate::state::State;
use crate::store::{Batch, MemoryStore, Store, StoreError, keys};
use crate::testing::{CLUSTER, TestHash, name};

const TOP: InodeId = InodeId::ROOT;

/// All records, without their times.
pub(super) fn records(bench: &Bench) -> Vec<String> {
    let mut all = Vec::new();
    let mut next = 0;
    loop {
        let (first, segments) = bench.state.audit_segments(Some(next)).unwrap();
        if segments.is_empty() {
            return all;
        }
        next = first + segments.len() as u64;
        for segment in segments {
            let records = Segment::read(&segment).unwrap().records();
            all.extend(records.map(|record| record.split_once(' ').unwrap().1.to_owned()));
        }
    }
}

fn by(role: Role, number: u64, command: CommandKind) -> CommandKind {
    let (asker, command) = (NodeName::new(role, number), Box::new(command));
    CommandKind::By { asker, command }
}

fn alice(disabled: bool) -> User {
    User {
        name: "alice".parse().unwrap(),
        roles: ["engineer".parse().unwrap()].into(),
        uid: 100_000,
        gid: 100_000,
        groups: Vec::new(),
        disabled,
    }
}

fn checkpoint(bench: &mut Bench) -> Checkpoint {
    bench.submit(CommandKind::Checkpoint);
    bench.state.audit_checkpoint().unwrap().unwrap()
}

#[test]
fn records_say_who_did_what() {
    let mut bench = Bench::new();
    let label = "host:/mnt".to_owned();
    let opened = bench.submit(by(Role::Client, 3, CommandKind::OpenSession { label }));
    assert_eq!(opened, Outcome::SessionOpened(SessionId(2)));
    let before = records(&bench).len();
    (bench.session, bench.sequence, bench.caller.uid) = (SessionId(2), 0, 1_000);
    let directory = bench.mkdir(TOP, "project").unwrap().inode;
    let file = bench.create(directory, "a plan").unwrap().inode;
    assert_eq!(
        bench.create(directory, "a plan"),
        Err(ErrorCode::Exists),
        "not recorded"
    );
    let mode = SetAttributes {
        mode: Some(0o600),
        ..Default::default()
    };
    for (set, commit) in [(mode, None), (SetAttributes::default(), None)] {
        bench
            .change(NamespaceOp::SetAttributes {
                inode: file,
                set,
                commit,
            })
            .unwrap();
    }
    let rename = NamespaceOp::Rename {
        parent: directory,
        name: name("a plan"),
        new_parent: TOP,
        new_name: name("plan%"),
        mode: RenameMode::Replace,
    };
    bench.change(rename).unwrap();
    bench.unlink(TOP, "plan%").unwrap();
    let access = SetAccess::Own("role:engineer=read".parse().unwrap());
    bench
        .change(NamespaceOp::SetAccess {
            inode: directory,
            access,
        })
        .unwrap();
    let (user, secret) = (alice(false), [3; 32]);
    let added = bench.submit(by(Role::Admin, 1, CommandKind::AddUser { user, secret }));
    assert_eq!(added, Outcome::UserAdded(Ok(UserId(1_000))));
    let label = "laptop".to_owned();
    let user = UserId(1_000);
    let open = by(
        Role::Client,
        1_000,
        CommandKind::OpenUserSession {
            label,
            user,
            token: None,
        },
    );
    bench.submit(open.clone());
    (bench.session, bench.sequence) = (SessionId(3), 0);
    assert_eq!(bench.unlink(TOP, "project"), Err(ErrorCode::AccessDenied));
    let error = Error::new(ErrorCode::AccessDenied, "not\nyours");
    let denials = vec![Denial::new(NodeName::new(Role::Client, 1_000), SessionId(3), &error)];
    bench.submit(CommandKind::Denied { denials, omitted: 7 });
    let (id, user) = (user, alice(true));
    bench.submit(by(Role::Admin, 1, CommandKind::SetUser { id, user }));
    let sessions = vec![SessionId(3), SessionId(77)];
    bench.submit(by(Role::Admin, 1, CommandKind::EndSessions { sessions }));
    bench.submit(open);
    bench.submit(CommandKind::EndSessions {
        sessions: vec![SessionId(2)],
    });
    assert_eq!(
        records(&bench)[before - 1..],
        [
            "client-3 2 open-session detail=host:/mnt",
            "client-3/1000 2 mkdir inode=2 at=1/project",
            "client-3/1000 2 create inode=3 at=2/a%20plan",
            "client-3/1000 2 set-attributes inode=3 detail=mode 0600",
            "client-3/1000 2 rename at=2/a%20plan to=1/plan%25",
            "client-3/1000 2 remove inode=3 at=1/plan%25",
            "client-3/1000 2 set-access inode=2 detail=role:engineer=read",
            "admin-1 0 add-user detail=alice: enabled, roles [engineer], uid 100000, gid 100000, groups []",
            "user:alice 3 open-session detail=laptop",
            "user:alice 3 remove at=1/project denied=AccessDenied",
            "user:alice 3 request denied=AccessDenied detail=not yours",
            "group 0 omitted detail=7 more refusals",
            "admin-1 0 set-user detail=alice: disabled, roles [engineer], uid 100000, gid 100000, groups []",
            "admin-1 3 end-session",
            "user:alice 0 open-session denied=Unauthorized detail=laptop",
            "group 2 end-session",
        ]
    );
}

#[test]
fn servers_that_began_with_a_snapshot_have_the_same_trail() {
    let mut bench = Bench::new();
    for n in 0..300 {
        bench.create(TOP, &format!("before-{n}")).unwrap();
    }
    let (rows, _) = export(&bench.state);
    let state = State::open(MemoryStore::default(), TestHash, CLUSTER).unwrap();
    state
        .import(rows.into_iter().map(Ok::<_, StoreError>), b"there")
        .unwrap();
    let mut other = Bench {
        state,
        session: bench.session,
        sequence: bench.sequence,
        clock: bench.clock,
        caller: bench.caller,
    };
    for each in [&mut bench, &mut other] {
        for n in 0..300 {
            each.create(TOP, &format!("after-{n}")).unwrap();
        }
        checkpoint(each);
    }
    assert_eq!(bench.rows(), other.rows());
    assert_eq!(records(&bench).len(), 601);
}

#[test]
fn old_records_go_and_the_rest_can_still_be_checked() {
    let mut bench = Bench::new();
    let settings = AuditSettings {
        keep_bytes: 40 << 10,
        hosts: true,
    };
    assert_eq!(
        bench.submit(CommandKind::SetAudit(settings)),
        Outcome::Administered(Ok(()))
    );
    let mut signed = checkpoint(&mut bench);
    for round in 0..30 {
        for n in 0..100 {
            bench.create(TOP, &format!("{round}-{n}")).unwrap();
        }
        assert!(bench.state.audit_has_grown().unwrap());
        let next = checkpoint(&mut bench);
        assert!(!bench.state.audit_has_grown().unwrap());
        assert!(bench.state.audit_continues(Some(&signed), &next).unwrap(), "{round}");
        assert!(bench.state.audit_continues(None, &next).unwrap());
        for wrong in [
            Checkpoint {
                root: [1; 32],
                ..signed.clone()
            },
            Checkpoint {
                root: [1; 32],
                ..next.clone()
            },
        ] {
            let is_kept = round < 5 || wrong.records == next.records;
            assert!(!is_kept || !bench.state.audit_continues(Some(&wrong), &next).unwrap());
            assert!(
                !is_kept
                    || !bench.state.audit_continues(Some(&signed), &wrong).unwrap()
                    || wrong.records < next.records
            );
        }
        signed = next;
    }
    let kept: usize = records(&bench).iter().map(|record| record.len() + 5).sum();
    assert!((40 << 10..60 << 10).contains(&kept), "{kept}");
    // Host's changes are left out on request.
    let (settings, before) = (
        AuditSettings {
            hosts: false,
            ..settings
        },
        records(&bench).len(),
    );
    bench.submit(CommandKind::SetAudit(settings));
    bench.create(TOP, "unseen").unwrap();
    assert_eq!(records(&bench).len(), before + 1);
    assert_eq!(bench.state.audit_settings().unwrap(), settings);
}

#[test]
fn a_server_whose_records_were_changed_does_not_sign() {
    let mut bench = Bench::new();
    let signed = checkpoint(&mut bench);
    for n in 0..200 {
        bench.create(TOP, &format!("f{n}")).unwrap();
    }
    let next = checkpoint(&mut bench);
    assert!(bench.state.audit_continues(Some(&signed), &next).unwrap());
    let (_, segments) = bench.state.audit_segments(Some(0)).unwrap();
    let mut changed = segments[1].clone();
    let offset = changed.windows(2).position(|two| two == b"/f").unwrap();
    changed[offset + 1] = b'g';
    let mut batch = Batch::default();
    batch.put(keys::audit_segment(1), changed);
    bench.state.store().commit(batch).unwrap();
    assert!(!bench.state.audit_continues(Some(&signed), &next).unwrap());
    let mut batch = Batch::default();
    batch.delete(keys::audit_segment(1));
    bench.state.store().commit(batch).unwrap();
    assert!(!bench.state.audit_continues(Some(&signed), &next).unwrap());
}
