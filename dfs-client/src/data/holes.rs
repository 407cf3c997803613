//! Finds where a file has data and where it has holes, and how much storage it uses.
//!
//! A file that never grew over unwritten blocks has no holes. Metadata records which files may have
//! some ([`FileAttributes::sparse`]), and the chains are queried only for those.
//!
//! [`FileAttributes::sparse`]: dfs_common::wire::namespace::FileAttributes::sparse

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use dfs_common::clone::Holes;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::namespace::Attributes;
use dfs_common::wire::storage::{FileRun, FileRuns, RunsWanted};
use dfs_common::{BlockIndex, ChainId, ChunkIndex, ErrorCode, Result};
use dfs_net::BoxFuture;
use dfs_tasks::trace;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::chunks::StoredData;
use crate::mount::Mount;
use crate::mount::reason::Reason;
use crate::mount::state::FileState;

/// What to find from an offset on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seek {
    Data,
    Hole,
}

/// Whether the file may have holes.
pub(crate) fn is_sparse(attributes: &Attributes) -> bool {
    attributes.file.as_ref().is_some_and(|file| file.sparse)
}

/// The run that contains this block.
fn covering(found: &FileRuns, chunk: ChunkIndex, block: BlockIndex) -> Option<FileRun> {
    let after = found
        .runs
        .partition_point(|run| (run.chunk, run.first) <= (chunk, block));
    let run = *found.runs.get(after.checked_sub(1)?)?;
    (run.chunk == chunk && block.0 < run.first.0 + run.blocks).then_some(run)
}

impl Mount {
    /// How many bytes of storage the file uses in each replica, without holes.
    pub(crate) fn allocated_bytes<'a>(
        self: &'a Arc<Self>,
        attributes: &'a Attributes,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<u64>> {
        Box::pin(async move {
            let Some(file) = attributes.file.as_ref().filter(|file| file.sparse) else {
                return Ok(attributes.length_bytes);
            };
            let mut bytes = self
                .stored_bytes(StoredData::own(attributes.inode, file.data, file.layout), deadline)
                .await?;
            // Blocks that hide those of a base count twice.
            for (layer, visible) in file.layers.visible() {
                let room = attributes.length_bytes.saturating_sub(bytes).min(visible.bytes());
                bytes += match layer.holes {
                    Holes::None => return Ok(bytes + room),
                    Holes::Possible => room.min(
                        self.stored_bytes(StoredData::of_base(attributes.inode, layer), deadline)
                            .await?,
                    ),
                };
            }
            Ok(bytes)
        })
    }

    async fn stored_bytes(self: &Arc<Self>, stored: StoredData, deadline: Instant) -> Result<u64> {
        let every = self
            .runs(stored, (ChunkIndex(0), BlockIndex(0)), RunsWanted::Count, deadline)
            .await?;
        Ok(every.iter().map(|runs| runs.blocks).sum::<u64>() * BLOCK_SIZE_BYTES as u64)
    }

    /// The first offset at or after `offset` that has data or is in a hole, whichever `what` names.
    /// The end of the file counts as a hole. Pending writes of this mount are sent to the chains
    /// first. `None` if `offset` is at or beyond the end, or no data follows.
    pub(crate) fn seek<'a>(
        self: &'a Arc<Self>,
        file: &'a Arc<FileState>,
        offset: u64,
        what: Seek,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Option<u64>>> {
        Box::pin(async move {
            if !self.knows_end(file) {
                self.refresh(file, deadline).await?;
            }
            let (length, sparse) = {
                let inner = file.inner.lock();
                let view = inner.present_view();
                (view.length_bytes, is_sparse(&view))
            };
            if offset >= length {
                return Ok(None);
            }
            if !sparse {
                return Ok(Some(if what == Seek::Data { offset } else { length }));
            }
            if let Some(pages) = self.pages.get() {
                pages.collect_stores(file, self.deadline()).await;
            }
            self.drain(file, deadline).await?;
            let found = loop {
                let (data, layers) = (file.follow().0.data, file.layers());
                let found = match what {
                    Seek::Data => self.next_data(file, offset, deadline).await,
                    Seek::Hole => self.next_hole(file, offset, length, deadline).await.map(Some),
                };
                let found = match found {
                    Err(error) if self.has_lost_base(file, &layers, &error, deadline).await => continue,
                    found => found?.filter(|&at| what == Seek::Hole || at < length),
                };
                if !self.has_left(file, data, deadline).await? {
                    break found;
                }
            };
            // If the session has ended in the meantime, the file may have been purged.
            self.check_lease(file).await?;
            Ok(found)
        })
    }

    pub(super) async fn next_data(
        self: &Arc<Self>,
        file: &FileState,
        offset: u64,
        deadline: Instant,
    ) -> Result<Option<u64>> {
        let mut first = self.next_block(file.stored(), offset, deadline).await?;
        for (layer, visible) in file.layers().visible() {
            let mut at = offset;
            while let Some(range) = visible
                .first_from(at)
                .filter(|range| first.is_none_or(|first| range.start < first))
            {
                let found = match layer.holes {
                    Holes::None => Some(range.start),
                    Holes::Possible => {
                        self.next_block(StoredData::of_base(file.inode, layer), range.start, deadline)
                            .await?
                    }
                };
                at = found.unwrap_or(u64::MAX);
                if at < range.end {
                    first = Some(first.map_or(at, |first| first.min(at)));
                }
            }
        }
        Ok(first)
    }

    /// A hole is where neither the file nor a base that it shows has a block.
    async fn next_hole(&self, file: &FileState, mut at: u64, length: u64, deadline: Instant) -> Result<u64> {
        let layers = file.layers();
        loop {
            let own_hole = self.next_gap(file.stored(), at..length, deadline).await?;
            at = own_hole;
            for (layer, visible) in layers.visible() {
                if let Some(range) = visible.first_from(at).filter(|range| range.start == at) {
                    at = match layer.holes {
                        Holes::None => range.end,
                        Holes::Possible => {
                            self.next_gap(StoredData::of_base(file.inode, layer), range, deadline)
                                .await?
                        }
                    };
                }
            }
            if at == own_hole || at >= length {
                return Ok(at.min(length));
            }
        }
    }

    async fn next_block(self: &Arc<Self>, stored: StoredData, offset: u64, deadline: Instant) -> Result<Option<u64>> {
        let layout = &stored.layout;
        let from = (layout.chunk_of(offset), layout.block_of(offset));
        let every = self.runs(stored, from, RunsWanted::First, deadline).await?;
        let firsts = every.iter().filter_map(|runs| runs.runs.first());
        let starts = firsts.map(|run| layout.block_start(run.chunk, run.first).max(offset));
        Ok(starts.min())
    }

    /// Goes chunk by chunk, because each lies on a chain of its own. One query to a chain covers
    /// many chunks.
    async fn next_gap(&self, stored: StoredData, range: Range<u64>, deadline: Instant) -> Result<u64> {
        let (layout, length) = (&stored.layout, range.end);
        let mut known: BTreeMap<ChainId, FileRuns> = BTreeMap::new();
        let mut at = range.start;
        while at < length {
            let (chunk, block) = (layout.chunk_of(at), layout.block_of(at));
            let routing = self.chunks.routing().with_table(layout.table, deadline).await?;
            let chain = layout
                .chain_of(&routing.tables[&layout.table], chunk)
                .ok_or(ErrorCode::StaleEpoch)?;
            let run = known.get(&chain).and_then(|found| covering(found, chunk, block));
            let run = match (run, known.get(&chain)) {
                (Some(run), _) => Some(run),
                // The chain has already returned all its runs.
                (None, Some(found)) if !found.more => None,
                _ => {
                    let (from, wanted) = ((chunk, block), RunsWanted::First);
                    let found = self.chunks.file_runs(chain, stored, from, wanted, deadline).await?;
                    let run = covering(&found, chunk, block);
                    known.insert(chain, found);
                    run
                }
            };
            let Some(run) = run else { return Ok(at) };
            let end = layout.block_start(chunk, BlockIndex(run.first.0 + run.blocks));
            if layout.chunk_of(end) == chunk {
                return Ok(end.min(length));
            }
            at = end;
        }
        Ok(length)
    }

    /// Queries every chain that may have part of the file.
    async fn runs(
        self: &Arc<Self>,
        stored: StoredData,
        from: (ChunkIndex, BlockIndex),
        wanted: RunsWanted,
        deadline: Instant,
    ) -> Result<Vec<FileRuns>> {
        let chains = self.chains(&stored.layout, deadline).await?;
        let mut questions = JoinSet::new();
        for chain in chains {
            let mount = Arc::clone(self);
            questions.spawn(trace::follow(async move {
                mount.chunks.file_runs(chain, stored, from, wanted, deadline).await
            }));
        }
        let mut every = Vec::new();
        while let Some(answer) = questions.join_next().await {
            let answer = answer.map_err(|error| Reason::TaskDied {
                whose: "a question's",
                error,
            })?;
            every.push(answer?);
        }
        Ok(every)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_is_in_a_run_or_in_a_hole() {
        let mut found = FileRuns::default();
        for (chunk, first, blocks) in [(1, 0, 3), (1, 3, 2), (1, 8, 1), (4, 2, 5)] {
            let (chunk, first) = (ChunkIndex(chunk), BlockIndex(first));
            assert!(found.add(RunsWanted::First, FileRun { chunk, first, blocks }));
        }
        let at =
            |chunk, block| covering(&found, ChunkIndex(chunk), BlockIndex(block)).map(|run| (run.first.0, run.blocks));
        let run = Some((0, 5));
        assert_eq!([at(1, 0), at(1, 4), at(1, 5), at(1, 8)], [run, run, None, Some((8, 1))]);
        assert_eq!(
            [at(0, 0), at(1, 9), at(3, 2), at(4, 1), at(4, 6)],
            [None, None, None, None, Some((2, 5))]
        );
    }
}
