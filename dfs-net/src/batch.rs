//! Sends small writes to a storage node in batches.
//!
//! A request costs both sides far more than the 4 KiB that it may carry. A write that is alone
//! leaves at once; those that follow while it is in flight leave together. A batch is answered as a
//! whole, so only writes that wait for the same members share one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use dfs_common::wire::Lane;
use dfs_common::wire::batch::{BATCH_WRITES_MAX, BatchedWrite};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{ChainId, ErrorCode, Level};
use dfs_tasks::{inline, trace};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use crate::error::NetError;
use crate::peer::Peer;

/// A larger write gains nothing from a batch.
const WRITE_MAX_BYTES: usize = 32 << 10;

/// A batch leaves when its payload has this size.
const FULL_BYTES: usize = 256 << 10;

/// How long a write that nobody waits for stays here, so that others can join it.
const GATHER: Duration = Duration::from_millis(20);

/// Whether an acknowledgement depends on a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    Awaited,
    Background,
}

/// Writes that may share a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Awaited(ChainId, Level),
    Background,
}

type Answer = Result<(StorageResponse, Bytes), NetError>;

struct Waiting {
    write: BatchedWrite,
    payload: Bytes,
    deadline: Duration,
    answer: oneshot::Sender<Answer>,
}

#[derive(Default)]
struct Batch {
    writes: Mutex<Vec<Waiting>>,
    full: Notify,
}

/// The batches for one peer that take more writes.
#[derive(Default)]
pub(crate) struct Batches {
    open: Mutex<BTreeMap<Kind, Arc<Batch>>>,
    /// Small writes that have no answer yet.
    unanswered: AtomicUsize,
}

struct Unanswered<'a>(&'a AtomicUsize);

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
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
        Urgency::Background => Kind::Background,
    })
}

impl Peer {
    /// Like [`Peer::call`], to a storage node. A small write may travel with others, and is then not
    /// cancelled with its future.
    pub async fn call_storage(
        &self,
        (lane, urgency): (Lane, Urgency),
        request: &StorageRequest,
        payload: &[Bytes],
        deadline: Duration,
    ) -> Answer {
        let unanswered = &self.inner.batches.unanswered;
        let mut _counted = None;
        if let Some(kind) = kind_of(request, payload, urgency) {
            let is_alone = kind != Kind::Background && unanswered.fetch_add(1, Ordering::Relaxed) == 0;
            _counted = (kind != Kind::Background).then(|| Unanswered(unanswered));
            if !is_alone && let Some(write) = BatchedWrite::of(request, payload[0].len()) {
                let (answer, answered) = oneshot::channel();
                let payload = payload[0].clone();
                self.join(
                    kind,
                    Waiting {
                        write,
                        payload,
                        deadline,
                        answer,
                    },
                );
                return answered
                    .await
                    .unwrap_or_else(|_| Err(NetError::Remote(ErrorCode::BadMessage.into())));
            }
        }
        self.call(lane, request, payload, deadline).await
    }

    fn join(&self, kind: Kind, write: Waiting) {
        let mut open = self.inner.batches.open.lock();
        let batch = Arc::clone(open.entry(kind).or_default());
        let mut writes = batch.writes.lock();
        writes.push(write);
        let is_new = writes.len() == 1;
        let bytes: usize = writes.iter().map(|write| write.payload.len()).sum();
        if writes.len() >= BATCH_WRITES_MAX || bytes >= FULL_BYTES {
            open.remove(&kind);
            batch.full.notify_one();
        }
        drop((writes, open));
        if is_new {
            inline::spawn(trace::follow(self.clone().send(kind, batch)));
        }
    }

    async fn send(self, kind: Kind, batch: Arc<Batch>) {
        match kind {
            Kind::Awaited(..) => tokio::task::yield_now().await,
            Kind::Background => drop(tokio::time::timeout(GATHER, batch.full.notified()).await),
        }
        self.inner
            .batches
            .open
            .lock()
            .retain(|_, open| !Arc::ptr_eq(open, &batch));
        let waiting = std::mem::take(&mut *batch.writes.lock());
        let (mut writes, mut payload, mut callers) = (Vec::new(), Vec::new(), Vec::new());
        let mut deadline = Duration::MAX;
        for waiting in waiting.into_iter().filter(|waiting| !waiting.answer.is_closed()) {
            writes.push(waiting.write);
            payload.push(waiting.payload);
            callers.push(waiting.answer);
            deadline = deadline.min(waiting.deadline);
        }
        if writes.is_empty() {
            return;
        }
        let request = StorageRequest::Writes(writes);
        let answers = match self.call(Lane::Bulk, &request, &payload, deadline).await {
            Ok((StorageResponse::Writes(answers), _)) => answers,
            Ok(_) => Vec::new(),
            Err(error) => {
                return callers
                    .into_iter()
                    .for_each(|caller| drop(caller.send(Err(error.clone()))));
            }
        };
        // A caller for which there is no answer gets an error when its channel is dropped.
        for (caller, answer) in callers.into_iter().zip(answers) {
            let answer = answer.map(|answer| (answer.into(), Bytes::new()));
            let _ = caller.send(answer.map_err(NetError::Remote));
        }
    }
}
