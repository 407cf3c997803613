//! A change is applied once no other mount answers from its cache about what it affects.

use dfs_common::wire::lease::{LeaseRun, LeasedAnswer, LeasedRequest, RecallQuestion, Recalls};
use dfs_common::wire::namespace::SetAttributes;

use super::*;

/// A mount that caches what it reads.
struct Mount<'a> {
    world: &'a World,
    session: SessionId,
    run: LeaseRun,
    done: u64,
}

impl<'a> Mount<'a> {
    async fn start(world: &'a World) -> Self {
        let mut mount = Self {
            world,
            session: world.session().await,
            run: LeaseRun::default(),
            done: 0,
        };
        mount.run = mount.recalls(0).await.run;
        assert_eq!(mount.recalls(0).await.inodes, []);
        mount
    }

    async fn recalls(&self, wait_ms: u32) -> Recalls {
        let question = RecallQuestion {
            session: self.session,
            run: self.run,
            done: self.done,
            wait_ms,
            writing: Vec::new(),
            last_grant: dfs_common::wire::lease::GrantOrder::default(),
            holds: None,
        };
        match self.world.call(CLIENT, MetaRequest::Recalls(question)).await {
            MetaResponse::Recalls(recalls) => recalls,
            other => panic!("{other:?}"),
        }
    }

    /// Whether it may cache the attributes of this inode.
    async fn may_cache(&self, inode: InodeId) -> bool {
        // The first answer about a file waits for sessions that this leader has not heard, and the
        // leases of this one may expire in the meantime.
        self.is_granted(inode).await || self.is_granted(inode).await
    }

    async fn is_granted(&self, inode: InodeId) -> bool {
        let _ = self.recalls(0).await;
        let request = LeasedRequest::Read {
            session: self.session,
            reads: vec![NamespaceRead::GetAttributes { inode }],
        };
        match self.world.call(CLIENT, MetaRequest::Leased(request)).await {
            MetaResponse::Leased(LeasedAnswer::Read { grant, .. }) => {
                grant.is_some_and(|grant| !grant.except.contains(&inode))
            }
            other => panic!("{other:?}"),
        }
    }
}

fn touch(inode: InodeId) -> NamespaceOp {
    NamespaceOp::SetAttributes {
        inode,
        set: SetAttributes::default(),
        commit: None,
    }
}

fn request(session: SessionId, op: NamespaceOp) -> MetaRequest {
    MetaRequest::Change(ChangeRequest {
        session,
        sequence: SequenceNumber(2),
        answered_below: SequenceNumber(2),
        caller: Caller { uid: 0, gid: 0 },
        op,
        hold: None,
        shown: None,
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_waits_for_a_mount_that_has_it_cached() {
    let world = World::start();
    world.storage().await;
    let writer = world.session().await;
    let file = world.create(writer, 1, "file").await;
    let mut reader = Mount::start(&world).await;
    assert!(reader.may_cache(file).await);
    let mut change = Box::pin(world.call(CLIENT, request(writer, touch(file))));
    let early = tokio::time::timeout(Duration::from_millis(100), &mut change).await;
    assert!(early.is_err(), "{early:?}");
    let recalls = reader.recalls(500).await;
    assert_eq!(recalls.inodes, [file]);
    reader.done = recalls.number;
    let (answer, _) = tokio::join!(change, reader.recalls(0));
    assert!(matches!(answer, MetaResponse::Change(answer) if answer.outcome.is_ok()));
    assert!(!reader.may_cache(file).await, "two mounts use it");
    world.stop().await;
}

/// The caller gave up, and the change is applied all the same.
#[tokio::test(flavor = "multi_thread")]
async fn a_claim_lasts_as_long_as_its_change_may_be_applied() {
    let world = World::start();
    world.storage().await;
    let writer = world.session().await;
    let file = world.create(writer, 1, "file").await;
    let reader = Mount::start(&world).await;
    let late = Arc::new(tokio::sync::Notify::new());
    *world.engine.late.lock() = Some(Arc::clone(&late));
    let change = dispatch::answer(
        &world.shared,
        CLIENT,
        request(writer, touch(file)),
        Duration::from_millis(200),
    );
    assert!(tokio::time::timeout(Duration::from_millis(300), change).await.is_err());
    assert!(!reader.may_cache(file).await, "it is about to change");
    late.notify_one();
    let start = Instant::now();
    while !reader.may_cache(file).await {
        assert!(start.elapsed() < Duration::from_secs(5), "the claim lasts for ever");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    world.stop().await;
}
