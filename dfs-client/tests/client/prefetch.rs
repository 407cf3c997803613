//! Data that a mount fetches ahead saves requests, and is never older than a read may be.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use dfs_client::{Client, IfExists, OpenMode, Reply, Transport};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::Caller;
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{FileHandleId, InodeId, MetaId, StorageId, ValidName};

use crate::harness::cluster::{Cluster, Servers};
use crate::harness::run::options;
use crate::harness::wire::{End, Wire};

const BLOCK: u64 = 4_096;
const BLOCKS: u64 = 2_048;

struct Counting(End, Arc<AtomicUsize>);

impl Transport for Counting {
    fn meta<'a>(&'a self, server: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        self.0.meta(server, request)
    }

    fn storage<'a>(
        &'a self,
        node: StorageId,
        request: &'a StorageRequest,
        payload: &'a [Bytes],
    ) -> Reply<'a, (StorageResponse, Bytes)> {
        self.1.fetch_add(
            usize::from(matches!(request, StorageRequest::Read { .. })),
            Ordering::SeqCst,
        );
        self.0.storage(node, request, payload)
    }
}

struct Mount {
    client: Client,
    reads: Arc<AtomicUsize>,
}

impl Mount {
    async fn of(cluster: &Arc<Cluster>, seed: u64) -> Self {
        let reads = Arc::default();
        let transport = Arc::new(Counting(End(Wire::new(cluster, seed)), Arc::clone(&reads)));
        let client = Client::connect_over(options(format!("mount {seed}")), transport)
            .await
            .unwrap();
        Self { client, reads }
    }

    /// Requests for blocks since the last call.
    fn reads(&self) -> usize {
        self.reads.swap(0, Ordering::SeqCst)
    }

    async fn create(&self, name: &str, content: Vec<u8>) -> InodeId {
        let (root, name) = (Caller { uid: 0, gid: 0 }, ValidName::new(name).unwrap());
        let (file, handle) = self
            .client
            .create(root, InodeId::ROOT, &name, 0o644, IfExists::Fail)
            .await
            .unwrap();
        for (number, part) in content.chunks(1 << 20).enumerate() {
            self.client
                .write(handle, (number as u64) << 20, part.to_vec().into())
                .await
                .unwrap();
        }
        self.close(handle).await;
        file.inode
    }

    async fn open(&self, inode: InodeId, (write, direct): (bool, bool)) -> FileHandleId {
        let mode = OpenMode {
            read: true,
            write,
            direct,
            ..OpenMode::default()
        };
        self.client.open(inode, mode).await.unwrap().1
    }

    async fn close(&self, handle: FileHandleId) {
        self.client.flush(handle).await.unwrap();
        self.client.release(handle).unwrap();
    }

    async fn overwrite(&self, inode: InodeId, offset: u64, byte: u8) {
        let handle = self.open(inode, (true, false)).await;
        self.client
            .write(handle, offset, vec![byte; BLOCK as usize].into())
            .await
            .unwrap();
        self.close(handle).await;
    }

    /// Reads every block once, in no order.
    async fn scatter(&self, handle: FileHandleId, expected: impl Fn(u64) -> u8) {
        for block in (1..=BLOCKS).map(|number| number * 1_237 % BLOCKS) {
            let bytes = self.client.read(handle, block * BLOCK, BLOCK as u32).await.unwrap();
            assert!(bytes == [expected(block); BLOCK as usize][..], "block {block}");
        }
    }
}

/// A writer, a reader that has leases, and a file whose blocks begin with their numbers.
async fn large_file() -> (Mount, Mount, InodeId) {
    let cluster = Cluster::start(1, Servers::NEW, false);
    let (writer, reader) = (Mount::of(&cluster, 1).await, Mount::of(&cluster, 2).await);
    let inode = writer
        .create("large", (0..BLOCKS * BLOCK).map(|at| (at / BLOCK) as u8).collect())
        .await;
    reader.client.attributes(inode).await.unwrap();
    tokio::time::sleep(Duration::from_secs(3)).await;
    (writer, reader, inode)
}

#[tokio::test(start_paused = true)]
async fn dense_random_reads_fetch_whole_segments_unless_they_are_direct() {
    let (_writer, reader, inode) = large_file().await;
    reader
        .scatter(reader.open(inode, (false, false)).await, |block| block as u8)
        .await;
    assert!(reader.reads() < 64);
    reader
        .scatter(reader.open(inode, (false, true)).await, |block| block as u8)
        .await;
    assert_eq!(reader.reads(), BLOCKS as usize);
}

#[tokio::test(start_paused = true)]
async fn a_write_by_any_mount_ends_the_segments() {
    for is_own in [false, true] {
        let (writer, reader, inode) = large_file().await;
        let handle = reader.open(inode, (false, false)).await;
        reader.scatter(handle, |block| block as u8).await;
        assert!(reader.reads() < 64);
        (if is_own { &reader } else { &writer })
            .overwrite(inode, 700 * BLOCK, 1)
            .await;
        // The reader has a lease again then.
        tokio::time::sleep(Duration::from_secs(3)).await;
        reader.client.attributes(inode).await.unwrap();
        reader
            .scatter(handle, |block| if block == 700 { 1 } else { block as u8 })
            .await;
    }
}

#[tokio::test(start_paused = true)]
async fn small_files_are_there_before_they_are_opened_and_are_never_stale() {
    let cluster = Cluster::start(1, Servers::NEW, false);
    let (writer, reader) = (Mount::of(&cluster, 1).await, Mount::of(&cluster, 2).await);
    let mut files = Vec::new();
    for number in 0..60 {
        files.push(
            writer
                .create(&format!("file {number}"), vec![number; BLOCK as usize])
                .await,
        );
    }
    // This one gets a hole.
    writer.overwrite(files[20], 2 * BLOCK, 20).await;
    reader.client.read_directory(InodeId::ROOT, 0, 100).await.unwrap();
    tokio::time::sleep(Duration::from_secs(3)).await;
    reader.client.read_directory(InodeId::ROOT, 0, 100).await.unwrap();
    let mut waited = 0;
    for (number, &inode) in (0..).zip(&files) {
        let mut expected = vec![number; BLOCK as usize];
        match number {
            20 => expected.extend([0, 20].into_iter().flat_map(|byte| [byte; BLOCK as usize])),
            55 => {
                writer.overwrite(inode, 0, 99).await;
                expected.fill(99);
            }
            _ => {}
        }
        let handle = reader.open(inode, (false, false)).await;
        reader.reads();
        let bytes = reader.client.read(handle, 0, 1 << 16).await.unwrap();
        waited += usize::from(reader.reads() > 0);
        assert!(bytes == expected, "file {number}");
        reader.close(handle).await;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!((3..12).contains(&waited), "{waited} files were read from their chains");
}
