//! Users of the cluster do what permission bits and access lists allow, and nothing else, whatever
//! their machines send.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use dfs_common::wire::Lane;
use dfs_common::wire::hold::HoldRequest;
use dfs_common::wire::lease::{LeaseRun, WriteLeaseRequest};
use dfs_common::wire::meta::{ChangeRequest, MetaRequest, MetaResponse, NodeAction};
use dfs_common::wire::namespace::{
    Caller, NamespaceAnswer, NamespaceOp, NamespaceRead, RenameMode, SetAccess, SetAttributes, WriteCommit, XattrMode,
};
use dfs_common::wire::storage::{MutateRequest, Mutation, StorageRequest, StorageResponse};
use dfs_common::{
    BlockIndex, Capability, ChainId, ChunkId, ChunkIndex, ChunkVersion, CutEpoch, CutKind, DataId, Epoch, ErrorCode,
    Hold, HoldEpoch, InodeId, Level, NodeName, PolicyChange, RequestId, Role, RoutingTable, RoutingVersion,
    SequenceNumber, SessionId, StorageId, User, UserId, ValidName, layout,
};
use dfs_crypto::{CertificateAuthority, Credentials};
use dfs_net::{Endpoint, NetError, Peer};
use dfs_tests::attack::Target;
use dfs_tests::{DevCluster, dfs, shell};

const DEADLINE: Duration = Duration::from_secs(10);

/// The chain to which hostile requests go.
const CHAIN: ChainId = ChainId(1);

fn mode(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

fn refused<T: std::fmt::Debug>(result: std::io::Result<T>) -> bool {
    result.is_err_and(|error| error.kind() == std::io::ErrorKind::PermissionDenied)
}

#[test]
fn users_work_with_ordinary_tools_where_they_may() {
    let mut cluster = DevCluster::up_alone();
    let host = cluster.mount.clone();
    let (open, project) = (host.join("open"), host.join("project"));
    fs::create_dir(&open).unwrap();
    mode(&open, 0o1777);
    fs::create_dir_all(project.join("old")).unwrap();
    fs::write(project.join("old/plan"), "secret").unwrap();
    mode(&project, 0o777);
    let alice = cluster.add_user("alice", &["--role", "engineer"]);
    let bob = cluster.add_user("bob", &["--role", "analyst"]);
    let (alice, bob) = (cluster.mount_as(&alice), cluster.mount_as(&bob));

    shell(&format!(
        "set -e; cd {}; mkdir work; cd work; seq 200000 > a; cp a b; mv b c; cmp a c; mkdir d; \
         for i in $(seq 100); do echo $i > d/$i; done; tar cf t d; rm -r d; tar xf t; test $(ls d | wc -l) = 100; \
         git init -q r; cd r; cp ../a .; git add a; git -c user.name=a -c user.email=a@a commit -qm a; git fsck; cd ..; \
         sqlite3 db 'create table t(x); insert into t values (7); select x from t' | grep 7; \
         dd if=/dev/zero of=big bs=1M count=20 conv=fsync status=none; truncate -s 5 big; test -w a; chmod 400 a; ! test -w a",
        alice.join("open").display()
    ));
    let made = fs::metadata(open.join("work/a")).unwrap();
    assert!(made.uid() >= 100_000 && made.len() > 1_000_000, "{made:?}");
    assert_eq!(fs::read_to_string(bob.join("open/work/d/7")).unwrap(), "7\n");
    assert!(refused(fs::write(bob.join("open/work/d/7"), "x")));
    assert!(refused(fs::remove_dir_all(bob.join("open/work"))));

    // Permission bits allow both users everything here, until there is an access list.
    assert_eq!(fs::read_to_string(bob.join("project/old/plan")).unwrap(), "secret");
    let path = project.to_str().unwrap();
    let set = dfs(["acl", "set", path, "role:engineer=read,write", "role:analyst=none"]);
    let _ = set.expect_ok("acl set");
    fs::write(alice.join("project/new"), "by alice").unwrap();
    assert_eq!(fs::read_to_string(alice.join("project/old/plan")).unwrap(), "secret");
    assert!(
        refused(fs::remove_file(alice.join("project/new"))),
        "the list does not say delete"
    );
    let until = Instant::now() + Duration::from_secs(1);
    while fs::read(bob.join("project/old/plan")).is_ok() {
        assert!(Instant::now() < until, "bob still reads what was open to him");
    }
    for result in [
        fs::read(bob.join("project/new")).map(drop),
        fs::read_dir(bob.join("project"))
            .and_then(Iterator::collect::<Result<Vec<_>, _>>)
            .map(drop),
        fs::write(bob.join("project/b"), "x"),
    ] {
        assert!(refused(result));
    }
    let explain = |user: &str, path: &Path| {
        let explained = cluster.admin(&["acl", "explain", path.to_str().unwrap(), "--as", user]);
        explained.expect_ok("acl explain").stdout
    };
    let plan = project.join("old/plan");
    assert!(
        explain("alice", &plan).contains("alice may read"),
        "{}",
        explain("alice", &plan)
    );
    assert!(
        explain("bob", &plan).contains("bob may do nothing with"),
        "{}",
        explain("bob", &plan)
    );
    let _ = dfs(["acl", "remove", path]).expect_ok("acl remove");
    let read_again = || fs::read_to_string(bob.join("project/old/plan"));
    let until = Instant::now() + Duration::from_secs(2);
    while read_again().is_err() && Instant::now() < until {}
    assert_eq!(read_again().unwrap(), "secret");
}

/// A client that speaks the protocol itself, with valid credentials.
struct Hostile {
    _endpoint: Endpoint,
    runtime: tokio::runtime::Runtime,
    name: NodeName,
    servers: Vec<Peer>,
    nodes: Vec<Peer>,
    session: SessionId,
    sequence: u64,
}

impl Hostile {
    fn new(cluster: &DevCluster, credentials: &Path) -> Self {
        Self::with(cluster, &Credentials::load(&credentials.join("credentials")).unwrap())
    }

    fn with(cluster: &DevCluster, credentials: &Credentials) -> Self {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let endpoint = runtime.block_on(Endpoint::client(credentials)).unwrap();
        let processes = Target::new(&cluster.data).unwrap().processes().unwrap();
        let peers = |role| {
            let named = processes
                .iter()
                .filter_map(|process| Some((process.name.parse().ok()?, &process.address)));
            let of_role = named.filter(|(name, _): &(NodeName, _)| name.role == role);
            let peer =
                |(name, address): (NodeName, &String)| endpoint.peer(name, address.parse::<SocketAddr>().unwrap());
            of_role.map(peer).collect()
        };
        let mut hostile = Self {
            servers: peers(Role::Meta),
            nodes: peers(Role::Storage),
            _endpoint: endpoint.clone(),
            runtime,
            name: credentials.name(),
            session: SessionId(0),
            sequence: 0,
        };
        let label = "hostile".to_owned();
        match hostile.meta(&MetaRequest::OpenSession { label }) {
            Ok(MetaResponse::SessionOpened { session, .. }) => hostile.session = session,
            other => panic!("{other:?}"),
        }
        hostile
    }

    /// The leader's answer.
    fn meta(&self, request: &MetaRequest) -> Result<MetaResponse, ErrorCode> {
        self.runtime.block_on(async {
            for server in self.servers.iter().cycle().take(30) {
                match server
                    .call::<_, MetaResponse>(Lane::Control, request, &[], DEADLINE)
                    .await
                {
                    Ok((MetaResponse::NotLeader { .. }, _)) | Err(NetError::Unreachable { .. }) => {}
                    Ok((MetaResponse::Failed(error), _)) | Err(NetError::Remote(error)) => return Err(error.code),
                    Ok((answer, _)) => return Ok(answer),
                    Err(error) => panic!("{error}"),
                }
            }
            panic!("nobody leads")
        })
    }

    fn read_in(&self, session: SessionId, read: NamespaceRead) -> Result<NamespaceAnswer, ErrorCode> {
        let reads = vec![read];
        match self.meta(&MetaRequest::Read { session, reads })? {
            MetaResponse::Read(mut answers) => answers.remove(0).map_err(|error| error.code),
            other => panic!("{other:?}"),
        }
    }

    fn read(&self, read: NamespaceRead) -> Result<NamespaceAnswer, ErrorCode> {
        self.read_in(self.session, read)
    }

    fn change_in(&mut self, session: SessionId, op: NamespaceOp) -> Result<(), ErrorCode> {
        self.sequence += 1;
        let change = ChangeRequest {
            session,
            sequence: SequenceNumber(self.sequence),
            answered_below: SequenceNumber(self.sequence),
            caller: Caller { uid: 0, gid: 0 },
            op,
            hold: None,
            shown: None,
        };
        match self.meta(&MetaRequest::Change(change))? {
            MetaResponse::Change(answer) => answer.outcome.map(drop).map_err(|error| error.code),
            other => panic!("{other:?}"),
        }
    }

    fn change(&mut self, op: NamespaceOp) -> Result<(), ErrorCode> {
        self.change_in(self.session, op)
    }

    /// Asks every storage node. The most lenient answer counts.
    fn storage(&self, request: &StorageRequest, payload: &[Bytes]) -> Result<(), ErrorCode> {
        self.runtime.block_on(async {
            let mut worst = ErrorCode::Unauthorized;
            for node in &self.nodes {
                match node
                    .call::<_, StorageResponse>(Lane::Bulk, request, payload, DEADLINE)
                    .await
                {
                    Ok((StorageResponse::Failed(error), _)) | Err(NetError::Remote(error)) => {
                        if !is_refusal(error.code) {
                            worst = error.code;
                        }
                    }
                    Ok(_) => return Ok(()),
                    Err(NetError::Refused { .. }) => {}
                    Err(NetError::Unreachable { .. }) => worst = ErrorCode::Unreachable,
                    Err(error) => panic!("{error}"),
                }
            }
            Err(worst)
        })
    }

    /// Shows the storage nodes a capability of this session for a file.
    fn get_capability(&self, inode: InodeId) {
        let session = self.session;
        match self.meta(&MetaRequest::Capability { session, inode }) {
            Ok(MetaResponse::Capability(own)) => self.storage(&StorageRequest::Present(vec![own]), &[]).unwrap(),
            other => panic!("{other:?}"),
        }
    }

    fn routing(&self) -> RoutingTable {
        let known = RoutingVersion(0);
        match self.meta(&MetaRequest::Routing { known, wait_ms: 0 }) {
            Ok(MetaResponse::Routing(Some(table))) => table,
            other => panic!("{other:?}"),
        }
    }

    /// The present epoch of [`CHAIN`]. It rises whenever a member stalls, as on a busy machine.
    fn epoch(&self) -> Epoch {
        self.routing().chains[&CHAIN].epoch
    }

    fn read_blocks(&self, epoch: Epoch, data: DataId, session: SessionId) -> Result<(), ErrorCode> {
        let request = StorageRequest::Read {
            chain: CHAIN,
            epoch,
            chunk: ChunkId::new(data, ChunkIndex(0)),
            first: BlockIndex(0),
            blocks: 1,
            level: Level::One,
            not_before: ChunkVersion::NONE,
            session,
        };
        self.storage(&request, &[])
    }
}

fn data_of(cluster: &DevCluster, file: &Path) -> DataId {
    let place = cluster.admin(&["where", file.to_str().unwrap(), "-o", "json"]);
    let place: serde_json::Value = serde_json::from_str(&place.expect_ok("where").stdout).unwrap();
    serde_json::from_value(place["data"].clone()).unwrap()
}

const fn is_refusal(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::Unauthorized | ErrorCode::AccessDenied | ErrorCode::NotPermitted | ErrorCode::NoCapability
    )
}

fn name(text: &str) -> ValidName {
    ValidName::new(text).unwrap()
}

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
    let credentials = cluster.add_user("mallory", &["--role", "guest"]);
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
        ("evict it", MetaRequest::EvictSession(host)),
        ("end its holds", MetaRequest::Release(hold)),
        (
            "reserve numbers",
            MetaRequest::Reserve {
                session: mine,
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
        ("list leases", MetaRequest::Leases(vec![name("home")])),
        ("see the trash", MetaRequest::Trash { after: None, limit }),
        ("empty the trash", MetaRequest::EmptyTrash(Vec::new())),
        (
            "see conflicts",
            MetaRequest::Conflicts {
                after: None,
                limit,
                paths: true,
            },
        ),
        ("see damage", MetaRequest::Damage),
        ("list users", MetaRequest::Users),
        ("add an admin", MetaRequest::AddUser(user.clone())),
        ("become an admin", MetaRequest::SetUser { id, user }),
        (
            "drain a node",
            MetaRequest::Administer {
                node: StorageId(1),
                action: NodeAction::Drain,
            },
        ),
        ("lower the floor of writes", MetaRequest::SetWriteFloor(Level::One)),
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
    });
    let from = ChunkIndex(0);
    let remove = |cut| StorageRequest::RemoveRange {
        chain,
        epoch,
        data_ids: vec![data],
        from,
        cut,
        session,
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

#[test]
fn a_disabled_user_is_refused_everywhere_within_a_second() {
    let cluster = DevCluster::up();
    let shared = cluster.mount.join("shared");
    fs::write(&shared, "x").unwrap();
    let inode = InodeId(fs::metadata(&shared).unwrap().ino());
    let credentials = cluster.add_user("alice", &[]);
    let mut longest = Duration::ZERO;
    for _ in 0..5 {
        let it = Hostile::new(&cluster, &credentials);
        let capability = it.meta(&MetaRequest::Capability {
            session: it.session,
            inode,
        });
        let Ok(MetaResponse::Capability(capability)) = capability else {
            panic!("{capability:?}")
        };
        it.storage(&StorageRequest::Present(vec![capability]), &[]).unwrap();
        let epoch = it.epoch();
        it.read_blocks(epoch, capability.data, it.session)
            .expect("a capability counts");
        let begun = Instant::now();
        let _ = cluster.admin(&["user", "disable", "alice"]).expect_ok("user disable");
        let after = it.read_blocks(epoch, capability.data, it.session).unwrap_err();
        longest = longest.max(begun.elapsed());
        assert!(is_refusal(after) || after == ErrorCode::SessionExpired, "{after:?}");
        let again = it.meta(&MetaRequest::OpenSession { label: String::new() }).unwrap_err();
        assert_eq!(again, ErrorCode::Unauthorized);
        let _ = cluster.admin(&["user", "enable", "alice"]).expect_ok("user enable");
    }
    println!("the longest revocation took {} ms", longest.as_millis());
    assert!(longest < Duration::from_secs(1), "{longest:?}");
}

#[test]
fn tokens_sessions_and_certificates_are_revoked_within_a_second() {
    let mut cluster = DevCluster::up_alone();
    let shared = cluster.mount.join("shared");
    fs::write(&shared, "x").unwrap();
    let (inode, data) = (
        InodeId(fs::metadata(&shared).unwrap().ino()),
        data_of(&cluster, &shared),
    );
    let credentials = cluster.add_user("alice", &["--role", "admin"]);
    let mount = cluster.mount_as(&credentials);
    let authority = CertificateAuthority::load(&cluster.data.join("ca")).unwrap();
    let longest = |prepare: &dyn Fn(u64) -> (Hostile, [String; 3])| {
        let took = (2..22).map(|round| {
            let (it, command) = prepare(round);
            if UserId::of(it.name).is_some() {
                it.get_capability(inode);
            }
            let epoch = it.epoch();
            it.read_blocks(epoch, data, it.session).expect("it may read");
            let begun = Instant::now();
            let _ = cluster
                .admin(&command.each_ref().map(String::as_str))
                .expect_ok(&command[0]);
            // A host could name the session of another mount.
            let session = if command[0] == "cert" { SessionId(1) } else { it.session };
            it.read_blocks(epoch, data, session).unwrap_err();
            begun.elapsed()
        });
        took.max().unwrap()
    };
    let token = longest(&|_| {
        let issue = [
            "token",
            "issue",
            mount.to_str().unwrap(),
            "--permissions",
            "read",
            "--for",
            "1h",
        ];
        let token = dfs(issue).expect_ok("token issue").stdout.trim().to_owned();
        let id = dfs_crypto::token::inspect(&token).unwrap().jti;
        let (mut it, label) = (Hostile::new(&cluster, &credentials), String::new());
        match it.meta(&MetaRequest::OpenWithToken { label, token }) {
            Ok(MetaResponse::SessionOpened { session, .. }) => it.session = session,
            other => panic!("{other:?}"),
        }
        (it, ["token".into(), "revoke".into(), id])
    });
    let session = longest(&|_| {
        let it = Hostile::new(&cluster, &credentials);
        let id = it.session.to_string();
        (it, ["session".into(), "evict".into(), id])
    });
    let certificate = longest(&|round| {
        let name = NodeName::new(Role::Client, round);
        let it = Hostile::with(&cluster, &authority.issue(name).unwrap());
        (it, ["cert".into(), "revoke".into(), name.to_string()])
    });
    println!("the longest of 20: token {token:.0?}, session {session:.0?}, certificate {certificate:.0?}");
    assert!(token.max(session).max(certificate) < Duration::from_secs(1));
}

#[test]
fn a_disabled_users_mount_fails_at_once_and_comes_back() {
    let mut cluster = DevCluster::up();
    fs::write(cluster.mount.join("f"), "x").unwrap();
    let credentials = cluster.add_user("alice", &[]);
    let mount = cluster.mount_as(&credentials);
    assert_eq!(fs::read_to_string(mount.join("f")).unwrap(), "x");
    let _ = cluster.admin(&["user", "disable", "alice"]).expect_ok("user disable");
    let begun = Instant::now();
    let until = begun + Duration::from_secs(2);
    while fs::read(mount.join("f")).is_ok() {
        assert!(Instant::now() < until, "it still reads");
    }
    assert!(refused(
        fs::read_dir(&mount)
            .map(drop)
            .and(fs::metadata(mount.join("g")).map(drop))
    ));
    assert!(begun.elapsed() < Duration::from_secs(5), "{:?}", begun.elapsed());
    let _ = cluster.admin(&["user", "enable", "alice"]).expect_ok("user enable");
    let until = Instant::now() + Duration::from_secs(10);
    while fs::read(mount.join("f")).is_err() {
        assert!(Instant::now() < until, "it does not come back");
        std::thread::sleep(Duration::from_millis(50));
    }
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
        (MetaRequest::Changes(vec![change.clone()]), ErrorCode::Unauthorized),
        (MetaRequest::Changes(vec![own, change]), ErrorCode::BadMessage),
        (
            MetaRequest::Reserve {
                session: others,
                known: InodeId(0),
            },
            ErrorCode::Unauthorized,
        ),
        (MetaRequest::Release(hold), ErrorCode::Unauthorized),
        (MetaRequest::Wanted { hold, wait_ms: 0 }, ErrorCode::Unauthorized),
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
