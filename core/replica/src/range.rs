//! Removal of all chunks of some files, from an index on. The head turns it into one removal per
//! chunk.
//!
//! A range has no request id. Its truncation epoch makes it safe to repeat: a chunk that has seen a
//! later epoch was written or cut after the cut that the range belongs to, and stays. A tombstone
//! of an earlier epoch is removed once more, so that it refuses writes that were sent before this
//! cut.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use dfs_common::planted::{self, Bug};
use dfs_common::wire::storage::{MutateRequest, Mutation, StorageResponse};
use dfs_common::wire::warrant::Warrant;
use dfs_common::{ChunkId, ChunkIndex, CutEpoch, DataId, Epoch, Error, Level, RequestId, SessionId, VolumeId};

use super::pending::{ChunkQueue, Waiter};
use super::refusal::Refusal;
use super::state::{RangeJob, ReplicaCore};
use super::types::{Answer, Now, RunsQuery, StoreView, WaiterId};

/// Maximum number of removals of one range in flight: enough to keep the chain busy without filling
/// it.
const MAX_REMOVALS: usize = 128;

/// Maximum number of range removals in progress on one chain.
const MAX_RANGES: usize = 64;

impl ReplicaCore {
    pub(super) fn remove_range(
        &mut self,
        now: Now,
        epoch: Epoch,
        waiter: WaiterId,
        (data_ids, from, cut): (&[DataId], ChunkIndex, CutEpoch),
        (session, volume, warrant): (SessionId, VolumeId, Option<Arc<Warrant>>),
        store: &dyn StoreView,
    ) {
        let admitted = self
            .admit_at_head(now, epoch)
            .and_then(|()| Self::check_session(session, store));
        if let Err(error) = admitted {
            return self.refuse(waiter, error);
        }
        if self.ranges.len() >= MAX_RANGES {
            let (chain, count) = (self.chain, MAX_RANGES);
            return self.refuse(waiter, Refusal::TooManyRanges { chain, count });
        }
        let mut chunks = BTreeSet::new();
        for &data in data_ids {
            chunks.extend(store.chunks_of(self.chain, data, from));
            // Staged chunks may not be in the store yet.
            let staged = ChunkId::new(data, from)..=ChunkId::new(data, ChunkIndex(u32::MAX));
            chunks.extend(self.queues.range(staged).map(|(&chunk, _)| chunk));
        }
        let job = self.id();
        self.ranges.insert(
            job,
            RangeJob {
                waiter,
                cut,
                volume,
                warrant,
                left: chunks.into_iter().collect(),
                under_way: 0,
                removed: 0,
            },
        );
        self.advance_range(now, job, store);
    }

    fn advance_range(&mut self, now: Now, job: u64, store: &dyn StoreView) {
        loop {
            let Some(range) = self.ranges.get_mut(&job) else {
                return;
            };
            if range.left.is_empty() && range.under_way == 0 {
                let (waiter, chunks) = (range.waiter, range.removed);
                self.ranges.remove(&job);
                // The lease is checked again: if this node has lost its place in the chain
                // meanwhile, no other member may have these removals.
                let removed = Answer::Response(StorageResponse::RangeRemoved { chunks });
                let answer = self.check_lease(now).map(|()| removed);
                self.answer(waiter, answer);
                return;
            }
            if range.under_way >= MAX_REMOVALS {
                return;
            }
            let Some(chunk) = range.left.pop_front() else {
                return;
            };
            let (cut, volume, warrant) = (range.cut, range.volume, range.warrant.clone());
            if !self.is_removed_by(cut, chunk, store) {
                continue;
            }
            if self.queues.get(&chunk).is_some_and(ChunkQueue::is_full) {
                if let Some(range) = self.ranges.remove(&job) {
                    self.refuse(range.waiter, Refusal::ChunkBusy(chunk));
                }
                return;
            }
            if let Some(range) = self.ranges.get_mut(&job) {
                range.under_way += 1;
            }
            let request = MutateRequest {
                chain: self.chain,
                epoch: self.epoch(),
                chunk,
                id: RequestId::SYSTEM,
                level: Level::One,
                // No survey would drop six shards that a power cut has brought back.
                sync: self.chain.is_shard(),
                uncut_since: None,
                cut,
                mutation: Mutation::Remove,
                volume,
                warrant,
            };
            self.stage_at_head(now, request, Bytes::new(), Waiter::Range(job), store);
        }
    }

    /// Whether a range removal of this epoch applies to the chunk. This is decided when the chunk's
    /// turn comes, so a write of a later epoch that arrived meanwhile stays.
    fn is_removed_by(&self, cut: CutEpoch, chunk: ChunkId, store: &dyn StoreView) -> bool {
        let queue = self.queues.get(&chunk);
        let seen = queue.map_or_else(|| store.cut(chunk), |queue| queue.cut(chunk, store));
        let removed = queue.map_or_else(|| store.is_removed(chunk), |queue| queue.is_removed(chunk, store));
        seen < cut || (!removed && (seen == cut || planted::is(Bug::LateRangeTakesAll)))
    }

    pub(super) fn range_committed(&mut self, now: Now, job: u64, store: &dyn StoreView) {
        if let Some(range) = self.ranges.get_mut(&job) {
            range.under_way -= 1;
            range.removed += 1;
        }
        self.advance_range(now, job, store);
    }

    /// Returns where a file's data ends. While some of it is not on the second member yet,
    /// the request is refused: that data could still be lost with this member, and a file length
    /// that includes it would then show zeros.
    pub(super) fn file_end(
        &mut self,
        now: Now,
        epoch: Epoch,
        waiter: WaiterId,
        data: DataId,
        from: ChunkIndex,
        store: &dyn StoreView,
    ) {
        let chunks = ChunkId::new(data, from)..=ChunkId::new(data, ChunkIndex(u32::MAX));
        let on_its_way = self
            .queues
            .range(chunks)
            .flat_map(|(_, queue)| &queue.entries)
            .any(|entry| entry.blocked.is_none() && !entry.has(Level::Quorum));
        let end = self.admit_at_head(now, epoch).and_then(|()| {
            if on_its_way {
                let chain = self.chain;
                return Err(Refusal::EndInFlight { data, chain }.into());
            }
            Ok(store.file_end(self.chain, data, from))
        });
        self.answer(waiter, end.map(|end| Answer::Response(StorageResponse::FileEnd(end))));
    }

    /// Returns which blocks of a file have data, as the head knows them.
    pub(super) fn file_runs(
        &mut self,
        now: Now,
        epoch: Epoch,
        waiter: WaiterId,
        query: RunsQuery,
        store: &dyn StoreView,
    ) {
        let admitted = self.admit_at_head(now, epoch);
        let runs = admitted.and_then(|()| Ok(store.file_runs(self.chain, query).ok_or(Refusal::SnapshotGone)?));
        self.answer(
            waiter,
            runs.map(|runs| Answer::Response(StorageResponse::FileRuns(runs))),
        );
    }

    pub(super) fn refuse_ranges(&mut self, error: &Error) {
        for range in std::mem::take(&mut self.ranges).into_values() {
            self.refuse(range.waiter, error.clone());
        }
    }
}
