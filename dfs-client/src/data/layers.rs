//! Reads what a clone shows of its bases, where it has no blocks of its own.

use std::collections::BTreeMap;
use std::ops::Range;

use dfs_common::clone::{Layer, Layers};
use dfs_common::ranges::ByteRanges;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::storage::BlockRun;
use dfs_common::{BlockIndex, ChunkId, ChunkIndex, ChunkVersion, Error, ErrorCode, Layout, Level, Result};
use dfs_crypto::BlockCipher;
use dfs_net::BoxFuture;
use futures_util::TryStreamExt;
use tokio::time::Instant;

use super::waiting::overlapped;
use crate::chunks::StoredData;
use crate::mount::Mount;
use crate::mount::state::{FileState, Reading};

const BLOCK: u64 = BLOCK_SIZE_BYTES as u64;

pub(crate) type VersionedBlock = (ChunkVersion, Vec<u8>);

/// Those of the blocks that the file does not have itself, by what was found of each.
pub(super) fn absent(blocks: impl Iterator<Item = BlockIndex>, found: &[VersionedBlock]) -> Vec<BlockIndex> {
    let absent = blocks.zip(found).filter(|(_, found)| found.0 == ChunkVersion::NONE);
    absent.map(|(block, _)| block).collect()
}

/// The bytes of a range for which a read of this chunk has found no block.
pub(crate) fn holes_between(layout: &Layout, chunk: ChunkIndex, runs: &[BlockRun], read: Range<u64>) -> ByteRanges {
    let (mut holes, mut at) = (ByteRanges::default(), read.start);
    for run in runs {
        let start = layout.block_start(chunk, run.first);
        holes.insert(at..start);
        at = start + u64::from(run.blocks) * BLOCK;
    }
    holes.insert(at..read.end);
    holes
}

impl Mount {
    /// Reads whole blocks within one I/O, and returns them with the holes among them.
    pub(crate) fn read_stored<'a>(
        &'a self,
        reading: Reading<'a>,
        stored: StoredData,
        range: Range<u64>,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<(Vec<u8>, ByteRanges)>> {
        Box::pin(async move {
            let layout = stored.layout;
            let reading = Reading {
                snapshot: stored.snapshot,
                ..reading
            };
            layout.check()?;
            let routing = self.chunks.routing().with_table(layout.table, deadline).await?;
            let (mut all, mut holes) = (Vec::new(), ByteRanges::default());
            for span in layout.spans(range.start, range.end - range.start) {
                let table = routing.tables.get(&layout.table);
                let chain = table
                    .and_then(|table| layout.chain_of(table, span.index))
                    .ok_or(ErrorCode::StaleEpoch)?;
                let blocks = (
                    BlockIndex(span.offset_bytes / BLOCK as u32),
                    span.length_bytes.div_ceil(BLOCK as u32),
                );
                let chunk = ChunkId::new(stored.data, span.index);
                let (runs, plain) = self.open_blocks(reading, chain, chunk, blocks, deadline).await?;
                let start = layout.block_start(span.index, blocks.0);
                for hole in holes_between(&layout, span.index, &runs, start..start + plain.len() as u64).as_slice() {
                    holes.insert(hole.clone());
                }
                if all.is_empty() {
                    all = plain.into();
                } else {
                    all.extend_from_slice(&plain);
                }
            }
            Ok((all, holes))
        })
    }

    /// `bytes` begin with the block at `start`, and are zeros in the holes.
    pub(crate) async fn fill_holes(
        &self,
        reading: Reading<'_>,
        layers: &Layers,
        mut holes: ByteRanges,
        (start, bytes): (u64, &mut [u8]),
        deadline: Instant,
    ) -> Result<()> {
        let mut above: Option<BlockCipher> = None;
        for layer in &layers.0 {
            holes = holes.intersection(&layer.ranges);
            let Some(span) = holes.span() else { break };
            if layer.base.is_cold() {
                let cipher = above.as_ref().unwrap_or(reading.cipher);
                return self
                    .fill_cold(Reading { cipher, ..reading }, layer, &holes, (start, bytes), deadline)
                    .await;
            }
            let cipher = above
                .as_ref()
                .unwrap_or(reading.cipher)
                .open_base(layer.base.data, &layer.key)?;
            let (from, stored) = (span.start / BLOCK * BLOCK, StoredData::of_base(reading.inode, layer));
            let (found, left) = Box::pin(self.read_stored(
                Reading {
                    cipher: &cipher,
                    ..reading
                },
                stored,
                from..span.end,
                deadline,
            ))
            .await?;
            for hole in holes.as_slice() {
                let within = |first: u64| (hole.start - first) as usize..(hole.end - first) as usize;
                bytes[within(start)].copy_from_slice(&found[within(from)]);
            }
            (holes, above) = (holes.intersection(&left), Some(cipher));
        }
        Ok(())
    }

    /// A cold base has no holes where it is shown, and no layer below it.
    async fn fill_cold(
        &self,
        reading: Reading<'_>,
        layer: &Layer,
        holes: &ByteRanges,
        (start, bytes): (u64, &mut [u8]),
        deadline: Instant,
    ) -> Result<()> {
        let Some(all) = holes.span() else { return Ok(()) };
        // Chunks between its ranges may not exist.
        for part in layer.ranges.intersection(&all.into()).as_slice() {
            let found = self.read_cold(reading, layer, part.clone(), deadline).await?;
            for hole in holes.intersection(&part.clone().into()).as_slice() {
                let within = |first: u64| (hole.start - first) as usize..(hole.end - first) as usize;
                let found = found
                    .get(within(part.start / BLOCK * BLOCK))
                    .ok_or(ErrorCode::Corrupt)?;
                bytes[within(start)].copy_from_slice(found);
            }
        }
        Ok(())
    }

    /// What the file shows of blocks that it does not have itself, without padding.
    pub(super) async fn blocks_of_base(
        &self,
        file: &FileState,
        layers: &Layers,
        (chunk, blocks): (ChunkIndex, Vec<BlockIndex>),
        deadline: Instant,
    ) -> Result<BTreeMap<BlockIndex, Vec<u8>>> {
        let read = |block| -> BoxFuture<'_, Result<_>> {
            Box::pin(async move { Ok((block, self.block_of_base(file, layers, (chunk, block), deadline).await?)) })
        };
        let reads = blocks.into_iter().filter(|_| !layers.is_empty()).map(read).collect();
        overlapped(reads).try_collect().await
    }

    async fn block_of_base(
        &self,
        file: &FileState,
        layers: &Layers,
        (chunk, block): (ChunkIndex, BlockIndex),
        deadline: Instant,
    ) -> Result<Vec<u8>> {
        let start = file.layout().block_start(chunk, block);
        let shown = layers
            .top()
            .map_or_default(|top| top.ranges.intersection(&(start..start + BLOCK).into()));
        let mut bytes = vec![0; shown.span().map_or(0, |span| span.end - start) as usize];
        // These bytes are about to be written, so an old copy will not do.
        let reading = Reading {
            level: Level::Quorum,
            ..file.reading()
        };
        self.fill_holes(reading, layers, shown, (start, &mut bytes), deadline)
            .await?;
        Ok(bytes)
    }

    /// Whether a read of these layers has failed only because the file no longer shows them.
    pub(super) async fn has_lost_base(
        &self,
        file: &FileState,
        layers: &Layers,
        error: &Error,
        deadline: Instant,
    ) -> bool {
        let may_be_gone = match error.code {
            // A user gets capabilities only for the bases that the file shows now.
            ErrorCode::StaleInode | ErrorCode::NoCapability => !layers.is_empty(),
            // Purged shards look like damaged ones.
            ErrorCode::Corrupt => layers.cold().is_some(),
            _ => false,
        };
        may_be_gone && self.refresh(file, deadline).await.is_ok() && file.layers() != *layers
    }
}
