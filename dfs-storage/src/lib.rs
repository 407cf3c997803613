//! The storage node: stores chunks in a block log on its disk, and serves them as a member of
//! chains.
//!
//! The crate `dfs-replica` decides what a member of a chain does; this crate is the disk and the
//! network around it. `store` is the block log, and `member_store` connects a member to it.
//! `driver` passes events to the members and carries out their effects. `service` gives it threads,
//! timers and the network, and has all the async code; the other modules need no runtime.
#![cfg_attr(
    test,
    allow(
        clippy::fn_params_excessive_bools,
        clippy::too_many_lines,
        clippy::disallowed_methods,
        reason = "rules for the product"
    )
)]

pub mod condemned;
pub mod copying;
pub mod divergence;
pub mod driver;
pub mod member_store;
pub mod reading;
pub mod service;
pub mod store;

pub use service::{StopReason, StorageOptions, StorageServer};
