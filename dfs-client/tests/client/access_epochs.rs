//! The mounts of users hear of a new access epoch before a storage node has to refuse them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_client::{Client, IfExists, Reply, SyncScope, Transport};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{Caller, SetAttributes};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{AccessEpoch, FileHandleId, MetaId, StorageId, ValidName, VolumeLimits};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::harness::cluster::{Cluster, Servers};
use crate::harness::served::ServedCluster;
use crate::harness::tenant::Tenant;
use crate::harness::wire::{End, Wire};

const ROOT: Caller = Caller { uid: 0, gid: 0 };
const SETTLE: Duration = Duration::from_secs(3);

/// A connection that records the epochs that recalls announce.
struct EpochLog(End, Mutex<Vec<AccessEpoch>>);

impl Transport for EpochLog {
    fn meta<'a>(&'a self, server: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        Box::pin(async move {
            let answer = self.0.meta(server, request).await;
            if let Ok(MetaResponse::Recalls(recalls)) = &answer {
                let epochs = recalls.inodes.iter().copied().filter_map(dfs_lease::announced_epoch);
                self.1.lock().extend(epochs);
            }
            answer
        })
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

async fn mount(tenant: Tenant, cluster: &Arc<Cluster>, seed: u64) -> (Client, Arc<EpochLog>) {
    let log = Arc::new(EpochLog(End(Wire::of(tenant.name(), cluster, seed)), Mutex::default()));
    let client = Client::connect_over(tenant.options(seed.to_string()), Arc::clone(&log) as _);
    (client.await.unwrap(), log)
}

#[tokio::test(start_paused = true)]
async fn a_new_epoch_is_announced_once_and_only_to_users() {
    let cluster = Cluster::start(1, Servers::NEW, false);
    let top = Tenant::User.set_up(
        &cluster,
        VolumeLimits {
            bytes: None,
            inodes: None,
        },
    );
    let (_user, user_log) = mount(Tenant::User, &cluster, 1).await;
    let (host, host_log) = mount(Tenant::Host, &cluster, 2).await;
    let name = ValidName::new("file").unwrap();
    let (file, handle) = host.create(ROOT, top, &name, 0o644, IfExists::Fail).await.unwrap();
    host.release(handle).unwrap();
    sleep(SETTLE).await;
    user_log.1.lock().clear();

    let private = SetAttributes {
        mode: Some(0o600),
        ..SetAttributes::default()
    };
    host.set_attributes(ROOT, file.inode, private, None, None)
        .await
        .unwrap();
    sleep(SETTLE).await;
    assert_eq!(user_log.1.lock().len(), 1);
    assert!(host_log.1.lock().is_empty());
}

/// Writes to the file, and returns the epochs of the capabilities that the mount showed for that.
async fn write(cluster: &ServedCluster, client: &Client, handle: FileHandleId) -> BTreeSet<AccessEpoch> {
    client.write(handle, 0, Bytes::from_static(b"data")).await.unwrap();
    client.fsync(handle, SyncScope::All).await.unwrap();
    std::mem::take(&mut cluster.filter.lock().shown_epochs)
}

/// Only the real network carries capabilities. These nodes refuse none, so the mount can learn of
/// the epoch only from its recalls.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_write_in_a_new_epoch_shows_a_new_capability() {
    let mut cluster = ServedCluster::start().await;
    let top = Tenant::User.set_up(&cluster.servers, VolumeLimits::default());
    let host = cluster.client().await;
    let user = cluster.client_of(Tenant::User).await;
    let [name, other_name] = ["file", "other"].map(|text| ValidName::new(text).unwrap());
    let (other, _) = host
        .create(ROOT, top, &other_name, 0o644, IfExists::Fail)
        .await
        .unwrap();
    let (_, handle) = user.create(ROOT, top, &name, 0o644, IfExists::Fail).await.unwrap();
    // The start of a run of leases also drops capabilities, and would hide a lost announcement.
    sleep(SETTLE).await;
    let old = write(&cluster, &user, handle).await.pop_last().unwrap();

    let private = SetAttributes {
        mode: Some(0o600),
        ..SetAttributes::default()
    };
    host.set_attributes(ROOT, other.inode, private, None, None)
        .await
        .unwrap();
    sleep(SETTLE).await;
    let (_, _, new, _) = cluster.servers.state.sessions_version();
    assert!(new > old);
    assert_eq!(write(&cluster, &user, handle).await, BTreeSet::from([new]));
}
