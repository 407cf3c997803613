//! Reads a file of the target cluster as it is stored, so that written zeros differ from holes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::namespace::Attributes;

use crate::cluster::Cluster;
use crate::copy::{Content, PIECE_BLOCKS, Run, runs_with};
use crate::error::Result;
use crate::format::PIECE_BYTES;

/// A bit for each block of a piece.
type BlockSet = [u8; PIECE_BLOCKS / 8];

pub(super) struct PresentContent {
    cluster: Arc<Cluster>,
    file: Attributes,
    /// The stored blocks of each piece that has any. `None`: the file has no holes.
    stored: Option<BTreeMap<u64, BlockSet>>,
}

impl PresentContent {
    pub(super) async fn open(cluster: &Arc<Cluster>, file: Attributes) -> Result<Self> {
        const BLOCK: u64 = BLOCK_SIZE_BYTES as u64;
        let mut stored = None;
        if file.file.as_ref().is_some_and(|data| data.sparse) {
            let pieces: &mut BTreeMap<u64, BlockSet> = stored.insert(BTreeMap::new());
            let add = |bytes: Range<u64>| {
                for block in (bytes.start / BLOCK..bytes.end.div_ceil(BLOCK)).filter(|_| !bytes.is_empty()) {
                    let at = (block % PIECE_BLOCKS as u64) as usize;
                    pieces.entry(block / PIECE_BLOCKS as u64).or_default()[at / 8] |= 1 << (at % 8);
                }
            };
            cluster.client.find_ranges(&file, None, add).await?;
        }
        let cluster = Arc::clone(cluster);
        Ok(Self { cluster, file, stored })
    }
}

#[async_trait]
impl Content for PresentContent {
    fn next(&self, index: u64) -> Option<u64> {
        match &self.stored {
            Some(pieces) => pieces.range(index..).next().map(|(index, _)| *index),
            None => (index < self.file.length_bytes.div_ceil(PIECE_BYTES)).then_some(index),
        }
    }

    async fn read(&self, index: u64) -> Result<Vec<Run>> {
        let blocks = self
            .stored
            .as_ref()
            .map(|pieces| pieces.get(&index).copied().unwrap_or_default());
        let is_stored = |at: usize| blocks.is_none_or(|blocks| blocks[at / 8] & (1 << (at % 8)) != 0);
        let bytes = self.cluster.client.read_mebibyte(&self.file, index).await?;
        Ok(runs_with(index * PIECE_BYTES, &bytes.into(), is_stored))
    }
}
