//! Reads, by level.
//!
//! A read has two steps. First it waits for the mutations of its blocks that are staged when it
//! arrives. Then the shell reads the store and asks again: the data that it read is the chunk at
//! some version, and may be returned once enough members have every mutation of those blocks up to
//! that version. Mutations that arrive later delay neither step.
//!
//! - ONE: any serving member answers with what it has. But a mutation at ALL must be on every
//!   member before any read shows it, so that ALL/ONE is linearizable (the rule of CRAQ, Terrace
//!   and Freedman 2009, except that the member waits instead of asking the tail). A read never
//!   returns less than the client has already seen.
//! - QUORUM: a complete member answers. What the head shows must also be on the second member. The
//!   second member shows what it has, since all of that came from the head.
//! - ALL: the head answers, while the chain has all its replicas in sync. What it shows must be on
//!   every member.

use dfs_common::planted::{self, Bug};
use dfs_common::{ChunkId, ChunkVersion, CutEpoch, Epoch, Error, Level};

use super::pending::Need;
use super::refusal::{Position, Refusal};
use super::state::{ReplicaCore, WaitingRead};
use super::types::{Answer, Now, ReadAsk, StoreView, WaiterId};

/// Bound on waiting reads of one chain.
const MAX_WAITING_READS: usize = 4096;

/// How long a read waits. A commit takes milliseconds, and a new configuration at most the length
/// of a lease.
const READ_WAIT_MS: u64 = 5_000;

impl ReplicaCore {
    pub(super) fn admit_read(
        &mut self,
        now: Now,
        epoch: Epoch,
        waiter: WaiterId,
        read: ReadAsk,
        store: &dyn StoreView,
    ) {
        match self.may_read(now, epoch, read, store) {
            Ok(need) => {
                let staged = self
                    .queues
                    .get(&read.chunk)
                    .and_then(|queue| queue.unapplied(&read, need));
                self.proceed_after(now, waiter, read.chunk, need, staged);
            }
            Err(error) => self.refuse(waiter, error),
        }
    }

    pub(super) fn read_done(
        &mut self,
        now: Now,
        epoch: Epoch,
        waiter: WaiterId,
        read: ReadAsk,
        version: ChunkVersion,
        store: &dyn StoreView,
    ) {
        match self.may_read(now, epoch, read, store) {
            Ok(_) if read.level == Level::One && version < read.not_before && !planted::is(Bug::BehindServed) => {
                let behind = Refusal::Behind {
                    chunk: read.chunk,
                    found: version,
                    node: self.node,
                    seen: read.not_before,
                };
                self.refuse(waiter, behind);
            }
            Ok(need) => {
                let unmet = self
                    .queues
                    .get(&read.chunk)
                    .and_then(|queue| queue.unmet(&read, need, version))
                    .filter(|_| !planted::is(Bug::ReadUncommitted));
                self.proceed_after(now, waiter, read.chunk, need, unmet);
            }
            Err(error) => self.refuse(waiter, error),
        }
    }

    /// Checks whether this member may answer the read now, and returns what the read has to wait
    /// for. A tombstone of a removed file is an error and not a hole: the client was evicted while
    /// it had the file open, or it reads a file that does not exist.
    fn may_read(&self, now: Now, epoch: Epoch, read: ReadAsk, store: &dyn StoreView) -> Result<Need, Error> {
        let now = Now {
            lease: now.lease || planted::is(Bug::StaleTailServes),
            ..now
        };
        self.admit_client(now, epoch)?;
        Self::check_session(read.session, store)?;
        match read.snapshot {
            Some(slot) if store.snapshots().of_data(read.chunk.data, slot).is_none() => {
                return Err(Refusal::SnapshotGone.into());
            }
            None if store.cut(read.chunk) == CutEpoch::GONE => return Err(Refusal::Removed(read.chunk).into()),
            _ => {}
        }
        let level = read.level;
        match level {
            Level::One => Ok(Need::StableIfAll),
            Level::Quorum => {
                let complete = self
                    .config
                    .as_ref()
                    .is_some_and(|config| config.quorum_readers().any(|node| node == self.node));
                match (self.is_head(), complete) {
                    (true, _) => Ok(Need::Near),
                    (false, true) => Ok(Need::Applied),
                    (false, false) => Err(self.not_in(Position::Complete)),
                }
            }
            Level::All => {
                if !self.is_head() {
                    return Err(self.not_in(Position::Head));
                }
                let serving = self.config.as_ref().map_or(0, |config| config.serving().count());
                if serving < self.chain.min_for_read(level) {
                    let (chain, needed) = (self.chain, self.chain.min_for_read(level));
                    return Err(Refusal::TooFewToRead { chain, serving, needed }.into());
                }
                Ok(Need::Stable)
            }
        }
    }

    /// Lets a read go on once `version` meets the need.
    fn proceed_after(&mut self, now: Now, waiter: WaiterId, chunk: ChunkId, need: Need, version: Option<ChunkVersion>) {
        let Some(version) = version else {
            return self.answer(waiter, Ok(Answer::Proceed));
        };
        if self.reads.values().map(Vec::len).sum::<usize>() >= MAX_WAITING_READS {
            let (chain, count) = (self.chain, MAX_WAITING_READS);
            return self.refuse(waiter, Refusal::TooManyReads { chain, count });
        }
        self.reads.entry(chunk).or_default().push(WaitingRead {
            waiter,
            version,
            need,
            until_ms: now.ms + READ_WAIT_MS,
        });
    }

    /// Called when a mutation of the chunk has made progress. Releases the reads that waited for
    /// it.
    pub(super) fn release_reads(&mut self, now: Now, chunk: ChunkId) {
        let Some(reads) = self.reads.get_mut(&chunk) else {
            return;
        };
        let queue = self.queues.get(&chunk);
        let waits = |read: &WaitingRead| {
            // An entry that has left the queue is stable.
            queue
                .and_then(|queue| queue.entries.iter().find(|entry| entry.version == read.version))
                .is_some_and(|entry| !read.need.is_met(entry))
        };
        let released = reads.extract_if(.., |read| !waits(read));
        let released: Vec<_> = released.map(|read| read.waiter).collect();
        if reads.is_empty() {
            self.reads.remove(&chunk);
        }
        for waiter in released {
            // The epoch is still the one in which the read was admitted: a new one refuses all
            // waiting reads.
            let answer = self.check_lease(now).map(|()| Answer::Proceed);
            self.answer(waiter, answer);
        }
    }

    pub(super) fn expire_reads(&mut self, now: Now) {
        let mut expired = Vec::new();
        self.reads.retain(|_, reads| {
            let overdue = reads.extract_if(.., |read| read.until_ms <= now.ms);
            expired.extend(overdue.map(|read| read.waiter));
            !reads.is_empty()
        });
        for waiter in expired {
            let (chain, waited_ms) = (self.chain, READ_WAIT_MS);
            self.refuse(waiter, Refusal::ReadTimedOut { chain, waited_ms });
        }
    }

    pub(super) fn refuse_reads(&mut self, error: &Error) {
        for read in std::mem::take(&mut self.reads).into_values().flatten() {
            self.refuse(read.waiter, error.clone());
        }
    }
}
