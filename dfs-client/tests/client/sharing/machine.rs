//! A machine with a clock of its own. Its tasks run only while it is told to advance.

use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Dropping it is kill -9.
pub struct Machine {
    runtime: Runtime,
    /// Its own time and the world's when it was started.
    started: (Instant, u64),
    rate_percent: u64,
}

impl Machine {
    pub fn start(seed: u64, now_ms: u64, rate_percent: u64) -> Self {
        let runtime = crate::harness::runtime(seed);
        Self {
            started: (runtime.block_on(async { Instant::now() }), now_ms),
            runtime,
            rate_percent,
        }
    }

    fn own_time(&self, world_ms: u64) -> Instant {
        self.started.0 + Duration::from_millis((world_ms - self.started.1) * self.rate_percent / 100)
    }

    pub fn within<T>(&self, work: impl FnOnce() -> T) -> T {
        let _runtime = self.runtime.enter();
        work()
    }

    pub fn spawn<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        self.runtime.spawn(work)
    }

    /// The outcome of a task that has finished.
    pub fn outcome<T>(&self, task: JoinHandle<T>) -> T {
        self.runtime.block_on(task).unwrap()
    }

    /// Runs its tasks and timers up to this time of the world.
    pub fn advance(&self, world_ms: u64) {
        let until = self.own_time(world_ms);
        self.runtime.block_on(async { tokio::time::sleep_until(until).await });
    }

    /// Sets its clock to this time before any task runs, as after a pause.
    pub fn wake(&self, world_ms: u64) {
        let until = self.own_time(world_ms);
        self.runtime.block_on(async {
            tokio::time::advance(until.saturating_duration_since(Instant::now())).await;
        });
    }
}
