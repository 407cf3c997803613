//! Dispatches each input to the module that handles it.

use dfs_common::wire::meta::ResyncProgress;
use dfs_common::{Error, ErrorCode};

use super::effect::{Effect, Report};
use super::refusal::Refusal;
use super::state::{Purpose, ReplicaCore};
use super::types::{Input, NeighbourRequest, Now, Sender, StoreView, Ticket};

impl ReplicaCore {
    /// Handles one input and returns the effects for the shell to carry out.
    pub fn step(&mut self, now: Now, input: Input, store: &dyn StoreView) -> Vec<Effect> {
        if now.faulty {
            self.fail("this node's disk failed".to_owned());
        }
        match input {
            Input::Configure(config) => self.configure(now, config, store),
            Input::Tick => self.tick(now, store),
            Input::Mutate {
                waiter,
                request,
                payload,
            } => self.mutate(now, waiter, request, payload, store),
            Input::AdmitRead { epoch, waiter, read } => self.admit_read(now, epoch, waiter, read, store),
            Input::ReadDone {
                epoch,
                waiter,
                read,
                version,
            } => self.read_done(now, epoch, waiter, read, version, store),
            Input::Sync {
                epoch,
                waiter,
                level,
                since,
                session,
            } => self.client_sync(now, epoch, waiter, (level, since), session, store),
            Input::RemoveRange {
                epoch,
                waiter,
                data_ids,
                from,
                cut,
                session,
                volume,
                warrant,
            } => self.remove_range(
                now,
                epoch,
                waiter,
                (&data_ids, from, cut),
                (session, volume, warrant),
                store,
            ),
            Input::FileEnd {
                epoch,
                waiter,
                data,
                from,
            } => self.file_end(now, epoch, waiter, data, from, store),
            Input::FileRuns { epoch, waiter, query } => self.file_runs(now, epoch, waiter, query, store),
            Input::Neighbour { sender, request } => self.neighbour(now, sender, request, store),
            Input::Applied { ticket, result }
            | Input::Synced { ticket, result }
            | Input::ForwardDone { ticket, result }
            | Input::InstallDone { ticket, result }
            | Input::Forgotten { ticket, result }
            | Input::ChunksDropped { ticket, result } => self.ended(now, ticket, result, store),
            Input::Forwarded { ticket, result } => {
                if let Some(Purpose::Forward(chunk, version)) = self.under_way.remove(&ticket) {
                    self.forward_done(now, chunk, version, result, store);
                }
            }
            Input::InventoryFetched { ticket, result } => {
                if self.under_way.remove(&ticket) == Some(Purpose::FetchInventory) {
                    self.inventory_fetched(now, result, store);
                }
            }
            Input::Copied { ticket, result } => {
                if let Some(Purpose::Copy(chunk)) = self.under_way.remove(&ticket) {
                    self.copied(now, chunk, &result, store);
                }
            }
        }
        std::mem::take(&mut self.effects)
    }

    fn tick(&mut self, now: Now, store: &dyn StoreView) {
        self.expire_early(now);
        self.expire_reads(now);
        self.report_stable();
        self.schedule_session(now, store);
        self.rest_if_idle(now);
        self.forget_tombstones(now, store);
    }

    /// Whether a `Tick` would have anything to do.
    #[must_use]
    pub fn wants_tick(&self) -> bool {
        self.has_timers() || self.may_begin_rest() || self.forgets()
    }

    fn has_timers(&self) -> bool {
        !self.early.is_empty() || !self.reads.is_empty() || !self.unreported.chunks.is_empty() || self.session.is_some()
    }

    /// Whether ticks may be rare until the next request or configuration.
    #[must_use]
    pub fn is_quiet(&self) -> bool {
        self.is_idle() && !self.has_timers() && self.unreported.in_flight.is_none() && !self.resting.is_urgent
    }

    fn neighbour(&mut self, now: Now, sender: Sender, request: NeighbourRequest, store: &dyn StoreView) {
        match request {
            NeighbourRequest::Forward { request, payload } => self.forwarded(now, sender, request, payload, store),
            NeighbourRequest::Sync { level, forget } => self.forwarded_sync(sender, level, forget),
            NeighbourRequest::Stable { chunks } => self.stable_below(now, sender, chunks, store),
            NeighbourRequest::Inventory { after, limit } => self.inventory(sender, after, limit),
            NeighbourRequest::Install {
                chunk,
                version,
                part,
                payload,
            } => self.install(sender, chunk, version, part, payload),
            NeighbourRequest::Drop { chunks } => self.drop_chunks(sender, chunks),
        }
    }

    /// Handles the end of an effect that returns no value. An unknown ticket belongs to an earlier
    /// configuration.
    fn ended(&mut self, now: Now, ticket: Ticket, result: Result<(), Error>, store: &dyn StoreView) {
        if self.orphans.remove(&ticket) {
            if let Err(error) = result
                && error.code == ErrorCode::Poisoned
            {
                self.fail(error.detail);
            }
            return;
        }
        match self.under_way.remove(&ticket) {
            None | Some(Purpose::FetchInventory | Purpose::Copy(_) | Purpose::Forward(..)) => {}
            Some(Purpose::Apply(chunk, version)) => self.applied(now, chunk, version, result, store),
            Some(Purpose::SyncMutation(chunk, version)) => self.mutation_synced(now, chunk, version, result, store),
            Some(Purpose::SyncJob(job)) => self.job_synced(now, job, result),
            Some(Purpose::ForwardSyncJob(job)) => self.job_forwarded(now, job, &result),
            Some(Purpose::Install(waiter, chunk, copied)) => self.install_done(waiter, chunk, copied, result),
            Some(Purpose::DropForPredecessor(waiter, chunks)) => self.chunks_dropped(waiter, &chunks, result),
            Some(Purpose::DropAtSuccessor) => self.dropped(now, ticket, &result, store),
            Some(Purpose::FlushSuccessor) => self.flushed(now, &result, store),
            Some(Purpose::FlushSecond) => self.second_flushed(&result),
            Some(Purpose::Forget(sync)) => self.forgotten(sync, &result),
            Some(Purpose::ReportStable) => self.stable_reported(ticket, &result),
        }
    }

    /// Progress of the successor's resync, if one is running.
    #[must_use]
    pub fn progress(&self) -> Option<ResyncProgress> {
        self.session
            .as_ref()
            .map(|session| session.progress(self.chain, self.epoch()))
    }

    /// Marks this replica as faulty: it refuses whatever is pending, and never acknowledges
    /// anything again.
    pub(super) fn fail(&mut self, reason: String) {
        if self.fault.is_some() {
            return;
        }
        self.fault = Some(reason.clone());
        let (node, fault) = (self.node, reason.clone());
        self.effects.push(Effect::Report(Report::Fault(reason)));
        self.forget_all(&Refusal::Faulty { node, fault }.into());
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use dfs_common::wire::storage::{FileRuns, MutateRequest, Mutation, StorageResponse};
    use dfs_common::{
        BlockIndex, ChainId, ChainInfo, ChainMember, ChunkId, ChunkIndex, ChunkVersion, CutEpoch, DataId, Epoch,
        ErrorCode, HybridClock, Level, MemberState, RequestId, Rest, SequenceNumber, SessionId, StorageId, Timestamp,
        VolumeId,
    };

    use super::super::effect::{StoreWork, Then};
    use super::super::types::{Answer, WaiterId};
    use super::*;

    /// An empty store.
    struct Empty;

    impl StoreView for Empty {
        fn version(&self, _: ChunkId) -> ChunkVersion {
            ChunkVersion::NONE
        }

        fn trimmed(&self, _: ChunkId) -> ChunkVersion {
            ChunkVersion::NONE
        }

        fn cut(&self, _: ChunkId) -> CutEpoch {
            CutEpoch::NONE
        }

        fn is_removed(&self, _: ChunkId) -> bool {
            false
        }

        fn stamp(&self, _: ChunkId) -> HybridClock {
            HybridClock::default()
        }

        fn block_version(&self, _: ChunkId, _: BlockIndex) -> ChunkVersion {
            ChunkVersion::NONE
        }

        fn remembered(&self, _: ChunkId, _: RequestId) -> Option<ChunkVersion> {
            None
        }

        fn file_end(&self, _: ChainId, _: DataId, _: ChunkIndex) -> Option<(ChunkIndex, u32)> {
            None
        }

        fn file_runs(&self, _: ChainId, _: crate::RunsQuery) -> Option<FileRuns> {
            None
        }

        fn chunks_of(&self, _: ChainId, _: DataId, _: ChunkIndex) -> Vec<ChunkId> {
            Vec::new()
        }

        fn list(&self, _: ChainId, _: Option<ChunkId>, _: usize) -> Vec<(ChunkId, ChunkVersion)> {
            Vec::new()
        }

        fn gone(&self, _: ChainId, _: usize) -> Vec<(ChunkId, ChunkVersion)> {
            Vec::new()
        }

        fn has_room(&self, _: u64) -> bool {
            true
        }

        fn admits(&self, _: SessionId) -> bool {
            true
        }

        fn is_full(&self, _: StorageId) -> bool {
            false
        }
    }

    fn now(faulty: bool) -> Now {
        Now {
            ms: 1,
            wall: Timestamp::from_nanos(1),
            lease: true,
            faulty,
        }
    }

    fn configure(epoch: u64, serving: &[u32]) -> Input {
        let member = |&node| ChainMember::new(StorageId(node), MemberState::Serving);
        Input::Configure(ChainInfo {
            id: ChainId(1),
            epoch: Epoch(epoch),
            settled: true,
            rest: Rest::default(),
            headed: Epoch(1),
            revived: Epoch(1),
            members: serving.iter().map(member).collect(),
        })
    }

    fn file_end(waiter: u64) -> Input {
        Input::FileEnd {
            epoch: Epoch(1),
            waiter: WaiterId(waiter),
            data: DataId::numbered(7),
            from: ChunkIndex(0),
        }
    }

    fn answers(effects: &[Effect]) -> Vec<Result<Answer, ErrorCode>> {
        let answer = |effect: &Effect| match effect {
            Effect::Answer { answer, .. } => Some(answer.clone().map_err(|error| error.code)),
            _ => None,
        };
        effects.iter().filter_map(answer).collect()
    }

    /// Another chain's sync failed. This chain could answer the request without the disk, but it
    /// must not (I7).
    #[test]
    fn a_chain_whose_disk_failed_elsewhere_says_nothing_more() {
        let mut core = ReplicaCore::new(ChainId(1), StorageId(1));
        core.step(now(false), configure(1, &[1]), &Empty);
        let served = answers(&core.step(now(false), file_end(1), &Empty));
        assert!(
            matches!(served[..], [Ok(Answer::Response(StorageResponse::FileEnd { .. }))]),
            "{served:?}"
        );

        let effects = core.step(now(true), file_end(2), &Empty);
        assert!(
            matches!(effects.first(), Some(Effect::Report(Report::Fault(_)))),
            "{effects:?}"
        );
        assert_eq!(answers(&effects), [Err(ErrorCode::Poisoned)]);
    }

    /// The third member got the write without its sync, and acknowledges it again from memory.
    #[test]
    fn a_synced_write_waits_for_the_disk_of_a_promoted_member() {
        let mut core = ReplicaCore::new(ChainId(1), StorageId(1));
        let mut step = |input| core.step(now(false), input, &Empty);
        step(configure(1, &[1, 2, 3]));
        let request = MutateRequest {
            chain: ChainId(1),
            epoch: Epoch(1),
            chunk: ChunkId::new(DataId::numbered(7), ChunkIndex(0)),
            id: RequestId {
                session: SessionId(1),
                channel: 0,
                sequence: SequenceNumber(1),
            },
            level: Level::Quorum,
            sync: true,
            uncut_since: None,
            cut: CutEpoch::NONE,
            mutation: Mutation::Remove,
            volume: VolumeId::DEFAULT,
            warrant: None,
        };
        let mut effects = step(Input::Mutate {
            waiter: WaiterId(1),
            request,
            payload: Bytes::new(),
        });
        effects.extend(step(configure(2, &[1, 3])));
        let mut syncs = Vec::new();
        while let Some(effect) = effects.pop() {
            let input = match effect {
                Effect::Store(StoreWork::Apply { ticket, .. }) => Input::Applied { ticket, result: Ok(()) },
                Effect::Store(StoreWork::Sync { ticket }) => Input::Synced { ticket, result: Ok(()) },
                Effect::Send(message) if message.to == StorageId(3) => match message.then {
                    Then::Forwarded(ticket) => Input::Forwarded {
                        ticket,
                        result: Ok(true),
                    },
                    Then::Done(ticket) => {
                        syncs.push(Input::ForwardDone { ticket, result: Ok(()) });
                        continue;
                    }
                    other => panic!("{other:?}"),
                },
                Effect::Answer { answer, .. } => panic!("answered before the sync: {answer:?}"),
                _ => continue,
            };
            effects.extend(step(input));
        }
        let answered = answers(&syncs.into_iter().flat_map(step).collect::<Vec<_>>());
        assert!(
            matches!(answered[..], [Ok(Answer::Response(StorageResponse::Mutated { .. }))]),
            "{answered:?}"
        );
    }
}
