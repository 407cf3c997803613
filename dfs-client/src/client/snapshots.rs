//! Reads whole trees for tools, without opening files and without filling any cache.
//!
//! Nothing protects a file that is read like this from a change or a purge, so it is meant for
//! snapshots.

use std::ops::Range;
use std::time::Duration;

use dfs_common::units::{BLOCK_SIZE_BYTES, MAX_IO_SIZE_BYTES};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{Attributes, FileAttributes, NamespaceAnswer, NamespaceRead, READS_MAX};
use dfs_common::wire::storage::RunsWanted;
use dfs_common::{BlockIndex, ChainId, ChunkId, ChunkIndex, ErrorCode, Level, Result, SnapshotId};

use super::Client;
use crate::leader::mismatch;
use crate::mount::reason::Reason;
use crate::mount::state::Reading;

fn data_of(file: &Attributes) -> Result<&FileAttributes> {
    let data = file.file.as_ref().ok_or(Reason::NotRegular(file.inode))?;
    data.layout.check()?;
    Ok(data)
}

impl Client {
    /// Has the group answer any number of reads, in order.
    pub async fn read_uncached(&self, reads: &[NamespaceRead]) -> Result<Vec<Result<NamespaceAnswer>>> {
        let (mount, mut all) = (self.mount(), Vec::with_capacity(reads.len()));
        let what = || "questions about inodes".to_owned();
        for reads in reads.chunks(READS_MAX) {
            let request = MetaRequest::Read {
                session: mount.session.id(),
                reads: reads.to_vec(),
            };
            match self
                .leader()
                .ask(&request, mount.deadline(), Duration::ZERO, &what)
                .await?
            {
                MetaResponse::Read(answers) if answers.len() == reads.len() => all.extend(answers),
                _ => return Err(mismatch()),
            }
        }
        Ok(all)
    }

    async fn chains_of(&self, data: &FileAttributes, chunks: Range<u32>) -> Result<Vec<ChainId>> {
        let (mount, layout) = (self.mount(), data.layout);
        let routing = mount
            .chunks
            .routing()
            .with_table(layout.table, mount.deadline())
            .await?;
        let table = routing.tables.get(&layout.table).ok_or(ErrorCode::StaleEpoch)?;
        let chunks = chunks.take(layout.chains(table).count());
        Ok(chunks
            .filter_map(|index| layout.chain_of(table, ChunkIndex(index)))
            .collect())
    }

    /// Reads the `index`th MiB of a file, or what the file has of it.
    pub async fn read_mebibyte(&self, file: &Attributes, index: u64) -> Result<Vec<u8>> {
        const _: () = assert!(MAX_IO_SIZE_BYTES >= 1 << 20, "a span must fit into one request");
        let (mount, data, offset) = (self.mount(), data_of(file)?, index << 20);
        let cipher = mount.session.cipher(file, data, mount.deadline()).await?;
        let mut all = Vec::new();
        for span in data
            .layout
            .spans(offset, file.length_bytes.saturating_sub(offset).min(1 << 20))
        {
            let chain = self
                .chains_of(data, span.index.0..span.index.0 + 1)
                .await?
                .pop()
                .ok_or_else(mismatch)?;
            let reading = Reading {
                inode: file.inode,
                cipher: &cipher,
                level: Level::Quorum,
                session: mount.session.id(),
            };
            let blocks = (
                BlockIndex(span.offset_bytes / BLOCK_SIZE_BYTES as u32),
                span.length_bytes.div_ceil(BLOCK_SIZE_BYTES as u32),
            );
            let (_, mut plain) = mount
                .open_blocks(
                    reading,
                    chain,
                    ChunkId::new(data.data, span.index),
                    blocks,
                    mount.deadline(),
                )
                .await?;
            plain.truncate(span.length_bytes as usize);
            if all.is_empty() {
                all = plain;
            } else {
                all.append(&mut plain);
            }
        }
        Ok(all)
    }

    /// Calls `each` for the bytes of a file that are not in holes, in no order. With `since`, for
    /// those that were written or removed after that snapshot instead.
    pub async fn find_ranges(
        &self,
        file: &Attributes,
        since: Option<SnapshotId>,
        mut each: impl FnMut(Range<u64>),
    ) -> Result<()> {
        let (mount, data) = (self.mount(), data_of(file)?);
        if since.is_none() && !data.sparse {
            each(0..file.length_bytes);
            return Ok(());
        }
        let wanted = since.map_or(RunsWanted::First, |id| RunsWanted::ChangedSince(id.slot()));
        let chunks = u32::try_from(file.length_bytes.div_ceil(data.layout.chunk_size_bytes.into())).unwrap_or(u32::MAX);
        for chain in self.chains_of(data, 0..chunks).await? {
            let mut from = Some((ChunkIndex(0), BlockIndex(0)));
            while let Some(start) = from {
                let found = mount
                    .chunks
                    .file_runs(chain, (file.inode, data.data), start, wanted, mount.deadline())
                    .await?;
                for run in &found.runs {
                    let start = data.layout.block_start(run.chunk, run.first).min(file.length_bytes);
                    each(start..(start + u64::from(run.blocks) * BLOCK_SIZE_BYTES as u64).min(file.length_bytes));
                }
                from = found
                    .runs
                    .last()
                    .filter(|_| found.more)
                    .map(|run| (run.chunk, BlockIndex(run.first.0 + run.blocks)));
            }
        }
        Ok(())
    }
}
