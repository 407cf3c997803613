//! Effects of a step, grouped by who carries them out: the store, another member, the metadata
//! group.

use bytes::Bytes;
use dfs_common::planted::{self, Bug};
use dfs_common::wire::storage::{InstallPart, Mutation, Origin, StorageRequest, StorageResponse};
use dfs_common::{ChunkId, ChunkVersion, Epoch, Error, Rest, StorageId};

use super::types::{Answer, Input, Ticket, WaiterId};

#[derive(Clone, Debug)]
pub enum Effect {
    Answer {
        waiter: WaiterId,
        answer: Result<Answer, Error>,
    },
    Store(StoreWork),
    Send(Message),
    /// Copies the chunk to a syncing successor, then `Copied`. The chunk does not change until
    /// then.
    CopyChunk {
        ticket: Ticket,
        to: StorageId,
        epoch: Epoch,
        chunk: ChunkId,
    },
    /// At a syncing member: answers this waiter with a list of the store's chunks in this epoch.
    List {
        waiter: WaiterId,
        epoch: Epoch,
        after: Option<ChunkId>,
        limit: u32,
    },
    Report(Report),
}

/// Work for the store. The end of each item comes back as an input.
#[derive(Clone, Debug)]
pub enum StoreWork {
    /// Then `Applied`. At most one per chunk at a time, in version order.
    Apply {
        ticket: Ticket,
        chunk: ChunkId,
        version: ChunkVersion,
        origin: Origin,
        mutation: Mutation,
        payload: Bytes,
        after_ms: u64,
    },
    /// Makes all applied mutations durable, then `Synced`.
    Sync { ticket: Ticket },
    /// At a syncing member. Then `InstallDone`.
    Install {
        ticket: Ticket,
        chunk: ChunkId,
        version: ChunkVersion,
        part: InstallPart,
        payload: Bytes,
    },
    /// At a syncing member. Then `InstallDone`.
    Drop { ticket: Ticket, chunks: Vec<ChunkId> },
    /// Drops those chunks that are still tombstones of removed files at this version, then
    /// `Forgotten`.
    Forget {
        ticket: Ticket,
        chunks: Vec<(ChunkId, ChunkVersion)>,
    },
}

/// Reports for the metadata group or for the operator.
#[derive(Clone, Debug)]
pub enum Report {
    /// This replica is faulty and acknowledges nothing more.
    Fault(String),
    /// The successor is in sync. The shell repeats this report until the next epoch.
    ResyncDone { to: StorageId, epoch: Epoch },
    /// The second member is complete. The shell repeats this report until the routing table shows
    /// it.
    Settled { epoch: Epoch },
    /// The chain has begun to rest (all members are complete), or has ceased to. Repeated like
    /// `Settled`.
    Rest { epoch: Epoch, rest: Rest },
}

/// A message to another member.
#[derive(Clone, Debug)]
pub struct Message {
    pub to: StorageId,
    pub request: StorageRequest,
    pub payload: Bytes,
    pub after_ms: u64,
    /// Time after which a message without an answer counts as failed.
    pub within_ms: u64,
    pub then: Then,
    /// No acknowledgement depends on it, so it may wait a moment for others to the same member.
    pub is_background: bool,
}

impl Message {
    pub(crate) fn new(to: StorageId, request: StorageRequest, then: Then) -> Self {
        Self {
            to,
            payload: Bytes::new(),
            after_ms: 0,
            is_background: false,
            within_ms: within_ms(&request),
            request,
            then,
        }
    }
}

/// How long a member waits for the answer to a message.
#[must_use]
pub const fn within_ms(request: &StorageRequest) -> u64 {
    match request {
        // A slow disk may take seconds.
        StorageRequest::ForwardSync { .. } => 15_000,
        // Longer than a short stall, and shorter than a client waits.
        _ => 3_000,
    }
}

/// What the answer to a message belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Then {
    /// A `Forward`.
    Forwarded(Ticket),
    /// A `ForwardSync` or a `Stable`.
    Done(Ticket),
    /// An `Inventory`.
    Listed(Ticket),
    /// A `DropChunks`.
    Dropped(Ticket),
}

impl Then {
    #[must_use]
    pub fn input(self, answer: Result<StorageResponse, Error>) -> Input {
        match self {
            Self::Forwarded(ticket) => Input::Forwarded {
                ticket,
                result: expect(answer, |response| match response {
                    StorageResponse::Forwarded { stable } => Some(*stable),
                    _ => None,
                }),
            },
            Self::Done(ticket) => Input::ForwardDone {
                ticket,
                result: expect(answer, |response| {
                    matches!(response, StorageResponse::Synced | StorageResponse::StableNoted).then_some(())
                })
                .or_else(|error| {
                    if planted::is(Bug::RefusalIsDone) {
                        Ok(())
                    } else {
                        Err(error)
                    }
                }),
            },
            Self::Listed(ticket) => Input::InventoryFetched {
                ticket,
                result: expect(answer, |response| match response {
                    StorageResponse::Inventory { chunks, end } => Some((chunks.clone(), *end)),
                    _ => None,
                }),
            },
            Self::Dropped(ticket) => Input::ChunksDropped {
                ticket,
                result: expect(answer, |response| {
                    matches!(response, StorageResponse::Dropped).then_some(())
                }),
            },
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("a neighbour answered with {0:?}")]
struct OtherAnswer(StorageResponse);

dfs_common::error_code!(OtherAnswer => BadMessage);

/// Extracts a response's content, if the response has the type that belongs to the request.
///
/// # Errors
/// The neighbour's own error, or `BadMessage` for a response of another type.
pub fn expect<T>(
    answer: Result<StorageResponse, Error>,
    take: impl FnOnce(&StorageResponse) -> Option<T>,
) -> Result<T, Error> {
    match answer? {
        StorageResponse::Failed(error) => Err(error),
        response => take(&response).ok_or_else(|| OtherAnswer(response).into()),
    }
}
