//! Requests between storage nodes and clients, and who waits for the answers.

use std::rc::Rc;

use bytes::Bytes;
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{ChainId, ChunkId, SessionId, StorageId};
use dfs_replica::Then;
use dfs_storage::driver::ChunkCopy;
use dfs_storage::reading::FetchedBlocks;

/// A request in flight.
#[derive(Debug)]
pub(crate) struct Sent {
    pub(crate) request: StorageRequest,
    pub(crate) payload: Bytes,
    /// For a mutation: the chunk's highest version counter on any node when the request was sent.
    pub(crate) newest: u64,
}

pub(crate) type Reply = (StorageResponse, Bytes);

/// The chunk that a client wants to read or write.
pub(crate) const fn chunk_of_client(request: &StorageRequest) -> Option<ChunkId> {
    match request {
        StorageRequest::Mutate(request) if request.id.session.0 != SessionId::SYSTEM.0 => Some(request.chunk),
        StorageRequest::Read { chunk, .. } => Some(*chunk),
        _ => None,
    }
}

pub(crate) const fn is_clients(request: &StorageRequest) -> bool {
    matches!(
        request,
        StorageRequest::Mutate(_)
            | StorageRequest::Read { .. }
            | StorageRequest::Sync { .. }
            | StorageRequest::RemoveRange { .. }
            | StorageRequest::FileEnd { .. }
    )
}

/// What the answer to a node's request is for.
#[derive(Debug)]
pub(crate) enum For {
    Member(Then),
    Copy(Box<ChunkCopy>),
}

#[derive(Debug)]
pub(crate) enum Call {
    Node {
        node: usize,
        incarnation: u64,
        chain: ChainId,
        what: For,
    },
    Client {
        client: usize,
        attempt: u64,
    },
    Task {
        task: u64,
        node: Option<usize>,
        answer: tokio::sync::oneshot::Sender<dfs_common::Result<Reply>>,
    },
}

impl Call {
    pub(crate) const fn node(&self) -> Option<usize> {
        match *self {
            Self::Node { node, .. } => Some(node),
            Self::Task { node, .. } => node,
            Self::Client { .. } => None,
        }
    }
}

/// A request that waits for the answer of a member.
#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) call: u64,
    pub(crate) from: usize,
    pub(crate) sent: Rc<Sent>,
    /// The blocks of a read that the member has admitted, and now has to confirm.
    pub(crate) fetched: Option<FetchedBlocks>,
}

pub(crate) const fn at_of(node: StorageId) -> usize {
    node.0 as usize - 1
}
