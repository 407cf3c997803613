//! The metadata server.
//!
//! `dfs-namespace` decides what a command does to the namespace, `dfs-chain` decides which nodes
//! are in a chain, and `dfs-consensus` orders commands. In this crate, `store` keeps the applied
//! state on disk, and `service` answers requests and runs background tasks.
#![cfg_attr(
    test,
    allow(
        clippy::fn_params_excessive_bools,
        clippy::disallowed_methods,
        reason = "rules for the product"
    )
)]

pub mod service;
pub mod store;
