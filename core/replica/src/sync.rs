//! Syncs: making acknowledged mutations durable on as many members as the level asks for.
//!
//! When a sync arrives, every mutation that was acknowledged at its level is already in the stores
//! of all members that the level counts. So each member syncs its store and forwards the sync at
//! the same time. Two kinds of mutations must reach those members first: mutations at a lower
//! level, and mutations that an earlier head acknowledged and this head has not yet forwarded to
//! its successor.

use std::collections::BTreeSet;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{ChunkId, ChunkVersion, Epoch, Error, Level, SessionId, StorageId};

use super::effect::{Effect, Message, StoreWork, Then};
use super::refusal::Refusal;
use super::session::Resync;
use super::state::{Purpose, ReplicaCore, Role, Successor, SyncJob, SyncOrigin, Tombstones};
use super::types::{Answer, Now, Sender, StoreView, Ticket, WaiterId};

pub(super) const RETRY_MS: u64 = 20;

/// Bound on syncs in progress on one chain. Each is one small message, and a client has few.
const MAX_SYNCS: usize = 4096;

impl ReplicaCore {
    pub(super) fn client_sync(
        &mut self,
        now: Now,
        epoch: Epoch,
        waiter: WaiterId,
        (level, since): (Level, (Epoch, Level)),
        session: SessionId,
        store: &dyn StoreView,
    ) {
        let admitted = self
            .admit_at_head(now, epoch)
            .and_then(|()| Self::check_session(session, store))
            .and_then(|()| self.check_kept(since).map_err(Error::from))
            .and_then(|()| self.check_level(level));
        match admitted {
            Ok(()) => self.start_sync(waiter, StorageResponse::Synced, level),
            Err(error) => self.refuse(waiter, error),
        }
    }

    /// Fails if the chain may have lost mutations that were acknowledged since then, because every
    /// replica that had them only in memory has gone. One check is enough, since a new
    /// configuration refuses the syncs in progress.
    fn check_kept(&self, (since, written): (Epoch, Level)) -> Result<(), Refusal> {
        let answers_since = self
            .config
            .as_ref()
            .map_or(Epoch(0), |config| config.answers_since(written));
        if since >= answers_since || planted::is(Bug::VouchIgnored) {
            return Ok(());
        }
        Err(Refusal::UnsyncedLost {
            chain: self.chain,
            written,
            since,
            goes_on: answers_since,
        })
    }

    pub(super) fn forwarded_sync(&mut self, sender: Sender, level: Level, forget: Tombstones) {
        match self.admit_predecessor(sender) {
            Ok(()) if !forget.is_empty() => self.forget_for_head(sender, level, forget),
            Ok(()) => {
                self.add_sync(SyncOrigin::Predecessor(sender.waiter), level, BTreeSet::new());
            }
            Err(error) => self.refuse(sender.waiter, error),
        }
    }

    /// Starts a client's sync, at the head.
    pub(super) fn start_sync(&mut self, waiter: WaiterId, response: StorageResponse, level: Level) {
        let asker = SyncOrigin::Client(waiter, response, level);
        let level = self.reach(level);
        let epoch = self.epoch();
        let first = if level == Level::One {
            BTreeSet::new()
        } else {
            self.queues
                .iter()
                .flat_map(|(&chunk, queue)| queue.entries.iter().map(move |entry| (chunk, entry)))
                .filter(|(_, entry)| !entry.has(level) && (entry.request.level < level || entry.version.epoch < epoch))
                .map(|(chunk, entry)| (chunk, entry.version))
                .collect()
        };
        self.add_sync(asker, level, first);
    }

    pub(super) fn add_sync(
        &mut self,
        asker: SyncOrigin,
        level: Level,
        first: BTreeSet<(ChunkId, ChunkVersion)>,
    ) -> u64 {
        self.add_sync_that_drops(asker, level, first, Vec::new())
    }

    pub(super) fn add_predecessors_sync(&mut self, waiter: WaiterId, level: Level, forget: Tombstones) -> u64 {
        self.add_sync_that_drops(SyncOrigin::Predecessor(waiter), level, BTreeSet::new(), forget)
    }

    /// Starts a sync of all stores. The members after this one first drop these tombstones.
    pub(super) fn add_forgetting_sync(&mut self, asker: SyncOrigin, forget: Tombstones) -> u64 {
        self.add_sync_that_drops(asker, Level::All, BTreeSet::new(), forget)
    }

    fn add_sync_that_drops(
        &mut self,
        asker: SyncOrigin,
        level: Level,
        first: BTreeSet<(ChunkId, ChunkVersion)>,
        forget: Tombstones,
    ) -> u64 {
        let job = self.id();
        if self.syncs.len() >= MAX_SYNCS {
            let (chain, count) = (self.chain, MAX_SYNCS);
            self.refuse_sync(&asker, &Refusal::TooManySyncs { chain, count }.into());
            return job;
        }
        let waits = !first.is_empty();
        self.syncs.insert(
            job,
            SyncJob {
                asker,
                level,
                first,
                forget,
                local: false,
                downstream: false,
            },
        );
        if !waits {
            self.sync_stores(job);
        }
        job
    }

    /// Called when a mutation of the chunk has made progress. Starts the syncs that waited for it.
    pub(super) fn advance_syncs(&mut self, chunk: ChunkId) {
        let queue = self.queues.get(&chunk);
        let mut ready = Vec::new();
        for (&job, sync) in self.syncs.iter_mut().filter(|(_, sync)| !sync.first.is_empty()) {
            let level = sync.level;
            sync.first.retain(|&(waited, version)| {
                waited != chunk
                    || queue
                        .and_then(|queue| queue.entries.iter().find(|entry| entry.version == version))
                        .is_some_and(|entry| !entry.has(level))
            });
            if sync.first.is_empty() {
                ready.push(job);
            }
        }
        for job in ready {
            self.sync_stores(job);
        }
    }

    fn sync_stores(&mut self, job: u64) {
        let Some(level) = self.syncs.get(&job).map(|sync| sync.level) else {
            return;
        };
        let forward = match self.role {
            Role::Serving {
                successor: Successor::Serving(_),
                ..
            } => level == Level::All || (level == Level::Quorum && self.is_head() && !planted::is(Bug::SyncAlone)),
            // A syncing successor is flushed before it is reported as in sync. Once that flush has
            // begun, the successor must not miss a sync.
            Role::Serving {
                successor: Successor::Syncing(_),
                ..
            } => self.session.as_ref().is_some_and(Resync::wants_syncs),
            _ => false,
        };
        if forward {
            self.forward_job(job, level, 0);
        } else if let Some(sync) = self.syncs.get_mut(&job) {
            sync.downstream = true;
        }
        let ticket = self.ticket(Purpose::SyncJob(job));
        self.effects.push(Effect::Store(StoreWork::Sync { ticket }));
    }

    fn forward_job(&mut self, job: u64, level: Level, after_ms: u64) {
        let Some(to) = self.successor() else {
            return;
        };
        let forget = self.syncs.get(&job).map_or_default(|sync| sync.forget.clone());
        let ticket = self.ticket(Purpose::ForwardSyncJob(job));
        self.send_sync((to, after_ms), level, forget, ticket);
    }

    /// Asks the successor to sync its store. At ALL, the successor passes the sync on.
    pub(super) fn send_sync(
        &mut self,
        (to, after_ms): (StorageId, u64),
        level: Level,
        forget: Vec<(ChunkId, ChunkVersion)>,
        ticket: Ticket,
    ) {
        let request = StorageRequest::ForwardSync {
            chain: self.chain,
            epoch: self.epoch(),
            level,
            forget,
        };
        self.effects.push(Effect::Send(Message {
            after_ms,
            ..Message::new(to, request, Then::Done(ticket))
        }));
    }

    pub(super) fn job_synced(&mut self, now: Now, job: u64, result: Result<(), Error>) {
        match result {
            Ok(()) => {
                if let Some(sync) = self.syncs.get_mut(&job) {
                    sync.local = true;
                }
                self.finish_job(now, job);
            }
            Err(error) => self.fail(error.detail),
        }
    }

    pub(super) fn job_forwarded(&mut self, now: Now, job: u64, result: &Result<(), Error>) {
        if result.is_err() {
            let Some(session) = self.session.as_mut().filter(|session| !session.is_done()) else {
                if let Some(level) = self.syncs.get(&job).map(|sync| sync.level) {
                    self.forward_job(job, level, RETRY_MS);
                }
                return;
            };
            session.flush_again();
        }
        if let Some(sync) = self.syncs.get_mut(&job) {
            sync.downstream = true;
        }
        self.finish_job(now, job);
    }

    fn finish_job(&mut self, now: Now, job: u64) {
        if !self.syncs.get(&job).is_some_and(|sync| sync.local && sync.downstream) {
            return;
        }
        let Some(sync) = self.syncs.remove(&job) else {
            return;
        };
        match sync.asker {
            SyncOrigin::Client(waiter, response, level) => {
                let allowed = self.check_lease(now).and_then(|()| self.check_level(level));
                self.answer(waiter, allowed.map(|()| Answer::Response(response)));
            }
            SyncOrigin::Predecessor(waiter) => {
                self.answer(waiter, Ok(Answer::Response(StorageResponse::Synced)));
            }
            SyncOrigin::Rest => self.all_flushed(job),
            SyncOrigin::Forget => self.round_ended(now, job, sync.forget),
        }
    }

    fn refuse_sync(&mut self, asker: &SyncOrigin, error: &Error) {
        match *asker {
            SyncOrigin::Client(waiter, ..) | SyncOrigin::Predecessor(waiter) => self.refuse(waiter, error.clone()),
            SyncOrigin::Rest | SyncOrigin::Forget => {}
        }
    }

    pub(super) fn refuse_syncs(&mut self, error: &Error) {
        for sync in std::mem::take(&mut self.syncs).into_values() {
            self.refuse_sync(&sync.asker, error);
        }
    }
}
