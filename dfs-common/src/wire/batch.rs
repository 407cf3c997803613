//! Several writes to a storage node in one request. Each is checked and answered as if it had come
//! alone. The payloads follow each other in the order of the writes.

use serde::{Deserialize, Serialize};

use super::storage::{ForwardRequest, MutateRequest, StorageRequest, StorageResponse};
use crate::version::ChunkVersion;

/// Most writes in one request.
pub const BATCH_WRITES_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Write {
    Mutate(MutateRequest),
    Forward(ForwardRequest),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchedWrite {
    pub write: Write,
    pub payload_bytes: u32,
}

impl BatchedWrite {
    /// `None` if the request is no write.
    #[must_use]
    pub fn of(request: &StorageRequest, payload_bytes: usize) -> Option<Self> {
        let write = match request {
            StorageRequest::Mutate(request) => Write::Mutate(request.clone()),
            StorageRequest::Forward(forward) => Write::Forward(forward.clone()),
            _ => return None,
        };
        let payload_bytes = payload_bytes.try_into().ok()?;
        Some(Self { write, payload_bytes })
    }
}

impl From<Write> for StorageRequest {
    fn from(write: Write) -> Self {
        match write {
            Write::Mutate(request) => Self::Mutate(request),
            Write::Forward(forward) => Self::Forward(forward),
        }
    }
}

/// The answer to one write of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteAnswer {
    Mutated { version: ChunkVersion },
    Forwarded { stable: bool },
}

impl WriteAnswer {
    /// `None` if the response is not that of a write.
    #[must_use]
    pub const fn of(response: &StorageResponse) -> Option<Self> {
        match *response {
            StorageResponse::Mutated { version } => Some(Self::Mutated { version }),
            StorageResponse::Forwarded { stable } => Some(Self::Forwarded { stable }),
            _ => None,
        }
    }
}

impl From<WriteAnswer> for StorageResponse {
    fn from(answer: WriteAnswer) -> Self {
        match answer {
            WriteAnswer::Mutated { version } => Self::Mutated { version },
            WriteAnswer::Forwarded { stable } => Self::Forwarded { stable },
        }
    }
}
