//! The block log with locks that [Shuttle](https://docs.rs/shuttle) schedules. Shuttle runs one
//! thread at a time and chooses at every lock which one continues, so a test tries thousands of
//! orders, and a failure prints the order that reproduces it.
//!
//! The sources are those of dfs-storage, compiled a second time. `parking_lot` is this crate here,
//! so the tests run the code that is shipped, not a copy or a model of it.
#![allow(dead_code, unused_imports, reason = "dfs-storage uses the rest")]

extern crate self as dfs_disk;
extern crate self as parking_lot;

mod condvar;
#[path = "../../../dfs-disk/src/lib.rs"]
pub mod disk;
#[path = "../../../dfs-storage/src/store/mod.rs"]
pub mod store;

pub use condvar::Condvar;
pub use disk::{Disk, DiskFile, meaning};
pub use shuttle_parking_lot::{Mutex, MutexGuard, RwLock};
