//! What is recorded during a run for the checks in `invariants`.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::wire::storage::Mutation;
use dfs_common::{ChainId, ChainInfo, ChunkId, ChunkVersion, CutEpoch, Epoch, Level, StorageId};

use crate::chunks::chain_of;
use crate::schedule::BLOCKS;

/// The result of a put, as far as its client knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PutResult {
    /// There was no answer: it may take effect at any time, or never.
    Unknown,
    /// It certainly had no effect.
    Refused,
    Done(u64),
}

/// A value that a mutation puts into one block.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Put {
    pub(crate) who: u64,
    pub(crate) chunk: u64,
    pub(crate) block: u32,
    /// 0: a hole.
    pub(crate) value: u64,
    pub(crate) called: u64,
    pub(crate) level: Level,
    pub(crate) sync: bool,
    /// The value that its condition requires, if it has one.
    pub(crate) expected: Option<u64>,
    pub(crate) put_result: PutResult,
    /// The highest level of the acknowledged syncs that cover it.
    pub(crate) durable: Option<Level>,
    /// The epoch in which it was acknowledged, or an earlier one.
    pub(crate) epoch: Epoch,
    /// Its client got an error that says that the put may be lost.
    pub(crate) given_up: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Seen {
    pub(crate) who: u64,
    pub(crate) chunk: u64,
    pub(crate) block: u32,
    pub(crate) value: u64,
    pub(crate) level: Level,
    pub(crate) called: u64,
    pub(crate) returned: u64,
}

/// Everything that is recorded for the checks.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    pub(crate) puts: Vec<Put>,
    pub(crate) reads: Vec<Seen>,
    pub(crate) written: BTreeSet<(u64, u32, u64)>,
    /// A hash of the mutation behind each version of each chunk.
    pub(crate) versions: BTreeMap<(ChunkId, ChunkVersion), u64>,
    pub(crate) configs: BTreeMap<(ChainId, Epoch), ChainInfo>,
    pub(crate) heads: BTreeMap<(ChainId, Epoch), StorageId>,
    /// Chains that lost unsynced data with all of their copies, which is allowed.
    pub(crate) amnesty: BTreeSet<ChainId>,
    /// When a node's disk first reported a failed write or sync.
    pub(crate) faulty_since: BTreeMap<(usize, u64), u64>,
    /// Chains whose head has left, so that writes at ONE may be lost.
    pub(crate) head_left: BTreeSet<ChainId>,
    /// The last epoch in which each chain was revived after no member had served it.
    pub(crate) restored: BTreeMap<ChainId, Epoch>,
    /// Chains with a member that restarted, and so lost what it had in memory.
    pub(crate) forgetful: BTreeSet<ChainId>,
    /// The values of the blocks in each version of each chunk.
    pub(crate) contents: BTreeMap<(ChunkId, ChunkVersion), Vec<u64>>,
    pub(crate) answers: u64,
    /// The newest truncation epoch that each version of each chunk has seen.
    pub(crate) cuts: BTreeMap<(ChunkId, ChunkVersion), CutEpoch>,
    /// When the file of each chunk was removed.
    pub(crate) gone: BTreeMap<u64, u64>,
}

impl Watch {
    /// For a shard that its only member no longer has, and whose versions begin anew.
    pub(crate) fn forget(&mut self, chunk: ChunkId) {
        self.versions.retain(|key, _| key.0 != chunk);
        self.contents.retain(|key, _| key.0 != chunk);
        self.cuts.retain(|key, _| key.0 != chunk);
    }

    pub(crate) fn begin(
        &mut self,
        who: u64,
        (chunk, block, value): (u64, u32, u64),
        called: u64,
        (level, sync): (Level, bool),
        expected: Option<u64>,
    ) -> usize {
        self.written.insert((chunk, block, value));
        self.puts.push(Put {
            who,
            chunk,
            block,
            value,
            called,
            level,
            sync,
            expected,
            put_result: PutResult::Unknown,
            durable: None,
            epoch: Epoch(0),
            given_up: false,
        });
        self.puts.len() - 1
    }

    pub(crate) fn end(&mut self, at: usize, put_result: PutResult, epoch: Epoch) {
        if let Some(put) = self.puts.get_mut(at) {
            put.put_result = put_result;
            put.epoch = epoch;
            if put.sync && matches!(put_result, PutResult::Done(_)) {
                put.durable = Some(put.level);
            }
        }
    }

    /// The client's own puts that were acknowledged before `called` and still have to be synced.
    fn unsynced_puts(&mut self, who: u64, chain: ChainId, called: u64) -> impl Iterator<Item = &mut Put> {
        self.puts.iter_mut().filter(move |put| {
            put.who == who
                && chain_of(put.chunk) == chain
                && put.durable.is_none_or(|durable| durable < put.level)
                && !put.given_up
                && matches!(put.put_result, PutResult::Done(returned) if returned < called)
        })
    }

    /// The earliest epoch and the lowest level of the puts that a sync must cover if it begins now.
    pub(crate) fn vouches(&mut self, who: u64, chain: ChainId, called: u64) -> (Epoch, Level) {
        self.unsynced_puts(who, chain, called)
            .fold((Epoch(u64::MAX), Level::All), |(since, lowest), put| {
                (since.min(put.epoch), lowest.min(put.level))
            })
    }

    /// Called when the sync that began at `called` was refused: what it had to cover may be lost.
    pub(crate) fn sync_refused(&mut self, who: u64, chain: ChainId, called: u64) {
        self.unsynced_puts(who, chain, called)
            .for_each(|put| put.given_up = true);
    }

    /// Called when the sync that began at `called` was acknowledged. It covers the client's puts
    /// that were acknowledged before it began.
    pub(crate) fn synced(&mut self, who: u64, chain: ChainId, called: u64, level: Level) {
        self.unsynced_puts(who, chain, called)
            .for_each(|put| put.durable = put.durable.max(Some(level)));
    }

    /// Records the content of a version of a chunk. Fails if the version had other content
    /// elsewhere.
    pub(crate) fn content(
        &mut self,
        chunk: ChunkId,
        version: ChunkVersion,
        found: &[(u64, ChunkVersion)],
    ) -> Result<(), String> {
        let found: Vec<u64> = found.iter().map(|&(value, _)| value).collect();
        self.content_is(chunk, version, found)
    }

    pub(crate) fn content_is(&mut self, chunk: ChunkId, version: ChunkVersion, found: Vec<u64>) -> Result<(), String> {
        let known = self.contents.entry((chunk, version)).or_insert_with(|| found.clone());
        if *known == found {
            return Ok(());
        }
        Err(format!(
            "version {version} of {chunk} holds {found:x?} here and {known:x?} elsewhere"
        ))
    }

    /// The content after a mutation, if the content of the version before it is known.
    pub(crate) fn content_after(
        &self,
        chunk: ChunkId,
        before: ChunkVersion,
        mutation: &Mutation,
        value: u64,
    ) -> Option<Vec<u64>> {
        let blocks = BLOCKS as usize;
        let mut content = match self.contents.get(&(chunk, before)) {
            Some(content) => content.clone(),
            None if before.is_none() => vec![0; blocks],
            None => return None,
        };
        let (changed, value) = match *mutation {
            Mutation::Write { first, blocks, .. } => (first.0 as usize..(first.0 + blocks) as usize, value),
            Mutation::Punch { first, blocks: hole } => {
                let (first, end) = (first.0 as usize, (first.0 + hole) as usize);
                (first.min(blocks)..end.min(blocks), 0)
            }
            Mutation::Remove => (0..blocks, 0),
        };
        content.get_mut(changed)?.fill(value);
        Some(content)
    }
}
