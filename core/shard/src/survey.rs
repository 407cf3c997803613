//! Compares the chunks of one shard chain with those of the rest of its set.

use std::collections::BTreeMap;

use dfs_common::erasure::{DATA_SHARDS, SHARDS};
use dfs_common::{ChunkId, InodeId};

/// One page of a chain's shards, in order, each named by the chunk that it belongs to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    pub chunks: Vec<ChunkId>,
    /// The last chunk that was examined, unless the chain has no more.
    pub more_after: Option<ChunkId>,
}

/// A chunk of which this chain lacks its shard, or has nearly the only one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Difference {
    pub(crate) chunk: ChunkId,
    has_own: bool,
    /// The other chains that are known to have theirs.
    others: usize,
}

/// What to do about a [`Difference`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    Nothing,
    Rebuild,
    /// The chain was away when its file was purged.
    Remove,
    /// A file needs the shard, and too few others can be read.
    Undecodable,
}

impl Difference {
    /// `owner` is what the metadata group says about the data id, after the listings were made.
    ///
    /// Its word alone removes nothing: a shard goes only if its chunk cannot be decoded anyway.
    pub(crate) fn need(&self, owner: Option<InodeId>) -> Need {
        // Until the swap, a copy belongs to the inode with its own number.
        let is_being_written = owner == Some(InodeId(self.chunk.data.number));
        match (owner, self.has_own) {
            (None, true) => Need::Remove,
            (None, false) | (Some(_), true) => Need::Nothing,
            (Some(_), false) if self.others >= DATA_SHARDS => Need::Rebuild,
            (Some(_), false) if is_being_written => Need::Nothing,
            (Some(_), false) => Need::Undecodable,
        }
    }
}

/// Compares pages that begin at the same chunk. `others` are those of the chains that serve.
/// Returns the differences, and the chunk after which the next pages begin.
pub(crate) fn compare(own: &Listing, others: &[Listing]) -> (Vec<Difference>, Option<ChunkId>) {
    let last = others.iter().chain([own]).filter_map(|it| it.more_after).min();
    let is_within = |chunk: &&ChunkId| last.is_none_or(|last| **chunk <= last);
    let mut counts: BTreeMap<ChunkId, (bool, usize)> = BTreeMap::new();
    for &chunk in own.chunks.iter().filter(is_within) {
        counts.entry(chunk).or_default().0 = true;
    }
    for &chunk in others.iter().flat_map(|it| &it.chunks).filter(is_within) {
        counts.entry(chunk).or_default().1 += 1;
    }
    let unknown = (SHARDS - 1).saturating_sub(others.len());
    let differs = |(chunk, (has_own, others)): (ChunkId, (bool, usize))| {
        (!has_own || 1 + others + unknown < DATA_SHARDS).then_some(Difference { chunk, has_own, others })
    };
    (counts.into_iter().filter_map(differs).collect(), last)
}
