//! Converts requests from other processes into inputs.

use bytes::Bytes;
use dfs_common::wire::storage::StorageRequest;
use dfs_common::{ChainId, Epoch, StorageId};

use super::types::{Input, NeighbourRequest, ReadAsk, RunsQuery, Sender, WaiterId};

/// How long a request waits for a routing table with which its member [`has_reached`] its epoch.
/// After that the member gets the request all the same, and refuses it.
pub const EPOCH_WAIT_MS: u64 = 500;

/// Whether a member in epoch `own` can judge a request without a newer routing table.
#[must_use]
pub fn has_reached(own: Epoch, requested: Epoch) -> bool {
    own >= requested
}

/// The chain and the epoch that a request is for, if it is for a chain.
#[must_use]
pub const fn target(request: &StorageRequest) -> Option<(ChainId, Epoch)> {
    match request {
        StorageRequest::Mutate(request) => Some((request.chain, request.epoch)),
        StorageRequest::Forward(forward) => Some((forward.request.chain, forward.request.epoch)),
        StorageRequest::Read { chain, epoch, .. }
        | StorageRequest::Sync { chain, epoch, .. }
        | StorageRequest::RemoveRange { chain, epoch, .. }
        | StorageRequest::FileEnd { chain, epoch, .. }
        | StorageRequest::FileRuns { chain, epoch, .. }
        | StorageRequest::ForwardSync { chain, epoch, .. }
        | StorageRequest::Stable { chain, epoch, .. }
        | StorageRequest::Inventory { chain, epoch, .. }
        | StorageRequest::InstallChunk { chain, epoch, .. }
        | StorageRequest::DropChunks { chain, epoch, .. } => Some((*chain, *epoch)),
        StorageRequest::CopyBlocks { .. }
        | StorageRequest::ChunkState { .. }
        | StorageRequest::Scrub { .. }
        | StorageRequest::Observe(_)
        | StorageRequest::ListChunks { .. }
        | StorageRequest::Present(_)
        | StorageRequest::Snapshots(_)
        | StorageRequest::SnapshotSpace
        | StorageRequest::Recheck { .. }
        | StorageRequest::Written(_)
        | StorageRequest::Writes(_)
        | StorageRequest::Shards { .. }
        | StorageRequest::NodeStatus => None,
    }
}

impl ReadAsk {
    /// What a client wants to read, if the request is a read.
    #[must_use]
    pub const fn of(request: &StorageRequest) -> Option<Self> {
        match *request {
            StorageRequest::Read {
                chunk,
                first,
                blocks,
                level,
                not_before,
                session,
                snapshot,
                ..
            } => Some(Self {
                chunk,
                first,
                blocks,
                level,
                not_before,
                session,
                snapshot,
            }),
            _ => None,
        }
    }
}

impl Input {
    /// Converts a request that has a [`target`]. `from` matters only for requests that come from
    /// storage nodes. A read becomes `AdmitRead`; its data follows with `ReadDone`.
    #[must_use]
    pub fn of(request: StorageRequest, from: StorageId, waiter: WaiterId, payload: Bytes) -> Option<Self> {
        let (_, epoch) = target(&request)?;
        Some(match request {
            StorageRequest::Mutate(request) => Self::Mutate {
                waiter,
                request,
                payload,
            },
            StorageRequest::Read { .. } => Self::AdmitRead {
                epoch,
                waiter,
                read: ReadAsk::of(&request)?,
            },
            StorageRequest::Sync {
                level,
                since,
                written,
                session,
                ..
            } => Self::Sync {
                epoch,
                waiter,
                level,
                since: (since, written),
                session,
            },
            StorageRequest::RemoveRange {
                data_ids,
                from,
                cut,
                session,
                volume,
                warrant,
                ..
            } => Self::RemoveRange {
                epoch,
                waiter,
                data_ids,
                from,
                cut,
                session,
                volume,
                warrant,
            },
            StorageRequest::FileEnd { data, from, .. } => Self::FileEnd {
                epoch,
                waiter,
                data,
                from,
            },
            StorageRequest::FileRuns {
                data,
                from,
                wanted,
                snapshot,
                ..
            } => Self::FileRuns {
                epoch,
                waiter,
                query: RunsQuery {
                    data,
                    from,
                    wanted,
                    snapshot,
                },
            },
            request => Self::Neighbour {
                sender: Sender {
                    node: from,
                    epoch,
                    waiter,
                },
                request: NeighbourRequest::of(request, payload)?,
            },
        })
    }
}

impl NeighbourRequest {
    /// `None` for a request that members do not send to each other through the chain.
    fn of(request: StorageRequest, payload: Bytes) -> Option<Self> {
        Some(match request {
            StorageRequest::Forward(request) => Self::Forward { request, payload },
            StorageRequest::ForwardSync { level, forget, .. } => Self::Sync { level, forget },
            StorageRequest::Stable { chunks, .. } => Self::Stable { chunks },
            StorageRequest::Inventory { after, limit, .. } => Self::Inventory { after, limit },
            StorageRequest::InstallChunk {
                chunk, version, part, ..
            } => Self::Install {
                chunk,
                version,
                part,
                payload,
            },
            StorageRequest::DropChunks { chunks, .. } => Self::Drop { chunks },
            StorageRequest::Mutate(_)
            | StorageRequest::Read { .. }
            | StorageRequest::Sync { .. }
            | StorageRequest::RemoveRange { .. }
            | StorageRequest::FileEnd { .. }
            | StorageRequest::FileRuns { .. }
            | StorageRequest::CopyBlocks { .. }
            | StorageRequest::Shards { .. }
            | StorageRequest::ChunkState { .. }
            | StorageRequest::Scrub { .. }
            | StorageRequest::Observe(_)
            | StorageRequest::ListChunks { .. }
            | StorageRequest::Present(_)
            | StorageRequest::Snapshots(_)
            | StorageRequest::SnapshotSpace
            | StorageRequest::Recheck { .. }
            | StorageRequest::Written(_)
            | StorageRequest::Writes(_)
            | StorageRequest::NodeStatus => return None,
        })
    }
}
