//! What a mount does with files and directories that another mount has left behind.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_client::{Client, IfExists, LockWait, OpenMode, SyncScope};
use dfs_common::wire::lease::LEASE_OVER_MS;
use dfs_common::wire::namespace::{Caller, RenameMode, SetAttributes};
use dfs_common::{ErrorCode, InodeId, LockFamily, LockKind, LockRange, ValidName};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::harness::cluster::{Cluster, Servers};
use crate::harness::run::options;
use crate::harness::wire::{Cable, End, Wire};

const ROOT: Caller = Caller { uid: 0, gid: 0 };

fn name(text: &str) -> ValidName {
    ValidName::new(text).unwrap()
}

async fn mount(cluster: &Arc<Cluster>, seed: u64) -> (Client, Arc<Wire>) {
    let wire = Wire::new(cluster, seed);
    let client = Client::connect_over(options(seed.to_string()), Arc::new(End(Arc::clone(&wire))));
    let client = client.await.unwrap();
    // Its leases begin.
    tokio::time::sleep(Duration::from_secs(2)).await;
    (client, wire)
}

#[tokio::test(start_paused = true)]
async fn a_directory_that_the_mount_has_moved_has_its_new_parent() {
    let cluster = Cluster::start(1, Servers::NEW, false);
    let ((maker, _), (mover, _)) = (mount(&cluster, 1).await, mount(&cluster, 2).await);
    let make = async |parent, text| maker.mkdir(ROOT, parent, &name(text), 0o755).await.unwrap().inode;
    let (from, to) = (make(InodeId::ROOT, "from").await, make(InodeId::ROOT, "to").await);
    let (moved, child) = (make(from, "child").await, name("child"));
    mover.lookup(from, &child).await.unwrap();
    // Inodes that have just been changed are not leased.
    tokio::time::sleep(Duration::from_secs(15)).await;
    assert_eq!(mover.lookup(from, &child).await.unwrap().inode, moved);
    assert_eq!(mover.parent(moved).await.unwrap(), from);
    let rename = mover.rename(ROOT, from, &child, to, &child, RenameMode::Replace);
    rename.await.unwrap();
    assert_eq!(mover.parent(moved).await.unwrap(), to);
}

/// Reduced from seed 96,029 of the simulator of mounts.
#[tokio::test(start_paused = true)]
async fn an_append_does_not_wait_for_the_cut_of_a_mount_that_has_lost_its_lease() {
    let cluster = Cluster::start(1, Servers::NEW, false);
    let ((cutter, wire), (writer, _)) = (mount(&cluster, 1).await, mount(&cluster, 2).await);
    let log = name("log");
    let made = cutter.create(ROOT, InodeId::ROOT, &log, 0o644, IfExists::Fail);
    let (file, handle) = made.await.unwrap();
    cutter.write(handle, 0, Bytes::from_static(b"one two")).await.unwrap();
    cutter.fsync(handle, SyncScope::All).await.unwrap();
    let mode = OpenMode {
        read: true,
        write: true,
        append: true,
        ..OpenMode::default()
    };
    let (_, appending, _) = writer.open(file.inode, mode).await.unwrap();

    wire.cut(Cable::Nodes, 60_000);
    let truncate = cutter.set_attributes(ROOT, file.inode, SetAttributes::default(), Some(4), Some(handle));
    let ended = tokio::time::timeout(Duration::from_millis(200), truncate).await;
    assert!(ended.is_err() && cluster.reported_length(file.inode) == Some(4));
    wire.kill().await;

    let began = Instant::now();
    writer.write(appending, 0, Bytes::from_static(b"2")).await.unwrap();
    writer.fsync(appending, SyncScope::All).await.unwrap();
    let waited = began.elapsed();
    assert!(waited < Duration::from_millis(LEASE_OVER_MS + 500), "{waited:?}");
    assert_eq!(writer.read(appending, 0, 100).await.unwrap(), b"one 2"[..]);
}

#[tokio::test(start_paused = true)]
async fn a_truncation_that_another_mount_has_finished_is_not_repeated() {
    let cluster = Cluster::start(1, Servers::NEW, false);
    let ((cutter, wire), (writer, _)) = (mount(&cluster, 1).await, mount(&cluster, 2).await);
    let log = name("log");
    let made = cutter.create(ROOT, InodeId::ROOT, &log, 0o644, IfExists::Fail);
    let (file, handle) = made.await.unwrap();
    cutter.write(handle, 0, Bytes::from_static(b"one two")).await.unwrap();
    cutter.fsync(handle, SyncScope::All).await.unwrap();
    let mode = OpenMode {
        read: true,
        write: true,
        append: true,
        ..OpenMode::default()
    };
    let (_, appending, _) = writer.open(file.inode, mode).await.unwrap();

    wire.cut(Cable::Nodes, 8_000);
    let truncate = cutter.set_attributes(ROOT, file.inode, SetAttributes::default(), Some(4), Some(handle));
    let append = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        assert_eq!(cluster.reported_length(file.inode), Some(4));
        wire.cut(Cable::Group, 7_000);
        writer.write(appending, 0, Bytes::from_static(b"2")).await.unwrap();
        writer.fsync(appending, SyncScope::All).await.unwrap();
    };
    tokio::join!(truncate, append).0.unwrap();
    assert_eq!(cluster.reported_length(file.inode), Some(5));
    assert_eq!(writer.read(appending, 0, 100).await.unwrap(), b"one 2"[..]);
}

/// The kernel numbers the owner of a `flock` by the address of its open file, and uses that address
/// again before the mount has heard of the release.
#[tokio::test(start_paused = true)]
async fn a_late_release_does_not_end_the_lock_of_the_next_owner_with_that_number() {
    let cluster = Cluster::start(1, Servers::NEW, false);
    let ((here, _), (there, _)) = (mount(&cluster, 1).await, mount(&cluster, 2).await);
    let lock_file = name("lock");
    let made = there.create(ROOT, InodeId::ROOT, &lock_file, 0o644, IfExists::Fail);
    let (file, theirs) = made.await.unwrap();
    there.fsync(theirs, SyncScope::All).await.unwrap();
    let stop = CancellationToken::new();
    let lock = async |client: &Client, handle, family| {
        let wanted = (LockRange::WHOLE, LockKind::Exclusive);
        let locked = client.lock(handle, (family, 7, 1), wanted, LockWait::Never, &stop);
        locked.await.map_err(|error| error.code)
    };
    // While both mounts have locks, the group decides about them.
    lock(&there, theirs, LockFamily::Record).await.unwrap();
    let mode = OpenMode {
        read: true,
        ..OpenMode::default()
    };
    let open = async || here.open(file.inode, mode).await.unwrap().1;
    for late_ms in [None].into_iter().chain((0..20).map(Some)) {
        let (old, new) = (open().await, open().await);
        lock(&here, old, LockFamily::Flock).await.unwrap();
        let release = async {
            if let Some(ms) = late_ms {
                tokio::time::sleep(Duration::from_millis(ms)).await;
            }
            here.release(old).unwrap();
        };
        let ((), locked) = tokio::join!(biased; release, lock(&here, new, LockFamily::Flock));
        locked.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        let second = lock(&there, theirs, LockFamily::Flock).await;
        assert_eq!(second, Err(ErrorCode::LockConflict), "released after {late_ms:?} ms");
        here.release(new).unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    lock(&there, theirs, LockFamily::Flock).await.unwrap();
}

/// As with `echo ... > file` in a loop.
#[tokio::test(start_paused = true)]
async fn a_direct_read_beside_a_truncation_and_a_new_write_gets_no_zeros() {
    let cluster = Cluster::start(1, Servers::NEW, false);
    let ((here, _), (there, _)) = (mount(&cluster, 1).await, mount(&cluster, 2).await);
    let file = name("file");
    let (file, _) = here
        .create(ROOT, InodeId::ROOT, &file, 0o644, IfExists::Fail)
        .await
        .unwrap();
    let truncate = OpenMode {
        write: true,
        truncate: true,
        ..OpenMode::default()
    };
    let direct = OpenMode {
        read: true,
        direct: true,
        ..OpenMode::default()
    };
    let done = CancellationToken::new();
    let rewrite = async {
        for round in 0..100 {
            let (_, handle, _) = here.open(file.inode, truncate).await.unwrap();
            for part in 0..2 {
                tokio::time::sleep(Duration::from_millis(round % 4)).await;
                here.write(handle, part * 4096, vec![1; 4096].into()).await.unwrap();
            }
            here.flush(handle).await.unwrap();
            here.release(handle).unwrap();
        }
        done.cancel();
    };
    let read = async |client: &Client| {
        let (_, handle, _) = client.open(file.inode, direct).await.unwrap();
        let mut bytes = 0;
        while !done.is_cancelled() {
            let found = client.read(handle, 0, 16_384).await.unwrap();
            assert_eq!(
                found.iter().position(|&byte| byte == 0),
                None,
                "of {} bytes",
                found.len()
            );
            bytes += found.len();
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        assert!(bytes > 0);
    };
    tokio::join!(rewrite, read(&here), read(&there));
}
