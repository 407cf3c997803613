//! Tells fast transfers from slow ones. A fast one gets one of a few *lanes*, and with it several
//! MiB of buffers. All others move one small piece at a time, so there can be thousands.
//!
//! Invariant: clients that stall for over [`CREDIT_MAX`] leave [`RESERVED_LANES`] to the others.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

const TURN: Duration = Duration::from_millis(10);
const RESERVED_LANES: usize = 12;
const CREDIT_MAX: Duration = Duration::from_millis(500);
/// A download earns this with more bytes than the sockets take in for a client that reads nothing.
const CREDIT_FOR_LANE: Duration = Duration::from_millis(40);

#[derive(Debug)]
pub(crate) struct Pace {
    lanes: Arc<Semaphore>,
    lane: Option<OwnedSemaphorePermit>,
    /// The bytes a second from which a client is fast.
    fast: u32,
    /// By how much the client is ahead of that.
    credit: Duration,
}

impl Pace {
    pub(crate) fn new(lanes: &Arc<Semaphore>, fast: u32) -> Self {
        Self {
            lanes: Arc::clone(lanes),
            lane: None,
            fast,
            credit: Duration::ZERO,
        }
    }

    /// Takes the client for fast until it shows otherwise.
    pub(crate) fn trust(&mut self) {
        self.credit = CREDIT_FOR_LANE;
        self.moved(0);
    }

    pub(crate) const fn has_lane(&self) -> bool {
        self.lane.is_some()
    }

    /// A second lane, which a piece may keep for as long as the client stalls. Only a client that
    /// has been fast for a while gets one.
    pub(crate) fn spare_lane(&self) -> Option<OwnedSemaphorePermit> {
        let is_spare = self.credit > CREDIT_MAX / 2 && self.lanes.available_permits() > RESERVED_LANES;
        is_spare.then(|| Arc::clone(&self.lanes).try_acquire_owned().ok())?
    }

    pub(crate) fn moved(&mut self, bytes: usize) {
        self.credit = (self.credit + Duration::from_secs(bytes as u64) / self.fast).min(CREDIT_MAX);
        if self.lane.is_none() && self.credit >= CREDIT_FOR_LANE {
            self.lane = Arc::clone(&self.lanes).try_acquire_owned().ok();
        }
    }

    /// Waits for the client.
    ///
    /// # Errors
    /// The lane, if that takes too long. The caller frees its buffers, drops it, and waits again.
    pub(crate) async fn wait<T>(&mut self, client: impl Future<Output = T>) -> Result<T, OwnedSemaphorePermit> {
        let began = Instant::now();
        let outcome = match self.lane.take() {
            None => Ok(client.await),
            Some(lane) => match timeout(self.credit, client).await {
                Ok(done) => {
                    self.lane = Some(lane);
                    Ok(done)
                }
                Err(_) => Err(lane),
            },
        };
        self.credit = self.credit.saturating_sub(began.elapsed());
        outcome
    }
}

/// Lets a few pieces of slow transfers move at a time, so that a short request never waits behind
/// thousands. One that waits for a slow disk or a dead node gives its turn up.
pub(crate) async fn in_turn<T>(turns: &Semaphore, piece: impl Future<Output = T>) -> T {
    let turn = turns.acquire().await;
    let mut piece = Box::pin(piece);
    if let Ok(done) = timeout(TURN, &mut piece).await {
        return done;
    }
    drop(turn);
    piece.await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_client_that_stalls_leaves_its_lane_to_the_next() {
        let lanes = Arc::new(Semaphore::new(1));
        let [mut first, mut second] = [(); 2].map(|()| Pace::new(&lanes, 1_000));
        first.trust();
        second.moved(1_000);
        assert!(first.has_lane() && !second.has_lane());
        assert!(first.wait(std::future::pending::<()>()).await.is_err());
        first.moved(1);
        second.moved(1);
        assert!(!first.has_lane() && second.has_lane());
    }
}
