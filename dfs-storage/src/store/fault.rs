//! Why a store stops: its medium is broken, or a resource has run out for too long.

use std::time::{Duration, Instant};

use dfs_common::{Cause, Meaning, Scarce};
use dfs_disk::{Disk, meaning};

use super::error::StoreError;

/// File that marks a store whose medium failed in an earlier run.
pub(super) const POISON_FILE: &str = "poisoned";

/// A resource counts as short for this long after the last call that lacked it.
const SHORT_FOR: Duration = Duration::from_secs(10);

/// Why a log accepts no more records.
#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) reason: Cause,
    /// The contents of the medium are unknown. If `false`, they are intact, and it is enough to
    /// reopen the store.
    pub(super) condemned: bool,
}

impl Fault {
    pub(super) fn error(&self) -> StoreError {
        let reason = self.reason.clone();
        if self.condemned {
            StoreError::Poisoned { reason }
        } else {
            StoreError::Stopped { reason }
        }
    }
}

/// What ran out last, and when.
#[derive(Debug, Default)]
pub(super) struct Shortage(Option<(Scarce, Instant)>);

impl Shortage {
    pub(super) fn now(&self) -> Option<Scarce> {
        self.0
            .filter(|(_, since)| since.elapsed() < SHORT_FOR)
            .map(|(scarce, _)| scarce)
    }

    pub(super) fn note(&mut self, scarce: Scarce) {
        self.0 = Some((scarce, Instant::now()));
    }
}

/// Records the fault on the disk for the next start: pages that never reached the medium may still
/// look sound in the page cache.
pub(super) fn mark(disk: &dyn Disk, reason: &Cause) {
    let reason = reason.to_string();
    let reason = reason.as_bytes();
    let marked = disk
        .replace(POISON_FILE, &[reason])
        // This disk may fail every sync, so the marker need not be durable. Pages that differ from
        // the medium live no longer than the page cache, which also holds the marker. After a power
        // cut only the contents of the medium remain.
        .or_else(|_| disk.leave(POISON_FILE, reason));
    if let Err(error) = marked {
        tracing::error!(%error, "the store's fault cannot be recorded on its own disk");
    }
}

/// Interprets an error that occurred while a store was being opened. A write or sync that the
/// medium failed condemns the store: the kernel reports such a loss only once, so the next opening
/// would not notice it.
pub(super) fn opening_failed(disk: &dyn Disk, error: StoreError) -> StoreError {
    let StoreError::Unwritten { doing, call, source } = error else {
        return error;
    };
    match meaning(call, &source) {
        Meaning::NotNow(scarce) => StoreError::NotNow { doing, scarce, source },
        Meaning::Broken => {
            let reason = Cause::context(&doing, source);
            mark(disk, &reason);
            StoreError::Poisoned { reason }
        }
    }
}
