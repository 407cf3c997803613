//! Reads cold bases: erasure-coded data.

use std::ops::Range;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use dfs_common::clone::Layer;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::storage::BlockRun;
use dfs_common::{BlockIndex, ChunkId, ChunkIndex, ChunkVersion, Result, RetryClass};
use dfs_metrics::Count;
use dfs_net::BoxFuture;
use dfs_shard::{Piece, Route};
use futures_util::future::try_join_all;
use tokio::time::Instant;

use super::unseal::open_received;
use crate::chunks::StoredData;
use crate::mount::Mount;
use crate::mount::state::Reading;

const BLOCK: u32 = BLOCK_SIZE_BYTES as u32;

/// The pause before a chunk with too few shards is tried again, unless the routing table changes.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

impl Mount {
    /// The whole blocks that cover these bytes of a cold base. They must lie in chunks that it has.
    pub(crate) fn read_cold<'a>(
        &'a self,
        reading: Reading<'a>,
        layer: &'a Layer,
        bytes: Range<u64>,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<BytesMut>> {
        Box::pin(async move {
            layer.layout.check()?;
            let (stored, mut reads) = (StoredData::of_base(reading.inode, layer), Vec::new());
            for span in layer.layout.spans(bytes.start, bytes.end - bytes.start) {
                let blocks = span.offset_bytes / BLOCK..(span.offset_bytes + span.length_bytes).div_ceil(BLOCK);
                let width = dfs_shard::shard_blocks(layer.length_bytes, span.index.0);
                let read = |piece| self.read_piece(reading, (stored, span.index), piece, deadline);
                reads.extend(dfs_shard::pieces(width, blocks).map(read));
            }
            Ok(match <[_; 1]>::try_from(try_join_all(reads).await?) {
                Ok([only]) => only,
                Err(parts) => Bytes::from(parts.concat()).into(),
            })
        })
    }

    async fn read_piece(
        &self,
        reading: Reading<'_>,
        (stored, index): (StoredData, ChunkIndex),
        piece: Piece,
        deadline: Instant,
    ) -> Result<BytesMut> {
        let run = BlockRun {
            first: BlockIndex(piece.first),
            blocks: piece.blocks.len() as u32,
            last_length_bytes: BLOCK,
            version: ChunkVersion::NONE,
        };
        let chunk = ChunkId::new(stored.data, index);
        let open = |payload| open_received(reading.cipher, chunk, (run.first, run.blocks), &[run], payload);
        let shards = self.chunks.shards((stored, index), reading.session, deadline).await?;
        loop {
            let known = self.chunks.routing().current().version;
            match dfs_shard::read(&shards, &piece, open).await {
                Ok((plain, route)) => {
                    Count::DecodedReads.add((route != Route::Direct).into());
                    if route == Route::DecodedOverDamage {
                        shards.report_damage(piece.shard).await;
                    }
                    return Ok(plain);
                }
                Err(error) if error.retry_class() == RetryClass::Fatal || Instant::now() + RETRY_PAUSE >= deadline => {
                    return Err(error.context(format_args!("read of inode {} chunk {index}", reading.inode)));
                }
                Err(_) => self.chunks.routing().newer_than(known, RETRY_PAUSE).await,
            }
        }
    }
}
