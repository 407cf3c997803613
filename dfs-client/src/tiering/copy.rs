//! Copies the bytes of a leaving file, and reads them back. The copy is sealed with the file's own
//! key, so the swap changes no key.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use dfs_common::erasure::DATA_SHARDS;
use dfs_common::planted::{self, Bug};
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::namespace::Attributes;
use dfs_common::wire::storage::Mutation;
use dfs_common::{BlockIndex, ChunkId, ChunkIndex, CutEpoch, Level, Result, SessionId};
use dfs_crypto::BlockCipher;
use futures_util::future::try_join_all;

use crate::chunks::{Durability, StoredData};
use crate::client::Client;
use crate::mount::state::Reading;

pub(super) const MIB: u64 = 1 << 20;

pub(super) struct FileCopy {
    pub(super) client: Client,
    /// As it was marked.
    pub(super) source: Attributes,
    pub(super) target: StoredData,
    pub(super) cipher: Arc<BlockCipher>,
    pub(super) session: SessionId,
}

impl FileCopy {
    fn seal(&self, index: ChunkIndex, first: BlockIndex, plain: &[u8]) -> Result<Bytes> {
        let mut sealed = Vec::with_capacity(plain.len().div_ceil(BLOCK_SIZE_BYTES) * dfs_shard::BLOCK_BYTES);
        self.cipher
            .seal(index, first, plain, &self.client.mount().nonces, &mut sealed)?;
        Ok(sealed.into())
    }

    /// Copies these parts of one MiB to replicas.
    pub(super) async fn replicate(&self, mebibyte: u64, parts: Vec<Range<u64>>) -> Result<()> {
        let plain = self.client.read_mebibyte(&self.source, mebibyte).await?;
        for part in parts {
            let within = (part.start - mebibyte * MIB) as usize..(part.end - mebibyte * MIB) as usize;
            self.write(part.start, &plain[within]).await?;
        }
        Ok(())
    }

    async fn write(&self, offset: u64, plain: &[u8]) -> Result<()> {
        let (mount, layout, deadline) = (self.client.mount(), self.target.layout, self.client.mount().deadline());
        let (index, first) = (layout.chunk_of(offset), layout.block_of(offset));
        let blocks = plain.len().div_ceil(BLOCK_SIZE_BYTES);
        let mutation = Mutation::Write {
            first,
            blocks: blocks as u32,
            last_length_bytes: (plain.len() - (blocks - 1) * BLOCK_SIZE_BYTES) as u32,
            conditions: Vec::new(),
        };
        let chain = mount.chunks.routing().chain_of(layout, index, deadline).await?;
        let (inode, chunk) = (self.target.inode, ChunkId::new(self.target.data, index));
        // The old copy has been on three disks for a long time.
        let durability = if planted::is(Bug::SwappedEarly) {
            Durability::Later
        } else {
            Durability::Now
        };
        let (whose, sealed) = (
            (self.session, CutEpoch::NONE, self.source.volume),
            self.seal(index, first, plain)?,
        );
        let written = mount.chunks.mutate(
            chain,
            (inode, chunk),
            whose,
            (Level::All, durability),
            &mutation,
            sealed,
            deadline,
        );
        written.await?;
        let reading = Reading {
            inode,
            snapshot: None,
            cipher: &self.cipher,
            level: Level::Quorum,
            session: self.session,
        };
        let (runs, back) = mount
            .open_blocks(reading, chain, chunk, (first, blocks as u32), mount.deadline())
            .await?;
        if runs.iter().map(|run| run.blocks as usize).sum::<usize>() != blocks || !back.starts_with(plain) {
            return Err(super::reason::Reason::ReadBack(offset).into());
        }
        Ok(())
    }

    /// Stores one chunk as six shards.
    pub(super) async fn encode(&self, index: ChunkIndex) -> Result<()> {
        let (mount, length) = (self.client.mount(), self.source.length_bytes);
        let start = self.target.layout.chunk_start(index);
        let end = length.min(self.target.layout.chunk_start(index.next()));
        let reads = (start / MIB..end.div_ceil(MIB)).map(|at| self.client.read_mebibyte(&self.source, at));
        let mut plain = try_join_all(reads.collect::<Vec<_>>()).await?.concat();
        let width = dfs_shard::shard_blocks(length, index.0);
        let shard_bytes = width as usize * BLOCK_SIZE_BYTES;
        plain.resize(DATA_SHARDS * shard_bytes, 0);
        let mut data: [Bytes; DATA_SHARDS] = Default::default();
        for ((shard, sealed), plain) in (0..).zip(&mut data).zip(plain.chunks(shard_bytes)) {
            *sealed = self.seal(index, BlockIndex(shard * width), plain)?;
        }
        drop(plain);
        let shards = mount
            .chunks
            .shards((self.target, index), self.session, mount.deadline())
            .await?;
        dfs_shard::store(&shards, data).await
    }
}
