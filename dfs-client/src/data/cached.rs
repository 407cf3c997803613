//! Reads through the cache on the local disk.
//!
//! Invariant: a cached piece is used only if its chunk still has that version. One small read asks
//! for the version. The answer stays true while a lease keeps other mounts from writing and this
//! one does not write. The file's attributes would not do: a writer can die before it reports.

use bytes::BytesMut;
use dfs_common::units::{BLOCK_SIZE_BYTES, MAX_IO_SIZE_BYTES};
use dfs_common::wire::namespace::Attributes;
use dfs_common::wire::storage::BlockRun;
use dfs_common::{BlockIndex, ChainId, ChunkId, Result};
use dfs_metrics::Count;
use tokio::time::Instant;

use super::unseal::open;
use crate::chunks::MemberBlocks;
use crate::disk_cache::{DiskCache, Piece};
use crate::mount::Mount;
use crate::mount::cached::{Calm, ChunkCache};
use crate::mount::state::FileState;

const PIECE_BLOCKS: u32 = (MAX_IO_SIZE_BYTES / BLOCK_SIZE_BYTES) as u32;

impl Mount {
    /// `None`: the file may change unnoticed.
    pub(super) fn calm(&self, file: &FileState) -> Option<Calm> {
        self.calm_of(file.inner.lock().attributes())
    }

    pub(super) fn calm_of(&self, attributes: &Attributes) -> Option<Calm> {
        let calm = Calm {
            recalls: self.session.recalls(),
            own_changes: self.chunks.changes(attributes.file.as_ref()?.data)?,
            change: attributes.change,
        };
        (!self.session.holds(attributes.inode) && self.session.vouches(attributes)).then_some(calm)
    }

    async fn read_noting(
        &self,
        (cache, file): (&ChunkCache, &FileState),
        (chain, chunk): (ChainId, ChunkId),
        blocks: (BlockIndex, u32),
        deadline: Instant,
    ) -> Result<MemberBlocks> {
        let (before, how) = (self.calm(file), (file.session, file.read_level));
        let found = self
            .chunks
            .read(
                chain,
                (file.inode, file.inode.snapshot(), chunk),
                blocks,
                how,
                &[],
                deadline,
            )
            .await?;
        if let Some(calm) = before {
            cache.versions.lock().put(chunk, (calm, found.version));
        }
        Ok(found)
    }

    /// `None`: the blocks of the replica that answered cannot be decrypted.
    async fn piece(
        &self,
        (cache, file): (&ChunkCache, &FileState),
        place: (ChainId, ChunkId),
        blocks: (BlockIndex, u32),
        deadline: Instant,
    ) -> Result<Option<(Vec<BlockRun>, BytesMut)>> {
        let (chunk, id) = (place.1, DiskCache::id(cache.cluster, place.1, blocks.0));
        if let Some(piece) = cache.disk.get(id).await {
            let known = cache.versions.lock().get(&chunk).copied();
            let version = match known.filter(|&(calm, _)| self.calm(file) == Some(calm)) {
                Some((_, version)) => version,
                None => {
                    self.read_noting((cache, file), place, (blocks.0, 1), deadline)
                        .await?
                        .version
                }
            };
            if version == piece.version
                && let Ok(plain) = open(&file.cipher, chunk, blocks, &piece.runs, &piece.payload)
            {
                Count::DiskCacheHits.add(1);
                return Ok(Some((piece.runs, plain)));
            }
        }
        Count::DiskCacheMisses.add(1);
        let MemberBlocks {
            version, runs, payload, ..
        } = self.read_noting((cache, file), place, blocks, deadline).await?;
        let Ok(plain) = open(&file.cipher, chunk, blocks, &runs, &payload) else {
            return Ok(None);
        };
        if !version.is_none() {
            cache
                .disk
                .put(
                    id,
                    Piece {
                        version,
                        runs: runs.clone(),
                        payload,
                    },
                )
                .await;
        }
        Ok(Some((runs, plain)))
    }

    /// Like [`Mount::open_blocks`], through the cache if there is one.
    pub(super) async fn open_cached(
        &self,
        file: &FileState,
        place: (ChainId, ChunkId),
        (first, blocks): (BlockIndex, u32),
        deadline: Instant,
    ) -> Result<(Vec<BlockRun>, BytesMut)> {
        let direct = || self.open_blocks(file.reading(), place.0, place.1, (first, blocks), deadline);
        let Some(cache) = self.cache.get().filter(|_| file.inode.snapshot().is_none()) else {
            return direct().await;
        };
        let (wanted, mut runs, mut plain) = (first.0..first.0 + blocks, Vec::new(), BytesMut::new());
        for start in (first.0 / PIECE_BLOCKS * PIECE_BLOCKS..wanted.end).step_by(PIECE_BLOCKS as usize) {
            let count = PIECE_BLOCKS.min(file.layout().blocks_per_chunk() - start);
            let piece = Box::pin(self.piece((cache, file), place, (BlockIndex(start), count), deadline));
            let Some((found, bytes)) = piece.await? else {
                return Box::pin(direct()).await;
            };
            runs.extend(
                found
                    .iter()
                    .flat_map(|run| run.each_block())
                    .filter(|run| wanted.contains(&run.first.0)),
            );
            let at = |block: u32| (block.clamp(start, start + count) - start) as usize * BLOCK_SIZE_BYTES;
            plain.extend_from_slice(&bytes[at(wanted.start)..at(wanted.end)]);
        }
        Ok((runs, plain))
    }
}
