//! What the engine's task is asked.

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use dfs_bft::{Caller, Head, Message};
use dfs_common::MetaId;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::error::ConsensusError;

pub(super) enum Event {
    Messages(MetaId, Vec<Message>, OwnedSemaphorePermit),
    /// With the time for which it waits for other servers' endorsements.
    Endorse(Bytes, Reply, Duration),
    /// The reply is the height at which this server's endorsements so far have expired.
    Settle(oneshot::Sender<u64>),
    /// The reply is dropped when the file is no longer needed.
    Install(Head, PathBuf, oneshot::Sender<()>),
}

/// Takes the outcome of a command to the request that waits for it.
#[derive(Debug)]
pub struct Reply(oneshot::Sender<Option<Vec<u8>>>);

impl Reply {
    /// The future has the outcome.
    pub fn within(deadline: Duration) -> (Self, impl Future<Output = Result<Vec<u8>, ConsensusError>>) {
        let (reply, answer) = oneshot::channel::<Option<Vec<u8>>>();
        let outcome = async move {
            match tokio::time::timeout(deadline, answer).await {
                Ok(Ok(outcome)) => outcome.ok_or(ConsensusError::Unendorsed),
                Ok(Err(_)) => Err(ConsensusError::NotLeader { leader: None }),
                Err(_) => Err(ConsensusError::Timeout(deadline.as_millis() as u64)),
            }
        };
        (Self(reply), outcome)
    }
}

impl Caller for Reply {
    fn has_left(&self) -> bool {
        self.0.is_closed()
    }

    fn answer(self, outcome: Option<Vec<u8>>) -> bool {
        self.0.send(outcome).is_ok()
    }
}
