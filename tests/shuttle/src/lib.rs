//! The block log and the write-back layer of metadata servers, with locks that
//! [Shuttle](https://docs.rs/shuttle) schedules. Shuttle runs one thread at a time and chooses at
//! every lock which one continues, so a test tries thousands of orders, and a failure prints the
//! order that reproduces it.
//!
//! The sources are those of the servers, compiled a second time. This crate stands in for
//! `parking_lot`, so the tests run the code that is shipped, not a copy or a model of it.
#![allow(dead_code, unused_imports, reason = "the servers use the rest")]

extern crate self as dfs_consensus;
extern crate self as dfs_disk;
extern crate self as dfs_tasks;
extern crate self as parking_lot;

#[path = "../../../dfs-meta/src/store/block.rs"]
mod block;
mod condvar;
#[path = "../../../dfs-disk/src/lib.rs"]
pub mod disk;
#[path = "../../../dfs-meta/src/store/pending.rs"]
mod pending;
#[path = "../../../dfs-meta/src/store/read_cache.rs"]
mod read_cache;
pub mod room;
#[path = "../../../dfs-storage/src/store/mod.rs"]
pub mod store;
#[path = "../../../dfs-meta/src/store/write_back.rs"]
pub mod write_back;

pub use condvar::Condvar;
pub use disk::{Disk, DiskFile, meaning};
use shuttle::thread;
pub use shuttle_parking_lot::{Mutex, MutexGuard, RwLock};

/// `dfs_tasks::inline`, for threads without a runtime.
mod inline {
    pub(crate) fn blocking<T>(work: impl FnOnce() -> T) -> T {
        work()
    }
}

/// The temporary room of exports, on a disk that is never full.
mod spill {
    use dfs_namespace::store::{Batch, Spill, StoreError};

    #[derive(Debug)]
    pub(crate) struct WithinRoom<'a>(pub(crate) Box<dyn Spill + 'a>, pub(crate) &'a super::room::Room);

    impl Spill for WithinRoom<'_> {
        fn push(&mut self, page: Batch) -> Result<(), StoreError> {
            self.0.push(page)
        }

        fn take(&mut self, number: usize) -> Result<Batch, StoreError> {
            self.0.take(number)
        }
    }
}

/// `dfs_tasks::tolerated`, except that a panic fails the test.
#[expect(clippy::unnecessary_wraps, reason = "it has the signature of the original")]
fn tolerated<T>(work: impl FnOnce() -> T) -> std::thread::Result<T> {
    Ok(work())
}

/// `dfs_tasks::Throttle` without a clock: it rests at its first step.
struct Throttle {
    has_rested: bool,
}

impl Throttle {
    const fn begin() -> Self {
        Self { has_rested: false }
    }

    fn step(&mut self, rest: impl FnOnce(std::time::Duration)) {
        if !std::mem::replace(&mut self.has_rested, true) {
            rest(self.rested());
        }
    }

    fn rested(&self) -> std::time::Duration {
        std::time::Duration::from_millis(self.has_rested.into())
    }
}
