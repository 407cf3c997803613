//! What a mount may do under its holds, and what ends them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use dfs_client::{Client, IfExists, OpenMode, Reply, Transport};
use dfs_common::wire::lease::{LEASE_OVER_MS, LeasedRequest};
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::namespace::{Caller, SetAttributes};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{ErrorCode, InodeId, MetaId, Result, StorageId, ValidName, VolumeChange, VolumeLimits};
use tokio::time::{Instant, sleep};

use crate::harness::cluster::{Cluster, Servers};
use crate::harness::group::ADMIN;
use crate::harness::tenant::Tenant;
use crate::harness::wire::{Cable, End, Wire};

const ROOT: Caller = Caller { uid: 0, gid: 0 };

fn name(text: impl std::fmt::Display) -> ValidName {
    ValidName::new(text.to_string()).unwrap()
}

/// Counts the changes that wait for a round of consensus.
struct Counting(End, AtomicUsize);

impl Transport for Counting {
    fn meta<'a>(&'a self, server: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        let is_sent = matches!(request, MetaRequest::Leased(LeasedRequest::Change(_)));
        self.1.fetch_add(is_sent.into(), Ordering::Relaxed);
        self.0.meta(server, request)
    }

    fn storage<'a>(
        &'a self,
        node: StorageId,
        request: &'a StorageRequest,
        payload: &'a [Bytes],
    ) -> Reply<'a, (StorageResponse, Bytes)> {
        self.0.storage(node, request, payload)
    }
}

struct Mount {
    client: Client,
    link: Arc<Counting>,
}

impl Mount {
    async fn of(tenant: Tenant, cluster: &Arc<Cluster>, seed: u64) -> Self {
        let link = Arc::new(Counting(
            End(Wire::of(tenant.name(), cluster, seed)),
            AtomicUsize::new(0),
        ));
        let client = Client::connect_over(tenant.options(seed.to_string()), Arc::clone(&link) as _);
        let client = client.await.unwrap();
        sleep(Duration::from_secs(2)).await;
        Self { client, link }
    }

    async fn mkdir(&self, parent: InodeId, text: &str) -> InodeId {
        self.client.mkdir(ROOT, parent, &name(text), 0o777).await.unwrap().inode
    }

    async fn touch(&self, parent: InodeId, text: impl std::fmt::Display) -> Result<()> {
        let (_, handle) = self
            .client
            .create(ROOT, parent, &name(text), 0o644, IfExists::Fail)
            .await?;
        self.client.release(handle)
    }

    /// Since the last call.
    fn sent(&self) -> usize {
        self.link.1.swap(0, Ordering::Relaxed)
    }
}

async fn start(tenant: Tenant, inodes: Option<u64>) -> (Arc<Cluster>, InodeId, Mount) {
    let cluster = Cluster::start(1, Servers::NEW, false);
    let top = tenant.set_up(&cluster, VolumeLimits { bytes: None, inodes });
    let mount = Mount::of(tenant, &cluster, 1).await;
    (cluster, top, mount)
}

#[tokio::test(start_paused = true)]
async fn a_recall_takes_one_inode_and_a_listed_directory_is_held_again() {
    for tenant in [Tenant::Host, Tenant::HostInVolume, Tenant::User] {
        let (cluster, top, maker) = start(tenant, None).await;
        let lister = Mount::of(tenant, &cluster, 2).await;
        let (listed, private) = (maker.mkdir(top, "listed").await, maker.mkdir(top, "private").await);
        maker.sent();
        for round in 1..=5 {
            for number in 0..200 {
                maker.touch(listed, round * 1_000 + number).await.unwrap();
                sleep(Duration::from_millis(1)).await;
            }
            let sent = maker.sent();
            assert!(sent <= 25, "{tenant:?}: {sent} in round {round}");
            let (names, _) = lister.client.read_names(listed, 0, 4_096).await.unwrap();
            assert_eq!(names.len(), round * 200);
            maker.touch(private, round).await.unwrap();
            assert_eq!(maker.sent(), 0, "{tenant:?}");
        }
        maker.client.close().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_recalled_file_shows_what_its_holder_had_buffered() {
    for tenant in [Tenant::Host, Tenant::User] {
        let (cluster, top, writer) = start(tenant, None).await;
        let reader = Mount::of(tenant, &cluster, 2).await;
        let (directory, log) = (writer.mkdir(top, "logs").await, name("log"));
        let made = writer.client.create(ROOT, directory, &log, 0o644, IfExists::Fail).await;
        writer.client.write(made.unwrap().1, 0, "line".into()).await.unwrap();
        let file = reader.client.lookup(directory, &log).await.unwrap();
        let mode = OpenMode {
            read: true,
            ..OpenMode::default()
        };
        let (_, handle, _) = reader.client.open(file.inode, mode).await.unwrap();
        assert_eq!(reader.client.read(handle, 0, 100).await.unwrap(), "line");
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_holder_delays_others_only_until_its_lease_is_over() {
    let (cluster, top, holder) = start(Tenant::User, None).await;
    let other = Mount::of(Tenant::Host, &cluster, 2).await;
    let directory = holder.mkdir(top, "held").await;
    holder.link.0.0.cut(Cable::Both, 10_000);
    let began = Instant::now();
    other.touch(directory, "file").await.unwrap();
    assert!(
        began.elapsed() < Duration::from_millis(LEASE_OVER_MS + 100),
        "{:?}",
        began.elapsed()
    );
}

#[tokio::test(start_paused = true)]
async fn a_user_is_refused_at_once_when_a_directory_above_its_holds_is_closed() {
    let (cluster, top, user) = start(Tenant::User, None).await;
    let host = Mount::of(Tenant::Host, &cluster, 2).await;
    let own = user.mkdir(top, "own").await;
    let deep = user.mkdir(own, "deep").await;
    user.sent();
    user.touch(deep, "before").await.unwrap();
    assert_eq!(user.sent(), 0);
    let closed = SetAttributes {
        mode: Some(0o700),
        ..SetAttributes::default()
    };
    let began = Instant::now();
    host.client.set_attributes(ROOT, top, closed, None, None).await.unwrap();
    assert!(began.elapsed() < Duration::from_millis(100), "{:?}", began.elapsed());
    for attempt in 0..20 {
        assert_eq!(
            user.touch(deep, attempt).await.unwrap_err().code,
            ErrorCode::AccessDenied
        );
        sleep(Duration::from_millis(100)).await;
    }
    host.client.lookup(deep, &name("before")).await.unwrap();
    // Nothing that the mount had accepted was refused afterwards.
    user.client.close().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn two_mounts_together_make_exactly_as_many_inodes_as_their_volume_may_have() {
    let (cluster, top, idle) = start(Tenant::User, Some(300)).await;
    let busy = Mount::of(Tenant::Host, &cluster, 2).await;
    let (unused, filled) = (idle.mkdir(top, "unused").await, busy.mkdir(top, "filled").await);
    idle.touch(unused, "only").await.unwrap();
    let mut made = 4;
    while busy.touch(filled, made).await.is_ok() {
        made += 1;
    }
    assert_eq!(made, 300);
    assert!(busy.sent() < 100);
    assert_eq!(
        idle.touch(unused, "more").await.unwrap_err().code,
        ErrorCode::QuotaExceeded
    );
    idle.client.close().await.unwrap();
    busy.client.close().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_new_limit_of_inodes_counts_at_once() {
    let (cluster, top, mount) = start(Tenant::HostInVolume, None).await;
    let directory = mount.mkdir(top, "held").await;
    mount.touch(directory, "first").await.unwrap();
    let change = VolumeChange::Limits(VolumeLimits {
        bytes: None,
        inodes: Some(4),
    });
    let answer = cluster
        .meta(ADMIN, Update::SetVolume { directory: top, change }.once())
        .await;
    assert_eq!(answer, Ok(MetaResponse::Administered));
    mount.touch(directory, "last").await.unwrap();
    assert_eq!(
        mount.touch(directory, "more").await.unwrap_err().code,
        ErrorCode::QuotaExceeded
    );
    mount.client.close().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn files_of_a_silent_mount_survive_while_another_fills_the_volume() {
    let (cluster, top, silent) = start(Tenant::User, Some(100)).await;
    let busy = Mount::of(Tenant::Host, &cluster, 2).await;
    let (own, filled) = (silent.mkdir(top, "own").await, busy.mkdir(top, "filled").await);
    silent.touch(own, "first").await.unwrap();
    silent.link.0.0.cut(Cable::Both, 8_000);
    for number in 0..10 {
        silent.touch(own, number).await.unwrap();
    }
    let mut made = 14;
    for _ in 0..2 {
        while busy.touch(filled, made).await.is_ok() {
            made += 1;
        }
        sleep(Duration::from_secs(15)).await;
    }
    assert_eq!(busy.client.read_names(own, 0, 100).await.unwrap().0.len(), 11);
    assert_eq!(made, 100);
    silent.client.close().await.unwrap();
}
