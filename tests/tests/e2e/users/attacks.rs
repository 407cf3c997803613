//! Valid credentials open nothing of others, whatever the machine sends.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use dfs_common::wire::hold::HoldRequest;
use dfs_common::wire::lease::{LeaseRun, WriteLeaseRequest};
use dfs_common::wire::meta::{ChangeRequest, MetaRequest, MetaResponse, NodeAction, Update};
use dfs_common::wire::namespace::{
    Caller, NamespaceOp, NamespaceRead, RenameMode, SetAccess, SetAttributes, WriteCommit, XattrMode,
};
use dfs_common::wire::storage::{MutateRequest, Mutation, StorageRequest};
use dfs_common::{
    BlockIndex, Capability, ChunkId, ChunkIndex, CutEpoch, CutKind, ErrorCode, Hold, HoldEpoch, InodeId, Level,
    NodeName, PolicyChange, PrincipalChange, PrincipalKind, RequestId, Role, SequenceNumber, SessionId, StorageId,
    User, UserId, layout,
};
use dfs_crypto::CertificateAuthority;
use dfs_tests::{DevCluster, shell};

use super::hostile::{CHAIN, Hostile, data_of, is_refusal, name};
use super::mode;

#[test]
#[allow(clippy::too_many_lines, reason = "a list of attacks")]
fn a_user_with_valid_credentials_gets_nothing_of_others() {
    let cluster = DevCluster::up();
    let home = cluster.mount.join("home");
    fs::create_dir(&home).unwrap();
    fs::write(home.join("diary"), "private").unwrap();
    fs::write(home.join("plan"), "below a private directory").unwrap();
    mode(&home.join("plan"), 0o666);
    let tools = cluster.mount.join("tools");
    fs::create_dir(&tools).unwrap();
    mode(&tools, 0o777);
    mode(&home.join("diary"), 0o600);
    mode(&home, 0o700);
    shell(&format!("timeout 30 sync {}", home.join("diary").display()));
    let (directory, diary) = (
        InodeId(fs::metadata(&home).unwrap().ino()),
        InodeId(fs::metadata(home.join("diary")).unwrap().ino()),
    );
    let common = InodeId(fs::metadata(&tools).unwrap().ino());
    let plan = InodeId(fs::metadata(home.join("plan")).unwrap().ino());
    fs::write(tools.join("shared"), "for all").unwrap();
    mode(&tools.join("shared"), 0o666);
    let shared = InodeId(fs::metadata(tools.join("shared")).unwrap().ino());
    let credentials = cluster.add_user("mallory", &["--role", "public"]);
    let mut it = Hostile::new(&cluster, &credentials);
    let (me, mine) = (it.session, it.session);
    let host = SessionId(1);

    // Permitted requests succeed, so the refusals below do not come from malformed requests.
    let link = |parent, text: &str| NamespaceOp::Symlink {
        parent,
        name: name(text),
        target: b"x".to_vec(),
    };
    it.change(link(common, "own")).unwrap();
    let lookup = |parent, text: &str| NamespaceRead::Lookup {
        parent,
        name: name(text),
    };
    it.read(lookup(common, "own")).unwrap();

    let mut done: Vec<(&str, Result<(), ErrorCode>)> = Vec::new();
    let limit = 10;
    let (inode, data) = (diary, data_of(&cluster, &home.join("diary")));
    for (what, read) in [
        ("look up a private name", lookup(directory, "diary")),
        (
            "list a private directory",
            NamespaceRead::ReadNames {
                inode: directory,
                cookie: 0,
                limit,
            },
        ),
        (
            "list it with attributes",
            NamespaceRead::ReadDirectory {
                inode: directory,
                cookie: 0,
                limit,
            },
        ),
        (
            "read attributes of a file",
            NamespaceRead::GetXattr {
                inode,
                name: b"user.x".to_vec(),
            },
        ),
        ("see locks", NamespaceRead::Locks { inode }),
        ("see its attributes", NamespaceRead::GetAttributes { inode }),
        (
            "guess the number of an open file in a closed directory",
            NamespaceRead::GetAttributes { inode: plan },
        ),
    ] {
        done.push((what, it.read(read).map(drop)));
    }
    done.push((
        "read in a host's session",
        it.read_in(host, lookup(directory, "diary")).map(drop),
    ));
    done.push((
        "read in nobody's session",
        it.read_in(SessionId::SYSTEM, lookup(directory, "diary")).map(drop),
    ));

    let commit = WriteCommit {
        extend_to_bytes: Some(1 << 30),
        mtime: None,
        clear_suid: false,
        growing: false,
        cut: CutEpoch::NONE,
        sparse: false,
        closes: false,
    };
    let set = |set| NamespaceOp::SetAttributes {
        inode,
        set,
        commit: None,
    };
    let rename = NamespaceOp::Rename {
        parent: directory,
        name: name("diary"),
        new_parent: common,
        new_name: name("stolen"),
        mode: RenameMode::Replace,
    };
    for (what, op) in [
        ("make a name as root", link(InodeId::ROOT, "x")),
        ("make a name in a private directory", link(directory, "x")),
        (
            "remove a file",
            NamespaceOp::Unlink {
                parent: directory,
                name: name("diary"),
            },
        ),
        (
            "remove a directory",
            NamespaceOp::Rmdir {
                parent: InodeId::ROOT,
                name: name("home"),
            },
        ),
        ("move a file", rename),
        (
            "link a file",
            NamespaceOp::Link {
                inode,
                parent: common,
                name: name("stolen"),
            },
        ),
        (
            "open it to all",
            set(SetAttributes {
                mode: Some(0o777),
                ..Default::default()
            }),
        ),
        (
            "take it over",
            set(SetAttributes {
                uid: Some(100_000),
                ..Default::default()
            }),
        ),
        (
            "truncate it",
            NamespaceOp::BeginCut {
                inode,
                kind: CutKind::Truncation { length_bytes: 0 },
                mtime: None,
                only_in: None,
            },
        ),
        ("extend it", NamespaceOp::CommitWrite { inode, commit }),
        (
            "set an attribute",
            NamespaceOp::SetXattr {
                inode,
                name: b"user.x".to_vec(),
                value: Vec::new(),
                mode: XattrMode::Either,
            },
        ),
        (
            "set its access list",
            NamespaceOp::SetAccess {
                inode,
                access: SetAccess::Own("everyone=all".parse().unwrap()),
            },
        ),
        (
            "weaken its durability",
            NamespaceOp::SetPolicy {
                inode,
                change: PolicyChange::default(),
            },
        ),
    ] {
        done.push((what, it.change(op)));
    }
    done.push((
        "change in a host's session",
        it.change_in(host, link(InodeId::ROOT, "x")),
    ));

    let hold = Hold {
        session: host,
        epoch: HoldEpoch(1),
    };
    let user = User {
        name: "root".parse().unwrap(),
        roles: ["admin".parse().unwrap()].into(),
        uid: 1,
        gid: 1,
        groups: Vec::new(),
        disabled: false,
    };
    let id = UserId::of(it.name).unwrap();
    let wanted = vec![diary];
    let run = LeaseRun { term: 1, number: 1 };
    for (what, request) in [
        ("get a capability", MetaRequest::Capability { session: mine, inode }),
        (
            "get one of a host's session",
            MetaRequest::Capability { session: host, inode },
        ),
        (
            "keep others from writing",
            MetaRequest::WriteLease(WriteLeaseRequest {
                session: mine,
                run,
                wanted,
                returned: Vec::new(),
            }),
        ),
        (
            "say that it runs a program",
            MetaRequest::Running {
                session: mine,
                inode,
                run: None,
            },
        ),
        ("end a host's session", MetaRequest::CloseSession { session: host }),
        ("evict it", Update::EvictSession(host).once()),
        ("end its holds", MetaRequest::Release(hold)),
        (
            "reserve numbers in a host's session",
            MetaRequest::Reserve {
                session: host,
                known: InodeId(0),
            },
        ),
        (
            "hold a directory",
            MetaRequest::Hold(HoldRequest {
                hold,
                directory,
                files: Vec::new(),
                others: 0,
            }),
        ),
        ("list sessions", MetaRequest::Sessions),
        (
            "list leases",
            MetaRequest::Leases {
                top: InodeId::ROOT,
                path: vec![name("home")],
            },
        ),
        (
            "see the trash as a host",
            MetaRequest::Trash {
                session: host,
                top: InodeId::ROOT,
                after: None,
                limit,
            },
        ),
        ("empty the trash", Update::EmptyTrash(Vec::new()).once()),
        (
            "see conflicts",
            MetaRequest::Conflicts {
                after: None,
                limit,
                paths: true,
            },
        ),
        ("see damage", MetaRequest::Damage),
        ("list users", MetaRequest::Principals),
        (
            "add an admin",
            Update::ChangePrincipals(PrincipalChange::Add(user.clone(), PrincipalKind::Person)).once(),
        ),
        (
            "become an admin",
            Update::ChangePrincipals(PrincipalChange::Set(id, user, PrincipalKind::Person)).once(),
        ),
        (
            "drain a node",
            Update::Administer {
                node: StorageId(1),
                action: NodeAction::Drain,
            }
            .once(),
        ),
        ("lower the floor of writes", Update::SetWriteFloor(Level::One).once()),
        (
            "vote",
            MetaRequest::Consensus {
                kind: 0,
                body: Vec::new(),
            },
        ),
    ] {
        done.push((what, it.meta(&request).map(drop)));
    }

    for inode in [diary, plan] {
        done.push((
            "get a capability",
            it.meta(&MetaRequest::Capability { session: me, inode }).map(drop),
        ));
    }
    let own = it.meta(&MetaRequest::Capability {
        session: me,
        inode: shared,
    });
    let Ok(MetaResponse::Capability(own)) = own else {
        panic!("{own:?}")
    };
    it.storage(&StorageRequest::Present(vec![own]), &[]).unwrap();
    let epoch = it.epoch();
    it.read_blocks(epoch, own.data, me).expect("a capability counts");
    done.push(("read blocks", it.read_blocks(epoch, data, me)));
    done.push(("read them in a host's session", it.read_blocks(epoch, data, host)));
    done.push((
        "read them in nobody's session",
        it.read_blocks(epoch, data, SessionId::SYSTEM),
    ));
    let forged = [
        Capability { data, ..own },
        Capability { session: host, ..own },
        Capability {
            write: !own.write,
            ..own
        },
        Capability {
            tag: [0; 16],
            data,
            ..own
        },
    ];
    for forged in forged {
        done.push((
            "show a forged capability",
            it.storage(&StorageRequest::Present(vec![forged]), &[]),
        ));
    }
    let (chain, session) = (CHAIN, me);
    let chunk = ChunkId::new(data, ChunkIndex(0));
    let overwrite = StorageRequest::Mutate(MutateRequest {
        chain,
        epoch,
        chunk,
        id: RequestId {
            session,
            channel: 1,
            sequence: SequenceNumber(1),
        },
        level: Level::One,
        sync: false,
        uncut_since: None,
        cut: CutEpoch::NONE,
        mutation: Mutation::Remove,
        volume: dfs_common::VolumeId::DEFAULT,
        warrant: None,
    });
    let from = ChunkIndex(0);
    let remove = |cut| StorageRequest::RemoveRange {
        chain,
        epoch,
        data_ids: vec![data],
        from,
        cut,
        session,
        volume: dfs_common::VolumeId::DEFAULT,
        warrant: None,
    };
    for (what, request) in [
        ("remove a chunk", overwrite),
        ("remove a file's data", remove(CutEpoch(9))),
        ("declare it gone", remove(CutEpoch::GONE)),
        (
            "find its end",
            StorageRequest::FileEnd {
                chain,
                epoch,
                data,
                from,
            },
        ),
        (
            "list chunks",
            StorageRequest::ListChunks {
                chain,
                after: None,
                limit,
                deep: false,
            },
        ),
        (
            "copy blocks like a node",
            StorageRequest::CopyBlocks {
                chain,
                chunk,
                first: BlockIndex(0),
                blocks: 1,
                written_by: None,
            },
        ),
        ("see a chunk like a node", StorageRequest::ChunkState { chain, chunk }),
        ("start a scrub", StorageRequest::Scrub { start: true }),
    ] {
        done.push((what, it.storage(&request, &[])));
    }

    for (what, result) in &done {
        // There is no session `SessionId::SYSTEM`, so requests in it may fail with this too.
        let refused = |code| is_refusal(code) || code == ErrorCode::SessionExpired;
        assert!(result.is_err_and(refused), "mallory can {what}: {result:?}");
    }
    println!("{} attacks refused", done.len());
    assert!(done.len() >= 30);
    assert_eq!(fs::read_to_string(home.join("diary")).unwrap(), "private");
    // Storage nodes tell the group of their refusals once a second.
    std::thread::sleep(Duration::from_secs(3));
    let audited = cluster.admin(&["audit", "search", "--user", "mallory", "--denied"]);
    let audited = audited.expect_ok("audit search").stdout;
    let forged = "shows a forged capability";
    assert!(audited.lines().count() >= 30 && audited.contains(forged), "{audited}");
}

/// A store that had a chunk for the wrong chain would refuse changes that come through the right
/// one, and its node would take that for a fault of its own.
#[test]
fn a_chunk_is_changed_only_through_its_own_chain() {
    let cluster = DevCluster::up();
    let path = cluster.mount.join("shared");
    fs::write(&path, "for all").unwrap();
    mode(&path, 0o666);
    let inode = InodeId(fs::metadata(&path).unwrap().ino());
    let credentials = cluster.add_user("mallory", &[]);
    let it = Hostile::new(&cluster, &credentials);
    it.get_capability(inode);
    let data = data_of(&cluster, &path);
    let table = it.routing();
    for index in [0, 1, 500].map(ChunkIndex) {
        let chunk = ChunkId::new(data, index);
        let right = layout::chain_of(&table, chunk).unwrap();
        for (&chain, info) in table.chains.iter().filter(|&(&chain, _)| chain != right) {
            let request = StorageRequest::Mutate(MutateRequest {
                chain,
                epoch: info.epoch,
                chunk,
                id: RequestId {
                    session: it.session,
                    channel: 1,
                    sequence: SequenceNumber(1),
                },
                level: Level::One,
                sync: false,
                uncut_since: None,
                cut: CutEpoch::NONE,
                mutation: Mutation::Remove,
                volume: dfs_common::VolumeId::DEFAULT,
                warrant: None,
            });
            assert_eq!(it.storage(&request, &[]), Err(ErrorCode::Unauthorized), "chain {chain}");
        }
    }
    shell(&format!("echo more >> {0} && timeout 30 sync {0}", path.display()));
    let _ = cluster.admin(&["health"]).expect_ok("health");
}

#[test]
fn hosts_use_only_sessions_of_their_own() {
    let cluster = DevCluster::up();
    let authority = CertificateAuthority::load(&cluster.data.join("ca")).unwrap();
    let credentials = authority.issue(NodeName::new(Role::Client, 2)).unwrap();
    let it = Hostile::with(&cluster, &credentials);
    let others = SessionId(1);
    assert_ne!(it.session, others);
    let hold = Hold {
        session: others,
        epoch: HoldEpoch(1),
    };
    let change = ChangeRequest {
        session: others,
        sequence: SequenceNumber(1 << 40),
        answered_below: SequenceNumber(1 << 40),
        caller: Caller { uid: 0, gid: 0 },
        op: NamespaceOp::Symlink {
            parent: InodeId::ROOT,
            name: name("forged"),
            target: b"x".to_vec(),
        },
        hold: None,
        shown: None,
    };
    let own = ChangeRequest {
        session: it.session,
        ..change.clone()
    };
    for (request, code) in [
        (MetaRequest::Change(change.clone()), ErrorCode::Unauthorized),
        (
            MetaRequest::Changes(vec![change.clone().into()]),
            ErrorCode::Unauthorized,
        ),
        (
            MetaRequest::Changes(vec![own.into(), change.into()]),
            ErrorCode::BadMessage,
        ),
        (
            MetaRequest::Reserve {
                session: others,
                known: InodeId(0),
            },
            ErrorCode::Unauthorized,
        ),
        (MetaRequest::Release(hold), ErrorCode::Unauthorized),
        (MetaRequest::ReservedCapability(hold), ErrorCode::Unauthorized),
        (MetaRequest::CloseSession { session: others }, ErrorCode::Unauthorized),
    ] {
        assert_eq!(it.meta(&request), Err(code), "{request:?}");
    }
    shell(&format!(
        "echo x > {0} && timeout 30 sync {0}",
        cluster.mount.join("f").display()
    ));
    assert!(!cluster.mount.join("forged").exists());
}
