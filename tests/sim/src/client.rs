//! The state of one client of the chains, and what it decides from that state alone.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::storage::{BlockCondition, Mutation};
use dfs_common::{BlockIndex, ChunkVersion, CutEpoch, Epoch, Level, RequestId, RoutingTable, StorageId};

use crate::chunks::{chain_of, payload};
use crate::schedule::{BLOCKS, Op};

/// Mutations after which a chunk may have forgotten a request. No client retries a request later
/// than that.
pub(crate) const REMEMBERED: u64 = 40;

/// A request that has no final answer yet.
#[derive(Clone, Debug)]
pub(crate) struct Pending {
    pub(crate) op: Op,
    pub(crate) chunk: u64,
    /// For a mutation: its request id, and the mutation with its payload.
    pub(crate) id: RequestId,
    pub(crate) mutation: Option<(Mutation, Bytes)>,
    /// The truncation epoch that the request carries.
    pub(crate) cut: CutEpoch,
    /// The puts that are recorded for it (`Watch::begin`).
    pub(crate) put_result: Vec<usize>,
    pub(crate) called: u64,
    pub(crate) asked: Vec<StorageId>,
    pub(crate) tries: u64,
    pub(crate) epoch: Epoch,
    /// It was acknowledged before, and is repeated.
    pub(crate) again: bool,
}

/// What a mutation does to the blocks of its chunk.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) mutation: Mutation,
    pub(crate) payload: Bytes,
    /// Each changed block with its new value.
    pub(crate) puts: Vec<(u32, u64)>,
    /// The value that the first block must have.
    pub(crate) expected: Option<u64>,
}

#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) session: u64,
    pub(crate) sequence: u64,
    /// Answers to earlier attempts are ignored.
    pub(crate) attempt: u64,
    pub(crate) queue: VecDeque<Op>,
    pub(crate) pending: Option<Pending>,
    pub(crate) table: Arc<RoutingTable>,
    /// Version and value of each block as last read, for conditions.
    pub(crate) seen: BTreeMap<(u64, u32), (ChunkVersion, u64)>,
    /// The newest version seen of each chunk, for reads at ONE.
    pub(crate) newest: BTreeMap<u64, ChunkVersion>,
    /// The truncation epoch of each file, as last read from its row.
    pub(crate) cuts: BTreeMap<u64, CutEpoch>,
    /// The last acknowledged mutation.
    pub(crate) last: Option<(Pending, ChunkVersion)>,
}

impl Client {
    pub(crate) fn new(session: u64) -> Self {
        Self {
            session,
            sequence: 0,
            attempt: 0,
            queue: VecDeque::new(),
            pending: None,
            table: Arc::default(),
            seen: BTreeMap::new(),
            newest: BTreeMap::new(),
            cuts: BTreeMap::new(),
            last: None,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.pending.is_none() && self.queue.is_empty()
    }

    /// The mutation by which this operation writes `value`. `None` if it is not a mutation of one
    /// chunk.
    pub(crate) fn change(&self, op: Op, value: u64) -> Option<Change> {
        let holes = |mutation, blocks: std::ops::Range<u32>| Change {
            mutation,
            payload: Bytes::new(),
            puts: blocks.map(|block| (block, 0)).collect(),
            expected: None,
        };
        match op {
            Op::Write {
                chunk,
                first,
                blocks,
                conditional,
                small,
                ..
            } => {
                let last = if small { 64 } else { BLOCK_SIZE_BYTES };
                let seen = self.seen.get(&(chunk, first)).filter(|_| conditional);
                let condition = seen.map(|&(version, _)| BlockCondition {
                    block: BlockIndex(first),
                    version,
                });
                Some(Change {
                    mutation: Mutation::Write {
                        first: BlockIndex(first),
                        blocks,
                        last_length_bytes: last as u32,
                        conditions: condition.into_iter().collect(),
                    },
                    payload: payload(chunk, first, blocks, last, value),
                    puts: (first..first + blocks).map(|block| (block, value)).collect(),
                    expected: seen.map(|&(_, value)| value),
                })
            }
            Op::Punch { first, end, .. } if op.cuts() => Some(holes(Mutation::truncate(first), first..end)),
            Op::Punch { first, end, .. } => {
                let mutation = Mutation::Punch {
                    first: BlockIndex(first),
                    blocks: end - first,
                };
                Some(holes(mutation, first..end))
            }
            Op::Remove { .. } => Some(holes(Mutation::Remove, 0..BLOCKS)),
            Op::RemoveRange { .. } | Op::FileEnd { .. } | Op::Read { .. } | Op::Sync { .. } | Op::OldRetry => None,
        }
    }

    /// The member to ask next, if the client knows any, and the chain's epoch.
    pub(crate) fn choose(&self, pending: &Pending) -> (Option<StorageId>, Epoch) {
        let Some(chain) = self.table.chain(chain_of(pending.chunk)) else {
            return (None, Epoch(0));
        };
        let serving: Vec<_> = chain.serving().collect();
        let Op::Read { pick, level, .. } = pending.op else {
            return (serving.first().copied(), chain.epoch);
        };
        // As in dfs-client, the read's level decides which members may be asked.
        let able = match level {
            Level::One => serving.len(),
            Level::Quorum => chain.quorum_readers().count(),
            Level::All => 1,
        };
        let able = &serving[..able.min(serving.len())];
        let is_fresh = |node: &&StorageId| !pending.asked.contains(node);
        let fresh: Vec<_> = able.iter().filter(is_fresh).copied().collect();
        let from = if fresh.is_empty() { able } else { &fresh };
        let to = (!from.is_empty()).then(|| from[(pick % from.len() as u64) as usize]);
        (to, chain.epoch)
    }

    /// The number of members that serve the request's chain, as far as the client knows.
    pub(crate) fn serving(&self, pending: &Pending) -> usize {
        let chain = self.table.chain(chain_of(pending.chunk));
        chain.map_or(0, |chain| chain.serving().count())
    }
}
