//! Answers a batch of writes.

use bytes::Bytes;
use dfs_common::wire::storage::{BATCH_WRITES_MAX, BatchedWrite, StorageRequest, StorageResponse, WriteAnswer};
use dfs_common::{ErrorCode, Result};
use futures_util::future::join_all;

#[derive(Debug, thiserror::Error)]
enum BadBatch {
    #[error("a batch has {0} writes; {BATCH_WRITES_MAX} are allowed")]
    TooMany(usize),
    #[error("the writes of a batch have {named} B, and its payload has {found} B")]
    Payload { named: usize, found: usize },
}

dfs_common::error_code!(BadBatch => BadMessage);

/// Passes each write to `answer`, in order, and waits for all of them.
pub(super) async fn answer<F: Future<Output = Result<(StorageResponse, Bytes)>>>(
    writes: Vec<BatchedWrite>,
    mut payload: Bytes,
    answer: impl Fn(StorageRequest, Bytes) -> F,
) -> Result<StorageResponse> {
    if writes.len() > BATCH_WRITES_MAX {
        return Err(BadBatch::TooMany(writes.len()).into());
    }
    let named = writes.iter().map(|write| write.payload_bytes as usize).sum();
    let found = payload.len();
    if named != found {
        return Err(BadBatch::Payload { named, found }.into());
    }
    let begin = |write: BatchedWrite| {
        Box::pin(answer(
            write.write.into(),
            payload.split_to(write.payload_bytes as usize),
        ))
    };
    let answers = join_all(writes.into_iter().map(begin)).await.into_iter();
    let answers = answers.map(|answer| WriteAnswer::of(&answer?.0).ok_or_else(|| ErrorCode::Internal.into()));
    Ok(StorageResponse::Writes(answers.collect()))
}
