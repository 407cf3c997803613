//! The disk as the block log sees it: one directory of fixed-size segments and a few small files.
//!
//! The interface is narrow, so that every test can use a simulated disk (live, durable and torn
//! images, injected faults) instead of the real one. The log assumes only this of a disk:
//!
//! - A write is visible to every later read at once, and survives the process.
//! - It survives a power cut after [`DiskFile::sync_data`] of its file has returned `Ok`. Until
//!   then any subset of its 512-byte sectors may survive.
//! - A file's name survives a power cut after [`Disk::sync_directory`].
//! - A failed sync says nothing about what is on the medium, and is never repeated.
//!
//! The Raft log judges failed calls by the same rule, [`meaning`]. It manages its files itself,
//! because it fills them with zeros in advance and waits for space where the block log refuses.
//!
//! [`directory`] locks and upgrades the data directories of both kinds of servers.

pub mod directory;
mod files;
mod hard_disk;
mod interface;
mod real;
pub mod sim;

pub use hard_disk::{DiskWork, HardDisk};
pub use interface::{Disk, DiskFile, Pieces, meaning};
pub use real::{RealDisk, usable_bytes};
pub use sim::SimDisk;
