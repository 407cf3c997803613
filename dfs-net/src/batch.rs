//! The batches of writes that wait to be sent to one storage node; `writes` fills and sends them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use dfs_common::wire::storage::{BATCH_WRITES_MAX, BatchedWrite, StorageResponse, Write};
use dfs_common::{ChainId, ChunkId, Level};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use crate::error::NetError;

/// A batch leaves when its payload has this size.
const FULL_BYTES: usize = 256 << 10;

/// How long a write that nobody waits for stays here, so that others can join it.
const GATHER: Duration = Duration::from_millis(20);

/// Writes that may share a batch. It is answered as a whole, so they wait for the same members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Awaited(ChainId, Level),
    Background,
}

pub(crate) type Answer = Result<(StorageResponse, Bytes), NetError>;

pub(crate) struct QueuedWrite {
    pub(crate) write: BatchedWrite,
    pub(crate) payload: Bytes,
    pub(crate) deadline: Duration,
    pub(crate) answer: oneshot::Sender<Answer>,
}

#[derive(Default)]
pub(crate) struct Batch {
    writes: Mutex<Vec<QueuedWrite>>,
    due: Notify,
}

#[derive(Default)]
pub(crate) struct Batches {
    /// Those that take more writes.
    open: Mutex<BTreeMap<Kind, Arc<Batch>>>,
    /// Awaited small writes that have no answer yet.
    unanswered: AtomicUsize,
}

/// Counts a write until it is dropped.
pub(crate) struct WriteGuard<'a> {
    count: &'a AtomicUsize,
    pub(crate) is_alone: bool,
}

impl Drop for WriteGuard<'_> {
    fn drop(&mut self) {
        self.count.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Batches {
    pub(crate) fn begin(&self) -> WriteGuard<'_> {
        let count = &self.unanswered;
        let is_alone = count.fetch_add(1, Ordering::Relaxed) == 0;
        WriteGuard { count, is_alone }
    }

    /// Adds a write. Returns its batch if that is new: the caller must then [`Self::gather`] it.
    pub(crate) fn join(&self, kind: Kind, write: QueuedWrite) -> Option<Arc<Batch>> {
        let mut open = self.open.lock();
        let batch = Arc::clone(open.entry(kind).or_default());
        let mut writes = batch.writes.lock();
        writes.push(write);
        let bytes: usize = writes.iter().map(|write| write.payload.len()).sum();
        if writes.len() >= BATCH_WRITES_MAX || bytes >= FULL_BYTES {
            open.remove(&kind);
            batch.due.notify_one();
        }
        (writes.len() == 1).then(|| Arc::clone(&batch))
    }

    /// Makes the background batch due if it has a write to this chunk, since the peer applies no
    /// later one before it.
    pub(crate) fn hurry(&self, chunk: ChunkId) {
        let is_earlier = |it: &QueuedWrite| matches!(&it.write.write, Write::Forward(it) if it.request.chunk == chunk);
        if let Some(batch) = self.open.lock().get(&Kind::Background)
            && batch.writes.lock().iter().any(is_earlier)
        {
            batch.due.notify_one();
        }
    }

    /// Lets other writes join the batch, and returns those whose callers still wait.
    pub(crate) async fn gather(&self, kind: Kind, batch: Arc<Batch>) -> Vec<QueuedWrite> {
        match kind {
            Kind::Awaited(..) => tokio::task::yield_now().await,
            Kind::Background => drop(tokio::time::timeout(GATHER, batch.due.notified()).await),
        }
        self.open.lock().retain(|_, open| !Arc::ptr_eq(open, &batch));
        let mut writes = std::mem::take(&mut *batch.writes.lock());
        writes.retain(|write| !write.answer.is_closed());
        writes
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::wire::storage::{ForwardRequest, MutateRequest, Mutation};
    use dfs_common::{ChunkIndex, ChunkVersion, CutEpoch, DataId, Epoch, Generation, HybridClock, RequestId, VolumeId};
    use tokio::time::Instant;

    use super::*;

    const fn chunk(number: u64) -> ChunkId {
        ChunkId::new(DataId::numbered(number), ChunkIndex(0))
    }

    fn waiting() -> (QueuedWrite, oneshot::Receiver<Answer>) {
        let request = MutateRequest {
            chain: ChainId(1),
            epoch: Epoch(1),
            chunk: chunk(1),
            id: RequestId::SYSTEM,
            level: Level::Quorum,
            sync: false,
            uncut_since: None,
            cut: CutEpoch::NONE,
            mutation: Mutation::Remove,
            volume: VolumeId::DEFAULT,
            warrant: None,
        };
        let write = Write::Forward(ForwardRequest {
            request,
            before: ChunkVersion::NONE,
            version: ChunkVersion::NONE,
            stamp: HybridClock::default(),
            everywhere: false,
            generation: Generation::NONE,
        });
        let (write, (answer, answered)) = (
            BatchedWrite {
                write,
                payload_bytes: 0,
            },
            oneshot::channel(),
        );
        (
            QueuedWrite {
                write,
                payload: Bytes::new(),
                deadline: GATHER,
                answer,
            },
            answered,
        )
    }

    #[tokio::test(start_paused = true)]
    async fn a_background_batch_waits_unless_it_is_full_or_in_the_way() {
        for (writes, hurried, waits) in [(2, 2, true), (2, 1, false), (BATCH_WRITES_MAX, 2, false)] {
            let (batches, began) = (Batches::default(), Instant::now());
            let (all, mut callers): (Vec<_>, Vec<_>) = (0..writes).map(|_| waiting()).unzip();
            let mut new: Vec<_> = all
                .into_iter()
                .filter_map(|it| batches.join(Kind::Background, it))
                .collect();
            assert_eq!(new.len(), 1);
            callers.pop();
            batches.hurry(chunk(hurried));
            assert_eq!(batches.gather(Kind::Background, new.remove(0)).await.len(), writes - 1);
            assert_eq!(began.elapsed() >= GATHER, waits);
            assert!(batches.join(Kind::Background, waiting().0).is_some());
        }
    }
}
