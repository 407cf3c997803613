//! Sends a slab as runs of whole blocks: completes the blocks that it covers in part, seals them,
//! and writes them on the condition that nobody has changed those since.

use std::sync::Arc;

use bytes::Bytes;
use dfs_common::clone::Layers;
use dfs_common::planted::{self, Bug};
use dfs_common::units::{BLOCK_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::wire::storage::{BlockCondition, Mutation};
use dfs_common::{BlockIndex, ChainId, ChunkId, ChunkIndex, ChunkVersion, CutEpoch, Error, ErrorCode, Result};
use dfs_file::acknowledged::{AcknowledgedRun, Base, Tail, WrittenRun};
use dfs_file::blocks::{PlannedRun, plan};
use dfs_file::dirty::Slab;
use dfs_net::BoxFuture;
use futures_util::TryStreamExt;
use futures_util::future::join_all;
use tokio::time::Instant;

use super::layers::{VersionedBlock, absent};
use super::waiting::{overlapped, timeout};
use crate::chunks::{Durability, WriteReceipt};
use crate::mount::Mount;
use crate::mount::reason::Reason;
use crate::mount::state::FileState;

/// Where the rest of a partially written block comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BaseFrom {
    /// What this mount remembers, if it does. If that is wrong, the condition of the write fails.
    Memory,
    Chain,
}

impl Mount {
    pub(super) async fn send_slab(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        slab: &Arc<Slab>,
        durability: Durability,
        deadline: Instant,
    ) -> Result<Vec<AcknowledgedRun>> {
        let permits = slab.size_bytes as u32;
        let no_room = || {
            format!(
                "write to inode {}: the requests before it have not finished",
                file.inode
            )
        };
        let _file_room = timeout(deadline, file.in_flight.acquire_many(permits), no_room).await?;
        let _room = timeout(deadline, self.in_flight.acquire_many(permits), no_room).await?;
        self.session.leased(deadline).await?;
        self.check_session(file)?;
        let runs = plan(&file.layout(), &slab.extents).into_iter();
        let writes = runs.map(|run| Box::pin(self.write_run(file, (slab, run), durability, deadline)));
        join_all(writes).await.into_iter().collect()
    }

    /// Writes one run of blocks: merges the bases of partially written blocks, seals the run and
    /// sends it. Starts again if another mount wrote to one of the blocks or cut the file.
    async fn write_run(
        &self,
        file: &FileState,
        (slab, mut run): (&Slab, PlannedRun<'_>),
        durability: Durability,
        deadline: Instant,
    ) -> Result<AcknowledgedRun> {
        let chain = self.chain_of(file, run.chunk, deadline).await?;
        let mut from = BaseFrom::Memory;
        let mut attempt = 0;
        loop {
            let layers = file.layers();
            let (conditions, bases) = match self.merge_bases(file, chain, &mut run, (from, &layers), deadline).await {
                Err(error) if self.has_lost_base(file, &layers, &error, deadline).await => continue,
                merged => merged?,
            };
            // No condition on a block would notice that a cut has trimmed them.
            if file.layers() != layers {
                continue;
            }
            let mut cut = file.cut();
            if cut.is_cutting() {
                return Err(Reason::Truncating(file.inode).into());
            }
            // With a base or an epoch from after its lease, the run would replace what others have
            // appended since, and no chain could tell.
            if !self.is_in_place(file, slab) && !planted::is(Bug::PlaceCheckedOnce) {
                return Err(Reason::PlaceUnknown(file.inode).into());
            }
            if durability == Durability::Later {
                self.note_start(file, chain);
            }
            let mut sent = self
                .send_run(file, chain, &run, (conditions.clone(), cut), durability, deadline)
                .await;
            if planted::is(Bug::StaleCutIgnored) && sent.as_ref().is_err_and(|error| error.code == ErrorCode::StaleCut)
            {
                self.refresh(file, deadline).await?;
                // With an old epoch, the next sync would notice the loss.
                let epoch = dfs_common::Epoch(u64::MAX);
                (sent, cut) = (
                    Ok(WriteReceipt {
                        epoch,
                        ..WriteReceipt::default()
                    }),
                    file.cut(),
                );
            }
            match sent {
                Ok(written) => {
                    let number = match durability {
                        Durability::Now => self.next_number(),
                        Durability::Later => self.note_acknowledged(file, chain, written.epoch),
                    };
                    note_tail(file, &run, written.version);
                    let bases = self.note_bases(file, (chain, run.chunk), &conditions, &bases);
                    return Ok(AcknowledgedRun {
                        run: WrittenRun {
                            chunk: run.chunk,
                            first: run.first,
                            blocks: run.blocks(),
                            version: written.version,
                            bases,
                        },
                        cut,
                        number,
                    });
                }
                // Another mount wrote to one of the blocks since its base was read, so read, merge
                // and write again.
                Err(error) if error.code == ErrorCode::ConditionFailed && Instant::now() < deadline => {}
                Err(error) if error.code == ErrorCode::StaleCut && Instant::now() < deadline => {
                    self.learn_of_cut(file, &run, error, deadline).await?;
                }
                Err(error) => return Err(error),
            }
            from = BaseFrom::Chain;
            attempt += 1;
            tokio::time::sleep(dfs_file::retry::pause(attempt) / 8).await;
        }
    }

    /// Records what a run was written on. That is done only after the write, because the chunk is
    /// then known to have seen no cut that this mount does not know of.
    fn note_bases(
        &self,
        file: &FileState,
        (chain, chunk): (ChainId, ChunkIndex),
        conditions: &[BlockCondition],
        bases: &[Vec<u8>],
    ) -> Vec<Base> {
        let spans = self.chunks.routing().kept_spans(chain, file.write_level);
        let mut inner = file.inner.lock();
        let note = |(&BlockCondition { block, version }, base): (&BlockCondition, &Vec<u8>)| {
            inner.found(&file.layout(), (chain, chunk, block), version, base, &spans);
            Base {
                block,
                version,
                length_bytes: base.len(),
            }
        };
        conditions.iter().zip(bases).map(note).collect()
    }

    /// Another mount has cut the file. If this run extends it, that may have been to keep the run
    /// out, so it must be checked again.
    async fn learn_of_cut(
        &self,
        file: &FileState,
        run: &PlannedRun<'_>,
        error: Error,
        deadline: Instant,
    ) -> Result<()> {
        let end = file.layout().block_start(run.chunk, run.first) + run.data.len() as u64;
        if file.is_within_right(end) {
            self.refresh(file, deadline).await
        } else {
            Err(error)
        }
    }

    /// Fills in the missing parts of partially written blocks. Returns the bases, and the
    /// conditions under which they are valid.
    async fn merge_bases(
        &self,
        file: &FileState,
        chain: ChainId,
        run: &mut PlannedRun<'_>,
        (from, layers): (BaseFrom, &Layers),
        deadline: Instant,
    ) -> Result<(Vec<BlockCondition>, Vec<Vec<u8>>)> {
        let chunk = run.chunk;
        let known = |&block| {
            (
                block,
                remembered_base(file, chunk, block).filter(|_| from == BaseFrom::Memory),
            )
        };
        let partial: Vec<_> = run.partial.keys().map(known).collect();
        // Whole blocks between them are not read: they may be damaged, and are replaced anyway.
        let neighbours = partial.chunk_by(|a, b| a.1.is_none() && b.1.is_none() && b.0.0 == a.0.0 + 1);
        let reads = neighbours.map(|blocks| self.bases_of(file, (chain, chunk), blocks, deadline));
        let found = overlapped(reads.collect()).try_concat().await?;
        let blocks = partial.iter().map(|&(block, _)| block);
        let mut below = self
            .blocks_of_base(file, layers, (chunk, absent(blocks.clone(), &found)), deadline)
            .await?;
        let merge = |(block, (version, base)): (BlockIndex, VersionedBlock)| {
            run.merge(block, below.remove(&block).as_ref().unwrap_or(&base));
            (BlockCondition { block, version }, base)
        };
        Ok(blocks.zip(found).map(merge).unzip())
    }

    /// The present content and versions of consecutive blocks. A remembered one comes alone.
    fn bases_of<'a>(
        &'a self,
        file: &'a FileState,
        (chain, chunk): (ChainId, ChunkIndex),
        blocks: &'a [(BlockIndex, Option<VersionedBlock>)],
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Vec<VersionedBlock>>> {
        Box::pin(async move {
            let found = match blocks {
                [] => Vec::new(),
                [(_, Some(remembered)), ..] => vec![remembered.clone()],
                [(first, None), ..] => {
                    let range = (*first, blocks.len() as u32);
                    self.read_blocks(file, chain, chunk, range, deadline).await?
                }
            };
            for ((block, _), (_, base)) in blocks.iter().zip(&found) {
                self.check_within(file, (chunk, *block), base.len(), deadline).await?;
            }
            Ok(found)
        })
    }

    /// Checks that the file reaches to the end of a block that was found. If not, the block
    /// contains what another mount left beyond the end of the file.
    async fn check_within(
        &self,
        file: &FileState,
        (index, block): (ChunkIndex, BlockIndex),
        length: usize,
        deadline: Instant,
    ) -> Result<()> {
        let end = file.layout().block_start(index, block) + length as u64;
        if length == 0 || end <= file.stable_length() {
            return Ok(());
        }
        self.refresh(file, deadline).await?;
        if end <= file.stable_length() {
            return Ok(());
        }
        Err(Reason::WrittenBeyondEnd {
            inode: file.inode,
            chunk: index,
            block,
        }
        .into())
    }

    /// Seals a run and sends it to its chain, which applies it if the blocks are at the versions in
    /// `conditions`.
    pub(super) async fn send_run(
        &self,
        file: &FileState,
        chain: ChainId,
        run: &PlannedRun<'_>,
        (conditions, cut): (Vec<BlockCondition>, CutEpoch),
        durability: Durability,
        deadline: Instant,
    ) -> Result<WriteReceipt> {
        let mutation = Mutation::Write {
            first: run.first,
            blocks: run.blocks(),
            last_length_bytes: run.last_length_bytes(),
            conditions: if planted::is(Bug::ConditionDropped) {
                Vec::new()
            } else {
                conditions
            },
        };
        let mut sealed = Vec::with_capacity(run.data.len() + run.blocks() as usize * SEAL_SIZE_BYTES);
        file.cipher
            .seal(run.chunk, run.first, &run.data, &self.nonces, &mut sealed)
            .map_err(Error::from)?;
        let chunk = ChunkId::new(file.data(), run.chunk);
        let how = (file.write_level, durability);
        self.chunks
            .mutate(
                chain,
                (file.inode, chunk),
                (file.session, cut, file.volume),
                how,
                &mutation,
                Bytes::from(sealed),
                deadline,
            )
            .await
    }

    /// The chain of a chunk, once the file's chain table is known.
    pub(super) async fn chain_of(&self, file: &FileState, index: ChunkIndex, deadline: Instant) -> Result<ChainId> {
        let table = self.chunks.routing().with_table(file.layout().table, deadline).await?;
        file.chain_of(&table, index)
    }
}

/// The content and version of a partially written block, if this mount expects to know them.
fn remembered_base(file: &FileState, chunk: ChunkIndex, block: BlockIndex) -> Option<VersionedBlock> {
    let inner = file.inner.lock();
    let start = file.layout().block_start(chunk, block);
    // Beyond the end it is useless, because the file was truncated since.
    if let Some(tail) = inner.tail()
        && tail.chunk == chunk
        && tail.block == block
        && start + tail.content.len() as u64 <= inner.stable_length()
    {
        return Some((tail.version, tail.content.clone()));
    }
    (start >= inner.stable_length()).then(|| (ChunkVersion::NONE, Vec::new()))
}

/// Remembers a short last block as the base of the next append.
fn note_tail(file: &FileState, run: &PlannedRun<'_>, version: ChunkVersion) {
    let last = BlockIndex(run.first.0 + run.blocks().saturating_sub(1));
    let content = run.block(last);
    let short = content.len() < BLOCK_SIZE_BYTES;
    let mut inner = file.inner.lock();
    if short {
        inner.set_tail(Some(Tail {
            chunk: run.chunk,
            block: last,
            version,
            content: content.to_vec(),
        }));
    } else if inner.tail().is_some_and(|tail| {
        tail.chunk == run.chunk && (run.first.0..run.first.0 + run.blocks()).contains(&tail.block.0)
    }) {
        inner.set_tail(None);
    }
}
