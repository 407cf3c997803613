//! Sends small writes to a storage node in batches.
//!
//! A request costs both sides far more than the 4 KiB that it may carry. A write that is alone
//! leaves at once; those that follow while it is in flight leave together.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::wire::Lane;
use dfs_common::wire::storage::{BatchedWrite, StorageRequest, StorageResponse};
use dfs_common::{ChainId, ErrorCode, Level, MemberState, RoutingTable};
use dfs_tasks::{inline, trace};
use tokio::sync::oneshot;

use crate::batch::{Answer, Batch, Kind, QueuedWrite};
use crate::error::NetError;
use crate::peer::Peer;

/// A larger write gains nothing from a batch.
const WRITE_MAX_BYTES: usize = 32 << 10;

/// Whether an acknowledgement depends on a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    Awaited,
    /// Awaited, and a member may keep it waiting while it copies its chunk.
    MayStall,
    Background,
}

impl Urgency {
    /// For a request to this chain that somebody waits for.
    #[must_use]
    pub fn awaited_in(table: &RoutingTable, chain: ChainId) -> Self {
        let mut members = table.chain(chain).into_iter().flat_map(|chain| &chain.members);
        if members.any(|member| member.state == MemberState::Syncing) {
            Self::MayStall
        } else {
            Self::Awaited
        }
    }
}

/// `None`: the request travels alone.
fn kind_of(request: &StorageRequest, payload: &[Bytes], urgency: Urgency) -> Option<Kind> {
    let (write, is_for_all) = match request {
        StorageRequest::Mutate(write) => (write, false),
        StorageRequest::Forward(forward) => (&forward.request, forward.everywhere),
        _ => return None,
    };
    let is_small = matches!(payload, [part] if part.len() <= WRITE_MAX_BYTES);
    // A sync would make the others wait for the disk. A batch has one trace only.
    if !is_small || write.sync || trace::current().is_some_and(|trace| trace.sampled) {
        return None;
    }
    Some(match urgency {
        Urgency::Awaited if is_for_all => Kind::Awaited(write.chain, Level::All),
        Urgency::Awaited => Kind::Awaited(write.chain, write.level),
        Urgency::MayStall => return None,
        Urgency::Background => Kind::Background,
    })
}

impl Peer {
    /// Like [`Peer::call`], to a storage node. A small write may travel with others, and is then
    /// not cancelled with its future.
    pub async fn call_storage(
        &self,
        (lane, urgency): (Lane, Urgency),
        request: &StorageRequest,
        payload: &[Bytes],
        deadline: Duration,
    ) -> Result<(StorageResponse, Bytes), NetError> {
        let (batches, kind) = (&self.inner.batches, kind_of(request, payload, urgency));
        if let StorageRequest::Forward(forward) = request
            && kind != Some(Kind::Background)
        {
            batches.hurry(forward.request.chunk);
        }
        let awaited = matches!(kind, Some(Kind::Awaited(..))).then(|| batches.begin());
        let kind = kind.filter(|_| awaited.as_ref().is_none_or(|write| !write.is_alone));
        let Some((kind, write)) = kind.and_then(|kind| Some((kind, BatchedWrite::of(request, payload[0].len())?)))
        else {
            return self.call(lane, request, payload, deadline).await;
        };
        let (payload, (answer, answered)) = (payload[0].clone(), oneshot::channel());
        if let Some(batch) = batches.join(
            kind,
            QueuedWrite {
                write,
                payload,
                deadline,
                answer,
            },
        ) {
            inline::spawn(trace::follow(self.clone().send(kind, batch)));
        }
        let unanswered = |_| Answer::Err(NetError::Remote(ErrorCode::BadMessage.into()));
        answered.await.unwrap_or_else(unanswered)
    }

    async fn send(self, kind: Kind, batch: Arc<Batch>) {
        let (mut writes, mut payload, mut callers) = (Vec::new(), Vec::new(), Vec::new());
        let mut deadline = Duration::MAX;
        for waiting in self.inner.batches.gather(kind, batch).await {
            writes.push(waiting.write);
            payload.push(waiting.payload);
            callers.push(waiting.answer);
            deadline = deadline.min(waiting.deadline);
        }
        if writes.is_empty() {
            return;
        }
        let answers: Vec<Answer> = match self
            .call(Lane::Bulk, &StorageRequest::Writes(writes), &payload, deadline)
            .await
        {
            Ok((StorageResponse::Writes(answers), _)) => {
                let answers = answers.into_iter().map(|answer| answer.map_err(NetError::Remote));
                answers.map(|answer| Ok((answer?.into(), Bytes::new()))).collect()
            }
            Ok(_) => Vec::new(),
            Err(error) => vec![Err(error); callers.len()],
        };
        for (caller, answer) in callers.into_iter().zip(answers) {
            let _ = caller.send(answer);
        }
    }
}
