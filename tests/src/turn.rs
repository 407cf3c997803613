//! Limits how many clusters one test program runs at the same time.
//!
//! Most tests spend their time waiting, so two clusters fit on two cores. A test that measures a
//! pause, or cuts the power, runs while no other cluster does. `build.rs` gives the program enough
//! threads to fill the turns.

use std::sync::{Condvar, Mutex, PoisonError};

/// How many clusters may run at the same time.
const SIDE_BY_SIDE: u32 = 2;

static TURNS: Mutex<Turns> = Mutex::new(Turns {
    running: 0,
    drawn: 0,
    waiting: Vec::new(),
});
static CHANGED: Condvar = Condvar::new();

/// Turns are first come, first served, except that no room beside a running cluster stays unused.
/// A test that must run alone gets its turn at the latest when all threads of the program wait.
#[derive(Debug)]
struct Turns {
    /// Total weight of the running clusters.
    running: u32,
    /// Tickets given out.
    drawn: u64,
    /// Tickets that have not had their turn, in order, with their weights.
    waiting: Vec<(u64, u32)>,
}

impl Turns {
    fn next(&self) -> Option<u64> {
        let fits = |(_, weight): &&(u64, u32)| self.running + weight <= SIDE_BY_SIDE;
        self.waiting.iter().find(fits).map(|(number, _)| *number)
    }
}

/// Held while a cluster exists.
#[derive(Debug)]
pub struct Turn {
    weight: u32,
}

impl Turn {
    /// Waits until one other cluster at most is running.
    #[must_use]
    pub fn shared() -> Self {
        Self::wait(1)
    }

    /// Waits until no other cluster is running, and keeps others out.
    #[must_use]
    pub fn alone() -> Self {
        Self::wait(SIDE_BY_SIDE)
    }

    fn wait(weight: u32) -> Self {
        let mut turns = TURNS.lock().unwrap_or_else(PoisonError::into_inner);
        let number = turns.drawn;
        turns.drawn += 1;
        turns.waiting.push((number, weight));
        let mut turns = CHANGED
            .wait_while(turns, |turns| turns.next() != Some(number))
            .unwrap_or_else(PoisonError::into_inner);
        turns.waiting.retain(|(waiting, _)| *waiting != number);
        turns.running += weight;
        CHANGED.notify_all();
        Self { weight }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        TURNS.lock().unwrap_or_else(PoisonError::into_inner).running -= self.weight;
        CHANGED.notify_all();
    }
}
