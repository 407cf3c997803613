//! A program that lists a tree gets several directories with each request, and none that is stale.
//! One that looks up files gets a small directory with its first lookup there.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use dfs_client::{Client, IfExists, Reply, Transport};
use dfs_common::wire::lease::LeasedRequest;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{Caller, NamespaceRead};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{InodeId, MetaId, StorageId, ValidName};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::harness::cluster::{Cluster, Servers};
use crate::harness::run::options;
use crate::harness::wire::{End, Wire};

const ROOT: Caller = Caller { uid: 0, gid: 0 };
const WIDTH: usize = 10;

#[derive(Default)]
struct Link {
    /// The directories that each request for listings has asked for.
    listings: Mutex<Vec<Vec<InodeId>>>,
    lookups: AtomicUsize,
    is_cut: AtomicBool,
}

struct Noting(End, Arc<Link>);

impl Transport for Noting {
    fn meta<'a>(&'a self, server: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        let link = &self.1;
        if link.is_cut.load(Ordering::Relaxed) {
            return Box::pin(std::future::pending());
        }
        if let MetaRequest::Leased(LeasedRequest::Read { reads, .. }) = request {
            if matches!(reads[0], NamespaceRead::ReadDirectory { .. }) {
                link.listings
                    .lock()
                    .push(reads.iter().map(NamespaceRead::subject).collect());
            }
            let is_lookup = matches!(reads[0], NamespaceRead::Lookup { .. });
            link.lookups.fetch_add(is_lookup.into(), Ordering::Relaxed);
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

fn name(number: usize) -> ValidName {
    ValidName::new(number.to_string()).unwrap()
}

struct Tree {
    writer: Client,
    writers_link: Arc<Link>,
    reader: Client,
    readers_link: Arc<Link>,
    /// The directories at each depth.
    levels: Vec<Vec<InodeId>>,
}

impl Tree {
    /// Each of the deepest directories has so many files.
    async fn new(files: usize) -> Self {
        let cluster = Cluster::start(1, Servers::NEW, false);
        let mount = async |seed, link| {
            let transport = Arc::new(Noting(End(Wire::new(&cluster, seed)), link));
            let connected = Client::connect_over(options(format!("mount {seed}")), transport).await;
            connected.unwrap()
        };
        let (maker, mut levels) = (mount(1, Arc::default()).await, vec![vec![InodeId::ROOT]]);
        for depth in 0..2 {
            let mut made = Vec::new();
            for &parent in &levels[depth] {
                for number in 0..WIDTH {
                    made.push(maker.mkdir(ROOT, parent, &name(number), 0o755).await.unwrap().inode);
                }
            }
            levels.push(made);
        }
        for &parent in &levels[2] {
            for number in 0..files {
                let (_, handle) = maker
                    .create(ROOT, parent, &name(number), 0o644, IfExists::Fail)
                    .await
                    .unwrap();
                maker.release(handle).unwrap();
            }
        }
        maker.close().await.unwrap();
        let (writers_link, readers_link) = (Arc::default(), Arc::default());
        let writer = mount(2, Arc::clone(&writers_link)).await;
        let reader = mount(3, Arc::clone(&readers_link)).await;
        reader.attributes(InodeId::ROOT).await.unwrap();
        // The reader gets leases from then on.
        sleep(Duration::from_secs(3)).await;
        Self {
            writer,
            writers_link,
            reader,
            readers_link,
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

    /// Looks up so many files in each directory, and returns the requests that each has cost.
    async fn look_up(&self, directories: &[InodeId], files: usize) -> Vec<usize> {
        let mut requests = Vec::new();
        for &directory in directories {
            self.reader.attributes(directory).await.unwrap();
            for number in 0..files {
                self.reader.lookup(directory, &name(number)).await.unwrap();
            }
            requests.push(self.readers_link.lookups.swap(0, Ordering::Relaxed));
        }
        requests
    }

    fn asked(&self) -> Vec<InodeId> {
        let mut all = self.readers_link.listings.lock().concat();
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
        let tree = Tree::new(0).await;
        tree.walk(depth, async |_| ()).await;
        assert_eq!(tree.asked(), tree.down_to(depth));
        let requests = tree.readers_link.listings.lock().len();
        assert!(requests <= requests_max, "{requests} requests at depth {depth}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_walk_sees_what_was_made_after_a_directory_was_fetched() {
    let (tree, mut made) = (Tree::new(0).await, BTreeSet::new());
    let name = ValidName::new("late").unwrap();
    let add = async |directory| {
        if made.len() < 5 && tree.asked().contains(&directory) {
            made.insert(tree.writer.mkdir(ROOT, directory, &name, 0o755).await.unwrap().inode);
        }
    };
    let seen = tree.walk(2, add).await;
    assert!(made.len() == 5 && seen.is_superset(&made), "{made:?}");
}

#[tokio::test(start_paused = true)]
async fn a_small_directory_comes_with_its_first_lookup_while_that_pays() {
    let tree = Tree::new(WIDTH).await;
    let (walked, rest) = tree.levels[2].split_at(40);
    let requests = tree.look_up(walked, WIDTH).await;
    assert!(
        requests[0] > 1 && requests[5..].iter().all(|&it| it == 1),
        "{requests:?}"
    );
    // A program that wants one file of each directory ends the guessing.
    tree.look_up(&rest[..20], 1).await;
    assert!(tree.look_up(&rest[20..21], WIDTH).await[0] > 1);
}

#[tokio::test(start_paused = true)]
async fn a_lookup_does_not_wait_for_the_silent_holder_of_another_file() {
    let tree = Tree::new(WIDTH).await;
    let (walked, last) = (&tree.levels[2][..10], tree.levels[2][10]);
    tree.look_up(walked, WIDTH).await;
    let (held, _) = tree
        .writer
        .create(ROOT, last, &name(WIDTH), 0o644, IfExists::Fail)
        .await
        .unwrap();
    tree.writers_link.is_cut.store(true, Ordering::Relaxed);
    let began = Instant::now();
    // The listing is refused, so names and attributes take a request each.
    assert_eq!(tree.look_up(&[last], WIDTH).await, [3]);
    let (others, began) = (began.elapsed(), Instant::now());
    tree.reader.attributes(held.inode).await.unwrap();
    let own = began.elapsed();
    assert!(
        others * 4 < own,
        "{others:?} for the other files, {own:?} for the held one"
    );
}
