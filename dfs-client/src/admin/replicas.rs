//! Lists the chunks of storage nodes, and compares the replicas of a chain.

use std::collections::{BTreeMap, HashMap};

use dfs_common::wire::storage::{ChunkSummary, StorageRequest, StorageResponse};
use dfs_common::{ChainId, ChunkId, Result, RoutingTable, StorageId};

use super::reason::Reason;
use super::{AdminClient, ChainReport, ChunkComparison, Depth, mismatch};

/// Chunks per request.
const PAGE: u32 = 512;

impl AdminClient {
    /// The chunks of a chain on one node, after `after`. The `bool` is true if there are no more.
    pub async fn list_chunks(
        &self,
        node: StorageId,
        chain: ChainId,
        after: Option<ChunkId>,
        limit: u32,
        depth: impl Into<Depth>,
    ) -> Result<(Vec<ChunkSummary>, bool)> {
        let depth = depth.into();
        self.page(&self.table().await?, node, chain, after, limit, depth).await
    }

    async fn page(
        &self,
        table: &RoutingTable,
        node: StorageId,
        chain: ChainId,
        after: Option<ChunkId>,
        limit: u32,
        depth: Depth,
    ) -> Result<(Vec<ChunkSummary>, bool)> {
        let request = StorageRequest::ListChunks {
            chain,
            after,
            limit,
            deep: depth == Depth::Data,
        };
        match self.storage(table, node, &request).await? {
            StorageResponse::Chunks { chunks, end } => Ok((chunks, end)),
            _ => Err(mismatch("storage node")),
        }
    }

    async fn every_chunk(
        &self,
        table: &RoutingTable,
        node: StorageId,
        chain: ChainId,
        depth: Depth,
    ) -> Result<BTreeMap<ChunkId, ChunkSummary>> {
        // Hashing data takes time, so small pages keep each request within its deadline.
        let limit = match depth {
            Depth::Seals => PAGE,
            Depth::Data => PAGE / 16,
        };
        let mut all = BTreeMap::new();
        let mut after = None;
        loop {
            let (chunks, end) = self.page(table, node, chain, after, limit, depth).await?;
            let last = chunks.last().map(|summary| summary.chunk);
            all.extend(chunks.into_iter().map(|summary| (summary.chunk, summary)));
            if end || last.is_none() || last <= after {
                return Ok(all);
            }
            after = last;
        }
    }

    /// Compares every chunk of a chain on its serving members.
    pub async fn verify_chain(&self, chain: ChainId, depth: impl Into<Depth>) -> Result<ChainReport> {
        let depth = depth.into();
        let table = self.table().await?;
        let info = table.chain(chain).cloned().ok_or(Reason::NoChain(chain))?;
        let (mut tasks, mut nodes) = (tokio::task::JoinSet::new(), HashMap::new());
        for node in info.serving() {
            let (admin, table) = (self.clone(), table.clone());
            let task = tasks.spawn(async move { admin.every_chunk(&table, node, chain, depth).await });
            nodes.insert(task.id(), node);
        }
        let (mut have, mut unreachable) = (BTreeMap::new(), Vec::new());
        while let Some(done) = tasks.join_next_with_id().await {
            let (task, outcome) = done.unwrap_or_else(|failed| (failed.id(), Err(Reason::TaskDied(failed).into())));
            match (nodes.remove(&task), outcome) {
                (Some(node), Ok(chunks)) => {
                    have.insert(node, chunks);
                }
                (Some(node), Err(error)) => unreachable.push((node, error)),
                (None, _) => {}
            }
        }
        let (chunks, differing) = compare(&have);
        Ok(ChainReport {
            chain: info,
            compared: have.into_keys().collect(),
            chunks,
            differing,
            unreachable,
        })
    }
}

/// Compares every chunk that any replica has. Returns the number of chunks, and those that differ.
/// Pure.
fn compare(have: &BTreeMap<StorageId, BTreeMap<ChunkId, ChunkSummary>>) -> (u64, Vec<ChunkComparison>) {
    let every: std::collections::BTreeSet<ChunkId> = have.values().flat_map(|chunks| chunks.keys().copied()).collect();
    let count = every.len() as u64;
    let differing = every
        .into_iter()
        .filter_map(|chunk| {
            let replicas: Vec<_> = have
                .iter()
                .map(|(&node, chunks)| (node, chunks.get(&chunk).cloned()))
                .collect();
            let equal = replicas.windows(2).all(|pair| pair[0].1 == pair[1].1)
                && replicas
                    .iter()
                    .all(|(_, summary)| summary.as_ref().is_some_and(|summary| summary.rotten.is_none()));
            (!equal).then_some(ChunkComparison { chunk, replicas, equal })
        })
        .collect();
    (count, differing)
}

#[cfg(test)]
mod tests {
    use dfs_common::{ChunkVersion, Epoch};

    use dfs_common::{ChunkIndex, DataId};

    use super::*;

    #[test]
    fn missing_different_and_rotten_chunks_are_found() {
        let summary = |index: u32, counter| ChunkSummary {
            chunk: ChunkId::new(DataId::numbered(1), ChunkIndex(index)),
            version: ChunkVersion {
                epoch: Epoch(1),
                counter,
            },
            blocks: 1,
            data_size_bytes: 1,
            digest: [0; 16],
            rotten: None,
        };
        let by_chunk = |list: Vec<ChunkSummary>| list.into_iter().map(|s| (s.chunk, s)).collect::<BTreeMap<_, _>>();
        let mut rotten = summary(3, 1);
        rotten.rotten = Some(dfs_common::BlockIndex(0));
        let have = BTreeMap::from([
            (
                StorageId(1),
                by_chunk(vec![summary(0, 1), summary(1, 1), summary(3, 1)]),
            ),
            (
                StorageId(2),
                by_chunk(vec![summary(0, 1), summary(1, 2), summary(2, 1), rotten]),
            ),
        ]);
        let (count, differing) = compare(&have);
        assert_eq!(count, 4);
        assert_eq!(
            differing.iter().map(|d| d.chunk.index.0).collect::<Vec<_>>(),
            vec![1, 2, 3]
        );
    }
}
