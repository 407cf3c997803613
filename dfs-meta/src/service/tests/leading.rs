//! What a leader answers, and when it must not.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn sessions_changes_and_reads() {
    let world = World::start();
    world.storage().await;
    let session = world.session().await;
    let inode = world.create(session, 1, "a").await;
    let reads = vec![
        NamespaceRead::Lookup {
            parent: InodeId::ROOT,
            name: name("a"),
        },
        NamespaceRead::StatFs { inode: InodeId::ROOT },
    ];
    let MetaResponse::Read(answers) = world.call(CLIENT, MetaRequest::Read { session, reads }).await else {
        panic!("no answers");
    };
    assert!(matches!(&answers[0], Ok(NamespaceAnswer::Attributes(found)) if found.inode == inode));
    assert!(matches!(&answers[1], Ok(NamespaceAnswer::StatFs(usage)) if usage.free_bytes == 2700));
    let MetaResponse::Status(status) = world.call(CLIENT, MetaRequest::Status).await else {
        panic!("no status");
    };
    assert_eq!((status.sessions, status.storage.len(), status.meta.len()), (1, 3, 3));
    assert!(
        world.report(session, 5, false, &[], &[]).await,
        "the leader wants the whole list first"
    );
    assert!(!world.report(session, 6, true, &[], &[]).await);
    assert!(matches!(
        world.call(CLIENT, MetaRequest::CloseSession { session }).await,
        MetaResponse::SessionClosed
    ));
    let MetaResponse::Failed(error) = world
        .call(
            CLIENT,
            MetaRequest::KeepAlive(KeepAlive {
                panics: None,
                configured: std::collections::BTreeMap::new(),
                session,
                routing: RoutingVersion(0),
                all: true,
                opened: vec![],
                closed: vec![],
                report: 7,
                clock: dfs_net::wall_clock(),
                keys: dfs_common::KeyRevision(0),
                farthest: None,
            }),
        )
        .await
    else {
        panic!("an ended session was renewed");
    };
    assert_eq!(error.code, ErrorCode::SessionExpired);
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_node_leaves_its_chains_and_pollers_hear_of_it() {
    let world = World::start();
    world.storage().await;
    // The nodes' weights make a new version too.
    while world.table().nodes.values().any(|info| info.weight == 0) {
        tokio::time::sleep(Duration::from_millis(20)).await;
        for node in 1..=3 {
            world.beat(node, 1).await;
        }
    }
    let known = world.table().version;
    let poll = {
        let shared = Arc::clone(&world.shared);
        tokio::spawn(async move {
            let request = MetaRequest::Routing { known, wait_ms: 10_000 };
            dispatch::answer(&shared, CLIENT, request, LONG).await
        })
    };
    let silent_since = Instant::now();
    while world.table().version == known && silent_since.elapsed() < Duration::from_secs(5) {
        assert!(world.beat(1, 1).await.lease && world.beat(2, 1).await.lease);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let took = silent_since.elapsed();
    assert!(took >= Duration::from_millis(NODE_LEASE_MS - 50), "{took:?}");
    assert!(took < Duration::from_millis(NODE_LEASE_MS + 300), "{took:?}");
    let MetaResponse::Routing(Some(table)) = poll.await.unwrap() else {
        panic!("the poller was not told");
    };
    assert!(
        table.changed().chains.len() == 6
            && table
                .changed()
                .chains
                .values()
                .all(|chain| chain.epoch == Epoch(2) && chain.serving().count() == 2)
    );
    assert!(!world.beat(3, 1).await.lease, "no lease before it is taken up again");
    world.storage().await;
    let chain = world.table().chains.values().next().unwrap().clone();
    let done = |node| MetaRequest::ResyncDone {
        chain: chain.id,
        epoch: chain.epoch,
        node,
    };
    let (tail, head) = (chain.tail().unwrap(), chain.head().unwrap());
    let refused = world.call(head.into(), done(StorageId(3))).await;
    assert!(matches!(refused, MetaResponse::Failed(error) if error.code == ErrorCode::Unauthorized));
    assert_eq!(
        world.call(tail.into(), done(StorageId(3))).await,
        MetaResponse::ResyncDone
    );
    assert_eq!(
        world.call(tail.into(), done(StorageId(3))).await,
        MetaResponse::ResyncDone,
        "a retry"
    );
    assert_eq!(world.table().chains[&chain.id].tail(), Some(StorageId(3)));
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_without_quorum_grants_nothing_and_a_deposed_one_redirects() {
    let world = World::start();
    world.storage().await;
    let poll = {
        let (shared, known) = (Arc::clone(&world.shared), world.table().version);
        tokio::spawn(async move {
            let request = MetaRequest::Routing { known, wait_ms: 10_000 };
            dispatch::answer(&shared, CLIENT, request, LONG).await
        })
    };
    tokio::time::sleep(Duration::from_millis(50)).await;
    world.engine.confirmed.store(false, Ordering::Relaxed);
    assert!(!world.beat(1, 1).await.lease);
    let known = world.table().version;
    let later = world.call(CLIENT, MetaRequest::Routing { known, wait_ms: 0 }).await;
    assert_eq!(later, MetaResponse::NotLeader { leader: None }, "another may lead");
    world.engine.leadership.send_replace(Leadership {
        leader: Some(MetaId(2)),
        term: 2,
        is_self: false,
    });
    let address = world.shared.routing.borrow().meta[&MetaId(2)];
    let elsewhere = MetaResponse::NotLeader {
        leader: Some((MetaId(2), address)),
    };
    assert_eq!(poll.await.unwrap(), elsewhere);
    assert_eq!(world.call(CLIENT, MetaRequest::Status).await, elsewhere);
    let open = dfs_common::wire::meta::Update::OpenSession {
        label: String::new(),
        token: None,
    }
    .once();
    assert_eq!(world.call(CLIENT, open).await, elsewhere);
    let wrong = world.call(StorageId(1).into(), MetaRequest::Sessions).await;
    assert_eq!(wrong, elsewhere, "the leader refuses it, and records that");
    world.engine.leadership.send_replace(Leadership {
        leader: Some(MetaId(1)),
        term: 3,
        is_self: true,
    });
    let wrong = world.call(StorageId(1).into(), MetaRequest::Sessions).await;
    assert!(matches!(wrong, MetaResponse::Failed(error) if error.code == ErrorCode::Unauthorized));
    world.stop().await;
}
