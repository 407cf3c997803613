//! End-to-end tests of files through the client, over the real network, against a cluster in
//! memory.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::harness::filter::CHUNK_SIZE;
use crate::harness::group::ADMIN;
use crate::harness::served::ServedCluster;
use bytes::Bytes;
use dfs_client::{Client, IfExists, OpenMode, SyncScope};
use dfs_common::wire::meta::{MetaResponse, Update};
use dfs_common::wire::namespace::{Caller, SetAttributes, SetTime};
use dfs_common::{
    Error, ErrorCode, FileHandleId, InodeId, StorageId, Timestamp, ValidName, VolumeChange, VolumeId, VolumeLimits,
};
use dfs_namespace::command::CommandKind;

const ROOT: Caller = Caller { uid: 0, gid: 0 };
const READ: OpenMode = OpenMode {
    read: true,
    write: false,
    append: false,
    truncate: false,
    direct: false,
    execute: false,
};

struct Setup {
    cluster: ServedCluster,
}

async fn setup() -> Setup {
    Setup {
        cluster: ServedCluster::start().await,
    }
}

impl Setup {
    async fn client(&mut self) -> Client {
        self.cluster.client().await
    }
}

fn name(text: &str) -> ValidName {
    ValidName::new(text).unwrap()
}

async fn create(client: &Client, text: &str) -> (InodeId, FileHandleId) {
    let (attributes, handle) = client
        .create(ROOT, InodeId::ROOT, &name(text), 0o644, IfExists::Fail)
        .await
        .unwrap();
    (attributes.inode, handle)
}

async fn whole(client: &Client, inode: InodeId) -> Vec<u8> {
    let (attributes, handle, _) = client.open(inode, READ).await.unwrap();
    let mut out = Vec::new();
    while out.len() < attributes.length_bytes as usize {
        let bytes = client.read(handle, out.len() as u64, 50_000).await.unwrap();
        assert!(!bytes.is_empty(), "short read at {}", out.len());
        out.extend_from_slice(&bytes);
    }
    assert!(client.read(handle, out.len() as u64, 10).await.unwrap().is_empty());
    client.release(handle).unwrap();
    out
}

/// A small random generator with a fixed seed, so that tests do the same every time.
struct Dice(u64);

impl Dice {
    fn roll(&mut self, below: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % below.max(1)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_operations_match_an_array() {
    for seed in 0..3_u64 {
        let mut setup = setup().await;
        let client = setup.client().await;
        let other = setup.client().await;
        let (inode, handle) = create(&client, "file").await;
        let mut dice = Dice(seed * 7919 + 1);
        let mut oracle: Vec<u8> = Vec::new();
        for step in 0..150 {
            match dice.roll(12) {
                0..=4 => {
                    let offset = dice.roll(300_000) as usize;
                    let length = [1, 100, 4096, 5000, 70_000, 200_000][dice.roll(6) as usize];
                    let data: Vec<u8> = (0..length).map(|i| (i as u64 + dice.0) as u8 | 1).collect();
                    if oracle.len() < offset + length {
                        oracle.resize(offset + length, 0);
                    }
                    oracle[offset..offset + length].copy_from_slice(&data);
                    let written = client.write(handle, offset as u64, Bytes::from(data)).await.unwrap();
                    assert_eq!(written as usize, length);
                }
                5..=7 => {
                    let offset = dice.roll(350_000) as usize;
                    let size = dice.roll(150_000) as usize;
                    let bytes = client.read(handle, offset as u64, size as u32).await.unwrap();
                    let expected = oracle.get(offset..(offset + size).min(oracle.len())).unwrap_or(&[]);
                    assert!(
                        bytes[..] == *expected,
                        "seed {seed} step {step}: read {offset}+{size} differs"
                    );
                }
                8 => {
                    let length = dice.roll(300_000);
                    let attributes = client
                        .set_attributes(ROOT, inode, SetAttributes::default(), Some(length), Some(handle))
                        .await
                        .unwrap();
                    oracle.resize(length as usize, 0);
                    assert_eq!(attributes.length_bytes, length);
                }
                9 => {
                    let scopes = [SyncScope::Data, SyncScope::All];
                    client.fsync(handle, scopes[dice.roll(2) as usize]).await.unwrap();
                }
                10 => {
                    client.flush(handle).await.unwrap();
                    assert!(
                        whole(&other, inode).await == oracle,
                        "seed {seed} step {step}: another mount differs"
                    );
                }
                _ if dice.roll(3) == 0 => setup.cluster.bump_epochs().await,
                _ => {
                    let attributes = client.attributes(inode).await.unwrap();
                    assert_eq!(attributes.length_bytes, oracle.len() as u64);
                }
            }
        }
        client.flush(handle).await.unwrap();
        client.release(handle).unwrap();
        assert!(whole(&other, inode).await == oracle);
        assert!(whole(&client, inode).await == oracle);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_mounts_write_different_bytes_of_one_block() {
    let mut setup = setup().await;
    setup.cluster.filter.lock().refuses_write_leases = true;
    let (a, b) = (setup.client().await, setup.client().await);
    let (inode, ha) = create(&a, "shared").await;
    a.write(ha, 0, Bytes::from(vec![0; 4096])).await.unwrap();
    a.flush(ha).await.unwrap();
    let mode = OpenMode {
        read: true,
        write: true,
        ..OpenMode::default()
    };
    let (_, hb, _) = b.open(inode, mode).await.unwrap();
    for i in 0..100_u64 {
        a.write(ha, i * 2, Bytes::from_static(&[1])).await.unwrap();
        b.write(hb, i * 2 + 1, Bytes::from_static(&[2])).await.unwrap();
        // Both begin together in every round, so that they read the same base.
        tokio::try_join!(a.fsync(ha, SyncScope::All), b.fsync(hb, SyncScope::All)).unwrap();
    }
    let data = whole(&a, inode).await;
    for i in 0..100 {
        assert_eq!(&data[i * 2..i * 2 + 2], &[1, 2], "pair {i}");
    }
    assert!(
        setup.cluster.counts().condition_failures > 0,
        "the test met no conflict"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_write_error_is_reported_at_fsync_and_close_of_every_handle() {
    let mut setup = setup().await;
    let client = setup.client().await;
    let (inode, first) = create(&client, "doomed").await;
    let (_, second, _) = client.open(inode, OpenMode { write: true, ..READ }).await.unwrap();
    setup.cluster.filter.lock().refuse = Some(Error::new(ErrorCode::NoSpace, "the disk is full"));
    client.write(first, 0, Bytes::from(vec![1; 100])).await.unwrap();
    let error = client.fsync(first, SyncScope::All).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::NoSpace, "{error}");
    client.fsync(first, SyncScope::All).await.unwrap();
    let error = client.flush(second).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::NoSpace, "{error}");
    client.flush(second).await.unwrap();
    // Another process may have closed its copy of the descriptor.
    let error = client.fsync(second, SyncScope::All).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::NoSpace, "{error}");
    client.fsync(second, SyncScope::All).await.unwrap();
    setup.cluster.filter.lock().refuse = None;
    assert_eq!(client.attributes(inode).await.unwrap().length_bytes, 0);
    client.write(first, 0, Bytes::from_static(b"again")).await.unwrap();
    client.flush(first).await.unwrap();
    assert_eq!(whole(&client, inode).await, b"again");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_answer_is_asked_for_again_under_the_same_name() {
    let mut setup = setup().await;
    let client = setup.client().await;
    let (inode, handle) = create(&client, "once").await;
    setup.cluster.filter.lock().lose_answers = 3;
    client.write(handle, 0, Bytes::from(vec![7; 10_000])).await.unwrap();
    client.fsync(handle, SyncScope::All).await.unwrap();
    assert_eq!(setup.cluster.counts().repeats, 3);
    assert_eq!(whole(&client, inode).await, vec![7; 10_000]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_fsync_tells_metadata_while_the_disks_work_or_takes_the_sync_along() {
    let mut setup = setup().await;
    let client = setup.client().await;
    let (_, handle) = create(&client, "log").await;
    for i in 0..20_u64 {
        let before = setup.cluster.counts();
        client
            .write(handle, i * 1000, Bytes::from(vec![i as u8; 1000]))
            .await
            .unwrap();
        client.fsync(handle, SyncScope::All).await.unwrap();
        let after = setup.cluster.counts();
        assert_eq!(after.synced_mutations, before.synced_mutations);
        assert_eq!(after.mutations - before.mutations, 1);
        assert_eq!(after.syncs - before.syncs, 1);
        assert_eq!(after.commits - before.commits, 1);
        assert_eq!(after.reads, 0, "the end is known");
    }
    // Nothing to commit: one round trip to the chain.
    for i in 0..5_u64 {
        let before = setup.cluster.counts();
        let data = Bytes::from(vec![i as u8; 1000]);
        client.write(handle, 19_000, data).await.unwrap();
        client.fsync(handle, SyncScope::Data).await.unwrap();
        let after = setup.cluster.counts();
        assert_eq!(after.synced_mutations - before.synced_mutations, 1);
        assert_eq!(after.mutations - before.mutations, 1);
        assert_eq!((after.syncs, after.commits), (before.syncs, before.commits));
    }
    let before = setup.cluster.counts();
    // A write that was sent without the sync flag needs a sync of its chain.
    client.write(handle, 20_000, Bytes::from(vec![1; 10])).await.unwrap();
    client.flush(handle).await.unwrap();
    client.fsync(handle, SyncScope::All).await.unwrap();
    assert_eq!(setup.cluster.counts().syncs, before.syncs + 1);
    let idle = setup.cluster.counts();
    client.flush(handle).await.unwrap();
    client.fsync(handle, SyncScope::All).await.unwrap();
    assert_eq!(setup.cluster.counts(), idle, "nothing dirty costs nothing");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_head_costs_no_timeout_once_routing_says_so() {
    let mut setup = setup().await;
    let client = setup.client().await;
    let (inode, handle) = create(&client, "failover").await;
    client.write(handle, 0, Bytes::from(vec![3; 200_000])).await.unwrap();
    client.flush(handle).await.unwrap();
    let dead = dfs_common::StorageId(1);
    setup.cluster.filter.lock().dead.insert(dead);
    client.write(handle, 0, Bytes::from(vec![4; 200_000])).await.unwrap();
    let flush = {
        let client = client.clone();
        tokio::spawn(async move { client.flush(handle).await })
    };
    tokio::time::sleep(Duration::from_millis(300)).await;
    let started = Instant::now();
    setup.cluster.servers.note_down(&[dead]);
    flush.await.unwrap().unwrap();
    assert!(
        started.elapsed() < Duration::from_millis(500),
        "{:?}",
        started.elapsed()
    );
    assert_eq!(whole(&client, inode).await, vec![4; 200_000]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn below_quorum_writes_wait_and_then_fail_with_a_reason() {
    let mut setup = setup().await;
    let mut options = setup.cluster.options();
    options.deadline = Duration::from_millis(1500);
    let client = Client::connect(options).await.unwrap();
    let (inode, handle) = create(&client, "waiting").await;
    client.write(handle, 0, Bytes::from_static(b"old")).await.unwrap();
    client.flush(handle).await.unwrap();
    setup.cluster.servers.note_down(&[StorageId(2), StorageId(3)]);
    client.write(handle, 0, Bytes::from_static(b"new")).await.unwrap();
    let started = Instant::now();
    let error = client.fsync(handle, SyncScope::All).await.unwrap_err();
    assert!(started.elapsed() < Duration::from_secs(3));
    assert!(
        error.detail.contains("1 of 3 replicas in sync, QUORUM needs 2"),
        "{error}"
    );
    assert_eq!(whole(&client, inode).await, b"old", "reads that are safe are answered");
    client.write(handle, 0, Bytes::from_static(b"new")).await.unwrap();
    let flush = {
        let client = client.clone();
        tokio::spawn(async move { client.flush(handle).await })
    };
    tokio::time::sleep(Duration::from_millis(200)).await;
    for node in [2, 3] {
        setup.cluster.servers.note_up(StorageId(node));
    }
    let _ = flush.await.unwrap();
    assert_eq!(whole(&client, inode).await, b"new");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn times_set_after_writes_stay_and_the_commit_rides_along() {
    let mut setup = setup().await;
    let client = setup.client().await;
    let (inode, handle) = create(&client, "copied").await;
    client.write(handle, 0, Bytes::from(vec![1; 5000])).await.unwrap();
    let then = Timestamp::from_nanos(1_000_000_000);
    let set = SetAttributes {
        mtime: Some(SetTime::To(then)),
        mode: Some(0o600),
        ..SetAttributes::default()
    };
    let attributes = client.set_attributes(ROOT, inode, set, None, None).await.unwrap();
    assert_eq!((attributes.mtime, attributes.length_bytes), (then, 5000));
    client.flush(handle).await.unwrap();
    client.release(handle).unwrap();
    let attributes = client.attributes(inode).await.unwrap();
    assert_eq!(
        (attributes.mtime, attributes.length_bytes, attributes.mode),
        (then, 5000, 0o600)
    );
    assert_eq!(setup.cluster.counts().commits, 0, "the commit rode along");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_expired_session_ends_its_handles_and_a_new_one_goes_on() {
    let mut setup = setup().await;
    let client = setup.client().await;
    let (inode, handle) = create(&client, "outlived").await;
    client.write(handle, 0, Bytes::from_static(b"kept")).await.unwrap();
    client.flush(handle).await.unwrap();
    let service = &setup.cluster.servers.service;
    let evict = Update::EvictSession(service.state().sessions().unwrap()[0].session).once();
    let answer = service.answer(ADMIN, evict, Duration::from_secs(5)).await;
    assert_eq!(answer, MetaResponse::Administered);
    // A change finds out that the session has ended, and is made in the next one.
    create(&client, "later").await;
    assert_eq!(client.attributes(inode).await.unwrap().length_bytes, 4);
    let error = client.read(handle, 0, 4).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::SessionExpired, "{error}");
    assert!(error.detail.contains("open it again"), "{error}");
    client.release(handle).unwrap();
    assert_eq!(whole(&client, inode).await, b"kept");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn appends_go_to_the_end_and_open_truncates() {
    let mut setup = setup().await;
    let (a, b) = (setup.client().await, setup.client().await);
    let (inode, first) = create(&a, "list").await;
    a.write(first, 0, Bytes::from_static(b"one ")).await.unwrap();
    a.flush(first).await.unwrap();
    let append = OpenMode {
        write: true,
        append: true,
        ..OpenMode::default()
    };
    let (_, handle, _) = b.open(inode, append).await.unwrap();
    b.write(handle, 0, Bytes::from_static(b"two ")).await.unwrap();
    b.write(handle, 0, Bytes::from_static(b"three")).await.unwrap();
    b.flush(handle).await.unwrap();
    assert_eq!(whole(&a, inode).await, b"one two three");
    let truncate = OpenMode {
        write: true,
        truncate: true,
        ..OpenMode::default()
    };
    let (attributes, handle, _) = a.open(inode, truncate).await.unwrap();
    assert_eq!(attributes.length_bytes, 0);
    a.write(handle, 5000, Bytes::from_static(b"x")).await.unwrap();
    a.flush(handle).await.unwrap();
    let data = whole(&b, inode).await;
    assert_eq!(data.len(), 5001);
    assert!(data[..5000].iter().all(|&byte| byte == 0));
}

/// As in `: > stamp`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_open_that_truncates_an_empty_file_changes_its_mtime() {
    let mut setup = setup().await;
    let (a, b) = (setup.client().await, setup.client().await);
    let (inode, handle) = create(&a, "stamp").await;
    a.release(handle).unwrap();
    let truncate = OpenMode {
        write: true,
        truncate: true,
        ..OpenMode::default()
    };
    for client in [&a, &b] {
        let before = client.attributes(inode).await.unwrap().mtime;
        tokio::time::sleep(Duration::from_millis(20)).await;
        let (after, handle, _) = client.open(inode, truncate).await.unwrap();
        client.release(handle).unwrap();
        assert!(after.mtime > before, "{after:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn opens_are_reported_and_the_kernel_keeps_only_what_nobody_else_changed() {
    let mut setup = setup().await;
    let (a, b) = (setup.client().await, setup.client().await);
    let (inode, handle) = create(&a, "cached").await;
    a.write(handle, 0, Bytes::from_static(b"abc")).await.unwrap();
    a.flush(handle).await.unwrap();
    tokio::time::sleep(Duration::from_millis(1300)).await;
    let reported = |cluster: &ServedCluster| cluster.filter.lock().opened.values().any(|set| set.contains(&inode));
    assert!(reported(&setup.cluster));
    a.release(handle).unwrap();
    let (_, handle, keep) = a.open(inode, READ).await.unwrap();
    assert!(keep, "only this mount changed it");
    a.release(handle).unwrap();
    let (_, other, _) = b.open(inode, OpenMode { write: true, ..READ }).await.unwrap();
    b.write(other, 0, Bytes::from_static(b"xyz")).await.unwrap();
    b.flush(other).await.unwrap();
    b.release(other).unwrap();
    let (_, handle, keep) = a.open(inode, READ).await.unwrap();
    assert!(!keep, "another mount wrote");
    assert_eq!(&a.read(handle, 0, 10).await.unwrap()[..], b"xyz");
    a.release(handle).unwrap();
    tokio::time::sleep(Duration::from_millis(1300)).await;
    assert!(!reported(&setup.cluster));
}

/// The kernel drops all pages of a file if its mtime differs from the last one that the kernel got.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_kernel_keeps_its_pages_beside_own_writes_and_not_beside_those_of_others() {
    let mut setup = setup().await;
    let (a, b) = (setup.client().await, setup.client().await);
    let write = async |client: &Client, handle| {
        // Writes within a tick have one time.
        tokio::time::sleep(Duration::from_millis(15)).await;
        let began = std::time::Instant::now();
        client.write(handle, 0, Bytes::from_static(b"abc")).await.unwrap();
        let took = began.elapsed();
        client.flush(handle).await.unwrap();
        took
    };
    // After a write of over 2 ms, as on a busy machine, the pages are rightly dropped.
    let mut attempt = 0;
    let (inode, shown) = loop {
        let (inode, handle) = create(&a, &format!("pages-{attempt}")).await;
        let first = write(&a, handle).await;
        let shown = a.attributes(inode).await.unwrap();
        a.shows(&shown);
        if first.max(write(&a, handle).await) < Duration::from_millis(2) {
            break (inode, shown);
        }
        attempt += 1;
        assert!(attempt < 100, "no write is quick");
    };
    for _ in 0..2 {
        let mut present = a.attributes(inode).await.unwrap();
        assert!(present.mtime > shown.mtime);
        assert!(a.answers_for_pages(&mut present));
        assert_eq!(present.mtime, shown.mtime, "only this mount wrote");
    }
    let (_, other, _) = b.open(inode, OpenMode { write: true, ..READ }).await.unwrap();
    write(&b, other).await;
    let mut present = a.attributes(inode).await.unwrap();
    a.shows(&present);
    let written = present.mtime;
    assert!(written > shown.mtime);
    a.answers_for_pages(&mut present);
    assert!(
        present.mtime != shown.mtime && present.mtime != written,
        "another mount wrote"
    );
}

/// A direct read must not return data that only this mount has. Another mount that reads later must
/// see it too.
#[tokio::test(flavor = "multi_thread")]
async fn a_direct_read_sees_nothing_that_others_can_not() {
    let mut setup = setup().await;
    let (a, b) = (setup.client().await, setup.client().await);
    let (inode, writer) = create(&a, "register").await;
    a.write(writer, 0, Bytes::from(vec![0; 4096])).await.unwrap();
    a.flush(writer).await.unwrap();
    let direct = OpenMode { direct: true, ..READ };
    let (_, elsewhere, _) = b.open(inode, direct).await.unwrap();
    let (_, here, _) = a.open(inode, direct).await.unwrap();
    for round in 1..=20 {
        a.write(writer, 0, Bytes::from(vec![round; 4096])).await.unwrap();
        assert!(a.read(here, 0, 4096).await.unwrap() == vec![round; 4096]);
        assert!(
            b.read(elsewhere, 0, 4096).await.unwrap() == vec![round; 4096],
            "round {round}"
        );
    }
}

const MIB: usize = 1 << 20;

/// One mount writes a file, and another reads it sequentially up to the middle. What comes next has
/// then been read ahead.
async fn read_ahead_to_the_middle(setup: &mut Setup) -> (Client, FileHandleId, Client, FileHandleId, InodeId) {
    let (a, b) = (setup.client().await, setup.client().await);
    let (inode, writer) = create(&a, "shared").await;
    a.write(writer, 0, Bytes::from(vec![1; 8 * MIB])).await.unwrap();
    a.flush(writer).await.unwrap();
    let (_, reader, _) = b.open(inode, READ).await.unwrap();
    for part in 0..4 * MIB / 65_536 {
        let bytes = b.read(reader, (part * 65_536) as u64, 65_536).await.unwrap();
        assert!(bytes == vec![1; 65_536]);
    }
    // Long enough for the read-ahead to arrive, and well below the age at which it is dropped.
    tokio::time::sleep(Duration::from_millis(100)).await;
    (a, writer, b, reader, inode)
}

/// Overwrites what the reader reads next, and flushes it. This must be done before the read-ahead
/// is dropped for its age.
async fn overwrite(client: &Client, writer: FileHandleId, byte: u8) {
    let data = Bytes::from(vec![byte; 65_536]);
    client.write(writer, 4 * MIB as u64, data).await.unwrap();
    client.flush(writer).await.unwrap();
}

/// The kernel has one page cache for all handles. So what the first handle reads after the second
/// was opened must be as new as the second open promises.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_read_ahead_before_another_mounts_close_is_not_served_after_the_next_open() {
    let mut setup = setup().await;
    let (a, writer, b, reader, inode) = read_ahead_to_the_middle(&mut setup).await;
    overwrite(&a, writer, 2).await;
    let (_, second, keep) = b.open(inode, READ).await.unwrap();
    assert!(!keep, "another mount wrote");
    let bytes = b.read(reader, 4 * MIB as u64, 65_536).await.unwrap();
    let old = bytes.iter().filter(|&&byte| byte != 2).count();
    assert_eq!(old, 0, "old bytes after the open");
    b.release(second).unwrap();
}

/// The same when attributes show the change instead of an open: the kernel drops its pages when
/// they show that the file was written.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_read_ahead_before_another_mounts_close_is_not_served_after_attributes_that_tell() {
    let mut setup = setup().await;
    let (a, writer, b, reader, inode) = read_ahead_to_the_middle(&mut setup).await;
    overwrite(&a, writer, 2).await;
    b.attributes(inode).await.unwrap();
    let bytes = b.read(reader, 4 * MIB as u64, 65_536).await.unwrap();
    assert!(bytes == vec![2; 65_536], "{} at {}", bytes[0], 4 * MIB);
}

/// A waiting read must not return data whose fetch began before the mount learned that the file had
/// been written.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_does_not_take_what_was_fetched_before_the_file_was_opened_anew() {
    let mut setup = setup().await;
    let (a, writer, b, reader, inode) = read_ahead_to_the_middle(&mut setup).await;
    tokio::time::sleep(Duration::from_millis(1_100)).await;
    let before = setup.cluster.counts().reads;
    setup.cluster.filter.lock().hold_reads = true;
    let waiting = tokio::spawn({
        let b = b.clone();
        async move { b.read(reader, 4 * MIB as u64, 65_536).await.unwrap() }
    });
    // Everything that comes next has been requested.
    while setup.cluster.counts().reads < before + (4 * MIB / CHUNK_SIZE as usize) as u64 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    overwrite(&a, writer, 2).await;
    let (_, second, keep) = b.open(inode, READ).await.unwrap();
    assert!(!keep && !waiting.is_finished());
    setup.cluster.filter.lock().hold_reads = false;
    let bytes = waiting.await.unwrap();
    assert!(bytes == vec![2; 65_536], "{} at {}", bytes[0], 4 * MIB);
    b.release(second).unwrap();
}

/// An open whose process is killed invalidates nothing in the kernel's cache, and neither does a
/// truncation that opens the file for a moment.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_kernel_keeps_nothing_because_of_an_open_that_it_may_not_have_seen() {
    let mut setup = setup().await;
    let (a, b) = (setup.client().await, setup.client().await);
    let (inode, writer) = create(&a, "cached").await;
    a.write(writer, 0, Bytes::from_static(b"old")).await.unwrap();
    a.flush(writer).await.unwrap();
    let (_, first, _) = b.open(inode, READ).await.unwrap();
    assert_eq!(&b.read(first, 0, 10).await.unwrap()[..], b"old");
    b.release(first).unwrap();
    let (_, again, keep) = b.open(inode, READ).await.unwrap();
    assert!(keep, "nobody changed it");
    b.release(again).unwrap();
    a.write(writer, 0, Bytes::from_static(b"new")).await.unwrap();
    a.flush(writer).await.unwrap();
    // Its process is killed before the kernel acts on the answer.
    let (_, killed, keep) = b.open(inode, READ).await.unwrap();
    assert!(!keep);
    b.release(killed).unwrap();
    let (_, next, keep) = b.open(inode, READ).await.unwrap();
    assert!(!keep, "the kernel may still have what it read before");
    assert_eq!(&b.read(next, 0, 10).await.unwrap()[..], b"new");
    b.release(next).unwrap();
    a.write(writer, 0, Bytes::from_static(b"NEW")).await.unwrap();
    a.flush(writer).await.unwrap();
    // By path, to the length that the file already has.
    let set = SetAttributes::default();
    b.set_attributes(ROOT, inode, set, Some(3), None).await.unwrap();
    let (_, last, keep) = b.open(inode, READ).await.unwrap();
    assert!(!keep, "a truncation opened it, not the kernel");
    b.release(last).unwrap();
}

/// A process is killed while its write waits for room in the buffer, so the last handle is closed
/// before the write is done.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_outlives_its_handle_is_told_and_takes_no_room_with_it() {
    const ROOM: usize = 128 << 10;
    let mut setup = setup().await;
    let mut options = setup.cluster.options();
    (options.file_dirty_bytes, options.dirty_bytes) = (ROOM, ROOM);
    options.deadline = Duration::from_secs(20);
    let client = Arc::new(Client::connect(options).await.unwrap());
    for round in 0..2_u64 {
        let (inode, handle) = create(&client, &format!("file-{round}")).await;
        setup.cluster.filter.lock().dead.extend((1..=3).map(StorageId));
        client.write(handle, 0, vec![1; ROOM].into()).await.unwrap();
        let writer = Arc::clone(&client);
        let waits = tokio::spawn(async move { writer.write(handle, ROOM as u64, vec![2; 40_000].into()).await });
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert!(!waits.is_finished());
        client.release(handle).unwrap();
        tokio::time::sleep(Duration::from_millis(60 * round)).await;
        setup.cluster.filter.lock().dead.clear();
        assert_eq!(waits.await.unwrap().unwrap(), 40_000);
        let other = setup.client().await;
        let expected = [vec![1; ROOM], vec![2; 40_000]].concat();
        let start = Instant::now();
        while other.attributes(inode).await.unwrap().length_bytes < expected.len() as u64 {
            assert!(
                start.elapsed() < Duration::from_secs(5),
                "round {round}: its length is unreported"
            );
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        assert!(
            whole(&other, inode).await == expected,
            "round {round}: the write is lost"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_that_a_metadata_server_swaps_are_refused() {
    let mut setup = setup().await;
    let writer = setup.client().await;
    let mut inodes = Vec::new();
    for text in ["secret", "public"] {
        let (inode, handle) = create(&writer, text).await;
        writer.write(handle, 0, Bytes::from(text)).await.unwrap();
        writer.fsync(handle, SyncScope::All).await.unwrap();
        writer.release(handle).unwrap();
        inodes.push(inode);
    }
    let truth = writer.attributes(inodes[0]).await.unwrap();
    let other = writer.attributes(inodes[1]).await.unwrap().file.unwrap();
    let mut lies = [truth.clone(), truth.clone(), truth.clone()];
    lies[0].file.as_mut().unwrap().key = other.key;
    lies[1].file.as_mut().unwrap().data = other.data;
    lies[2].volume = VolumeId::FIRST;
    // The writer has both ciphers in its cache; the other client has none.
    for client in [writer, setup.client().await] {
        for lie in &lies {
            setup.cluster.filter.lock().lies.insert(truth.inode, Ok(lie.clone()));
            let refused = client.open(truth.inode, READ).await.unwrap_err();
            assert_eq!(refused.code, ErrorCode::Corrupt, "{refused}");
            assert!(refused.detail.contains("was not made for data"), "{refused}");
        }
        setup.cluster.filter.lock().lies.clear();
        assert_eq!(whole(&client, truth.inode).await, b"secret");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_create_is_repeated_only_if_the_volume_of_its_directory_was_unknown() {
    let mut setup = setup().await;
    let client = setup.client().await;
    let directory = client
        .mkdir(ROOT, InodeId::ROOT, &name("volume"), 0o755)
        .await
        .unwrap()
        .inode;
    let change = VolumeChange::Limits(VolumeLimits::default());
    setup
        .cluster
        .servers
        .service
        .submit(CommandKind::ChangeVolume { directory, change })
        .unwrap();
    let informed = setup.client().await;
    informed.lookup(InodeId::ROOT, &name("volume")).await.unwrap();
    for (client, text, requests) in [(&client, "a", 2), (&client, "b", 1), (&informed, "c", 1)] {
        let before = setup.cluster.filter.lock().counts.changes;
        let made = client.create(ROOT, directory, &name(text), 0o644, IfExists::Fail).await;
        assert_eq!(made.unwrap().0.volume, VolumeId::FIRST);
        assert_eq!(setup.cluster.filter.lock().counts.changes - before, requests, "{text}");
    }
}
