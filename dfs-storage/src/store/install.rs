//! Staged copies: a neighbour sends a chunk in parts, and a single record then replaces the old
//! chunk by the copy.
//!
//! The parts are `Data` records, to which nothing refers until the final `State` record. After a
//! crash before that, the old chunk is as it was and the parts are dead. A segment with staged
//! parts cannot be compacted, so a copy that has failed or stopped must not stay.

use std::collections::BTreeMap;
use std::time::Instant;

use bytes::Bytes;
use dfs_common::wire::storage::{BlockRun, ChunkMemory, Origin};
use dfs_common::{
    BlockIndex, ChainId, ChunkId, ChunkVersion, CutEpoch, Generation, HybridClock, Level, RequestId, SnapshotId,
    Timestamp,
};

use super::ChunkStore;
use super::entry::{Entry, Extent};
use super::error::StoreError;
use super::format::{Kind, checksums, is_run, payload_bytes};
use super::index::IndexChange;
use super::log::{Draft, Log, StagedCopy};
use super::types::Urgency;

/// Origin of the records that the store writes on its own.
const SYSTEM: Origin = Origin {
    id: RequestId::SYSTEM,
    level: Level::Quorum,
    cut: CutEpoch::NONE,
    stamp: HybridClock {
        wall: Timestamp::from_nanos(0),
        logical: 0,
    },
    generation: Generation::NONE,
};

fn not_begun(chunk: ChunkId) -> StoreError {
    StoreError::Invalid {
        chunk,
        reason: "no copy of it was begun here: the sender must begin again".into(),
    }
}

impl ChunkStore {
    /// Starts a staged copy of a chunk and drops an unfinished one. The chunk itself stays as it
    /// is.
    pub fn install_begin(&self, chain: ChainId, chunk: ChunkId) -> Result<(), StoreError> {
        self.check_chain(chain, chunk)?;
        self.log.install_begin(chain, chunk)
    }

    /// Adds runs to the staged copy; payload as in [`super::ChunkRead`]. A failure drops the copy.
    pub fn install_part(
        &self,
        chunk: ChunkId,
        pin: Option<SnapshotId>,
        runs: &[BlockRun],
        payload: &Bytes,
    ) -> Result<(), StoreError> {
        let added = self.log.install_part(chunk, pin, runs, payload);
        added.inspect_err(|_| self.log.unstage(chunk))
    }

    /// Replaces the chunk by its staged copy, all or nothing.
    pub fn install_finish(
        &self,
        chain: ChainId,
        chunk: ChunkId,
        version: ChunkVersion,
        memory: &ChunkMemory,
    ) -> Result<(), StoreError> {
        self.log.install_finish(chain, chunk, version, memory)
    }
}

impl Log {
    /// Drops a staged copy. Its blocks are dead from then on.
    fn unstage(&self, chunk: ChunkId) {
        let staged = self.lock().staged.remove(&chunk);
        self.release(staged.as_ref());
    }

    /// Drops the copies whose senders have stopped.
    pub(super) fn drop_abandoned_copies(&self) {
        let is_abandoned = |_: &ChunkId, copy: &mut StagedCopy| copy.heard.elapsed() >= self.copy_kept_for;
        let abandoned: Vec<_> = self.lock().staged.extract_if(is_abandoned).collect();
        for (_, copy) in &abandoned {
            self.release(Some(copy));
        }
    }

    fn release(&self, staged: Option<&StagedCopy>) {
        let Some(staged) = staged else { return };
        let mut index = self.index.write();
        for extent in staged.extents.values() {
            if let Some(segment) = index.segments.get_mut(&extent.sequence) {
                segment.staged = segment.staged.saturating_sub(1);
            }
        }
    }

    pub(super) fn install_begin(&self, chain: ChainId, chunk: ChunkId) -> Result<(), StoreError> {
        self.unstage(chunk);
        let mut state = self.lock();
        state.check()?;
        let (heard, extents) = (Instant::now(), BTreeMap::new());
        state.staged.insert(chunk, StagedCopy { chain, heard, extents });
        Ok(())
    }

    pub(super) fn install_part(
        &self,
        chunk: ChunkId,
        pin: Option<SnapshotId>,
        runs: &[BlockRun],
        payload: &Bytes,
    ) -> Result<(), StoreError> {
        let invalid = |reason: String| StoreError::Invalid { chunk, reason };
        let chain = self.lock().staged.get(&chunk).ok_or_else(|| not_begun(chunk))?.chain;
        let mut rest = payload.clone();
        for run in runs {
            check_blocks(chunk, run.first, run.blocks, run.last_length_bytes)?;
            let length = payload_bytes(run.blocks, run.last_length_bytes);
            if rest.len() < length {
                return Err(invalid(format!(
                    "a part's payload is {} bytes short",
                    length - rest.len()
                )));
            }
            let blocks = rest.split_to(length);
            let (_staging, extent) = self.with_room(|| {
                let staging = self.staging.read();
                Ok((staging, self.append_data(chain, chunk, run, &blocks, Urgency::Data)?))
            })?;
            let mut state = self.lock();
            let staged = state.staged.get_mut(&chunk).ok_or_else(|| not_begun(chunk))?;
            let before = staged.extents.range((pin, 0)..(pin, extent.end())).next_back();
            if before.is_some_and(|(_, before)| before.end() > extent.first.0) {
                return Err(invalid(format!("the copy contains block {} twice", run.first)));
            }
            staged.heard = Instant::now();
            staged.extents.insert((pin, extent.first.0), extent);
            if let Some(segment) = self.index.write().segments.get_mut(&extent.sequence) {
                segment.staged += 1;
            }
        }
        if rest.is_empty() {
            Ok(())
        } else {
            Err(invalid(format!("a part's payload has {} bytes too many", rest.len())))
        }
    }

    /// Appends blocks that no chunk refers to yet.
    pub(super) fn append_data(
        &self,
        chain: ChainId,
        chunk: ChunkId,
        run: &BlockRun,
        payload: &[u8],
        urgency: Urgency,
    ) -> Result<Extent, StoreError> {
        let sums = checksums(chunk, run.version, run.first, run.blocks, payload);
        let draft = Draft {
            kind: Kind::Data,
            chain,
            chunk,
            version: run.version,
            origin: SYSTEM,
            first: run.first,
            blocks: run.blocks,
            last_length_bytes: run.last_length_bytes,
            urgency,
        };
        let mut placed = None;
        self.append(&draft, &sums, payload, |file, offset| {
            placed = Some((file.sequence, offset));
            IndexChange::Data
        })?;
        let (sequence, offset) = placed.unwrap_or_default();
        Ok(Extent {
            sequence,
            version: run.version,
            offset,
            first: run.first,
            record_blocks: run.blocks as u16,
            skip: 0,
            blocks: run.blocks as u16,
            last_length_bytes: run.last_length_bytes as u16,
        })
    }

    pub(super) fn install_finish(
        &self,
        chain: ChainId,
        chunk: ChunkId,
        version: ChunkVersion,
        memory: &ChunkMemory,
    ) -> Result<(), StoreError> {
        let mut staged = None;
        let appended = self.append_state(Draft::state(chain, chunk, version), |_, state, _| {
            let copy = state.staged.remove(&chunk).filter(|copy| copy.chain == chain)?;
            let layer = |pin| {
                copy.extents
                    .range((pin, 0)..=(pin, u32::MAX))
                    .map(|(_, extent)| *extent)
                    .collect()
            };
            let mut entry = Entry {
                extents: layer(None),
                ..Entry::default()
            };
            entry.removed = entry.extents.is_empty();
            entry.set_memory(memory);
            for pin in &mut entry.pins {
                pin.kept = layer(Some(pin.snapshot()));
            }
            staged = Some(copy);
            Some((entry.seal_state(), IndexChange::State(entry)))
        });
        self.release(staged.as_ref());
        if appended? { Ok(()) } else { Err(not_begun(chunk)) }
    }
}

impl Draft {
    /// A `State` record of a chunk.
    pub(super) const fn state(chain: ChainId, chunk: ChunkId, version: ChunkVersion) -> Self {
        Self {
            kind: Kind::State,
            chain,
            chunk,
            version,
            origin: SYSTEM,
            first: BlockIndex(0),
            blocks: 0,
            last_length_bytes: 0,
            urgency: Urgency::Essential,
        }
    }
}

/// Checks that blocks fit into a record and a chunk.
pub(super) fn check_blocks(
    chunk: ChunkId,
    first: BlockIndex,
    blocks: u32,
    last_length_bytes: u32,
) -> Result<(), StoreError> {
    if is_run(first, blocks, last_length_bytes) {
        return Ok(());
    }
    Err(StoreError::Invalid {
        chunk,
        reason: format!("not a valid write: {blocks} blocks from {first} on, the last of {last_length_bytes} bytes"),
    })
}
