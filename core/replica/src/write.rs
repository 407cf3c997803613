//! The path of a mutation: stage, apply, forward, commit.

use std::time::Duration;

use bytes::Bytes;
use dfs_common::planted::{self, Bug};
use dfs_common::wire::storage::{ForwardRequest, MutateRequest, Mutation, Origin, StorageRequest, StorageResponse};
use dfs_common::{Backoff, ChunkId, ChunkVersion, CutEpoch, Error, ErrorCode, Generation, HybridClock, Level};

use super::effect::{Effect, Message, StoreWork, Then};
use super::pending::{ChunkQueue, Downstream, Entry, Local, Waiter};
use super::session::Standing;
use super::shape::check_shape;
use super::state::{Purpose, ReplicaCore, Role, Successor};
use super::types::{Answer, Now, StoreView, WaiterId};

/// Pause between two attempts to apply a mutation to a full store.
const NO_SPACE_RETRY_MS: u64 = 200;

/// Pauses before a forward is sent again.
const FORWARD_RETRIES: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(200));

/// The position of a mutation in its chunk's history.
#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    before: ChunkVersion,
    version: ChunkVersion,
    stamp: HybridClock,
    /// Counts at QUORUM only once it is stable (`rest`).
    everywhere: bool,
    generation: Generation,
}

impl Position {
    pub(super) const fn of(forward: &ForwardRequest) -> Self {
        Self {
            before: forward.before,
            version: forward.version,
            stamp: forward.stamp,
            everywhere: forward.everywhere,
            generation: forward.generation,
        }
    }
}

impl ReplicaCore {
    /// Handles a client's mutation, at the head.
    pub(super) fn mutate(
        &mut self,
        now: Now,
        waiter: WaiterId,
        mut request: MutateRequest,
        payload: Bytes,
        store: &dyn StoreView,
    ) {
        let admitted = self
            .admit_at_head(now, request.epoch)
            .and_then(|()| Self::check_session(request.id.session, store))
            .and_then(|()| check_shape(&request.mutation, &payload).map_err(Error::from))
            .and_then(|()| self.check_level(request.level));
        if let Err(error) = admitted {
            return self.refuse(waiter, error);
        }
        let epoch = self.epoch();
        if let Some(entry) = self
            .queues
            .get_mut(&request.chunk)
            .and_then(|queue| queue.by_request(request.id))
        {
            if let Some(error) = entry.blocked.clone() {
                return self.refuse(waiter, error);
            }
            // This member may have got it without the flag, before it became the head.
            entry.request.sync |= request.sync && entry.version.epoch < epoch;
            entry.join(Waiter::Client(waiter));
            return self.answer_ready(now, request.chunk);
        }
        if !request.id.is_system()
            && let Some(version) = store.remembered(request.chunk, request.id)
        {
            let response = StorageResponse::Mutated { version };
            if request.sync {
                // An earlier process may have applied it and died before the sync.
                self.start_sync(waiter, response, request.level);
            } else {
                self.answer(waiter, Ok(Answer::Response(response)));
            }
            return;
        }
        if request.id.is_system() {
            request.cut = CutEpoch::NONE;
        }
        let takes = self
            .check_cut(&request, store)
            .and_then(|()| self.check_staging(&request, &payload, store));
        if let Err(error) = takes {
            return self.refuse(waiter, error);
        }
        self.stage_at_head(now, request, payload, Waiter::Client(waiter), store);
    }

    pub(super) fn stage_at_head(
        &mut self,
        now: Now,
        request: MutateRequest,
        payload: Bytes,
        waiter: Waiter,
        store: &dyn StoreView,
    ) {
        let epoch = self.epoch();
        let everywhere = self.end_rest(now);
        let queue = self.queues.entry(request.chunk).or_default();
        let before = queue.latest(request.chunk, store);
        let place = Position {
            before,
            version: before.successor(epoch),
            stamp: queue.stamp(request.chunk, store).tick(now.wall),
            everywhere,
            // A cold base never changes, and stays as long as a snapshot shows it.
            generation: if self.chain.is_shard() {
                Generation::NONE
            } else {
                store.snapshots().generation(request.volume, request.chunk.data)
            },
        };
        self.stage(request, payload, place, waiter);
    }

    pub(super) fn stage(&mut self, mut request: MutateRequest, payload: Bytes, place: Position, waiter: Waiter) {
        let (chunk, version) = (request.chunk, place.version);
        request.epoch = self.epoch();
        self.pending_count += 1;
        self.pending_bytes += payload.len();
        let standing = self.standing(chunk);
        self.queues.entry(chunk).or_default().entries.push_back(Entry {
            request,
            payload,
            before: place.before,
            version,
            stamp: place.stamp,
            everywhere: place.everywhere,
            generation: place.generation,
            local: Local::Staged,
            downstream: if standing == Standing::Held {
                Downstream::Held
            } else {
                Downstream::NotNeeded
            },
            waiters: vec![waiter],
            answered_early: false,
            blocked: None,
        });
        if standing == Standing::Counts {
            self.send(chunk, version, 0);
            self.planted(chunk, version);
        }
        if let Some(error) = self.queues.get(&chunk).and_then(ChunkQueue::blocked) {
            self.block(chunk, version, &error);
        }
        self.pump(chunk);
    }

    /// Planted bugs for the simulator to find: the mutation is not forwarded.
    fn planted(&mut self, chunk: ChunkId, version: ChunkVersion) {
        let resync = self.session.is_some();
        if let Some(entry) = self.queues.get_mut(&chunk).and_then(|queue| queue.by_version(version)) {
            let missed = match entry.request.mutation {
                Mutation::Punch { .. } => resync && planted::is(Bug::ResyncMissesPunch),
                Mutation::Remove => resync && planted::is(Bug::ResyncMissesRemove),
                Mutation::Write { .. } => false,
            };
            if missed {
                self.effects.retain(|effect| !matches!(effect, Effect::Send(_)));
                entry.downstream = Downstream::NotNeeded;
            }
        }
    }

    /// How the successor takes part in mutations of this chunk.
    pub(super) fn standing(&mut self, chunk: ChunkId) -> Standing {
        match self.role {
            Role::Serving {
                successor: Successor::Serving(_),
                ..
            } => Standing::Counts,
            Role::Serving {
                successor: Successor::Syncing(_),
                ..
            } => self
                .session
                .as_mut()
                .map_or(Standing::Absent, |session| session.touch(chunk)),
            _ => Standing::Absent,
        }
    }

    /// Forwards an entry to the successor, or marks it to be forwarded once it is in the local
    /// store. So each store has everything that the later members have, and data that was read from
    /// a later member is not lost with that member.
    pub(super) fn send(&mut self, chunk: ChunkId, version: ChunkVersion, attempt: u32) {
        let (Some(to), epoch) = (self.successor(), self.epoch()) else {
            return;
        };
        let Some(entry) = self.queues.get_mut(&chunk).and_then(|queue| queue.by_version(version)) else {
            return;
        };
        if !entry.is_applied() {
            entry.downstream = Downstream::Due;
            return;
        }
        let ticket = self.ticket(Purpose::Forward(chunk, version));
        let is_past_quorum = matches!(
            self.role,
            Role::Serving {
                predecessor: Some(_),
                successor: Successor::Serving(_)
            }
        );
        let Some(entry) = self.queues.get_mut(&chunk).and_then(|queue| queue.by_version(version)) else {
            return;
        };
        entry.downstream = Downstream::Sent { ticket, attempt };
        let mut request = entry.request.clone();
        request.epoch = epoch;
        // Only the first two members count below ALL, also for a sync.
        let is_uncounted = is_past_quorum && request.level != Level::All && !entry.everywhere;
        request.sync &= !is_uncounted;
        let is_background = is_uncounted && matches!(request.mutation, Mutation::Write { .. });
        let after_ms = match attempt {
            0 => 0,
            _ => FORWARD_RETRIES.after_ms(attempt),
        };
        let forward = StorageRequest::Forward(ForwardRequest {
            request,
            before: entry.before,
            version,
            stamp: entry.stamp,
            everywhere: entry.everywhere,
            generation: if planted::is(Bug::ForwardLacksGeneration) {
                Generation::NONE
            } else {
                entry.generation
            },
        });
        self.effects.push(Effect::Send(Message {
            payload: entry.payload.clone(),
            after_ms,
            is_background,
            ..Message::new(to, forward, Then::Forwarded(ticket))
        }));
    }

    /// Applies the next staged entry of a chunk, unless its copy or an earlier entry is in
    /// progress.
    pub(super) fn pump(&mut self, chunk: ChunkId) {
        if self.session.as_ref().is_some_and(|session| session.holds(chunk)) {
            return;
        }
        let Some(queue) = self.queues.get(&chunk) else {
            return;
        };
        if queue.is_applying() {
            return;
        }
        let Some(version) = queue
            .entries
            .iter()
            .find(|entry| entry.local == Local::Staged)
            .map(|entry| entry.version)
        else {
            return;
        };
        self.apply(chunk, version, 0);
    }

    fn apply(&mut self, chunk: ChunkId, version: ChunkVersion, after_ms: u64) {
        let ticket = self.ticket(Purpose::Apply(chunk, version));
        let Some(entry) = self.queues.get_mut(&chunk).and_then(|queue| queue.by_version(version)) else {
            return;
        };
        entry.local = Local::Applying(ticket);
        self.effects.push(Effect::Store(StoreWork::Apply {
            ticket,
            chunk,
            version,
            origin: Origin {
                id: entry.request.id,
                level: entry.request.level,
                cut: entry.request.cut,
                stamp: entry.stamp,
                generation: entry.generation,
            },
            mutation: entry.request.mutation.clone(),
            payload: entry.payload.clone(),
            after_ms,
        }));
    }

    pub(super) fn applied(
        &mut self,
        now: Now,
        chunk: ChunkId,
        version: ChunkVersion,
        result: Result<(), Error>,
        store: &dyn StoreView,
    ) {
        let Some(entry) = self.queues.get_mut(&chunk).and_then(|queue| queue.by_version(version)) else {
            return;
        };
        match result {
            Ok(()) => {
                entry.blocked = None;
                entry.local = Local::Done;
                let due = entry.downstream == Downstream::Due;
                if entry.request.sync {
                    let ticket = self.ticket(Purpose::SyncMutation(chunk, version));
                    if let Some(entry) = self.queues.get_mut(&chunk).and_then(|queue| queue.by_version(version)) {
                        entry.local = Local::Syncing(ticket);
                    }
                    self.effects.push(Effect::Store(StoreWork::Sync { ticket }));
                }
                if due {
                    self.send(chunk, version, 0);
                }
                self.intake.note_applied(chunk, version);
                self.copy_if_ready(chunk);
                self.pump(chunk);
                self.commit(now, chunk, store);
            }
            // The store has not changed. The mutation already has its place in the chain, so it is
            // retried until there is space, or whatever else had run out. Its waiters get the
            // reason, and so do later retries.
            Err(error) if matches!(error.code, ErrorCode::NoSpace | ErrorCode::Overloaded) => {
                self.block(chunk, version, &error);
                self.apply(chunk, version, NO_SPACE_RETRY_MS);
            }
            Err(error) => self.fail(format!("chunk {chunk} version {version}: {}", error.detail)),
        }
    }

    /// Sends the error to all waiters of this entry and of later ones, since entries are applied in
    /// order.
    fn block(&mut self, chunk: ChunkId, version: ChunkVersion, error: &Error) {
        let Some(queue) = self.queues.get_mut(&chunk) else {
            return;
        };
        for entry in queue.entries.iter_mut().filter(|entry| entry.version >= version) {
            entry.blocked = Some(error.clone());
            entry.waiters.retain(|waiter| match *waiter {
                Waiter::Client(waiter) | Waiter::Predecessor(waiter) => {
                    let answer = Err(error.clone());
                    self.effects.push(Effect::Answer { waiter, answer });
                    false
                }
                Waiter::Range(_) => true,
            });
        }
    }

    pub(super) fn mutation_synced(
        &mut self,
        now: Now,
        chunk: ChunkId,
        version: ChunkVersion,
        result: Result<(), Error>,
        store: &dyn StoreView,
    ) {
        if let Err(error) = result {
            return self.fail(error.detail);
        }
        if let Some(entry) = self.queues.get_mut(&chunk).and_then(|queue| queue.by_version(version)) {
            entry.local = Local::Done;
        }
        self.commit(now, chunk, store);
    }

    pub(super) fn forward_done(
        &mut self,
        now: Now,
        chunk: ChunkId,
        version: ChunkVersion,
        result: Result<bool, Error>,
        store: &dyn StoreView,
    ) {
        let Some(entry) = self.queues.get_mut(&chunk).and_then(|queue| queue.by_version(version)) else {
            return;
        };
        let Downstream::Sent { attempt, .. } = entry.downstream else {
            return;
        };
        match result {
            Ok(stable) => {
                entry.downstream = if stable {
                    Downstream::Acknowledged
                } else {
                    Downstream::Near
                };
                if entry.is_applied() {
                    entry.blocked = None;
                }
                if stable && let Some(queue) = self.queues.get_mut(&chunk) {
                    queue.note_stable_before(version);
                }
                self.commit(now, chunk, store);
            }
            // A syncing member does not count until its resync is complete. The chain goes on
            // without it, and the chunk is copied again.
            Err(_) if self.session.as_ref().is_some_and(|session| !session.is_done()) => {
                self.demote(now, chunk, store);
            }
            Err(error) => {
                if error.code == ErrorCode::NoSpace {
                    self.block(chunk, version, &error);
                }
                self.send(chunk, version, attempt.saturating_add(1));
            }
        }
    }

    /// Called when a mutation of the chunk has made progress. Answers the waiters that this
    /// satisfies, and removes stable entries from the queue, oldest first.
    pub(super) fn commit(&mut self, now: Now, chunk: ChunkId, store: &dyn StoreView) {
        self.answer_ready(now, chunk);
        let mut ranges = Vec::new();
        while let Some(queue) = self.queues.get_mut(&chunk) {
            if !queue.entries.front().is_some_and(Entry::is_done) {
                if queue.entries.is_empty() {
                    self.queues.remove(&chunk);
                }
                break;
            }
            let Some(entry) = queue.entries.pop_front() else {
                break;
            };
            self.pending_count -= 1;
            self.pending_bytes -= entry.payload.len();
            ranges.extend(entry.waiters.iter().filter_map(|waiter| match *waiter {
                Waiter::Range(job) => Some(job),
                Waiter::Client(_) | Waiter::Predecessor(_) => None,
            }));
            if entry.answered_early {
                self.became_stable(chunk, entry.version);
            }
        }
        self.release_reads(now, chunk);
        self.advance_syncs(chunk);
        self.advance_settling();
        for job in ranges {
            self.range_committed(now, job, store);
        }
    }

    /// Answers the waiters of all mutations that enough members have: clients at the head, the
    /// predecessor elsewhere.
    pub(super) fn answer_ready(&mut self, now: Now, chunk: ChunkId) {
        let epoch = self.epoch();
        let Some(queue) = self.queues.get_mut(&chunk) else {
            return;
        };
        let (mut ready, mut unsynced) = (Vec::new(), Vec::new());
        // A mutation is stable only with all earlier ones. Otherwise the head could forget a
        // tombstone while this member still forwards an older write, which then fits nowhere.
        let mut stable = true;
        for entry in &mut queue.entries {
            stable &= entry.is_done();
            let (level, version) = (entry.request.level, entry.version);
            let client = entry.has(level);
            // The predecessor counts only this member, which is all that ONE and QUORUM need from
            // it.
            let near = level != Level::All && !entry.everywhere;
            let predecessor = stable || (near && entry.has(Level::One));
            // A member that did not count in an earlier epoch has it without a sync.
            let lacks_sync = entry.request.sync && version.epoch < epoch;
            let mut early = false;
            entry.waiters.retain(|waiter| match waiter {
                Waiter::Client(waiter) if client && lacks_sync => {
                    unsynced.push((*waiter, level, version));
                    false
                }
                Waiter::Client(_) if client => {
                    ready.push((*waiter, level, version, stable));
                    false
                }
                Waiter::Predecessor(_) if predecessor => {
                    early |= !stable;
                    ready.push((*waiter, level, version, stable));
                    false
                }
                _ => true,
            });
            entry.answered_early |= early;
        }
        for (waiter, level, version) in unsynced {
            self.start_sync(waiter, StorageResponse::Mutated { version }, level);
        }
        for (waiter, level, version, stable) in ready {
            match waiter {
                Waiter::Client(waiter) => {
                    // Both may have changed since the request was admitted.
                    let leased = if planted::is(Bug::AnswerWithoutLease) {
                        Ok(())
                    } else {
                        self.check_lease(now)
                    };
                    let answer = leased
                        .and_then(|()| self.check_level(level))
                        .map(|()| Answer::Response(StorageResponse::Mutated { version }));
                    self.answer(waiter, answer);
                }
                Waiter::Predecessor(waiter) => {
                    let stable = stable || planted::is(Bug::StableEarly);
                    let response = StorageResponse::Forwarded { stable };
                    self.answer(waiter, Ok(Answer::Response(response)));
                }
                Waiter::Range(_) => {}
            }
        }
    }
}
