//! Saves acknowledged writes that only a returning member has, before the chain's copy replaces the
//! member's.
//!
//! The member's predecessor does this chunk by chunk while it takes the inventory. It compares the
//! two histories and reports the difference to the metadata group, which decides and records the
//! decision. Then it writes blocks that are merely ahead through the head, on condition that nobody
//! has written there meanwhile, and saves blocks that both sides wrote in a chunk of their own.
//! Every step can be repeated, so after an interruption the predecessor starts over. The member's
//! own copy stays unchanged until everything is saved.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::conflict::{ConflictId, Divergence, Verdict};
use dfs_common::units::{BLOCK_SIZE_BYTES, MAX_CHUNK_BLOCKS, SEAL_SIZE_BYTES};
use dfs_common::wire::Lane;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::storage::{
    BlockCondition, BlockRun, ChunkState, MutateRequest, Mutation, StorageRequest, StorageResponse,
};
use dfs_common::{
    ChainId, ChunkId, ChunkVersion, Epoch, Error, ErrorCode, Level, MAX_EARLIER_EPOCHS, RequestId, Result, StorageId,
    Uncut, VolumeId,
};

use super::blocking::blocking;
use super::node::Node;
use crate::divergence::{Findings, compare, compare_unproven};
use crate::store::REMEMBERED_REQUESTS;
use dfs_replica::{Answer, Input, expect};

const DEADLINE: Duration = Duration::from_secs(3);

/// About a millisecond of work in a large index. Heartbeats may be waiting for this thread.
const LOOKUPS_TOGETHER: u32 = 256;

/// Pause after a failure, in addition to the resync's own.
const PAUSE: Duration = Duration::from_millis(400);

/// The returning member, its chain, and the node that does the work.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pass<'a> {
    pub(crate) node: &'a Arc<Node>,
    pub(crate) chain: ChainId,
    pub(crate) epoch: Epoch,
    pub(crate) member: StorageId,
}

impl Pass<'_> {
    /// Saves what only the member has of these chunks. After `Ok` the member's copies may be
    /// replaced. A chunk without a version is damaged on the member's disk, but may contain sound
    /// writes, so it is checked too.
    pub(crate) async fn over(self, theirs: &[(ChunkId, ChunkVersion)]) -> Result<()> {
        for (count, &(chunk, version)) in (1..).zip(theirs) {
            if count % LOOKUPS_TOGETHER == 0 {
                tokio::task::yield_now().await;
            }
            if !version.is_none() && self.node.store.has_version(chunk, version) {
                continue;
            }
            if let Err(error) = self.chunk(chunk).await {
                tracing::warn!(chain = %self.chain, %chunk, member = %self.member, %error,
                    "writes that only this member has are not saved yet; this is retried before its copy is replaced");
                // Long enough for a slow member to catch up, and for a lasting error not to flood
                // the log.
                tokio::time::sleep(PAUSE).await;
                return Err(error);
            }
        }
        Ok(())
    }

    /// A cut after `ours` was read makes the write of an adopted block fail.
    async fn findings(self, theirs: &ChunkState, ours: &ChunkState) -> Result<Findings> {
        let compare = if self.node.network.notary.is_some() {
            compare_unproven
        } else {
            compare
        };
        let found = compare(theirs, ours, &Uncut::default());
        if found.both.is_empty()
            || ours.memory.cut == dfs_common::CutEpoch::GONE
            || theirs.vector().has(ours.memory.trimmed)
        {
            return Ok(found);
        }
        let (chunk, known) = (ours.chunk, theirs.memory.cut);
        match self.meta(MetaRequest::Uncut { chunk, known }).await {
            Ok(MetaResponse::Uncut(uncut)) => Ok(compare(theirs, ours, &uncut)),
            Ok(response) => Err(unexpected(&response)),
            // From a leader of protocol 36.
            Err(error) if error.code == ErrorCode::BadMessage => Ok(found),
            Err(error) => Err(error),
        }
    }

    async fn chunk(self, chunk: ChunkId) -> Result<()> {
        let Some(theirs) = self.their_state(chunk).await? else {
            tracing::error!(chain = %self.chain, %chunk, member = %self.member,
                "a mutation of this chunk is lost on the member's disk: acknowledged writes that only this member had may be lost");
            return Ok(());
        };
        let Some(ours) = self.node.store.state(chunk) else {
            return Err(PassError::DamagedHere(chunk).into());
        };
        let Findings { ahead, both } = self.findings(&theirs, &ours).await?;
        if ahead.is_empty() && both.is_empty() {
            return Ok(());
        }
        let mut conflicting = Vec::new();
        for run in &both {
            for (run, payload) in self.fetch(chunk, run).await? {
                conflicting.extend(self.that_differ(chunk, &run, &payload)?);
            }
        }
        let mut end_bytes = 0;
        if ahead.is_empty() && conflicting.is_empty() {
            // An earlier pass has saved everything, but was interrupted before it reported that.
            return self.report_saved(chunk, None, end_bytes).await;
        }
        let divergence = Divergence {
            node: self.member,
            chain: self.chain,
            chunk,
            theirs: theirs.vector(),
            chains: ours.vector(),
            theirs_at: theirs.memory.stamp,
            chains_at: ours.memory.stamp,
            blocks: conflicting.iter().map(|run| (run.first, run.blocks)).collect(),
        };
        let (vector, chains) = (divergence.theirs.to_string(), divergence.chains.to_string());
        let verdict = match self.meta(MetaRequest::Diverged(divergence)).await? {
            MetaResponse::Verdict(verdict) => verdict,
            response => return Err(unexpected(&response)),
        };
        let keeper = match verdict {
            Verdict::Gone => {
                tracing::info!(%chunk, member = %self.member, "the member has writes to a file that was deleted meanwhile; they are dropped");
                return Ok(());
            }
            Verdict::Adopt => None,
            Verdict::Keep(conflict) => Some(conflict),
        };
        let mut adopted = 0;
        for piece in ahead {
            for (run, payload) in self.fetch(chunk, &piece.run).await? {
                let within =
                    |condition: &&BlockCondition| (run.first.0..run.first.0 + run.blocks).contains(&condition.block.0);
                let conditions = piece.conditions.iter().filter(within).copied().collect();
                self.write(chunk, run, conditions, Some(ours.memory.trimmed), payload)
                    .await?;
                adopted += run.blocks;
                end_bytes = end_bytes.max(run.end_bytes());
            }
        }
        if let Some(conflict) = keeper {
            let kept = ChunkId {
                data: conflict.keeper(),
                ..chunk
            };
            for run in conflicting {
                for (run, payload) in self.fetch(chunk, &run).await? {
                    self.write(kept, run, Vec::new(), None, payload).await?;
                }
            }
        }
        self.report_saved(chunk, keeper, end_bytes).await?;
        tracing::warn!(%chunk, member = %self.member, vector, chains, adopted, conflict = ?keeper,
            "a member came back with acknowledged writes that its chain did not have");
        Ok(())
    }

    /// Reports to the metadata group that the file has changed and that its other version, if there
    /// is one, is safe.
    async fn report_saved(self, chunk: ChunkId, conflict: Option<ConflictId>, end_bytes: u32) -> Result<()> {
        let done = MetaRequest::Reconciled {
            chain: self.chain,
            node: self.member,
            chunk,
            conflict,
            end_bytes,
        };
        match self.meta(done).await? {
            MetaResponse::Reconciled => Ok(()),
            response => Err(unexpected(&response)),
        }
    }

    async fn meta(self, request: MetaRequest) -> Result<MetaResponse> {
        self.node.store.check_index()?;
        match self.node.network.meta(&request, DEADLINE).await? {
            MetaResponse::Failed(error) => Err(error),
            response => Ok(response),
        }
    }

    async fn ask_member(self, request: &StorageRequest) -> Result<(StorageResponse, Bytes)> {
        let (node, table) = (self.node, self.node.routing());
        match node
            .network
            .storage(&table, self.member, Lane::Bulk, request, &[], DEADLINE)
            .await?
        {
            (StorageResponse::Failed(error), _) => Err(error),
            answer => Ok(answer),
        }
    }

    async fn their_state(self, chunk: ChunkId) -> Result<Option<ChunkState>> {
        let chain = self.chain;
        match self.ask_member(&StorageRequest::ChunkState { chain, chunk }).await? {
            (StorageResponse::ChunkState(None), _) => Ok(None),
            (StorageResponse::ChunkState(Some(state)), _) if state.chunk == chunk => {
                check_state(&state)?;
                Ok(Some(*state))
            }
            (response, _) => Err(unexpected(&response)),
        }
    }

    /// Fetches the member's blocks of this run, which must not have changed. If some are damaged on
    /// its disk, returns the sound ones; the others are lost.
    async fn fetch(self, chunk: ChunkId, run: &BlockRun) -> Result<Vec<(BlockRun, Bytes)>> {
        match self.fetch_run(chunk, run).await {
            Ok(payload) => Ok(vec![(*run, payload)]),
            Err(error) if error.code == ErrorCode::Corrupt => {
                let mut sound = Vec::new();
                for one in run.each_block() {
                    match self.fetch_run(chunk, &one).await {
                        Ok(payload) => sound.push((one, payload)),
                        Err(error) if error.code == ErrorCode::Corrupt => {
                            tracing::error!(%chunk, member = %self.member, block = one.first.0, %error,
                                "a write that only this member has is damaged on its disk: it is lost");
                        }
                        Err(error) => return Err(error),
                    }
                }
                Ok(sound)
            }
            Err(error) => Err(error),
        }
    }

    async fn fetch_run(self, chunk: ChunkId, run: &BlockRun) -> Result<Bytes> {
        let request = StorageRequest::CopyBlocks {
            chain: self.chain,
            chunk,
            first: run.first,
            blocks: run.blocks,
            written_by: None,
        };
        match self.ask_member(&request).await? {
            (StorageResponse::Read { runs, .. }, payload) if runs == [*run] => {
                if payload.len() == run.payload_size_bytes() {
                    return Ok(payload);
                }
                Err(PassError::WrongSize {
                    blocks: run.blocks,
                    chunk,
                    size_bytes: payload.len(),
                }
                .into())
            }
            (StorageResponse::Read { .. }, _) => {
                let member = self.member;
                Err(PassError::Changed { member, chunk }.into())
            }
            (response, _) => Err(unexpected(&response)),
        }
    }

    /// Of the blocks that both sides wrote, returns those that really differ: after an interrupted
    /// pass the chain may already have the member's blocks. It compares seals, because no two
    /// writes produce the same seal.
    fn that_differ(self, chunk: ChunkId, run: &BlockRun, theirs: &Bytes) -> Result<Vec<BlockRun>> {
        let (runs, payload) = match blocking(usize::MAX, || self.node.store.read(chunk, run.first, run.blocks)) {
            Ok(ours) => (ours.runs, ours.payload),
            // Blocks that are damaged here count as different.
            Err(error) if error.code == ErrorCode::Corrupt => (Vec::new(), Bytes::new()),
            Err(error) => return Err(error),
        };
        let mut known = BTreeMap::new();
        let mut at = 0;
        for run in &runs {
            for (block, seal) in (run.first.0..).zip(seals(&payload, at, run)) {
                known.insert(block, seal);
            }
            at += run.payload_size_bytes();
        }
        let mut differ: Vec<BlockRun> = Vec::new();
        for (one, seal) in run.each_block().zip(seals(theirs, 0, run)) {
            if known.get(&one.first.0).is_some_and(|ours| *ours == seal) {
                continue;
            }
            match differ.last_mut() {
                Some(last) if last.joins(&one) => last.extend(&one),
                _ => differ.push(one),
            }
        }
        Ok(differ)
    }

    /// Writes the run through the head, durably, and on two members if there are two.
    async fn write(
        self,
        chunk: ChunkId,
        run: BlockRun,
        conditions: Vec<BlockCondition>,
        uncut_since: Option<ChunkVersion>,
        payload: Bytes,
    ) -> Result<()> {
        let table = self.node.routing();
        let current = table.chain(self.chain).filter(|chain| chain.epoch == self.epoch);
        let Some((head, serving)) = current.and_then(|chain| Some((chain.head()?, chain.serving().count()))) else {
            let (chain, epoch) = (self.chain, self.epoch);
            return Err(PassError::EpochOver { chain, epoch }.into());
        };
        let request = MutateRequest {
            chain: self.chain,
            epoch: self.epoch,
            chunk,
            id: RequestId::SYSTEM,
            level: if serving > 1 { Level::Quorum } else { Level::One },
            sync: true,
            uncut_since,
            cut: dfs_common::CutEpoch::NONE,
            mutation: Mutation::Write {
                first: run.first,
                blocks: run.blocks,
                last_length_bytes: run.last_length_bytes,
                conditions,
            },
            volume: VolumeId::UNKNOWN,
            warrant: None,
        };
        if head == self.node.id {
            let chain = self.node.driver.chain(self.chain).ok_or(ErrorCode::NotInChain)?;
            let input = |waiter| Input::Mutate {
                waiter,
                request,
                payload,
            };
            return match self.node.ask_member(&chain, DEADLINE, input).await? {
                Answer::Response(StorageResponse::Mutated { .. }) => Ok(()),
                Answer::Response(StorageResponse::Failed(error)) => Err(error),
                answer => Err(unexpected(&answer)),
            };
        }
        let request = StorageRequest::Mutate(request);
        let network = &self.node.network;
        let answer = network
            .storage(&table, head, Lane::Bulk, &request, &[payload], DEADLINE)
            .await;
        expect(answer.map(|(response, _)| response), |response| {
            matches!(response, StorageResponse::Mutated { .. }).then_some(())
        })
    }
}

/// The seals of a run whose part of the payload begins at `at`.
fn seals<'a>(payload: &'a [u8], at: usize, run: &BlockRun) -> impl Iterator<Item = &'a [u8; SEAL_SIZE_BYTES]> {
    let end = at + run.blocks as usize * SEAL_SIZE_BYTES;
    payload
        .get(at..end)
        .unwrap_or_default()
        .as_chunks::<SEAL_SIZE_BYTES>()
        .0
        .iter()
}

/// Checks a state that came over the network before it is used.
fn check_state(state: &ChunkState) -> Result<()> {
    let mut next = 0;
    let is_sound = |run: &BlockRun| {
        let starts = run.first.0 >= next;
        next = run.first.0.saturating_add(run.blocks);
        starts
            && (1..=MAX_CHUNK_BLOCKS).contains(&run.blocks)
            && next <= MAX_CHUNK_BLOCKS
            && (1..=BLOCK_SIZE_BYTES as u32).contains(&run.last_length_bytes)
    };
    let memory = &state.memory;
    if state.runs.iter().all(is_sound)
        && memory.earlier.len() <= MAX_EARLIER_EPOCHS
        && memory.requests.len() <= REMEMBERED_REQUESTS
    {
        return Ok(());
    }
    Err(PassError::Inconsistent(state.chunk).into())
}

fn unexpected(answer: &dyn std::fmt::Debug) -> Error {
    PassError::Unexpected(format!("{answer:?}")).into()
}

/// Why a pass over the member's chunks stops. The pass is retried.
#[derive(Debug, thiserror::Error)]
enum PassError {
    #[error("chunk {0} is damaged here, so there is nothing to compare with")]
    DamagedHere(ChunkId),
    #[error("storage-{member}'s chunk {chunk} has changed since it was compared")]
    Changed { member: StorageId, chunk: ChunkId },
    #[error("chain {chain} is no longer in epoch {epoch}")]
    EpochOver { chain: ChainId, epoch: Epoch },
    #[error("{blocks} blocks of chunk {chunk} arrived with the wrong size of {size_bytes} bytes")]
    WrongSize {
        blocks: u32,
        chunk: ChunkId,
        size_bytes: usize,
    },
    #[error("the state of chunk {0} is inconsistent")]
    Inconsistent(ChunkId),
    #[error("unexpected answer: {0}")]
    Unexpected(String),
}

dfs_common::error_code!(PassError {
    DamagedHere => Corrupt,
    Changed => Overloaded,
    EpochOver => StaleEpoch,
    WrongSize | Inconsistent | Unexpected => BadMessage,
});
