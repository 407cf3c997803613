//! Checks that a request must pass: epoch, role, lease, session, truncation epoch, conditions and
//! bounds.

use bytes::Bytes;
use dfs_common::planted::{self, Bug};
use dfs_common::wire::storage::{MutateRequest, Mutation};
use dfs_common::{CutEpoch, Epoch, Error, Level, SessionId};

use super::pending::ChunkQueue;
use super::refusal::{Position, Refusal};
use super::state::{MAX_PENDING, MAX_PENDING_BYTES, ReplicaCore, Role};
use super::types::{Now, Sender, StoreView};

impl ReplicaCore {
    /// The error for a request of another epoch.
    pub(super) fn stale(&self, asked: Epoch) -> Error {
        let (chain, node, current) = (self.chain, self.node, self.epoch());
        Refusal::StaleEpoch {
            chain,
            node,
            current,
            asked,
        }
        .into()
    }

    /// The error for a request that relies on another position of this member.
    pub(super) fn not_in(&self, position: Position) -> Error {
        let (node, chain, epoch) = (self.node, self.chain, self.epoch());
        Refusal::NotInPosition {
            node,
            position,
            chain,
            epoch,
        }
        .into()
    }

    /// Checks that apply to every request.
    fn admit(&self, epoch: Epoch) -> Result<(), Error> {
        if let Some(fault) = self.fault.clone() {
            return Err(Refusal::Faulty { node: self.node, fault }.into());
        }
        if self.config.is_none() || (epoch != self.epoch() && !planted::is(Bug::StaleEpochServed)) {
            return Err(self.stale(epoch));
        }
        if !self.orphans.is_empty() {
            return Err(Refusal::Reconfiguring(self.chain).into());
        }
        Ok(())
    }

    /// Checks a client's request to a serving member. Only clients' requests need the lease: a
    /// neighbour's acknowledgement reaches a client through the head, which needs a lease of its
    /// own.
    pub(super) fn admit_client(&self, now: Now, epoch: Epoch) -> Result<(), Error> {
        self.admit(epoch)?;
        let Role::Serving { .. } = self.role else {
            return Err(self.not_in(Position::Serving));
        };
        self.check_lease(now)
    }

    pub(super) fn check_lease(&self, now: Now) -> Result<(), Error> {
        if now.lease {
            return Ok(());
        }
        Err(Refusal::NoLease(self.node).into())
    }

    /// Refuses the requests of an evicted session. Files that it had open may be gone, and files
    /// that it held may belong to another session. The check is made in the step that admits the
    /// request, so once this node has confirmed an eviction, it admits nothing more from that
    /// session.
    pub(super) fn check_session(session: SessionId, store: &dyn StoreView) -> Result<(), Error> {
        if store.admits(session) {
            return Ok(());
        }
        Err(Refusal::SessionExpired(session).into())
    }

    pub(super) fn admit_at_head(&self, now: Now, epoch: Epoch) -> Result<(), Error> {
        self.admit_client(now, epoch)?;
        if self.is_head() {
            Ok(())
        } else {
            Err(self.not_in(Position::Head))
        }
    }

    /// Checks that a message comes from this member's predecessor.
    pub(super) fn admit_predecessor(&self, sender: Sender) -> Result<(), Error> {
        self.admit(sender.epoch)?;
        let from = sender.node;
        match self.role {
            Role::Serving { predecessor, .. } | Role::Syncing { predecessor } if predecessor == Some(from) => Ok(()),
            _ => Err(self.not_in(Position::SuccessorOf(from))),
        }
    }

    /// Checks that a message comes from this member's successor.
    pub(super) fn admit_successor(&self, sender: Sender) -> Result<(), Error> {
        self.admit(sender.epoch)?;
        let from = sender.node;
        if self.successor() == Some(from) {
            Ok(())
        } else {
            Err(self.not_in(Position::PredecessorOf(from)))
        }
    }

    pub(super) fn admit_resync(&self, sender: Sender) -> Result<(), Error> {
        self.admit_predecessor(sender)?;
        match self.role {
            Role::Syncing { .. } => Ok(()),
            _ => Err(self.not_in(Position::Syncing)),
        }
    }

    pub(super) fn check_level(&self, level: Level) -> Result<(), Error> {
        let serving = self.config.as_ref().map_or(0, |config| config.serving().count());
        if serving >= self.chain.min_in_sync(level) {
            return Ok(());
        }
        let chain = self.chain;
        Err(Refusal::TooFewToWrite { chain, serving, level }.into())
    }

    /// Refuses a mutation that was sent before the newest cut of its chunk. System requests, which
    /// restore the writes of a returning member, have no truncation epoch: only the removal of the
    /// file stops them.
    pub(super) fn check_cut(&self, request: &MutateRequest, store: &dyn StoreView) -> Result<(), Error> {
        let cut = self
            .queues
            .get(&request.chunk)
            .map_or_else(|| store.cut(request.chunk), |queue| queue.cut(request.chunk, store));
        if cut == CutEpoch::GONE {
            return Err(Refusal::Removed(request.chunk).into());
        }
        if request.cut == CutEpoch::GONE {
            return Err(Refusal::RemovalByClient.into());
        }
        if request.id.is_system() || request.cut >= cut || planted::is(Bug::CutUnchecked) {
            return Ok(());
        }
        let (chunk, asked) = (request.chunk, request.cut);
        Err(Refusal::StaleCut { chunk, cut, asked }.into())
    }

    /// Checks conditions, free space and bounds, at the head.
    pub(super) fn check_staging(
        &self,
        request: &MutateRequest,
        payload: &Bytes,
        store: &dyn StoreView,
    ) -> Result<(), Error> {
        let empty = ChunkQueue::default();
        let queue = self.queues.get(&request.chunk).unwrap_or(&empty);
        if matches!(request.mutation, Mutation::Write { .. }) {
            check_conditions(request, queue, store)?;
            if let Some(error) = queue.blocked() {
                return Err(error);
            }
            // Writes restored from a returning member may use the reserve: they are few, and the
            // second copy of everything else waits for them.
            if !request.id.is_system() {
                self.check_room(payload, store)?;
            }
        }
        self.check_bounds(request, payload, queue)?;
        Ok(())
    }

    /// Checks that every serving member has room for the payload.
    fn check_room(&self, payload: &Bytes, store: &dyn StoreView) -> Result<(), Refusal> {
        let chain = self.chain;
        let full = self.config.as_ref().and_then(|config| {
            config
                .serving()
                .find(|&member| member != self.node && store.is_full(member))
        });
        if let Some(member) = full {
            return Err(Refusal::MemberFull { member, chain });
        }
        if !store.has_room(payload.len() as u64) {
            return Err(Refusal::HeadFull { head: self.node, chain });
        }
        Ok(())
    }

    fn check_bounds(&self, request: &MutateRequest, payload: &Bytes, queue: &ChunkQueue) -> Result<(), Refusal> {
        if queue.is_full()
            || self.pending_count >= MAX_PENDING
            || self.pending_bytes + payload.len() > MAX_PENDING_BYTES
        {
            return Err(Refusal::TooManyMutations {
                chain: self.chain,
                pending: self.pending_count,
                bytes: self.pending_bytes,
                on_chunk: queue.entries.len(),
                chunk: request.chunk,
            });
        }
        Ok(())
    }
}

/// Checks the conditions of a write against the chunk's state after all staged mutations.
fn check_conditions(request: &MutateRequest, queue: &ChunkQueue, store: &dyn StoreView) -> Result<(), Refusal> {
    let chunk = request.chunk;
    if let Mutation::Write { conditions, .. } = &request.mutation {
        for condition in conditions {
            let found = queue.block_version(chunk, condition.block, store);
            if found != condition.version && !planted::is(Bug::ConditionIgnored) {
                return Err(Refusal::BlockChanged {
                    chunk,
                    block: condition.block,
                    found,
                    expected: condition.version,
                });
            }
        }
    }
    let found = queue.trimmed(chunk, store);
    match request.uncut_since {
        Some(expected) if expected != found => Err(Refusal::CutMeanwhile { chunk, found, expected }),
        _ => Ok(()),
    }
}
