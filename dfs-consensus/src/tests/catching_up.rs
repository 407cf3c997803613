//! What a server reads and holds while it starts and catches up.

use std::path::PathBuf;
use std::sync::Arc;

use dfs_common::MetaId;

use super::harness::{Cluster, eventually};
use crate::types::UNAPPLIED_MAX_BYTES;
use crate::{Consensus, MAX_COMMAND_SIZE_BYTES, RaftConsensus};

async fn a_follower(cluster: &Cluster) -> MetaId {
    cluster.propose("first").await;
    cluster.same_everywhere(1).await;
    cluster.nobody_joins().await;
    let leader = cluster.leader().await.me();
    (1..=3).map(MetaId).find(|id| *id != leader).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_follower_takes_the_whole_log_but_queues_a_part_and_lets_the_other_lead() {
    let mut cluster = Cluster::new(10_000, 5).await;
    let slow = a_follower(&cluster).await;
    let (machine, server) = (Arc::clone(&cluster.machines[&slow]), cluster.server(slow));
    machine.0.lock().holds_commands = true;
    let command = "x".repeat(MAX_COMMAND_SIZE_BYTES / 2);
    let fitting = UNAPPLIED_MAX_BYTES / command.len();
    for _ in 0..2 * fitting {
        cluster.propose(&command).await;
    }
    let last = cluster.leader().await.status().last_log_index;
    eventually("the whole log", || {
        let has_it = |it: &Arc<RaftConsensus>| it.status().last_log_index >= last;
        cluster.live().iter().all(has_it).then_some(())
    })
    .await;
    let queued = server.committed_index().unwrap() - server.status().last_applied_index.unwrap();
    let first = cluster.leader().await.me();
    cluster.stop(first).await;
    let second = eventually("another leader", || {
        server.leadership().borrow().leader.filter(|it| *it != first)
    })
    .await;
    machine.0.lock().holds_commands = false;
    assert_ne!(second, slow);
    cluster.start(first, false).await.unwrap();
    assert!(queued as usize <= fitting + 2, "{queued} entries");
    cluster.same_everywhere(2 * fitting + 1).await;
    assert!(machine.0.lock().largest_batch <= UNAPPLIED_MAX_BYTES + MAX_COMMAND_SIZE_BYTES);
    cluster.close().await;
}

/// Stops a follower, and damages the rows of its only snapshot, which has several frames.
async fn with_a_damaged_snapshot() -> (Cluster, MetaId, PathBuf) {
    let cluster = Cluster::new(40, 5).await;
    let follower = a_follower(&cluster).await;
    for _ in 0..50 {
        cluster.propose(&"x".repeat(20_000)).await;
    }
    cluster.same_everywhere(51).await;
    eventually("a purge", || cluster.server(follower).status().purged_index).await;
    cluster.stop(follower).await;
    let path = damage_snapshot(&cluster, follower);
    (cluster, follower, path)
}

fn damage_snapshot(cluster: &Cluster, server: MetaId) -> PathBuf {
    let mut files = std::fs::read_dir(cluster.path(server).join("snapshots")).unwrap();
    let path = files.next().unwrap().unwrap().path();
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[100] ^= 1;
    std::fs::write(&path, bytes).unwrap();
    path
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_snapshot_is_verified_only_for_a_server_that_answers() {
    let mut cluster = Cluster::new(40, 5).await;
    let away = a_follower(&cluster).await;
    cluster.stop(away).await;
    for _ in 0..50 {
        cluster.propose(&"x".repeat(20_000)).await;
    }
    let leader = cluster.leader().await;
    eventually("a purge", || leader.status().purged_index).await;
    let path = damage_snapshot(&cluster, leader.me());
    let parts = || *cluster.router.sent_parts.lock();
    let before = parts();
    eventually("several attempts", || (parts() > before + 10).then_some(())).await;
    assert!(path.exists());
    cluster.start(away, false).await.unwrap();
    cluster.same_everywhere(51).await;
    assert!(path.with_extension("damaged").exists());
    cluster.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_that_a_start_does_not_need_is_verified_and_replaced_afterwards() {
    let (mut cluster, follower, path) = with_a_damaged_snapshot().await;
    let machine = Arc::clone(&cluster.machines[&follower]);
    machine.0.lock().holds_exports = true;
    cluster.start(follower, false).await.unwrap();
    eventually("the check", || path.with_extension("damaged").exists().then_some(())).await;
    cluster.propose("meanwhile").await;
    cluster.same_everywhere(52).await;
    machine.0.lock().holds_exports = false;
    eventually("a new snapshot", || {
        let mut files = std::fs::read_dir(path.parent().unwrap()).unwrap().flatten();
        files.find(|file| file.path().extension().is_some_and(|it| it == "snap"))
    })
    .await;
    cluster.stop(follower).await;
    cluster.start(follower, true).await.unwrap();
    cluster.same_everywhere(52).await;
    cluster.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_that_a_start_needs_is_verified_first() {
    let (mut cluster, follower, path) = with_a_damaged_snapshot().await;
    let error = cluster.start(follower, true).await.unwrap_err();
    assert!(error.wants_rebuild(), "{error}");
    assert!(path.with_extension("damaged").exists());
    cluster.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crash_while_a_damaged_snapshot_is_replaced_does_not_leave_the_older_one_in_use() {
    let mut cluster = Cluster::new(40, 5).await;
    let follower = a_follower(&cluster).await;
    let (mut commands, mut purged) = (1, None);
    for _snapshot in 0..2 {
        while cluster.server(follower).status().purged_index == purged {
            cluster.propose("more").await;
            commands += 1;
            cluster.same_everywhere(commands).await;
        }
        purged = cluster.server(follower).status().purged_index;
    }
    cluster.stop(follower).await;
    let files = std::fs::read_dir(cluster.path(follower).join("snapshots")).unwrap();
    let snapshots: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    assert_eq!(snapshots.len(), 2);
    let newest = snapshots.iter().max().unwrap();
    std::fs::rename(newest, newest.with_extension("damaged")).unwrap();
    cluster.start(follower, false).await.unwrap();
    cluster.stop(follower).await;
    // Without its state, it needs a snapshot that reaches its log.
    cluster.start(follower, true).await.unwrap();
    cluster.same_everywhere(commands).await;
    cluster.close().await;
}
