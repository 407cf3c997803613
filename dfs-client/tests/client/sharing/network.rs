//! Messages between mounts and servers. They cross only between two steps of the world, so none
//! arrives before it was sent, whichever machine runs first.

use std::sync::Arc;

use bytes::Bytes;
use dfs_client::{Reply, Transport};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{ErrorCode, MetaId, Result, StorageId};
use parking_lot::Mutex;
use tokio::sync::oneshot;

pub enum Content {
    ToGroup(Box<MetaRequest>, oneshot::Sender<Result<MetaResponse>>),
    ToNode {
        node: StorageId,
        request: Box<StorageRequest>,
        payload: Vec<Bytes>,
        caller: oneshot::Sender<Result<(StorageResponse, Bytes)>>,
    },
    /// Calling it gives the answer to its caller.
    FromGroup(Box<dyn FnOnce() + Send>),
    FromNode(Box<dyn FnOnce() + Send>),
}

pub struct Message {
    /// The mount that sends or receives it.
    pub mount: usize,
    pub content: Content,
}

impl Message {
    pub const fn concerns_group(&self) -> bool {
        matches!(self.content, Content::ToGroup(..) | Content::FromGroup(_))
    }
}

/// What was sent during the present step.
#[derive(Clone, Default)]
pub struct Outbox(Arc<Mutex<Vec<Message>>>);

impl Outbox {
    pub fn send(&self, mount: usize, content: Content) {
        self.0.lock().push(Message { mount, content });
    }

    pub fn take(&self) -> Vec<Message> {
        std::mem::take(&mut self.0.lock())
    }
}

/// A mount's connection.
pub struct Socket {
    pub mount: usize,
    pub outbox: Outbox,
}

/// A request that is dropped unanswered has lost its connection.
fn reply<'a, T: Send + 'a>(answer: oneshot::Receiver<Result<T>>) -> Reply<'a, T> {
    Box::pin(async move { answer.await.unwrap_or_else(|_| Err(ErrorCode::Unreachable.into())) })
}

impl Transport for Socket {
    fn meta<'a>(&'a self, _: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        let (caller, answer) = oneshot::channel();
        self.outbox
            .send(self.mount, Content::ToGroup(Box::new(request.clone()), caller));
        reply(answer)
    }

    fn storage<'a>(
        &'a self,
        node: StorageId,
        request: &'a StorageRequest,
        payload: &'a [Bytes],
    ) -> Reply<'a, (StorageResponse, Bytes)> {
        let (caller, answer) = oneshot::channel();
        let content = Content::ToNode {
            node,
            request: Box::new(request.clone()),
            payload: payload.to_vec(),
            caller,
        };
        self.outbox.send(self.mount, content);
        reply(answer)
    }
}
