//! Removes data from a file's chunks, durably and in one truncation epoch.
//! [`truncate`](super::truncate) decides when, and what the file's length becomes.

use std::sync::Arc;

use bytes::Bytes;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::storage::{BlockCondition, Mutation};
use dfs_common::{BlockIndex, ChainId, ChunkId, ChunkIndex, ChunkVersion, CutEpoch, Error, ErrorCode, Result};
use dfs_file::acknowledged::{Base, WrittenRun};
use dfs_tasks::trace;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::waiting::join_all;
use crate::chunks::Durability;
use crate::mount::Mount;
use crate::mount::state::FileState;

/// Up to this many chunks are removed with one request each. For more, each chain gets one request
/// for a range.
const MAX_REMOVALS: u32 = 64;

impl Mount {
    /// Removes what the chunks have from `length` on, up to `before` if it is known, else to the
    /// end of the data. The removal is durable, because the file may grow over that range.
    pub(super) async fn cut_chunks(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        length: u64,
        before: Option<u64>,
        cut: CutEpoch,
        deadline: Instant,
    ) -> Result<()> {
        let layout = file.layout();
        let boundary = layout.chunk_of(length);
        let within = (length - layout.chunk_start(boundary)) as usize;
        let first_whole = if within == 0 { boundary } else { boundary.next() };
        let mut tasks = JoinSet::new();
        if within > 0 {
            let (mount, file) = (Arc::clone(self), Arc::clone(file));
            tasks.spawn(dfs_tasks::erased(trace::follow(async move {
                mount.cut_chunk(&file, boundary, within, cut, deadline).await
            })));
        }
        let whole =
            before.map(|before| (layout.chunk_of(before.saturating_sub(1)).0 + 1).saturating_sub(first_whole.0));
        match whole.filter(|&whole| whole <= MAX_REMOVALS) {
            Some(whole) => {
                for index in first_whole.0..first_whole.0 + whole {
                    let (mount, file) = (Arc::clone(self), Arc::clone(file));
                    tasks.spawn(dfs_tasks::erased(trace::follow(async move {
                        let chunk = (ChunkIndex(index), cut);
                        mount
                            .cut_mutation(&file, chunk, &Mutation::Remove, Bytes::new(), deadline)
                            .await
                            .map(|_| ())
                    })));
                }
            }
            None => {
                for chain in self.chains(&file.layout(), deadline).await? {
                    let (mount, file) = (Arc::clone(self), Arc::clone(file));
                    tasks.spawn(dfs_tasks::erased(trace::follow(async move {
                        mount.remove_range(&file, chain, (first_whole, cut), deadline).await
                    })));
                }
            }
        }
        join_all(tasks).await.map(|_| ())
    }

    async fn remove_range(
        &self,
        file: &FileState,
        chain: ChainId,
        (from, cut): (ChunkIndex, CutEpoch),
        deadline: Instant,
    ) -> Result<()> {
        loop {
            let (level, whose) = (file.write_level, (file.session, cut, file.volume));
            let removed = self
                .chunks
                .remove_range(chain, level, (file.inode, file.data()), from, whose, deadline);
            let epoch = removed.await?;
            let whose = (file.session, file.inode);
            match self.chunks.sync(chain, level, (epoch, level), whose, deadline).await {
                // The chain lost power in between, so try again.
                Err(error) if error.code == ErrorCode::UnsyncedLost && Instant::now() < deadline => {}
                outcome => return outcome,
            }
        }
    }

    /// Cuts the chunk that contains the new end. The blocks beyond the end become holes, and the
    /// last block is shortened.
    async fn cut_chunk(
        &self,
        file: &FileState,
        index: ChunkIndex,
        within: usize,
        cut: CutEpoch,
        deadline: Instant,
    ) -> Result<()> {
        let blocks = within.div_ceil(BLOCK_SIZE_BYTES);
        let keep = within % BLOCK_SIZE_BYTES;
        // Sent even if no blocks follow, because writers that do not know of the cut learn of it
        // from the chunk.
        let mutation = Mutation::truncate(blocks as u32);
        self.cut_mutation(file, (index, cut), &mutation, Bytes::new(), deadline)
            .await?;
        if keep > 0 {
            let block = BlockIndex((blocks - 1) as u32);
            let shorten = |bytes: &mut Vec<u8>| bytes.truncate(keep);
            self.edit_block(file, (index, cut), block, &shorten, deadline).await?;
        }
        Ok(())
    }

    /// Durably applies `edit` to the content of a block, unless that changes nothing.
    pub(super) async fn edit_block(
        &self,
        file: &FileState,
        (index, cut): (ChunkIndex, CutEpoch),
        block: BlockIndex,
        edit: &(dyn Fn(&mut Vec<u8>) + Sync),
        deadline: Instant,
    ) -> Result<()> {
        loop {
            let chain = self.chain_of(file, index, deadline).await?;
            let (version, mut base) = self.read_block(file, chain, index, block, deadline).await?;
            let before = base.clone();
            edit(&mut base);
            if base == before {
                return Ok(());
            }
            let mut sealed = Vec::new();
            file.cipher
                .seal(index, block, &base, &self.nonces, &mut sealed)
                .map_err(Error::from)?;
            let mutation = Mutation::Write {
                first: block,
                blocks: 1,
                last_length_bytes: base.len() as u32,
                conditions: vec![BlockCondition { block, version }],
            };
            let cut = self
                .cut_mutation(file, (index, cut), &mutation, Bytes::from(sealed), deadline)
                .await;
            match cut {
                Err(error) if error.code == ErrorCode::ConditionFailed && Instant::now() < deadline => {}
                Err(error) => return Err(error),
                Ok(after) => {
                    // The chain may have lost what this mount had written to the block before. The
                    // recorded base reveals that.
                    let spans = self.chunks.routing().kept_spans(chain, file.write_level);
                    let mut inner = file.inner.lock();
                    inner.found(&file.layout(), (chain, index, block), version, &base, &spans);
                    inner.kept_mut().rewritten(&WrittenRun {
                        chunk: index,
                        first: block,
                        blocks: 1,
                        version: after,
                        bases: vec![Base {
                            block,
                            version,
                            length_bytes: base.len(),
                        }],
                    });
                    return Ok(());
                }
            }
        }
    }

    pub(super) async fn cut_mutation(
        &self,
        file: &FileState,
        (index, cut): (ChunkIndex, CutEpoch),
        mutation: &Mutation,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<ChunkVersion> {
        let chain = self.chain_of(file, index, deadline).await?;
        let chunk = ChunkId::new(file.data(), index);
        let how = (file.write_level, Durability::Now);
        self.chunks
            .mutate(
                chain,
                (file.inode, chunk),
                (file.session, cut, file.volume),
                how,
                mutation,
                payload,
                deadline,
            )
            .await
            .map(|written| written.version)
    }
}
