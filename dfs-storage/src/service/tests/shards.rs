//! Nodes whose index is on disk.

use super::refusals::{read_at, remove_range};
use super::*;
use crate::store::ChunkStore;

impl Cluster {
    fn store(&self, node: StorageId) -> ChunkStore {
        self.nodes[&node.0].upgrade().unwrap().store.clone()
    }

    async fn with_shards() -> Self {
        let cluster = Self::start().await;
        for n in 1..=3 {
            let version = cluster.mutate(n, chunk(n), write(0, 1, vec![]), 1, true).await.unwrap();
            for member in cluster.chain().serving() {
                cluster.read(member, chunk(n), version).await;
            }
        }
        for member in cluster.chain().serving() {
            cluster.store(member).move_index_to_disk();
            assert!(cluster.store(member).has_shards());
        }
        cluster
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn chunks_on_disk_are_read_written_and_remember_their_requests() {
    let cluster = Cluster::with_shards().await;
    let first = cluster.store(StorageId(1)).version(chunk(1));
    assert_eq!(
        cluster.mutate(1, chunk(1), write(0, 1, vec![]), 1, true).await,
        Ok(first)
    );
    let second = cluster.mutate(9, chunk(1), write(1, 1, vec![]), 2, true).await.unwrap();
    for member in cluster.chain().serving() {
        let (version, payload) = cluster.read(member, chunk(1), second).await;
        assert_eq!((version, payload[0], payload.last()), (second, 1, Some(&2)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_head_with_a_damaged_page_neither_reports_holes_nor_acknowledges() {
    for is_read in [true, false] {
        let cluster = Cluster::with_shards().await;
        let (chain, head) = (cluster.chain(), cluster.chain().head().unwrap());
        let shard = cluster
            .directory
            .path()
            .join(format!("data-{head}/chunks/index-00000001"));
        let file = std::fs::OpenOptions::new().write(true).open(shard).unwrap();
        std::os::unix::fs::FileExt::write_all_at(&file, &[0xff; 8], 30).unwrap();
        let (store, neighbour) = (cluster.store(head), cluster.store(chain.serving().last().unwrap()));
        let request = if is_read {
            read_at(&chain, chunk(2), Level::One, 1)
        } else {
            remove_range(&chain, chunk(2), SessionId(1), CutEpoch(1))
        };
        while store.check_index().is_ok() {
            let answer = cluster.call(head, &request, &[]).await;
            assert!(
                matches!(answer, Err(_) | Ok((StorageResponse::Failed(_), _))),
                "{answer:?}"
            );
        }
        assert!(store.condemned().is_some() && !neighbour.is_removed(chunk(2)));
    }
}
