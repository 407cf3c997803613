//! A program that lists a tree gets several directories with each request, and none that is stale.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_client::{Client, Reply, Transport};
use dfs_common::wire::lease::LeasedRequest;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{Caller, NamespaceRead};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{InodeId, MetaId, StorageId, ValidName};
use parking_lot::Mutex;

use crate::harness::cluster::{Cluster, Servers};
use crate::harness::run::options;
use crate::harness::wire::{End, Wire};

const ROOT: Caller = Caller { uid: 0, gid: 0 };
const WIDTH: usize = 10;

/// The directories that each request has asked for.
type Requests = Arc<Mutex<Vec<Vec<InodeId>>>>;

struct Noting(End, Requests);

impl Transport for Noting {
    fn meta<'a>(&'a self, server: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        if let MetaRequest::Leased(LeasedRequest::Read { reads, .. }) = request
            && matches!(reads[0], NamespaceRead::ReadDirectory { .. })
        {
            self.1.lock().push(reads.iter().map(NamespaceRead::subject).collect());
        }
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

struct Tree {
    writer: Client,
    reader: Client,
    requests: Requests,
    /// The directories at each depth.
    levels: Vec<Vec<InodeId>>,
}

impl Tree {
    async fn new() -> Self {
        let (cluster, requests) = (Cluster::start(1, Servers::NEW, false), Requests::default());
        let mount = async |seed, requests| {
            let transport = Arc::new(Noting(End(Wire::new(&cluster, seed)), requests));
            let connected = Client::connect_over(options(format!("mount {seed}")), transport).await;
            connected.unwrap()
        };
        let (maker, mut levels) = (mount(1, Arc::default()).await, vec![vec![InodeId::ROOT]]);
        for depth in 0..2 {
            let mut made = Vec::new();
            for &parent in &levels[depth] {
                for number in 0..WIDTH {
                    let name = ValidName::new(number.to_string()).unwrap();
                    made.push(maker.mkdir(ROOT, parent, &name, 0o755).await.unwrap().inode);
                }
            }
            levels.push(made);
        }
        maker.close().await.unwrap();
        let (writer, reader) = (mount(2, Arc::default()).await, mount(3, Arc::clone(&requests)).await);
        reader.attributes(InodeId::ROOT).await.unwrap();
        // The reader gets leases from then on.
        tokio::time::sleep(Duration::from_secs(3)).await;
        Self {
            writer,
            reader,
            requests,
            levels,
        }
    }

    /// Lists the directories down to this depth, and returns the inodes that it has seen.
    async fn walk(&self, depth_max: usize, mut before: impl AsyncFnMut(InodeId)) -> BTreeSet<InodeId> {
        let (mut pending, mut seen) = (vec![(InodeId::ROOT, 0)], BTreeSet::new());
        while let Some((directory, depth)) = pending.pop() {
            before(directory).await;
            let (entries, is_last) = self.reader.read_directory(directory, 0, 64).await.unwrap();
            assert!(is_last);
            let found = entries.iter().rev().map(|entry| entry.attributes.inode);
            seen.extend(found.clone());
            pending.extend(found.filter(|_| depth < depth_max).map(|inode| (inode, depth + 1)));
        }
        seen
    }

    fn asked(&self) -> Vec<InodeId> {
        let mut all = self.requests.lock().concat();
        all.sort_unstable();
        all
    }

    fn down_to(&self, depth: usize) -> Vec<InodeId> {
        let mut all = self.levels[..=depth].concat();
        all.sort_unstable();
        all
    }
}

#[tokio::test(start_paused = true)]
async fn a_walk_asks_for_each_directory_once_and_for_none_below_its_depth() {
    for (depth, requests_max) in [(1, 8), (2, 20)] {
        let tree = Tree::new().await;
        tree.walk(depth, async |_| ()).await;
        assert_eq!(tree.asked(), tree.down_to(depth));
        let requests = tree.requests.lock().len();
        assert!(requests <= requests_max, "{requests} requests at depth {depth}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_walk_sees_what_was_made_after_a_directory_was_fetched() {
    let (tree, mut made) = (Tree::new().await, BTreeSet::new());
    let name = ValidName::new("late").unwrap();
    let add = async |directory| {
        if made.len() < 5 && tree.asked().contains(&directory) {
            made.insert(tree.writer.mkdir(ROOT, directory, &name, 0o755).await.unwrap().inode);
        }
    };
    let seen = tree.walk(2, add).await;
    assert!(made.len() == 5 && seen.is_superset(&made), "{made:?}");
}
