//! A cluster in memory that keeps only the promises that servers make, random programs that run on
//! it, and a model that checks what the mounts return.
//!
//! Runs are reproducible: time is the runtime's paused clock, one thread runs everything, and
//! delays come from a seed. The same program with the same seed does the same.
//!
//! - `storage`: the chunks of one chain, and which of them are synced or only in memory;
//! - `cluster`: storage nodes, chains and their faults; `group`: their link to the real metadata
//!   service;
//! - `wire`: the connection from one mount to the servers: delay, loss, cut cables, a killed mount;
//! - `served`: the same cluster behind QUIC, in real time; `filter`: what tests change on that way;
//! - `program`: steps and their generator; `run`: runs a program on mounts; `shrink`: reduces a
//!   failing program;
//! - `model`: what POSIX and docs/concepts/semantics.md allow.

#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a module of tests: not every one uses all of it"
)]

pub mod cluster;
pub mod dice;
pub mod filter;
pub mod group;
pub mod model;
pub mod program;
pub mod run;
pub mod served;
pub mod shrink;
pub mod storage;
pub mod tenant;
pub mod wire;

pub fn from_environment(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

/// How many seeds a search tries. The gate, which has debug assertions, tries a tenth.
pub fn seeds(all: u64) -> u64 {
    let percent = from_environment("SEEDS_PERCENT", if cfg!(debug_assertions) { 10 } else { 100 });
    (all * percent).div_ceil(100)
}

/// A runtime whose clock is paused, and in which the seed decides the order of tasks.
pub fn runtime(seed: u64) -> tokio::runtime::Runtime {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
    builder.enable_time().start_paused(true).build().unwrap()
}
