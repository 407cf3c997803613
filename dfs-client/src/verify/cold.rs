//! Checks a cold base: opens every block of its data shards, and compares its parity with theirs.

use bytes::Bytes;
use dfs_common::clone::Layer;
use dfs_common::erasure::{DATA_SHARDS, SHARDS};
use dfs_common::ranges::ByteRanges;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::storage::{BlockRun, StorageRequest, StorageResponse};
use dfs_common::{
    BlockIndex, ChainInfo, ChunkId, ChunkIndex, ChunkVersion, Error, ErrorCode, Level, Result, RetryClass,
    RoutingTable, SessionId, StorageId,
};
use dfs_crypto::BlockCipher;
use futures_util::future::join_all;

use super::FileReport;
use crate::admin::{AdminClient, mismatch};
use crate::data::unseal::open;

#[derive(Debug, thiserror::Error)]
enum Finding {
    #[error("it is missing")]
    Missing,
    #[error("its parity is wrong")]
    Parity,
    #[error("too few other shards are sound")]
    Alone,
}

dfs_common::error_code!(Finding {
    Missing | Parity => Corrupt,
    Alone => TooFewReplicas,
});

impl AdminClient {
    pub(super) async fn verify_cold(
        &self,
        (layer, visible): (&Layer, &ByteRanges),
        cipher: &BlockCipher,
        mut report: FileReport,
    ) -> Result<FileReport> {
        let (mut table, mut next) = (self.table().await?, 0);
        while let Some(range) = visible.first_from(next) {
            let index = layer.layout.chunk_of(range.start);
            next = layer.layout.chunk_start(index.next());
            let mut found = self.check_shards(&table, layer, index, cipher).await?;
            let is_passing = |error: &Error| error.retry_class() != RetryClass::Fatal;
            if found
                .iter()
                .any(|(node, it)| node.is_some() && it.as_ref().is_err_and(is_passing))
            {
                table = self.table().await?;
                found = self.check_shards(&table, layer, index, cipher).await?;
            }
            for (shard, (node, outcome)) in found.into_iter().enumerate() {
                match (node, outcome) {
                    (Some(node), Ok(blocks)) => {
                        let replica = report.replicas.entry(node).or_default();
                        (replica.chunks, replica.blocks) = (replica.chunks + 1, replica.blocks + u64::from(blocks));
                    }
                    (Some(node), Err(error)) if !is_passing(&error) => {
                        let what = format!("chunk {index} shard {shard}: {}", error.detail);
                        report.replicas.entry(node).or_default().bad.push(what);
                    }
                    (_, outcome) => {
                        let why = outcome.err().map_or_default(|error| error.detail);
                        report
                            .missing
                            .push(format!("chunk {index}: shard {shard} was not checked: {why}"));
                    }
                }
            }
        }
        Ok(report)
    }

    /// For each shard its node, and its number of blocks if it is right.
    async fn check_shards(
        &self,
        table: &RoutingTable,
        layer: &Layer,
        index: ChunkIndex,
        cipher: &BlockCipher,
    ) -> Result<Vec<(Option<StorageId>, Result<u32>)>> {
        let chains = table.tables.get(&layer.layout.table);
        let chain = |shard| table.chain(layer.layout.chain_of(chains?, index.of_shard(shard))?);
        let chains: Vec<_> = (0..SHARDS)
            .map(chain)
            .collect::<Option<_>>()
            .ok_or(ErrorCode::StaleEpoch)?;
        let (width, data) = (dfs_shard::shard_blocks(layer.length_bytes, index.0), layer.base.data);
        let read =
            |shard: usize| self.read_shard(table, chains[shard], ChunkId::new(data, index.of_shard(shard)), width);
        let mut found = join_all((0..SHARDS).map(read).collect::<Vec<_>>()).await;
        let opens = |shard: usize, payload: &Bytes| {
            let run = BlockRun {
                first: BlockIndex(shard as u32 * width),
                blocks: width,
                last_length_bytes: BLOCK_SIZE_BYTES as u32,
                version: ChunkVersion::NONE,
            };
            open(cipher, ChunkId::new(data, index), (run.first, width), &[run], payload).map(drop)
        };
        for (shard, outcome) in found.iter_mut().enumerate().take(DATA_SHARDS) {
            if let Ok(Err(error)) = outcome.as_ref().map(|payload| opens(shard, payload)) {
                *outcome = Err(error);
            }
        }
        // Data that opens is right, also if it was decoded, and so is the parity that it gives.
        let shards = std::array::from_fn(|shard| found[shard].clone().ok());
        let is_right = |data: &[Bytes; DATA_SHARDS]| {
            (0..DATA_SHARDS).all(|shard| shards[shard].is_some() || opens(shard, &data[shard]).is_ok())
        };
        let right = dfs_shard::decode(&shards)
            .ok()
            .filter(is_right)
            .map(dfs_shard::encode)
            .transpose()?;
        for (shard, outcome) in found.iter_mut().enumerate().skip(DATA_SHARDS) {
            match (&right, &*outcome) {
                (Some(right), Ok(payload)) if right[shard] != payload => *outcome = Err(Finding::Parity.into()),
                (None, Ok(_)) => *outcome = Err(Finding::Alone.into()),
                _ => {}
            }
        }
        Ok(chains
            .iter()
            .map(|it| it.head())
            .zip(found.into_iter().map(|it| it.map(|_| width)))
            .collect())
    }

    async fn read_shard(&self, table: &RoutingTable, chain: &ChainInfo, chunk: ChunkId, blocks: u32) -> Result<Bytes> {
        let stopped = || crate::chunks::shards::Stopped(chain.id);
        let request = StorageRequest::Read {
            chain: chain.id,
            epoch: chain.epoch,
            chunk,
            first: BlockIndex(0),
            blocks,
            level: Level::One,
            not_before: ChunkVersion::NONE,
            session: SessionId::SYSTEM,
            snapshot: None,
            only_digest: false,
        };
        let (StorageResponse::Read { runs, .. }, payload) = self
            .storage_data(table, chain.head().ok_or_else(stopped)?, &request)
            .await?
        else {
            return Err(mismatch("storage node"));
        };
        let whole = dfs_shard::payload_of(0, &runs, payload);
        whole
            .filter(|it| it.len() == blocks as usize * dfs_shard::BLOCK_BYTES)
            .ok_or_else(|| Finding::Missing.into())
    }
}
