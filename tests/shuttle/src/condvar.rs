//! `parking_lot::Condvar`, which shuttle-parking_lot lacks.

use std::sync::PoisonError;
use std::time::Duration;

use shuttle::sync::{Condvar as Inner, Mutex};
use shuttle_parking_lot::MutexGuard;

#[derive(Debug, Default)]
pub struct Condvar {
    /// Number of notifications. Its lock is taken before that of the caller is released, so no
    /// notification is lost in between.
    notified: Mutex<u64>,
    changed: Inner,
}

impl Condvar {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    pub fn wait<T>(&self, guard: &mut MutexGuard<'_, T>) {
        let notified = self.notified.lock().unwrap_or_else(PoisonError::into_inner);
        let before = *notified;
        MutexGuard::unlocked(guard, || {
            drop(self.changed.wait_while(notified, |notified| *notified == before));
        });
    }

    /// Shuttle has no clock, so the time is up whenever it chooses this thread again.
    pub fn wait_for<T>(&self, guard: &mut MutexGuard<'_, T>, _time: Duration) {
        MutexGuard::unlocked(guard, shuttle::thread::yield_now);
    }

    pub fn wait_while_for<T>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        mut waits: impl FnMut(&mut T) -> bool,
        time: Duration,
    ) {
        if waits(guard) {
            self.wait_for(guard, time);
        }
    }

    pub fn notify_all(&self) {
        *self.notified.lock().unwrap_or_else(PoisonError::into_inner) += 1;
        self.changed.notify_all();
    }
}
