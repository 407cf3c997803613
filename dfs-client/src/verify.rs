//! Checks that a file is intact on every replica: reads each of its blocks from each replica, and
//! opens it with the file's key.
//!
//! `chain verify` compares replicas without a key. This check also finds what checksums cannot: a
//! block that was sealed for another place or with another key.

mod cold;

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::inline::Placement;
use dfs_common::units::{BLOCK_SIZE_BYTES, MAX_IO_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::wire::namespace::{Attributes, FileAttributes};
use dfs_common::wire::storage::{BlockRun, StorageRequest, StorageResponse};
use dfs_common::{
    BlockIndex, ChainInfo, ChunkId, ChunkIndex, ChunkVersion, ErrorCode, Level, Result, RetryClass, RoutingTable,
    SessionId, SnapshotSlot, StorageId,
};
use dfs_crypto::RootKey;
use dfs_crypto::block::BlockCipher;
use tokio::time::Instant;

use crate::admin::{AdminClient, ChunkPlace, mismatch};
use crate::chunks::StoredData;
use crate::data::inline::open_inline;
use crate::data::unseal::open;
use crate::keys::Keys;

/// Blocks per read.
const PART_BLOCKS: u32 = (MAX_IO_SIZE_BYTES / BLOCK_SIZE_BYTES) as u32;

/// How long the replicas of a chunk may differ while a client writes to it.
const CONVERGE_WITHIN: Duration = Duration::from_secs(5);

const PAUSE: Duration = Duration::from_millis(100);

/// What one replica has of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicaReport {
    pub chunks: u64,
    /// Blocks that were read and opened.
    pub blocks: u64,
    /// What is wrong, one line each.
    pub bad: Vec<String>,
}

/// A file on all its replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileReport {
    pub replicas: BTreeMap<StorageId, ReplicaReport>,
    /// Chunks that were checked on fewer replicas than the chain has members, and why.
    pub missing: Vec<String>,
    /// The block of an inline file, as the metadata group has it.
    pub inline: Option<ReplicaReport>,
}

impl FileReport {
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.replicas
            .values()
            .chain(&self.inline)
            .all(|replica| replica.bad.is_empty())
    }

    fn add(&mut self, node: StorageId, chunk: ChunkIndex, found: Result<ReplicaChunk>) {
        let replica = self.replicas.entry(node).or_default();
        match found {
            Ok(found) => {
                replica.chunks += 1;
                replica.blocks += found.blocks;
                replica.bad.extend(found.bad);
            }
            Err(error) if error.retry_class() == RetryClass::Fatal => {
                replica.bad.push(format!("chunk {chunk}: {error}"));
            }
            Err(error) => self
                .missing
                .push(format!("chunk {chunk}: storage-{node} was not checked: {error}")),
        }
    }
}

/// What opens the files that are verified.
#[derive(Clone, Copy, Debug)]
pub enum KeySource<'a> {
    Keys(&'a Keys),
    Root(&'a RootKey),
}

impl<'a, K: Borrow<Keys>> From<&'a K> for KeySource<'a> {
    fn from(keys: &'a K) -> Self {
        Self::Keys(keys.borrow())
    }
}

impl<'a> From<&'a RootKey> for KeySource<'a> {
    fn from(root: &'a RootKey) -> Self {
        Self::Root(root)
    }
}

/// One chunk on one replica.
struct ReplicaChunk {
    version: ChunkVersion,
    blocks: u64,
    /// Of everything that was read.
    digest: blake3::Hash,
    bad: Vec<String>,
}

impl AdminClient {
    /// Reads and opens every block of a regular file and of its bases on every replica that is in
    /// sync.
    ///
    /// # Errors
    /// `InvalidArgument` if it is not a regular file, and problems with the routing table or the
    /// key. Problems with a replica are in the report.
    pub async fn verify_file(&self, attributes: &Attributes, keys: impl Into<KeySource<'_>>) -> Result<FileReport> {
        let derived;
        let keys = match keys.into() {
            KeySource::Keys(keys) => keys,
            KeySource::Root(root) => {
                derived = self.keys(root.into());
                &derived
            }
        };
        let (mut places, mut report) = (self.locate(attributes).await?, FileReport::default());
        let Some(file) = &attributes.file else {
            return Ok(report);
        };
        let mut cipher = self.cipher(keys, attributes, file).await?;
        if file.placement.is_in_metadata() {
            if let Some(block) = self.inline_block(attributes.inode).await? {
                let bad: Vec<_> = open_inline(&cipher, &block)
                    .err()
                    .map(|error| error.detail)
                    .into_iter()
                    .collect();
                report.inline = Some(ReplicaReport {
                    chunks: 0,
                    blocks: bad.is_empty().into(),
                    bad,
                });
                return Ok(report);
            }
            let moved = FileAttributes {
                placement: Placement::Chains,
                ..file.clone()
            };
            places = self
                .locate(&Attributes {
                    file: Some(moved),
                    ..attributes.clone()
                })
                .await?;
        }
        places.retain(|_| file.placement != Placement::Cold);
        self.verify_data(
            StoredData::own(attributes.inode, file.data, file.layout),
            &cipher,
            places,
            &mut report,
        )
        .await?;
        for (layer, visible) in file.layers.visible() {
            if layer.base.is_cold() {
                return self.verify_cold((layer, &visible), &cipher, report).await;
            }
            cipher = Arc::new(cipher.open_base(layer.base.data, &layer.key)?);
            let source = FileAttributes {
                layout: layer.layout,
                ..file.clone()
            };
            places = self
                .locate(&Attributes {
                    file: Some(source),
                    ..attributes.clone()
                })
                .await?;
            places.retain(|place| {
                let next = visible.first_from(layer.layout.chunk_start(place.index));
                next.is_some_and(|range| layer.layout.chunk_of(range.start) == place.index)
            });
            self.verify_data(
                StoredData::of_base(attributes.inode, layer),
                &cipher,
                places,
                &mut report,
            )
            .await?;
        }
        Ok(report)
    }

    async fn verify_data(
        &self,
        stored: StoredData,
        cipher: &BlockCipher,
        places: Vec<ChunkPlace>,
        report: &mut FileReport,
    ) -> Result<()> {
        let mut table = self.table().await?;
        let blocks = stored.layout.blocks_per_chunk();
        for mut place in places {
            let until = Instant::now() + CONVERGE_WITHIN;
            let all = loop {
                let look = Look {
                    admin: self,
                    table: &table,
                    chain: &place.chain,
                    chunk: ChunkId::new(stored.data, place.index),
                    snapshot: stored.snapshot,
                    blocks,
                    cipher,
                };
                let all = look.converged().await;
                if all.iter().all(|(_, found)| found.is_ok()) || Instant::now() >= until {
                    break all;
                }
                // A replica that does not answer may have left the chain, and one that refuses may
                // know a newer configuration. Neither says anything about its data.
                tokio::time::sleep(PAUSE).await;
                table = self.table().await?;
                if let Some(chain) = table.chain(place.chain.id) {
                    place.chain = chain.clone();
                }
            };
            let mut serving = 0;
            for (node, found) in all {
                serving += 1;
                report.add(node, place.index, found);
            }
            let members = place.chain.members.len();
            if serving < members {
                report.missing.push(missing(&place.chain, place.index, serving));
            }
        }
        Ok(())
    }
}

/// One chunk, and what is needed to check it.
struct Look<'a> {
    admin: &'a AdminClient,
    table: &'a RoutingTable,
    chain: &'a ChainInfo,
    chunk: ChunkId,
    snapshot: Option<SnapshotSlot>,
    blocks: u32,
    cipher: &'a BlockCipher,
}

impl Look<'_> {
    /// What every serving member has of the chunk. Reads again while they differ, since writes may
    /// be in flight, or damage is being repaired.
    async fn converged(&self) -> Vec<(StorageId, Result<ReplicaChunk>)> {
        let until = Instant::now() + CONVERGE_WITHIN;
        loop {
            let mut all = Vec::new();
            for node in self.chain.serving() {
                all.push((node, self.on_replica(node).await));
            }
            let mut found = all.iter().filter_map(|(_, found)| found.as_ref().ok());
            let first = found.next().map(|found| (found.version, found.digest));
            let differ = found.any(|found| first != Some((found.version, found.digest)));
            if !differ {
                return all;
            }
            if Instant::now() >= until {
                self.name_differences(&mut all);
                return all;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn name_differences(&self, all: &mut [(StorageId, Result<ReplicaChunk>)]) {
        let mut first: Option<(StorageId, ChunkVersion, blake3::Hash)> = None;
        for (node, found) in all {
            let Ok(found) = found else { continue };
            match first {
                None => first = Some((*node, found.version, found.digest)),
                // Damage has been reported already.
                Some((of, version, digest))
                    if (found.version, found.digest) != (version, digest) && found.bad.is_empty() =>
                {
                    found.bad.push(format!(
                        "chunk {}: version {} differs from the copy on storage-{of} (version {version})",
                        self.chunk.index, found.version
                    ));
                }
                Some(_) => {}
            }
        }
    }

    async fn on_replica(&self, node: StorageId) -> Result<ReplicaChunk> {
        let mut digest = blake3::Hasher::new();
        let mut found = ReplicaChunk {
            version: ChunkVersion::NONE,
            blocks: 0,
            digest: digest.finalize(),
            bad: Vec::new(),
        };
        for first in (0..self.blocks).step_by(PART_BLOCKS as usize) {
            let part = (BlockIndex(first), PART_BLOCKS.min(self.blocks - first));
            match self.part(node, part).await {
                Ok((version, runs, payload)) => {
                    found.version = version;
                    found.blocks += runs.iter().map(|run| u64::from(run.blocks)).sum::<u64>();
                    add(&mut digest, &runs, &payload);
                }
                Err(error) if error.code == ErrorCode::Corrupt => self.each_block(node, part, &mut found).await?,
                Err(error) => return Err(error),
            }
        }
        found.digest = digest.finalize();
        Ok(found)
    }

    /// Reads the blocks of a part one by one, and reports the bad ones.
    async fn each_block(&self, node: StorageId, part: (BlockIndex, u32), found: &mut ReplicaChunk) -> Result<()> {
        let (first, blocks) = part;
        for block in first.0..first.0 + blocks {
            match self.part(node, (BlockIndex(block), 1)).await {
                Ok((version, runs, _)) => {
                    found.version = version;
                    found.blocks += runs.len() as u64;
                }
                Err(error) if error.code == ErrorCode::Corrupt => {
                    let index = self.chunk.index;
                    found.bad.push(format!("chunk {index} block {block}: {}", error.detail));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Reads blocks from one replica, and checks that they open.
    async fn part(
        &self,
        node: StorageId,
        (first, blocks): (BlockIndex, u32),
    ) -> Result<(ChunkVersion, Vec<BlockRun>, Bytes)> {
        let request = StorageRequest::Read {
            chain: self.chain.id,
            epoch: self.chain.epoch,
            chunk: self.chunk,
            first,
            blocks,
            level: Level::One,
            not_before: ChunkVersion::NONE,
            session: SessionId::SYSTEM,
            snapshot: self.snapshot,
            only_digest: false,
        };
        let (response, payload) = self.admin.storage_data(self.table, node, &request).await?;
        let StorageResponse::Read { version, runs } = response else {
            return Err(mismatch("storage node"));
        };
        open(self.cipher, self.chunk, (first, blocks), &runs, &payload)?;
        Ok((version, runs, payload))
    }
}

/// Hashes block by block, since replicas may store the same blocks in runs of different lengths.
fn add(digest: &mut blake3::Hasher, runs: &[BlockRun], payload: &[u8]) {
    let mut at = 0;
    for run in runs {
        let mut seal = at;
        let mut data = at + run.blocks as usize * SEAL_SIZE_BYTES;
        for block in run.each_block() {
            let length = block.last_length_bytes as usize;
            let version = block.version;
            digest.update(format!("{} {version} {length} ", block.first).as_bytes());
            for (from, size) in [(seal, SEAL_SIZE_BYTES), (data, length)] {
                digest.update(payload.get(from..from + size).unwrap_or_default());
            }
            seal += SEAL_SIZE_BYTES;
            data += length;
        }
        at += run.payload_size_bytes();
    }
}

fn missing(chain: &ChainInfo, chunk: ChunkIndex, serving: usize) -> String {
    let members = chain.members.len();
    format!(
        "chunk {chunk}: chain {} has {serving} of {members} replicas in sync; the others were not checked",
        chain.id
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_that_cannot_be_asked_is_unchecked_and_not_damaged() {
        let mut report = FileReport::default();
        for code in [ErrorCode::StaleEpoch, ErrorCode::LeaseLost] {
            report.add(StorageId(1), ChunkIndex(0), Err(code.into()));
        }
        assert!(report.is_sound());
        assert_eq!(report.missing.len(), 2);
        report.add(StorageId(1), ChunkIndex(0), Err(ErrorCode::BadMessage.into()));
        assert!(!report.is_sound());
    }
}
