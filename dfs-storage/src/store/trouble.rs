//! How the log handles errors of its disk: a broken medium condemns the store, while a resource
//! that has merely run out is waited for.

use std::io;
use std::time::{Duration, Instant};

use dfs_common::planted::{self, Bug};
use dfs_common::{Backoff, Cause, DiskCall, Meaning, Scarce};
use dfs_disk::meaning;

use super::error::StoreError;
use super::fault::{Fault, mark};
use super::log::{Log, State};

/// Pauses before a write is repeated that lacked a resource.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(200));

/// Sleeps. On an async worker, the runtime first moves the worker's other tasks to another thread.
fn sleep(pause: Duration) {
    dfs_tasks::inline::blocking(|| std::thread::sleep(pause));
}

impl Log {
    /// A lookup that fails may hold any lock, so its fault is recorded only here.
    pub(super) fn fault(&self) -> Option<Fault> {
        if planted::is(Bug::PoisonIgnored) {
            return None;
        }
        let mut state = self.lock();
        let Some(fault) = self.index_fault.get().filter(|_| state.fault.is_none()) else {
            return state.fault.clone();
        };
        self.end(&mut state, fault.clone());
        drop(state);
        self.mark_poisoned(fault);
        Some(fault.clone())
    }

    pub(super) fn check_index(&self) -> Result<(), StoreError> {
        self.index_fault.get().map_or(Ok(()), |fault| Err(fault.error()))
    }

    /// Condemns the store, which accepts no more records. The first reason is kept.
    pub(super) fn poison(&self, doing: &str, error: io::Error) -> StoreError {
        let fault = self.poison_locked(&mut self.lock(), doing, error);
        self.mark_poisoned(&fault);
        fault.error()
    }

    pub(super) fn poison_locked(&self, state: &mut State, doing: &str, error: io::Error) -> Fault {
        let fault = Fault {
            reason: Cause::context(doing, error),
            condemned: true,
        };
        self.end(state, fault)
    }

    fn end(&self, state: &mut State, fault: Fault) -> Fault {
        let fault = match &state.fault {
            // A broken medium outranks a resource that had run out before.
            Some(first) if first.condemned || !fault.condemned => first.clone(),
            _ => fault,
        };
        state.fault = Some(fault.clone());
        self.changed.notify_all();
        fault
    }

    pub(super) fn mark_poisoned(&self, fault: &Fault) {
        if fault.condemned {
            mark(self.disk(), &fault.reason);
        }
    }

    /// Records that a resource has run out. The disk's contents are not affected.
    pub(super) fn note_shortage(&self, scarce: Scarce, doing: &str, error: &io::Error) {
        let mut shortage = self.shortage.lock();
        if shortage.now() != Some(scarce) {
            tracing::warn!(%error, "{doing}: this node has run out of {scarce}");
        }
        shortage.note(scarce);
    }

    /// Carries out a write that has to succeed. If a resource has run out, repeats the write until
    /// it is available again; all later records wait too. If that takes too long, the log stops
    /// with its contents intact. If the medium is broken, the store is condemned.
    pub(super) fn persist(&self, doing: &str, mut attempt: impl FnMut() -> io::Result<()>) -> Result<(), StoreError> {
        let start = Instant::now();
        let mut pauses = PAUSES;
        loop {
            let Err(error) = attempt() else {
                return Ok(());
            };
            let Meaning::NotNow(scarce) = meaning(DiskCall::Write, &error) else {
                return Err(self.poison(doing, error));
            };
            self.note_shortage(scarce, doing, &error);
            if start.elapsed() >= self.patience {
                let text = format!("{doing}: {error}: this node has run out of {scarce}");
                let fault = Fault {
                    reason: Cause::described(text, error),
                    condemned: false,
                };
                return Err(self.end(&mut self.lock(), fault).error());
            }
            sleep(pauses.next_pause());
        }
    }
}
