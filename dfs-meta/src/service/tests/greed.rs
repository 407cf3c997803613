//! One client cannot stall the leader or its background tasks.

use dfs_common::User;
use dfs_common::wire::callback::{CallbackDone, CallbackKind, CallbackRequest, FileUse};
use dfs_common::wire::lease::{GrantOrder, LeaseRun, RecallQuestion, WRITE_LEASES_TOGETHER, WriteLeaseRequest};
use dfs_common::wire::namespace::READS_MAX;
use dfs_namespace::command::{CommandKind, Outcome};

use super::*;
use crate::service::access::users;
use crate::service::ask::Ask;

impl World {
    /// A session of a user who owns what [`World::entry`] creates.
    async fn user_session(&self) -> (NodeName, SessionId) {
        let user = User {
            name: "alice".parse().unwrap(),
            roles: BTreeSet::new(),
            uid: 5_000,
            gid: 50,
            groups: Vec::new(),
            disabled: false,
        };
        let command = CommandKind::AddUser { user, secret: [3; 32] };
        let Outcome::UserAdded(id) = self.shared.propose(command, LONG).await.unwrap() else {
            panic!("no user");
        };
        let peer = NodeName::from(id.unwrap());
        match self
            .call(
                peer,
                dfs_common::wire::meta::Update::OpenSession {
                    label: "user".into(),
                    token: None,
                }
                .once(),
            )
            .await
        {
            MetaResponse::SessionOpened { session, .. } => (peer, session),
            other => panic!("{other:?}"),
        }
    }

    /// Applies a change that names an inode, without asking other sessions for their leases.
    async fn entry(&self, session: SessionId, sequence: u64, op: NamespaceOp) -> InodeId {
        let command = CommandKind::Change(ChangeRequest {
            session,
            sequence: SequenceNumber(sequence),
            answered_below: SequenceNumber(sequence),
            caller: Caller { uid: 5_000, gid: 50 },
            op,
            hold: None,
            shown: None,
        });
        match self.shared.propose(command, LONG).await.unwrap() {
            Outcome::Change(Ok(NamespaceChange::Entry { attributes, .. })) => attributes.inode,
            other => panic!("{other:?}"),
        }
    }

    /// How often the check of a request for write leases lets other tasks run.
    async fn yields(&self, (peer, session): (NodeName, SessionId), wanted: Vec<InodeId>) -> usize {
        let request = MetaRequest::WriteLease(WriteLeaseRequest {
            session,
            run: LeaseRun::default(),
            wanted,
            returned: Vec::new(),
        });
        let mut check = Box::pin(users::check(&self.shared, peer, &request, LONG));
        let mut polls = 0;
        let counted = std::future::poll_fn(|context| {
            polls += 1;
            check.as_mut().poll(context)
        });
        counted.await.unwrap();
        polls - 1
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_check_of_many_deep_files_lets_other_tasks_run_and_skips_duplicates() {
    let world = World::start();
    world.storage().await;
    let host = world.session().await;
    let mut parent = InodeId::ROOT;
    for sequence in 1..=1_000 {
        let (name, mode) = (name("deep"), 0o755.into());
        let mkdir = NamespaceOp::Mkdir { parent, name, mode };
        parent = world.entry(host, sequence, mkdir).await;
    }
    let mut files = Vec::new();
    for sequence in 1_001..=1_128 {
        let mut create = create_op(&sequence.to_string());
        if let NamespaceOp::Create { parent: directory, .. } = &mut create {
            *directory = parent;
        }
        files.push(world.entry(host, sequence, create).await);
    }
    let user = world.user_session().await;
    let copies = vec![files[0]; WRITE_LEASES_TOGETHER];
    assert!(world.yields(user, files).await > 1);
    assert!(world.yields(user, copies).await <= 1);
    world.stop().await;
}

/// Renews the leases of a session, counts its callbacks, and answers them if `answer` is set.
async fn serve_callbacks(world: &World, (peer, session): (NodeName, SessionId), state: &Mutex<(u32, Option<FileUse>)>) {
    let (mut run, mut done) = (LeaseRun::default(), 0);
    loop {
        let question = RecallQuestion {
            session,
            run,
            done,
            wait_ms: 200,
            writing: Vec::new(),
            last_grant: GrantOrder::default(),
            holds: None,
        };
        let MetaResponse::Recalls(recalls) = world.call(peer, MetaRequest::Recalls(question)).await else {
            panic!("no recalls");
        };
        (run, done) = (recalls.run, recalls.number);
        for callback in recalls.callbacks {
            state.lock().0 += 1;
            let Some(file_use) = state.lock().1 else { continue };
            let done = CallbackDone {
                session,
                term: run.term,
                number: callback.number,
                file_use,
            };
            world.call(peer, MetaRequest::CallbackDone(done)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_healthy_mount_gets_callbacks_although_others_of_its_user_were_silent() {
    let world = World::start();
    world.storage().await;
    let (writer, (peer, session)) = (world.session().await, world.user_session().await);
    let inode = world.entry(writer, 1, create_op("mapped")).await;
    world.report_as((peer, session), 1, true, &[inode], &[]).await;
    for _ in 0..3 {
        world.shared.silences.note(dfs_common::UserId::of(peer));
    }
    let mount = Mutex::new((0, Some(FileUse::Open)));
    let call = async || {
        let kind = CallbackKind::DropPages { length_bytes: Some(9) };
        let (request, began) = (
            CallbackRequest {
                session: writer,
                inode,
                kind,
            },
            tokio::time::Instant::now(),
        );
        world.shared.call_back(request, LONG).await.unwrap();
        (mount.lock().0, began.elapsed().as_secs())
    };
    let calls = async {
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_eq!([call().await, call().await], [(1, 0), (2, 0)]);
        mount.lock().1 = None;
        assert_eq!([call().await, call().await], [(3, 2), (3, 0)], "it delays writers once");
    };
    tokio::select! {
        () = serve_callbacks(&world, (peer, session), &mount) => {}
        () = calls => {}
    }
    world.stop().await;
}

#[test]
fn many_reads_of_a_user_run_on_a_thread_that_may_block() {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_all().max_blocking_threads(1).build().unwrap();
    runtime.block_on(async {
        let world = World::start();
        let (peer, session) = world.user_session().await;
        let read = |count| {
            let reads = vec![NamespaceRead::GetAttributes { inode: InodeId::ROOT }; count];
            Box::pin(world.call(peer, MetaRequest::Read { session, reads }))
        };
        let (release, released) = std::sync::mpsc::sync_channel::<()>(0);
        let occupant = tokio::task::spawn_blocking(move || released.recv_timeout(LONG));
        assert!(matches!(read(1).await, MetaResponse::Read(_)));
        assert!(!occupant.is_finished(), "one read needs no other thread");
        let mut many = read(READS_MAX);
        let early = tokio::time::timeout(Duration::from_millis(50), &mut many).await;
        assert!(early.is_err(), "{early:?}");
        drop(release);
        assert!(matches!(many.await, MetaResponse::Read(answers) if answers.iter().all(Result::is_ok)));
        world.stop().await;
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_file_is_purged_behind_any_number_of_open_ones() {
    // More than the two scans of one round.
    const OPEN: u64 = 65 * 256;
    let world = World::start();
    world.storage().await;
    let session = world.session().await;
    let (mut sequence, mut report) = (0, 0);
    let mut remove = async |files: u64, open: usize| {
        let mut inodes = Vec::new();
        for file in 0..files {
            sequence += 1;
            inodes.push(world.entry(session, sequence, create_op(&file.to_string())).await);
        }
        report += 1;
        assert!(!world.report(session, report, report == 1, &inodes[..open], &[]).await);
        for file in 0..files {
            sequence += 1;
            let (parent, name) = (InodeId::ROOT, name(&file.to_string()));
            world
                .change(session, sequence, NamespaceOp::Unlink { parent, name })
                .await;
        }
        world.beat_all().await;
    };
    for _ in 0..OPEN / 64 {
        remove(64, 64).await;
    }
    remove(1, 0).await;
    let start = Instant::now();
    while world.shared.state.counts().orphans > OPEN {
        assert!(start.elapsed() < LONG, "not purged");
        remove(0, 0).await;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let removed: BTreeSet<u64> = world.chains.removed.lock().keys().map(|&(_, data)| data).collect();
    assert_eq!((removed.len(), world.shared.state.counts().orphans), (1, OPEN));
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_whose_request_was_abandoned_gets_a_lease_that_can_expire() {
    let world = World::start();
    world.session().await;
    // The request does no more than this if its caller gives up during the proposal.
    let by = crate::service::requester::Requester {
        name: CLIENT,
        id: dfs_common::wire::meta::UpdateId::fresh(),
    };
    let proposal = world
        .shared
        .propose(by.once(CommandKind::OpenSession { label: String::new() }), LONG);
    let Outcome::SessionOpened(session) = asker::answering(CLIENT, proposal).await.unwrap() else {
        panic!("no session");
    };
    assert_eq!(world.shared.ask(Ask::ExpiredSessions).await.unwrap(), []);
    let leased = world.shared.ask(Ask::Sessions).await.unwrap();
    assert_eq!(leased.get(&session).map(|heard| heard.client), Some(Some(CLIENT)));
    world.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_rotation_waits_for_a_users_mount_but_not_for_long() {
    use dfs_common::wire::keys::{Announcement, KeyServerAnswer, KeyServerRequest};

    let world = World::start();
    let (_, session) = world.user_session().await;
    let announcement = Announcement {
        revision: dfs_common::KeyRevision(9),
        later: SessionId(session.0 + 1),
    };
    for awaited in [Some(session), Some(session), None] {
        let request = KeyServerRequest::Behind(announcement);
        let answer = crate::service::access::keys::answer(&world.shared, CLIENT, request, LONG).await;
        let Ok(KeyServerAnswer::Behind(behind)) = answer else {
            panic!("{answer:?}")
        };
        assert_eq!(behind.map(|it| it.0), awaited);
        tokio::time::sleep(Duration::from_secs(3)).await;
    }
}
