//! The operations of `dfs-admin` over HTTP (docs/guides/api.md).
//!
//! Invariant: an operation runs with a certificate in its caller's name. So the cluster checks
//! and records the caller, as it does for a command.

pub mod callers;
pub mod description;
mod fields;
pub mod jobs;
mod paging;
pub mod problem;
pub mod routes;
pub mod tls;
pub mod token;
