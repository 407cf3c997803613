//! What the steps need of their surroundings.

use std::ops::Range;

use bytes::Bytes;
use dfs_common::erasure::SHARDS;
use dfs_common::units::{BLOCK_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::wire::storage::BlockRun;
use dfs_common::{Error, ErrorCode, Result};
use futures_util::future::join_all;

use crate::codec::{BLOCK_BYTES, Shards};
use crate::reason::Reason;

/// The six shards of one chunk.
pub trait ShardSource {
    /// Whether the shard's chain has a serving member, as far as is known.
    fn is_served(&self, shard: usize) -> bool;

    /// The blocks that the shard has in this range, as a storage node describes them.
    fn read(&self, shard: usize, blocks: Range<u32>) -> impl Future<Output = Result<(Vec<BlockRun>, Bytes)>>;
}

pub trait ShardSink: ShardSource {
    /// Writes a whole shard, and returns when it is on the disk.
    fn write(&self, shard: usize, payload: Bytes) -> impl Future<Output = Result<()>>;
}

/// An answer as one payload. `None` unless it has whole blocks from `first` on, without a gap.
pub fn payload_of(first: u32, runs: &[BlockRun], payload: Bytes) -> Option<Bytes> {
    let mut next = first;
    for run in runs {
        if run.first.0 != next || run.last_length_bytes as usize != BLOCK_SIZE_BYTES {
            return None;
        }
        next = next.checked_add(run.blocks)?;
    }
    if next == first || payload.len() != (next - first) as usize * BLOCK_BYTES {
        return None;
    }
    if runs.len() == 1 {
        return Some(payload);
    }
    // A resync copies a shard in parts, and each run has its own seals in front.
    let (mut seals, mut data, mut rest) = (Vec::with_capacity(payload.len()), Vec::new(), &payload[..]);
    for run in runs {
        let (own, later) = rest.split_at(run.blocks as usize * BLOCK_BYTES);
        let (own_seals, own_data) = own.split_at(run.blocks as usize * SEAL_SIZE_BYTES);
        seals.extend_from_slice(own_seals);
        data.push(own_data);
        rest = later;
    }
    for part in data {
        seals.extend_from_slice(part);
    }
    Some(seals.into())
}

/// The shards of a chunk that have been asked for so far.
pub(crate) struct Fetched {
    pub(crate) shards: Shards,
    pub(crate) asked: [bool; SHARDS],
    /// Why a shard that may exist could not be read.
    pub(crate) errors: [Option<Error>; SHARDS],
    blocks: Range<u32>,
    /// Whether fewer blocks than those make a shard misshapen.
    is_exact: bool,
}

impl Fetched {
    pub(crate) fn exactly(blocks: Range<u32>) -> Self {
        Self {
            shards: Shards::default(),
            asked: [false; SHARDS],
            errors: Default::default(),
            blocks,
            is_exact: true,
        }
    }

    /// For a storage node, which does not know the length of the file.
    pub(crate) fn whole() -> Self {
        Self {
            is_exact: false,
            ..Self::exactly(0..crate::geometry::SHARD_BLOCKS_MAX)
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.shards.iter().flatten().count()
    }

    pub(crate) async fn fetch(&mut self, source: &impl ShardSource, wanted: Vec<usize>) {
        let reads = wanted.iter().map(|&shard| source.read(shard, self.blocks.clone()));
        for (answer, shard) in join_all(reads).await.into_iter().zip(wanted) {
            self.asked[shard] = true;
            match answer {
                Ok((runs, payload)) => {
                    let is_whole = |it: &Bytes| !self.is_exact || it.len() == self.blocks.len() * BLOCK_BYTES;
                    self.shards[shard] = payload_of(self.blocks.start, &runs, payload).filter(is_whole);
                }
                Err(error) => self.errors[shard] = Some(error),
            }
        }
    }

    /// Asks served shards, data shards first, until it has `count` or has asked them all.
    pub(crate) async fn fill(&mut self, source: &impl ShardSource, count: usize) {
        loop {
            let left = (0..SHARDS).filter(|&shard| !self.asked[shard] && source.is_served(shard));
            let wanted: Vec<_> = left.take(count.saturating_sub(self.count())).collect();
            if wanted.is_empty() {
                return;
            }
            self.fetch(source, wanted).await;
        }
    }

    /// Why the chunk cannot be decoded. Only `Corrupt` says that waiting will not help.
    pub(crate) fn too_few(&self) -> Error {
        let passing = self
            .errors
            .iter()
            .flatten()
            .find(|error| error.code != ErrorCode::Corrupt);
        match passing {
            Some(error) => error.clone().context(Reason::Away(self.count())),
            None if self.asked.contains(&false) => Reason::Away(self.count()).into(),
            None => Reason::Lost(self.count()).into(),
        }
    }
}
