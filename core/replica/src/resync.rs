//! Resync of a syncing successor: the sender's side.
//!
//! `session` says what becomes of the mutations of each chunk meanwhile. When every chunk is in
//! sync, the successor's store is synced. From then on the successor counts like a serving member,
//! and only then does this member report it to the metadata group. Until then, a failure of the
//! successor costs another copy, but never an acknowledgement.

use dfs_common::wire::storage::StorageRequest;
use dfs_common::{ChunkId, ChunkVersion, Error, Level};

use super::effect::{Effect, Message, Report, Then};
use super::inventory::INVENTORY_CHUNKS;
use super::pending::{ChunkQueue, Downstream, Local};
use super::session::{PAUSE_MS, Phase, Work};
use super::state::{Purpose, ReplicaCore};
use super::types::{CopyReport, Now, StoreView, Ticket};

/// Maximum number of chunks copied at the same time: enough to keep the link and the disks busy,
/// few enough to leave room for clients.
const MAX_COPIES: usize = 4;

/// Maximum number of chunks in one drop message.
const MAX_DROPS: usize = 256;

impl ReplicaCore {
    pub(super) fn fetch_inventory(&mut self, after: Option<ChunkId>, after_ms: u64) {
        let Some(to) = self.session.as_ref().map(|session| session.to) else {
            return;
        };
        let ticket = self.ticket(Purpose::FetchInventory);
        let request = StorageRequest::Inventory {
            chain: self.chain,
            epoch: self.epoch(),
            after,
            limit: INVENTORY_CHUNKS as u32,
        };
        self.effects.push(Effect::Send(Message {
            after_ms,
            ..Message::new(to, request, Then::Listed(ticket))
        }));
    }

    pub(super) fn inventory_fetched(
        &mut self,
        now: Now,
        result: Result<(Vec<(ChunkId, ChunkVersion)>, bool), Error>,
        store: &dyn StoreView,
    ) {
        let Some(session) = self.session.as_mut() else {
            return;
        };
        let Phase::Inventory(inventory) = &mut session.phase else {
            return;
        };
        let added = result.map(|page| inventory.add(page));
        let last = inventory.last();
        // The local list must not change after the comparison, but the store may still be applying
        // a mutation of an earlier configuration.
        if added.is_err() || !self.orphans.is_empty() {
            return self.fetch_inventory(last, PAUSE_MS);
        }
        let ours = store.list(self.chain, inventory.compared(), INVENTORY_CHUNKS);
        let (differing, is_done) = inventory.compare(ours, &self.queues);
        if is_done {
            session.phase = Phase::Copying;
        }
        for chunk in differing {
            session.enqueue(chunk);
        }
        if !is_done {
            return self.fetch_inventory(last, 0);
        }
        self.schedule_session(now, store);
    }

    /// Starts copies and drops as far as the limits allow, and the final flush once none is left.
    pub(super) fn schedule_session(&mut self, now: Now, store: &dyn StoreView) {
        let mut drops = Vec::new();
        loop {
            let Some(session) = self.session.as_mut() else {
                return;
            };
            if !matches!(session.phase, Phase::Copying) || now.ms < session.pause_until_ms {
                break;
            }
            if session.copies >= MAX_COPIES || drops.len() >= MAX_DROPS {
                break;
            }
            if !session.queue.is_empty() && !store.may_copy() {
                // The next tick tries again.
                break;
            }
            let Some(chunk) = session.queue.pop_front() else {
                break;
            };
            if session.work.get(&chunk) != Some(&Work::Queued) {
                continue;
            }
            if store.version(chunk).is_none() && !self.queues.contains_key(&chunk) {
                drops.push(chunk);
                continue;
            }
            session.copies += 1;
            session.work.insert(chunk, Work::Starting);
            self.copy_if_ready(chunk);
        }
        let epoch = self.epoch();
        if !drops.is_empty()
            && let Some(to) = self.session.as_ref().map(|session| session.to)
        {
            let ticket = self.ticket(Purpose::DropAtSuccessor);
            if let Some(session) = self.session.as_mut() {
                for &chunk in &drops {
                    session.work.insert(chunk, Work::Dropping(ticket));
                }
            }
            let request = StorageRequest::DropChunks {
                chain: self.chain,
                epoch,
                chunks: drops,
            };
            self.effects
                .push(Effect::Send(Message::new(to, request, Then::Dropped(ticket))));
        }
        let Some(session) = self.session.as_mut() else {
            return;
        };
        if matches!(session.phase, Phase::Copying) && session.work.is_empty() && now.ms >= session.pause_until_ms {
            session.phase = Phase::Flushing;
            let to = session.to;
            let ticket = self.ticket(Purpose::FlushSuccessor);
            self.send_sync((to, 0), Level::All, Vec::new(), ticket);
        }
    }

    /// Whether a mutation of the chunk is waiting, for example for the end of its copy.
    pub fn is_waited_for(&self, chunk: ChunkId) -> bool {
        let queue = self.queues.get(&chunk);
        queue.is_some_and(|queue| queue.entries.iter().any(|entry| entry.local == Local::Staged))
    }

    /// Starts the copy of a selected chunk once the store is not applying a mutation to it.
    pub(super) fn copy_if_ready(&mut self, chunk: ChunkId) {
        let Some(session) = self.session.as_mut() else {
            return;
        };
        if session.work.get(&chunk) != Some(&Work::Starting)
            || self.queues.get(&chunk).is_some_and(ChunkQueue::is_applying)
        {
            return;
        }
        session.work.insert(chunk, Work::Copying);
        let to = session.to;
        let epoch = self.epoch();
        let ticket = self.ticket(Purpose::Copy(chunk));
        self.effects.push(Effect::CopyChunk {
            ticket,
            to,
            epoch,
            chunk,
        });
    }

    pub(super) fn copied(
        &mut self,
        now: Now,
        chunk: ChunkId,
        result: &Result<CopyReport, Error>,
        store: &dyn StoreView,
    ) {
        let Some(session) = self.session.as_mut() else {
            return;
        };
        session.copies = session.copies.saturating_sub(1);
        if let Ok(report) = result {
            session.failures = 0;
            session.work.remove(&chunk);
            session.chunks_done += 1;
            session.bytes_done += report.size_bytes;
            self.release(now, chunk, Some(report.version), store);
        } else {
            session.failed(now);
            session.enqueue(chunk);
            self.release(now, chunk, None, store);
        }
        self.schedule_session(now, store);
    }

    pub(super) fn dropped(&mut self, now: Now, ticket: Ticket, result: &Result<(), Error>, store: &dyn StoreView) {
        let Some(session) = self.session.as_mut() else {
            return;
        };
        let chunks: Vec<_> = session
            .work
            .iter()
            .filter(|&(_, &work)| work == Work::Dropping(ticket))
            .map(|(&chunk, _)| chunk)
            .collect();
        match result {
            Ok(()) => session.failures = 0,
            Err(_) => session.failed(now),
        }
        for &chunk in &chunks {
            if result.is_ok() {
                session.work.remove(&chunk);
                session.chunks_done += 1;
            } else {
                session.enqueue(chunk);
            }
        }
        for chunk in chunks {
            let copied = result.is_ok().then_some(ChunkVersion::NONE);
            self.release(now, chunk, copied, store);
        }
        self.schedule_session(now, store);
    }

    /// Called when the copy of a chunk has ended. If it succeeded, the successor has the chunk at
    /// version `copied`, and now gets the later mutations. If it failed (`None`), mutations skip
    /// the successor again.
    fn release(&mut self, now: Now, chunk: ChunkId, copied: Option<ChunkVersion>, store: &dyn StoreView) {
        let mut send = Vec::new();
        if let Some(queue) = self.queues.get_mut(&chunk) {
            for entry in &mut queue.entries {
                match copied {
                    Some(version) if entry.version > version => send.push(entry.version),
                    _ if entry.downstream == Downstream::Held => entry.downstream = Downstream::NotNeeded,
                    _ => {}
                }
            }
        }
        for version in send {
            self.send(chunk, version, 0);
        }
        self.pump(chunk);
        self.commit(now, chunk, store);
    }

    /// Handles a failed forward of a chunk that was in sync: its mutations go on without the
    /// successor, and the chunk is copied again.
    pub(super) fn demote(&mut self, now: Now, chunk: ChunkId, store: &dyn StoreView) {
        if let Some(queue) = self.queues.get_mut(&chunk) {
            for entry in &mut queue.entries {
                match entry.downstream {
                    Downstream::Sent { ticket, .. } => {
                        self.under_way.remove(&ticket);
                        entry.downstream = Downstream::NotNeeded;
                    }
                    Downstream::Due => entry.downstream = Downstream::NotNeeded,
                    _ => {}
                }
            }
        }
        if let Some(session) = self.session.as_mut() {
            session.pause_until_ms = now.ms + PAUSE_MS;
            if !session.work.contains_key(&chunk) {
                session.enqueue(chunk);
            }
        }
        self.commit(now, chunk, store);
    }

    pub(super) fn flushed(&mut self, now: Now, result: &Result<(), Error>, store: &dyn StoreView) {
        let epoch = self.epoch();
        let Some(session) = self.session.as_mut() else {
            return;
        };
        if !matches!(session.phase, Phase::Flushing) {
            return self.schedule_session(now, store);
        }
        if result.is_err() {
            session.phase = Phase::Copying;
            session.failed(now);
            return;
        }
        session.phase = Phase::Done;
        let to = session.to;
        self.effects.push(Effect::Report(Report::ResyncDone { to, epoch }));
    }
}
