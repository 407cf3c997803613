//! What follows the end of a session, or the last close of a removed file.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn unlinked_files_are_purged_after_their_last_close() {
    let world = World::start();
    world.storage().await;
    let session = world.session().await;
    assert!(!world.report(session, 1, true, &[], &[]).await);
    let inode = world.create(session, 1, "a").await;
    assert!(!world.report(session, 2, false, &[inode], &[]).await);
    let unlink = NamespaceOp::Unlink {
        parent: InodeId::ROOT,
        name: name("a"),
    };
    world.change(session, 2, unlink).await;
    for report in 3..8 {
        assert!(!world.report(session, report, false, &[], &[]).await);
        world.beat_all().await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert!(world.chains.removed.lock().is_empty(), "it is open");
    assert!(!world.report(session, 8, false, &[], &[inode]).await);
    let start = Instant::now();
    while world.shared.state.counts().orphans > 0 {
        assert!(start.elapsed() < Duration::from_secs(10), "not purged");
        world.beat_all().await;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(world.chains.removed.lock().len(), 6, "on every chain");
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn heartbeats_bring_the_list_of_sessions_until_it_is_known() {
    let world = World::start();
    world.storage().await;
    let [first, second] = [world.session().await, world.session().await];
    *world.deaf.lock() = true;
    let list = |live: &[SessionId]| LiveSessions {
        next: second.next(),
        live: live.iter().copied().collect(),
        access: None,
        revoked: std::collections::BTreeMap::new(),
        key_servers: [].into(),
        snapshots: world.shared.state.live_snapshots(),
    };
    let both = Some(list(&[first, second]));
    assert_eq!(world.beat(1, 1).await.sessions, both);
    assert_eq!(world.beat(1, 1).await.sessions, both, "it has not said that it has it");
    *world.deaf.lock() = false;
    assert_eq!(world.beat(1, 1).await.sessions, both);
    assert_eq!(world.beat(1, 1).await.sessions, None);
    world.call(CLIENT, MetaRequest::CloseSession { session: first }).await;
    assert_eq!(world.beat(1, 1).await.sessions, Some(list(&[second])));
    assert_eq!(world.beat(1, 1).await.sessions, None);
    // A new leader does not know which list the node had, but recognizes the mark of its own list.
    world.engine.leadership.send_replace(leading(2));
    assert_eq!(world.beat(1, 1).await.sessions, None);
    world.stop().await;
}

/// Files that an evicted session has open are purged only when every storage node refuses the
/// session.
#[tokio::test(flavor = "multi_thread")]
async fn a_purge_waits_for_storage_nodes_to_know_who_was_evicted() {
    let world = World::start();
    world.storage().await;
    let session = world.session().await;
    let inode = world.create(session, 1, "a").await;
    world.report(session, 1, true, &[inode], &[]).await;
    let unlink = NamespaceOp::Unlink {
        parent: InodeId::ROOT,
        name: name("a"),
    };
    world.change(session, 2, unlink).await;
    world.beat_all().await;
    *world.deaf.lock() = true;
    world.call(CLIENT, MetaRequest::CloseSession { session }).await;
    for _ in 0..20 {
        world.beat_all().await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert!(world.chains.removed.lock().is_empty(), "they would still serve it");
    *world.deaf.lock() = false;
    let start = Instant::now();
    while world.shared.state.counts().orphans > 0 {
        assert!(start.elapsed() < Duration::from_secs(10), "not purged");
        world.beat_all().await;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    world.stop().await;
}

/// While a storage node still serves an evicted mount, nobody else may write to its files.
#[tokio::test(flavor = "multi_thread")]
async fn an_eviction_waits_for_storage_nodes_to_know_of_it() {
    let world = World::start();
    world.storage().await;
    let session = world.session().await;
    world.beat_all().await;
    *world.deaf.lock() = true;
    let admin = NodeName::new(Role::Admin, 1);
    let evict = |time| {
        dispatch::answer(
            &world.shared,
            admin,
            dfs_common::wire::meta::Update::EvictSession(session).once(),
            time,
        )
    };
    let waited = evict(Duration::from_millis(500)).await;
    assert!(
        matches!(&waited, MetaResponse::Failed(error) if error.detail.contains("has ended")),
        "{waited:?}"
    );
    *world.deaf.lock() = false;
    let hear = async {
        loop {
            world.beat_all().await;
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        answer = evict(LONG) => assert_eq!(answer, MetaResponse::Administered),
        () = hear => {}
    }
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_eviction_that_timed_out_blocks_no_snapshot_once_storage_nodes_know_of_it() {
    let world = World::start();
    world.storage().await;
    let (session, volume) = (world.session().await, dfs_common::VolumeId::DEFAULT);
    world.shared.admit_writer(session, volume).await.unwrap();
    world.beat_all().await;
    *world.deaf.lock() = true;
    let evict = dfs_common::wire::meta::Update::EvictSession(session).once();
    let admin = NodeName::new(Role::Admin, 1);
    let waited = dispatch::answer(&world.shared, admin, evict, Duration::from_millis(300)).await;
    assert!(matches!(waited, MetaResponse::Failed(_)), "{waited:?}");
    let in_the_way = || {
        let much_later =
            |table: &mut dfs_lease::LeaseTable, now_ms| table.silent_writer(now_ms + 60_000, &[volume].into());
        world.shared.leases(much_later).unwrap()
    };
    assert_eq!(in_the_way(), Some(session));
    *world.deaf.lock() = false;
    let start = Instant::now();
    while in_the_way().is_some() {
        assert!(
            start.elapsed() < Duration::from_secs(10),
            "the ended session still counts"
        );
        world.beat_all().await;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_length_is_found_when_storage_nodes_know_that_its_writer_has_ended() {
    let world = World::start();
    world.storage().await;
    *world.deaf.lock() = true;
    let inodes = world.left_growing(1).await;
    world
        .chains
        .ends
        .lock()
        .insert(DataId::numbered(inodes[0].0), (ChunkIndex(0), 5_000));
    let session = world.session().await;
    world.beat_all().await;
    let soon = Duration::from_millis(200);
    let error = world.length(session, inodes[0], soon).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::Overloaded);
    assert!(
        error.detail.contains("not every storage node has heard of it yet"),
        "{error}"
    );
    assert!(world.chains.asked.lock().is_empty());
    *world.deaf.lock() = false;
    for _ in 0..2 {
        world.beat_all().await;
    }
    assert_eq!(world.length(session, inodes[0], LONG).await.unwrap(), 5_000);
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lengths_that_were_left_unsaid_are_found_on_the_chains() {
    let world = World::start();
    world.storage().await;
    let chunk = u64::from(dfs_common::units::DEFAULT_CHUNK_SIZE_BYTES);
    let inodes = world.left_growing(4).await;
    // Storage nodes learn that the writer has ended, and confirm it.
    for _ in 0..2 {
        world.beat_all().await;
    }
    {
        let mut ends = world.chains.ends.lock();
        ends.insert(DataId::numbered(inodes[0].0), (ChunkIndex(2), 100));
        // A damaged chunk counts as a whole one.
        ends.insert(DataId::numbered(inodes[1].0), (ChunkIndex(1), u32::MAX));
        // Shorter than the reported length.
        ends.insert(DataId::numbered(inodes[2].0), (ChunkIndex(0), 10));
    }
    let session = world.session().await;
    // Listing the files does not wait for their lengths.
    let reads = vec![NamespaceRead::ReadDirectory {
        inode: InodeId::ROOT,
        cookie: 0,
        limit: 10,
    }];
    let listed = world.call(CLIENT, MetaRequest::Read { session, reads }).await;
    assert!(
        matches!(&listed, MetaResponse::Read(answers) if matches!(answers[0], Ok(NamespaceAnswer::Directory { .. }))),
        "{listed:?}"
    );
    assert!(world.chains.asked.lock().is_empty());
    for (inode, length) in [(0, 2 * chunk + 100), (1, 2 * chunk), (2, 1_000)] {
        assert_eq!(world.length(session, inodes[inode], LONG).await.unwrap(), length);
    }
    // The error arrives in time and names the chain that serves nobody. No length is recorded.
    *world.chains.away.lock() = Some(ChainId(5));
    let start = Instant::now();
    let error = world
        .length(session, inodes[3], Duration::from_millis(600))
        .await
        .unwrap_err();
    assert_eq!(error.code, ErrorCode::Overloaded);
    assert!(error.detail.contains("chain 5"), "{error}");
    assert!(start.elapsed() < Duration::from_millis(700), "{:?}", start.elapsed());
    world.beat_all().await;
    *world.chains.away.lock() = None;
    assert_eq!(world.length(session, inodes[3], LONG).await.unwrap(), 1_000);
    world.stop().await;
}
