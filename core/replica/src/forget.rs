//! Forgets the tombstones of removed files, so that a store does not grow with every file that was
//! ever removed.
//!
//! A tombstone refuses late writes, and shows a returning member that the chunk is gone. It is no
//! longer needed once every member of the chain has the removal on its disk: the file is gone for
//! good, so nobody writes to it, and no member can come back with the chunk.
//!
//! The head ensures this in rounds. In each round it lists tombstones that every member has, and
//! has all stores synced, as for a rest. The sync of the next round names these tombstones. Each
//! member that receives it drops them, and the head drops them last.
//!
//! Invariant: a tombstone is dropped only in the epoch in which it was found to be durable on all
//! members, while all of them serve. A new configuration starts over. If a message is lost, a
//! member may keep tombstones that the others have dropped. That does no harm, since the chain has
//! no data that they could hide.

use std::collections::BTreeSet;

use dfs_common::{Error, Level, MemberState};

use super::effect::{Effect, StoreWork};
use super::state::{PredecessorSync, Purpose, ReplicaCore, Role, Successor, SyncOrigin, Tombstones};
use super::types::{Now, Sender, StoreView};

/// Pause after a round that reached its limit.
const AGAIN_MS: u64 = 1_000;

/// Maximum number of tombstones in one round. Each takes 40 bytes in a message.
const MAX_FORGOTTEN: usize = 4_096;

impl ReplicaCore {
    /// Whether this is the head of a chain whose members all serve.
    fn has_everybody(&self) -> bool {
        let head = matches!(
            self.role,
            Role::Serving {
                predecessor: None,
                successor: Successor::Serving(_) | Successor::Nobody,
            }
        );
        let everybody =
            |config: &dfs_common::ChainInfo| config.members.iter().all(|member| member.state == MemberState::Serving);
        head && self.config.as_ref().is_some_and(everybody)
    }

    /// Whether a tick may start a round.
    pub(super) fn forgets(&self) -> bool {
        self.forgetting.round.is_none() && self.has_everybody()
    }

    pub(super) fn forget_tombstones(&mut self, now: Now, store: &dyn StoreView) {
        if now.ms < self.forgetting.next_ms || !self.forgets() {
            return;
        }
        let durable = std::mem::take(&mut self.forgetting.durable);
        let known: BTreeSet<_> = durable.iter().copied().collect();
        let mut found = store.gone(self.chain, known.len() + MAX_FORGOTTEN);
        found.retain(|tombstone| !known.contains(tombstone) && !self.queues.contains_key(&tombstone.0));
        found.truncate(MAX_FORGOTTEN);
        if durable.is_empty() && found.is_empty() {
            self.forgetting.next_ms = now.ms.saturating_add(self.forgetting.every_ms);
            return;
        }
        let job = self.add_forgetting_sync(SyncOrigin::Forget, durable);
        if !self.syncs.contains_key(&job) {
            // Too many syncs are in progress.
            self.forgetting.next_ms = now.ms.saturating_add(self.forgetting.every_ms);
            return;
        }
        self.forgetting.round = Some((job, found));
    }

    /// Called when every member has synced its store, and all but this head have dropped the
    /// tombstones that the sync named.
    pub(super) fn round_ended(&mut self, now: Now, job: u64, dropped: Tombstones) {
        let Some((_, found)) = self.forgetting.round.take_if(|(round, _)| *round == job) else {
            return;
        };
        let every_ms = self.forgetting.every_ms;
        let pause_ms = if found.len() < MAX_FORGOTTEN {
            every_ms
        } else {
            every_ms.min(AGAIN_MS)
        };
        self.forgetting.next_ms = now.ms.saturating_add(pause_ms);
        self.forgetting.durable = found;
        if !dropped.is_empty() {
            let ticket = self.ticket(Purpose::Forget(None));
            let chunks = dropped;
            self.effects.push(Effect::Store(StoreWork::Forget { ticket, chunks }));
        }
    }

    /// Called when the store has dropped the tombstones or has failed. Starts the predecessor's
    /// sync, if there is one. The head has nothing left to do, since the store reports its own
    /// failure.
    pub(super) fn forgotten(&mut self, sync: Option<PredecessorSync>, result: &Result<(), Error>) {
        let Some(PredecessorSync { sender, level, forget }) = sync else {
            return;
        };
        let admitted = self.admit_predecessor(sender);
        match result.clone().and(admitted) {
            Ok(()) => {
                self.add_predecessors_sync(sender.waiter, level, forget);
            }
            Err(error) => self.refuse(sender.waiter, error),
        }
    }

    /// Drops tombstones at a member before it syncs, so that a write that follows the answer does
    /// not find them here.
    pub(super) fn forget_for_head(&mut self, sender: Sender, level: Level, chunks: Tombstones) {
        let sync = PredecessorSync {
            sender: Sender {
                epoch: self.epoch(),
                ..sender
            },
            level,
            forget: chunks.clone(),
        };
        let ticket = self.ticket(Purpose::Forget(Some(sync)));
        self.effects.push(Effect::Store(StoreWork::Forget { ticket, chunks }));
    }
}
