//! The driver of a storage node: everything between the members of its chains and the machine.
//!
//! It decides where each effect of a member goes and in which order, which caller gets an answer,
//! what a routing table and the answer to a heartbeat change, and when the node may serve. It is
//! synchronous, and reaches clocks, timers, threads and the network only through [`Shell`]. The
//! service implements that trait with tokio and the simulator with virtual time, so the simulator
//! tests the code that a real node runs.
//!
//! The driver has no thread of its own. Each event is handled on the thread that brings it, under
//! the lock of one chain, so chains work in parallel and a write changes threads no more often than
//! it must.

#![deny(clippy::disallowed_types)]

mod chain;
mod configure;
mod drive;
mod heartbeat;
mod lease;
mod requests;
mod resync;
mod sessions;
mod shards;
mod shell;
mod state;
mod task;

pub use chain::Chain;
pub use drive::TICK_MS;
pub use heartbeat::{Beat, NodeReadings};
#[cfg(test)]
pub(crate) use lease::Lease;
pub use requests::response;
pub use resync::{CopyStep, part_stored};
pub use shards::{coded_id, shard_change, shard_id, whole_run};
pub use shell::{QueueFull, Shell};
pub use state::Driver;
pub use task::{ChunkCopy, Listing, ResyncReport, Task};
