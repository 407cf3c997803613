//! Reads a small file on a chain without opening it.
//!
//! Nothing keeps such a file from being purged or truncated meanwhile, and what is gone then looks
//! like a hole. So only a read that finds every block counts.

use bytes::Bytes;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::namespace::Attributes;
use dfs_common::wire::storage::BlockRun;
use dfs_common::{BlockIndex, ChainId, ChunkId, ChunkIndex, DataId, InodeId, Level, Result};
use dfs_crypto::block::BlockCipher;

use crate::mount::Mount;
use crate::mount::state::Reading;

const SMALL_FILE_BYTES: u64 = 256 << 10;

/// A file that one request to a storage node can read.
#[derive(Clone, Copy)]
pub(crate) struct SmallFile {
    pub(super) inode: InodeId,
    data: DataId,
    chain: ChainId,
    pub(super) length_bytes: u64,
    pub(super) level: Level,
}

impl Mount {
    /// `None`: it is empty, inline or too large, or its chain is not known here yet.
    pub(crate) fn small_file(&self, attributes: &Attributes) -> Option<SmallFile> {
        let (file, length_bytes) = (attributes.file.as_ref()?, attributes.length_bytes);
        file.layout.check().ok()?;
        if file.placement.is_in_metadata()
            || file.placement == dfs_common::inline::Placement::Cold
            || !(1..=SMALL_FILE_BYTES).contains(&length_bytes)
            || file.layout.chunk_of(length_bytes - 1).0 != 0
        {
            return None;
        }
        let routing = self.chunks.routing().current();
        let chains = routing.tables.get(&file.layout.table)?;
        Some(SmallFile {
            inode: attributes.inode,
            data: file.data,
            chain: file.layout.chain_of(chains, ChunkIndex(0))?,
            length_bytes,
            level: self.bounds.read_level.unwrap_or(attributes.policy.read),
        })
    }

    /// `None`: it has holes, and only an open file knows what they stand for.
    pub(crate) async fn read_small(&self, file: SmallFile, cipher: &BlockCipher) -> Result<Option<Bytes>> {
        let reading = Reading {
            inode: file.inode,
            snapshot: file.inode.snapshot(),
            cipher,
            level: file.level,
            session: self.session.id(),
        };
        let length = file.length_bytes as usize;
        let chunk = ChunkId::new(file.data, ChunkIndex(0));
        let blocks = length.div_ceil(BLOCK_SIZE_BYTES) as u32;
        let (runs, mut plain) = self
            .open_blocks(reading, file.chain, chunk, (BlockIndex(0), blocks), self.deadline())
            .await?;
        plain.truncate(length);
        let is_whole = runs.iter().map(BlockRun::data_size_bytes).sum::<usize>() >= length;
        Ok(is_whole.then(|| plain.into()))
    }
}
