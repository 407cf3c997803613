//! Limits how many mutations of one chunk this mount has in flight. The head refuses those beyond
//! its own bound, and each refusal costs a request and a pause.

use std::collections::HashMap;
use std::sync::Arc;

use dfs_common::ChunkId;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Leaves a third of the head's bound to other mounts.
const IN_FLIGHT_MAX: usize = 32;

/// Has an entry for each chunk that somebody changes or waits for.
#[derive(Default)]
pub(super) struct Turns(Mutex<HashMap<ChunkId, Arc<Semaphore>>>);

pub(super) struct Turn<'a> {
    turns: &'a Turns,
    chunk: ChunkId,
    permit: Option<OwnedSemaphorePermit>,
}

impl Turns {
    pub(super) async fn take(&self, chunk: ChunkId) -> Turn<'_> {
        // Made first, so that it also cleans up after a caller that stops waiting.
        let mut turn = Turn {
            turns: self,
            chunk,
            permit: None,
        };
        let new = || Arc::new(Semaphore::new(IN_FLIGHT_MAX));
        let semaphore = Arc::clone(self.0.lock().entry(chunk).or_insert_with(new));
        turn.permit = semaphore.acquire_owned().await.ok();
        turn
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.permit = None;
        let mut all = self.turns.0.lock();
        if all
            .get(&self.chunk)
            .is_some_and(|semaphore| Arc::strong_count(semaphore) == 1)
        {
            all.remove(&self.chunk);
        }
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{ChunkIndex, DataId};
    use futures_util::FutureExt;
    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    async fn a_busy_chunk_delays_no_other_and_leaves_nothing_behind() {
        let (turns, chunk) = (Turns::default(), |index| {
            ChunkId::new(DataId::numbered(7), ChunkIndex(index))
        });
        let mut taken = join_all((0..IN_FLIGHT_MAX).map(|_| turns.take(chunk(0)))).await;
        assert!(turns.take(chunk(0)).now_or_never().is_none());
        assert!(turns.take(chunk(1)).now_or_never().is_some());
        taken.pop();
        assert!(turns.take(chunk(0)).now_or_never().is_some());
        taken.clear();
        assert!(turns.0.lock().is_empty());
    }
}
