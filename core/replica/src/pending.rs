//! Mutations of one chunk that are staged but not committed, in version order.
//!
//! Invariant: versions rise, each entry's `before` is the `version` of the entry ahead of it, and
//! applied entries come first. So the latest state of the chunk is the store's state plus the
//! unapplied entries, and committed entries leave at the front.

use std::collections::VecDeque;

use bytes::Bytes;
use dfs_common::planted::{self, Bug};
use dfs_common::wire::storage::{MutateRequest, Mutation};
use dfs_common::{BlockIndex, ChunkId, ChunkVersion, CutEpoch, Error, Generation, HybridClock, Level, RequestId};

use super::types::{ReadAsk, StoreView, Ticket, WaiterId};

/// Bound on the mutations of one chunk from the oldest unacknowledged one on. It is lower than the
/// number of requests that a chunk remembers, so every retry still finds its original.
pub const MAX_PENDING_PER_CHUNK: usize = 48;

/// Bound on the mutations of one chunk that are not stable. Later members get them in batches.
pub const MAX_UNSTABLE_PER_CHUNK: usize = 192;

/// Bound on retries of one request that wait at the same time. Beyond it the oldest is dropped,
/// since its sender has surely given up.
const MAX_WAITERS: usize = 8;

/// Who gets an answer when an entry commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Waiter {
    Client(WaiterId),
    Predecessor(WaiterId),
    /// A range removal in progress.
    Range(u64),
}

/// How far the local store has got with an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Local {
    Staged,
    Applying(Ticket),
    Syncing(Ticket),
    Done,
}

/// How far the members after this one have got with an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Downstream {
    /// No later member counts for it.
    NotNeeded,
    /// Waits for the copy of its chunk to a syncing successor.
    Held,
    /// Will be forwarded once it is in the local store. A reader may see it at a later member, so
    /// it must be here in case that member fails.
    Due,
    Sent {
        ticket: Ticket,
        attempt: u32,
    },
    /// The successor has it. Whether the members after the successor do is not known yet.
    Near,
    Acknowledged,
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) request: MutateRequest,
    pub(super) payload: Bytes,
    pub(super) before: ChunkVersion,
    pub(super) version: ChunkVersion,
    pub(super) stamp: HybridClock,
    /// Counts at QUORUM only once it is stable (`rest`).
    pub(super) everywhere: bool,
    pub(super) generation: Generation,
    pub(super) local: Local,
    pub(super) downstream: Downstream,
    pub(super) waiters: Vec<Waiter>,
    /// The predecessor was answered before the entry was stable, so it must be notified later.
    pub(super) answered_early: bool,
    /// Why the entry makes no progress (a full disk here or at a later member).
    pub(super) blocked: Option<Error>,
}

impl Entry {
    pub(super) fn is_applied(&self) -> bool {
        !matches!(self.local, Local::Staged | Local::Applying(_))
    }

    /// Stable: this member has it, and so does every later member that counts.
    pub(super) fn is_done(&self) -> bool {
        self.local == Local::Done
            && (matches!(self.downstream, Downstream::NotNeeded | Downstream::Acknowledged)
                || planted::is(Bug::EarlyAck))
    }

    /// Whether, at the head, as many members have the entry as `level` asks for. Whether the chain
    /// has that many members is checked separately.
    pub(super) fn has(&self, level: Level) -> bool {
        match level {
            Level::One => self.local == Local::Done,
            Level::Quorum if planted::is(Bug::QuorumOffByOne) => self.local == Local::Done,
            Level::Quorum if self.everywhere => self.is_done(),
            Level::Quorum => {
                self.local == Local::Done
                    && !matches!(
                        self.downstream,
                        Downstream::Sent { .. } | Downstream::Held | Downstream::Due
                    )
            }
            Level::All => self.is_done(),
        }
    }

    pub(super) fn join(&mut self, waiter: Waiter) {
        if self.waiters.len() >= MAX_WAITERS {
            self.waiters.remove(0);
        }
        self.waiters.push(waiter);
    }

    /// Whether it changes any of these blocks.
    fn touches(&self, first: BlockIndex, blocks: u32) -> bool {
        let (from, to) = (u64::from(first.0), u64::from(first.0) + u64::from(blocks));
        match &self.request.mutation {
            Mutation::Write {
                first: start,
                blocks: count,
                ..
            }
            | Mutation::Punch {
                first: start,
                blocks: count,
            } => u64::from(start.0) < to && from < u64::from(start.0) + u64::from(*count),
            Mutation::Remove => true,
        }
    }

    /// The version of `block` after this entry, if the entry changes it.
    fn block_version(&self, block: BlockIndex) -> Option<ChunkVersion> {
        self.touches(block, 1).then_some(match &self.request.mutation {
            Mutation::Write { .. } => self.version,
            Mutation::Punch { .. } | Mutation::Remove => ChunkVersion::NONE,
        })
    }
}

/// What must be true of a mutation before a read may show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// Nothing, unless the mutation is at ALL; then it must be stable.
    StableIfAll,
    /// It is in this member's store, and it is stable if it is marked `everywhere`.
    Applied,
    /// The successor has it.
    Near,
    /// Every member after this one has it.
    Stable,
}

impl Need {
    pub(super) fn is_met(self, entry: &Entry) -> bool {
        match self {
            Self::StableIfAll if planted::is(Bug::PendingAllShown) => true,
            Self::StableIfAll => entry.request.level != Level::All || entry.is_done(),
            Self::Applied => entry.is_applied() && (!entry.everywhere || entry.is_done()),
            Self::Near => entry.has(Level::Quorum),
            Self::Stable => entry.is_done(),
        }
    }
}

/// The queue of one chunk.
#[derive(Clone, Debug, Default)]
pub(super) struct ChunkQueue {
    pub(super) entries: VecDeque<Entry>,
}

impl ChunkQueue {
    /// The latest version, staged ones included.
    pub(super) fn latest(&self, chunk: ChunkId, store: &dyn StoreView) -> ChunkVersion {
        self.entries
            .back()
            .map_or_else(|| store.version(chunk), |entry| entry.version)
    }

    /// The time at which the latest version was assigned.
    pub(super) fn stamp(&self, chunk: ChunkId, store: &dyn StoreView) -> HybridClock {
        self.entries
            .back()
            .map_or_else(|| store.stamp(chunk), |entry| entry.stamp)
    }

    /// The latest version of a block, staged ones included.
    pub(super) fn block_version(&self, chunk: ChunkId, block: BlockIndex, store: &dyn StoreView) -> ChunkVersion {
        self.entries
            .iter()
            .rev()
            .find_map(|entry| entry.block_version(block))
            .unwrap_or_else(|| store.block_version(chunk, block))
    }

    /// The last mutation that removed blocks, staged ones included.
    pub(super) fn trimmed(&self, chunk: ChunkId, store: &dyn StoreView) -> ChunkVersion {
        let cuts = |entry: &&Entry| matches!(entry.request.mutation, Mutation::Punch { .. } | Mutation::Remove);
        let staged = self.entries.iter().rev().find(cuts);
        staged.map_or_else(|| store.trimmed(chunk), |entry| entry.version)
    }

    /// The newest truncation epoch, staged mutations included.
    pub(super) fn cut(&self, chunk: ChunkId, store: &dyn StoreView) -> CutEpoch {
        let staged = self.entries.iter().map(|entry| entry.request.cut);
        staged.fold(store.cut(chunk), CutEpoch::max)
    }

    /// Whether the chunk is a tombstone once all staged mutations are applied.
    pub(super) fn is_removed(&self, chunk: ChunkId, store: &dyn StoreView) -> bool {
        let decides = |entry: &Entry| match entry.request.mutation {
            Mutation::Write { .. } => Some(false),
            Mutation::Remove => Some(true),
            Mutation::Punch { .. } => None,
        };
        let staged = self.entries.iter().rev().find_map(decides);
        staged.unwrap_or_else(|| store.is_removed(chunk))
    }

    pub(super) fn by_request(&mut self, id: RequestId) -> Option<&mut Entry> {
        if id.is_system() {
            return None;
        }
        self.entries.iter_mut().find(|entry| entry.request.id == id)
    }

    pub(super) fn by_version(&mut self, version: ChunkVersion) -> Option<&mut Entry> {
        self.entries.iter_mut().find(|entry| entry.version == version)
    }

    /// The newest version, at most `up_to`, that changes these blocks and does not meet the need.
    pub(super) fn unmet(&self, read: &ReadAsk, need: Need, up_to: ChunkVersion) -> Option<ChunkVersion> {
        self.entries
            .iter()
            .rev()
            .find(|entry| entry.version <= up_to && entry.touches(read.first, read.blocks) && !need.is_met(entry))
            .map(|entry| entry.version)
    }

    /// The newest version that changes these blocks, is not in the store yet and does not meet the
    /// need.
    pub(super) fn unapplied(&self, read: &ReadAsk, need: Need) -> Option<ChunkVersion> {
        self.entries
            .iter()
            .rev()
            .take_while(|entry| !entry.is_applied())
            .find(|entry| entry.touches(read.first, read.blocks) && !need.is_met(entry))
            .map(|entry| entry.version)
    }

    /// The reason why this chunk accepts no mutations now, if there is one.
    pub(super) fn blocked(&self) -> Option<Error> {
        self.entries.iter().find_map(|entry| entry.blocked.clone())
    }

    pub(super) fn is_applying(&self) -> bool {
        self.entries
            .iter()
            .any(|entry| matches!(entry.local, Local::Applying(_)))
    }

    /// Whether the head has to refuse further mutations for now.
    pub(super) fn is_full(&self) -> bool {
        let is_acknowledged = |entry: &&Entry| entry.has(entry.request.level.max(Level::Quorum));
        let unacknowledged = self.entries.iter().skip_while(is_acknowledged);
        self.entries.len() >= MAX_UNSTABLE_PER_CHUNK || unacknowledged.count() >= MAX_PENDING_PER_CHUNK
    }

    /// Members apply mutations in order, so those that have this version have the earlier ones. A
    /// truncation then need not wait for the successor's report about them.
    pub(super) fn note_stable_before(&mut self, version: ChunkVersion) {
        let earlier = self.entries.iter_mut().take_while(|entry| entry.version < version);
        for entry in earlier.filter(|entry| entry.downstream == Downstream::Near) {
            entry.downstream = Downstream::Acknowledged;
        }
    }
}
