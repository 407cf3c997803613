//! The receiver's side of a forwarded mutation: takes it, recognises a retry, or keeps it until the
//! mutation before it has arrived.

use bytes::Bytes;
use dfs_common::Error;
use dfs_common::wire::storage::{ForwardRequest, StorageResponse};

use super::pending::Waiter;
use super::refusal::Refusal;
use super::shape::{check_shape, check_versions};
use super::state::{EarlyForward, MAX_PENDING_BYTES, ReplicaCore, Role};
use super::types::{Answer, Now, Sender, StoreView, WaiterId};
use super::write::Position;

/// How long a forward that arrived out of order waits for the mutation before it. Messages from one
/// sender overtake each other by milliseconds. If it takes longer, the mutation was lost and is
/// sent again.
pub const EARLY_WAIT_MS: u64 = 300;

/// Bound on forwards that arrived out of order, per chain.
pub const MAX_EARLY: usize = 512;

impl ReplicaCore {
    /// Handles a mutation that the predecessor has forwarded.
    pub(super) fn forwarded(
        &mut self,
        now: Now,
        sender: Sender,
        forward: ForwardRequest,
        payload: Bytes,
        store: &dyn StoreView,
    ) {
        let admitted = self
            .admit_predecessor(sender)
            .and_then(|()| check_shape(&forward.request.mutation, &payload).map_err(Error::from))
            .and_then(|()| check_versions(forward.before, forward.version).map_err(Error::from));
        if let Err(error) = admitted {
            return self.refuse(sender.waiter, error);
        }
        self.take_forward(now, sender.waiter, forward, payload, store);
    }

    fn take_forward(
        &mut self,
        now: Now,
        waiter: WaiterId,
        forward: ForwardRequest,
        payload: Bytes,
        store: &dyn StoreView,
    ) {
        let chunk = forward.request.chunk;
        let syncing = matches!(self.role, Role::Syncing { .. });
        if syncing && self.intake.is_installing(chunk) {
            return self.refuse(waiter, Refusal::NotInSync(chunk));
        }
        if let Some(entry) = self
            .queues
            .get_mut(&chunk)
            .and_then(|queue| queue.by_version(forward.version))
        {
            if let Some(error) = entry.blocked.clone() {
                return self.refuse(waiter, error);
            }
            entry.join(Waiter::Predecessor(waiter));
            return self.answer_ready(now, chunk);
        }
        let latest = self
            .queues
            .get(&chunk)
            .map_or_else(|| store.version(chunk), |queue| queue.latest(chunk, store));
        if forward.before == latest {
            return self.stage_run(forward, payload, waiter);
        }
        let has_it = if syncing {
            latest == forward.version || (self.intake.is_in_sync(chunk) && latest > forward.version)
        } else {
            latest >= forward.version
        };
        if has_it {
            // An entry leaves the queue only when it is stable.
            let response = StorageResponse::Forwarded { stable: true };
            return self.answer(waiter, Ok(Answer::Response(response)));
        }
        if forward.before > latest {
            return self.keep_early(now, waiter, forward, payload);
        }
        if syncing {
            return self.refuse(waiter, Refusal::NotInSync(chunk));
        }
        // Serving members share one history. If they do not, no retry can repair that.
        self.fail(format!(
            "chunk {chunk} is at version {latest} here, and the predecessor sends {} after {}",
            forward.version, forward.before
        ));
        self.refuse(waiter, Refusal::TwoHistories(chunk));
    }

    /// Stages this forward, and the early ones that follow it without a gap.
    fn stage_run(&mut self, forward: ForwardRequest, payload: Bytes, waiter: WaiterId) {
        let chunk = forward.request.chunk;
        let mut next = Some((forward, payload, waiter));
        while let Some((forward, payload, waiter)) = next {
            let at = forward.version;
            let place = Position::of(&forward);
            self.stage(forward.request, payload, place, Waiter::Predecessor(waiter));
            let follows = |early: &EarlyForward| early.forward.request.chunk == chunk && early.forward.before == at;
            next = self.early.iter().position(follows).map(|found| {
                let early = self.early.swap_remove(found);
                (early.forward, early.payload, early.waiter)
            });
        }
    }

    fn keep_early(&mut self, now: Now, waiter: WaiterId, forward: ForwardRequest, payload: Bytes) {
        let held: usize = self.early.iter().map(|early| early.payload.len()).sum();
        if self.early.len() >= MAX_EARLY || held + payload.len() > MAX_PENDING_BYTES {
            let error = out_of_order(&forward);
            return self.refuse(waiter, error);
        }
        // A retry replaces the earlier copy of the same forward.
        if let Some(at) = self.early.iter().position(|early| {
            early.forward.request.chunk == forward.request.chunk && early.forward.version == forward.version
        }) {
            let elder = self.early.swap_remove(at);
            let error = out_of_order(&elder.forward);
            self.refuse(elder.waiter, error);
        }
        self.early.push(EarlyForward {
            until_ms: now.ms + EARLY_WAIT_MS,
            waiter,
            forward,
            payload,
        });
    }

    pub(super) fn expire_early(&mut self, now: Now) {
        let syncing = matches!(self.role, Role::Syncing { .. });
        let (kept, gone): (Vec<_>, Vec<_>) = std::mem::take(&mut self.early)
            .into_iter()
            .partition(|early| early.until_ms > now.ms);
        self.early = kept;
        for early in gone {
            let error = if syncing {
                Refusal::NotInSync(early.forward.request.chunk)
            } else {
                out_of_order(&early.forward)
            };
            self.refuse(early.waiter, error);
        }
    }

    pub(super) fn refuse_early(&mut self, error: &Error) {
        for early in std::mem::take(&mut self.early) {
            self.refuse(early.waiter, error.clone());
        }
    }
}

fn out_of_order(forward: &ForwardRequest) -> Refusal {
    Refusal::OutOfOrder {
        chunk: forward.request.chunk,
        before: forward.before,
    }
}
