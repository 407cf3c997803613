//! Runs a server in this process, with the safeguards that a long-running process needs.

pub(crate) mod again;
pub mod certificate;
pub mod disks;
pub(crate) mod lateness;
pub(crate) mod metrics;
pub mod serve;
pub(crate) mod swap;
