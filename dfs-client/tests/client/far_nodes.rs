//! All writes of a slab share one deadline, and so do all requests of an fsync. Their round trips
//! must overlap.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_client::{Client, IfExists, OpenMode, Reply, Sharing, SyncScope, Transport};
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{Caller, SetAttributes};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{FileHandleId, InodeId, MetaId, StorageId, ValidName};
use tokio::time::Instant;

use crate::harness::cluster::{Cluster, Death, NODES, Servers};
use crate::harness::run::options;
use crate::harness::wire::{End, Wire};

const ROUND_TRIP: Duration = Duration::from_millis(150);
const ROOT: Caller = Caller { uid: 0, gid: 0 };
const LENGTH: usize = 1 << 20;

struct FarNodes(End);

impl Transport for FarNodes {
    fn meta<'a>(&'a self, server: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        self.0.meta(server, request)
    }

    fn storage<'a>(
        &'a self,
        node: StorageId,
        request: &'a StorageRequest,
        payload: &'a [Bytes],
    ) -> Reply<'a, (StorageResponse, Bytes)> {
        Box::pin(async move {
            tokio::time::sleep(ROUND_TRIP).await;
            self.0.storage(node, request, payload).await
        })
    }
}

async fn connect(cluster: &Arc<Cluster>) -> Client {
    let far = Arc::new(FarNodes(End(Wire::new(cluster, 1))));
    Client::connect_over(options("far".to_owned()), far).await.unwrap()
}

async fn open(client: &Client, inode: InodeId) -> FileHandleId {
    let mode = OpenMode {
        read: true,
        write: true,
        ..OpenMode::default()
    };
    client.open(inode, mode).await.unwrap().1
}

async fn read_on_new_mount(cluster: &Arc<Cluster>, inode: InodeId) -> Bytes {
    let other = connect(cluster).await;
    let file = open(&other, inode).await;
    other.read(file, 0, 4 * LENGTH as u32).await.unwrap()
}

async fn cut_power(cluster: &Arc<Cluster>) {
    let nodes: Vec<_> = (1..=NODES).map(StorageId).collect();
    cluster.kill_nodes(&nodes, Death::Power, 100);
    while !cluster.is_whole() {
        tokio::time::sleep(ROUND_TRIP).await;
    }
}

async fn create(client: &Client, name: &str) -> (InodeId, FileHandleId) {
    let name = ValidName::new(name).unwrap();
    let made = client.create(ROOT, InodeId::ROOT, &name, 0o644, IfExists::Fail);
    let made = made.await.unwrap();
    (made.0.inode, made.1)
}

/// Writes a few bytes to each block of a file, and all bytes of the blocks for which `is_whole`.
async fn scatter(is_clone: bool, is_whole: fn(usize) -> bool) {
    let cluster = Cluster::start(1, Servers::NEW, false);
    let client = connect(&cluster).await;
    let mut content: Vec<u8> = (0..LENGTH).map(|at| (at % 251) as u8).collect();
    let (_, mut file) = create(&client, "file").await;
    client.write(file, 0, content.clone().into()).await.unwrap();
    client.fsync(file, SyncScope::All).await.unwrap();
    if is_clone {
        let (_, clone) = create(&client, "clone").await;
        let shared = client
            .share(ROOT, (file, clone), 0..LENGTH as u64, Sharing::Always)
            .await;
        assert_eq!(shared.unwrap(), Some(LENGTH as u64));
        file = clone;
    }

    let began = Instant::now();
    for (number, block) in content.chunks_mut(BLOCK_SIZE_BYTES).enumerate() {
        let range = if is_whole(number) { 0..block.len() } else { 1_024..1_032 };
        block[range.clone()].fill(255);
        let offset = (number * BLOCK_SIZE_BYTES + range.start) as u64;
        client.write(file, offset, block[range].to_vec().into()).await.unwrap();
    }
    client.fsync(file, SyncScope::All).await.unwrap();
    assert!(began.elapsed() < 20 * ROUND_TRIP, "{:?}", began.elapsed());
    assert!(client.read(file, 0, LENGTH as u32).await.unwrap() == content);
}

#[tokio::test(start_paused = true)]
async fn small_writes_to_every_block_take_few_round_trips() {
    Box::pin(scatter(false, |_| false)).await;
    Box::pin(scatter(false, |block| block % 2 == 0)).await;
}

#[tokio::test(start_paused = true)]
async fn small_writes_to_every_block_of_a_clone_take_few_round_trips() {
    Box::pin(scatter(true, |_| false)).await;
}

#[derive(Clone, Copy)]
enum Cut {
    None,
    Truncation,
    Hole,
}

/// Scattered writes are lost in a power cut. Before that, another mount may have removed most.
async fn send_again(cut: Cut) {
    let cluster = Cluster::start(1, Servers::NEW, false);
    let client = connect(&cluster).await;
    let (inode, file) = create(&client, "file").await;
    let mut content = vec![1; 4 * LENGTH];
    client.write(file, 0, content.clone().into()).await.unwrap();
    client.fsync(file, SyncScope::All).await.unwrap();
    for offset in (0..content.len()).step_by(4 * BLOCK_SIZE_BYTES) {
        content[offset..][..8].fill(255);
        client.write(file, offset as u64, vec![255; 8].into()).await.unwrap();
    }
    client.flush(file).await.unwrap();
    let other = connect(&cluster).await;
    match cut {
        Cut::None => {}
        Cut::Truncation => {
            let truncated = other.set_attributes(ROOT, inode, SetAttributes::default(), Some(LENGTH as u64), None);
            truncated.await.unwrap();
            content.truncate(LENGTH);
        }
        Cut::Hole => {
            let hole = (LENGTH as u64, 2 * LENGTH as u64);
            other.punch(ROOT, open(&other, inode).await, hole).await.unwrap();
            content[LENGTH..3 * LENGTH].fill(0);
        }
    }
    cut_power(&cluster).await;
    if matches!(cut, Cut::None) {
        let found = read_on_new_mount(&cluster, inode).await;
        assert!(found != content, "the power cut must lose some");
    }

    let began = Instant::now();
    client.fsync(file, SyncScope::All).await.unwrap();
    assert!(began.elapsed() < 40 * ROUND_TRIP, "{:?}", began.elapsed());
    assert!(read_on_new_mount(&cluster, inode).await == content);
}

#[tokio::test(start_paused = true)]
async fn scattered_writes_are_sent_again_in_few_round_trips() {
    Box::pin(send_again(Cut::None)).await;
}

#[tokio::test(start_paused = true)]
async fn scattered_writes_are_compared_with_a_truncation_in_few_round_trips() {
    Box::pin(send_again(Cut::Truncation)).await;
}

#[tokio::test(start_paused = true)]
async fn scattered_writes_are_compared_with_a_hole_in_few_round_trips() {
    Box::pin(send_again(Cut::Hole)).await;
}

#[tokio::test(start_paused = true)]
async fn a_reader_syncs_many_chunks_of_a_revived_chain_in_few_round_trips() {
    let cluster = Cluster::start(1, Servers::NEW, false);
    let (writer, reader) = (connect(&cluster).await, connect(&cluster).await);
    let (inode, file) = create(&writer, "file").await;
    let offsets = (0..512).map(|chunk| chunk * 4 * LENGTH as u64);
    for offset in offsets.clone() {
        writer.write(file, offset, vec![1; 8].into()).await.unwrap();
    }
    writer.fsync(file, SyncScope::All).await.unwrap();
    let read = open(&reader, inode).await;
    for offset in offsets {
        assert_eq!(reader.read(read, offset, 8).await.unwrap(), vec![1; 8]);
    }
    cut_power(&cluster).await;

    let began = Instant::now();
    reader.fsync(read, SyncScope::All).await.unwrap();
    assert!(began.elapsed() < 20 * ROUND_TRIP, "{:?}", began.elapsed());
}
