//! Notifies the predecessor of mutations that have become stable.
//!
//! A forward at ONE or QUORUM is answered as soon as this member has the mutation. The predecessor
//! keeps the mutation until every later member has it too, because it must forward it again if this
//! member fails. These notifications are not urgent, so they are sent in batches. A lost one is
//! sent again.

use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{ChunkId, ChunkVersion, Error};

use super::effect::{Effect, Message, Then};
use super::pending::Downstream;
use super::state::{Purpose, ReplicaCore, Role};
use super::types::{Answer, Now, Sender, StoreView, Ticket};

/// Number of stable mutations after which a notification is sent at once. Well below
/// [`super::MAX_UNSTABLE_PER_CHUNK`], at which the predecessor accepts no more.
const REPORT_AFTER: usize = 16;

/// Maximum number of chunks in one message. Each takes 40 bytes.
const MAX_REPORTED: usize = 1024;

impl ReplicaCore {
    pub(super) fn became_stable(&mut self, chunk: ChunkId, version: ChunkVersion) {
        self.unreported.chunks.insert(chunk, version);
        self.unreported.mutations += 1;
        if self.unreported.mutations >= REPORT_AFTER {
            self.report_stable();
        }
    }

    pub(super) fn report_stable(&mut self) {
        let (Role::Serving {
            predecessor: Some(to), ..
        }
        | Role::Syncing { predecessor: Some(to) }) = self.role
        else {
            return self.unreported.clear();
        };
        if self.unreported.in_flight.is_some() || self.unreported.chunks.is_empty() {
            return;
        }
        let epoch = self.epoch();
        let ticket = self.ticket(Purpose::ReportStable);
        let mut chunks = Vec::new();
        while chunks.len() < MAX_REPORTED
            && let Some(stable) = self.unreported.chunks.pop_first()
        {
            chunks.push(stable);
        }
        self.unreported.mutations = 0;
        self.unreported.in_flight = Some((ticket, chunks.clone()));
        let request = StorageRequest::Stable {
            chain: self.chain,
            epoch,
            chunks,
        };
        self.effects
            .push(Effect::Send(Message::new(to, request, Then::Done(ticket))));
    }

    pub(super) fn stable_reported(&mut self, ticket: Ticket, result: &Result<(), Error>) {
        if self
            .unreported
            .in_flight
            .as_ref()
            .is_none_or(|(under_way, _)| *under_way != ticket)
        {
            return;
        }
        let Some((_, chunks)) = self.unreported.in_flight.take() else {
            return;
        };
        if result.is_err() {
            // The next tick sends them again, or newer versions instead.
            for (chunk, version) in chunks {
                let newest = self.unreported.chunks.entry(chunk).or_insert(version);
                *newest = version.max(*newest);
            }
        }
    }

    /// Handles a notification from the successor: it and every member after it have these
    /// mutations.
    pub(super) fn stable_below(
        &mut self,
        now: Now,
        sender: Sender,
        chunks: Vec<(ChunkId, ChunkVersion)>,
        store: &dyn StoreView,
    ) {
        if let Err(error) = self.admit_successor(sender) {
            return self.refuse(sender.waiter, error);
        }
        for (chunk, version) in chunks {
            if let Some(queue) = self.queues.get_mut(&chunk) {
                for entry in queue.entries.iter_mut().take_while(|entry| entry.version <= version) {
                    match entry.downstream {
                        Downstream::Sent { ticket, .. } => {
                            self.under_way.remove(&ticket);
                            entry.downstream = Downstream::Acknowledged;
                        }
                        Downstream::Near | Downstream::Due => entry.downstream = Downstream::Acknowledged,
                        Downstream::NotNeeded | Downstream::Held | Downstream::Acknowledged => {}
                    }
                }
            }
            self.commit(now, chunk, store);
        }
        self.answer(sender.waiter, Ok(Answer::Response(StorageResponse::StableNoted)));
    }
}
