//! Real clusters for tests: the `dfs` binary that users run, real processes and real mounts, in a
//! directory of their own.
//!
//! However a test ends, `Drop` unmounts its cluster and ends its processes. If a run is killed, its
//! leftovers are in a temporary directory that nothing else uses.
#![allow(
    clippy::fn_params_excessive_bools,
    clippy::disallowed_methods,
    reason = "rules for the product"
)]
#![expect(clippy::missing_panics_doc, reason = "helpers of tests fail by panicking")]

pub mod actors;
pub mod attack;
pub mod cluster;
pub mod costs;
pub mod cuts;
pub mod databases;
pub mod faults;
pub mod history;
pub mod host_cluster;
pub mod hosts;
pub mod interrupt;
pub mod loop_disk;
mod memory_disk;
pub mod meters;
pub mod process;
mod scratch;
pub mod tree;

pub use cluster::DevCluster;
pub use host_cluster::HostCluster;
pub use hosts::Hosts;
pub use loop_disk::LoopDisk;
pub use memory_disk::MemoryDisk;
pub use process::{Finished, Running, dfs, dfs_with_clock, drop_caches, run, run_in, shell, step};
pub use scratch::Scratch;
