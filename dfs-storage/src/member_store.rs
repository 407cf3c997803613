//! Connects a chain's member to the block log: lets it read the store's index, and carries out its
//! store work. Used by the service and by the simulator.

use std::sync::Arc;

use dfs_common::planted::{self, Bug};
use dfs_common::units::reserve_bytes;
use dfs_common::wire::storage::{FileRuns, StorageResponse};
use dfs_common::{
    BlockIndex, ChainId, ChunkId, ChunkIndex, ChunkVersion, CutEpoch, DataId, Error, HybridClock, LiveSnapshots,
    RequestId, SessionId, StorageId,
};
use dfs_replica::{Input, RunsQuery, StoreView, StoreWork};

use crate::store::{ChunkStore, StoreError};

/// What a member needs to know about its node, apart from the store.
pub trait Surroundings {
    /// Whether the session is live, according to the metadata group.
    fn admits(&self, session: SessionId) -> bool;
    /// Whether this member should get no more data.
    fn is_full(&self, member: StorageId) -> bool;
    /// Whether another chunk may be copied to a successor now.
    fn may_copy(&self) -> bool;
    fn snapshots(&self) -> Arc<LiveSnapshots>;
}

/// A member's view of its node.
#[expect(missing_debug_implementations, reason = "two references, made for one step")]
pub struct View<'a> {
    pub store: &'a ChunkStore,
    pub node: &'a dyn Surroundings,
}

impl StoreView for View<'_> {
    fn version(&self, chunk: ChunkId) -> ChunkVersion {
        self.store.version(chunk)
    }

    fn stamp(&self, chunk: ChunkId) -> HybridClock {
        self.store.stamp(chunk)
    }

    fn trimmed(&self, chunk: ChunkId) -> ChunkVersion {
        self.store.trimmed(chunk)
    }

    fn cut(&self, chunk: ChunkId) -> CutEpoch {
        self.store.cut(chunk)
    }

    fn is_removed(&self, chunk: ChunkId) -> bool {
        self.store.is_removed(chunk)
    }

    fn block_version(&self, chunk: ChunkId, block: BlockIndex) -> ChunkVersion {
        self.store.block_version(chunk, block)
    }

    fn remembered(&self, chunk: ChunkId, id: RequestId) -> Option<ChunkVersion> {
        self.store.remembered(chunk, id)
    }

    fn file_end(&self, chain: ChainId, data: DataId, from: ChunkIndex) -> Option<(ChunkIndex, u32)> {
        self.store.file_end(chain, data, from)
    }

    fn file_runs(&self, chain: ChainId, query: RunsQuery) -> Option<FileRuns> {
        self.store.file_runs(chain, query, &self.snapshots())
    }

    fn snapshots(&self) -> Arc<LiveSnapshots> {
        self.node.snapshots()
    }

    fn chunks_of(&self, chain: ChainId, data: DataId, from: ChunkIndex) -> Vec<ChunkId> {
        self.store.chunks_of(chain, data, from)
    }

    fn list(&self, chain: ChainId, after: Option<ChunkId>, limit: usize) -> Vec<(ChunkId, ChunkVersion)> {
        self.store.list(chain, after, limit)
    }

    fn gone(&self, chain: ChainId, limit: usize) -> Vec<(ChunkId, ChunkVersion)> {
        self.store.gone(chain, limit)
    }

    fn has_room(&self, bytes: u64) -> bool {
        let usage = self.store.usage();
        let reserve = reserve_bytes(usage.total_bytes);
        usage.used_bytes.saturating_add(bytes).saturating_add(reserve) <= usage.total_bytes
    }

    fn admits(&self, session: SessionId) -> bool {
        self.node.admits(session)
    }

    fn may_copy(&self) -> bool {
        self.node.may_copy()
    }

    fn is_full(&self, member: StorageId) -> bool {
        self.node.is_full(member)
    }
}

/// Bytes that the store moves for this work; `usize::MAX` if that is unknown.
#[must_use]
pub const fn size_bytes(work: &StoreWork) -> usize {
    match work {
        StoreWork::Apply { payload, .. } | StoreWork::Install { payload, .. } => payload.len(),
        StoreWork::Sync { .. } | StoreWork::Drop { .. } | StoreWork::Forget { .. } => usize::MAX,
    }
}

/// Carries out the work, and returns the input that reports its result to the member.
#[must_use]
pub fn execute(store: &ChunkStore, chain: ChainId, work: StoreWork) -> Input {
    let outcome = |result: Result<(), StoreError>| match result {
        Err(_) if planted::is(Bug::StoreErrorIsDone) => Ok(()),
        result => result.map_err(Error::from),
    };
    match work {
        StoreWork::Apply {
            ticket,
            chunk,
            version,
            origin,
            mutation,
            payload,
            ..
        } => Input::Applied {
            ticket,
            result: outcome(store.apply(chain, chunk, version, origin, &mutation, &payload)),
        },
        StoreWork::Sync { ticket } => Input::Synced {
            ticket,
            result: outcome(store.sync()),
        },
        StoreWork::Install {
            ticket,
            chunk,
            version,
            part,
            payload,
        } => {
            let install = || {
                if part.number == 0 {
                    store.install_begin(chain, chunk)?;
                }
                if !part.runs.is_empty() {
                    store.install_part(chunk, part.pin, &part.runs, &payload)?;
                }
                if part.done {
                    store.install_finish(chain, chunk, version, &part.memory)?;
                }
                Ok(())
            };
            Input::InstallDone {
                ticket,
                result: outcome(install()),
            }
        }
        StoreWork::Drop { ticket, chunks } => Input::InstallDone {
            ticket,
            result: outcome(chunks.iter().try_for_each(|&chunk| store.drop_chunk(chain, chunk))),
        },
        StoreWork::Forget { ticket, chunks } => Input::Forgotten {
            ticket,
            result: outcome(store.forget_gone(chain, &chunks)),
        },
    }
}

/// Lists a syncing member's chunks. A damaged chunk is listed without its version, so that it is
/// copied. Nothing of it is dropped before that: its sound blocks may be the only copies left.
#[must_use]
pub fn list(
    store: &ChunkStore,
    chain: ChainId,
    (after, limit): (Option<ChunkId>, u32),
    is_damaged: impl Fn(ChunkId) -> bool,
) -> StorageResponse {
    let mut chunks = store.list(chain, after, limit as usize);
    for (chunk, version) in &mut chunks {
        if is_damaged(*chunk) {
            *version = ChunkVersion::NONE;
        }
    }
    StorageResponse::Inventory {
        end: chunks.len() < limit as usize,
        chunks,
    }
}
