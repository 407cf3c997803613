//! Runs a server in this process, with the safeguards that a long-running process needs.

pub(crate) mod again;
pub(crate) mod certificate;
pub(crate) mod disks;
pub(crate) mod lateness;
pub(crate) mod metrics;
pub(crate) mod moves;
pub(crate) mod serve;
pub(crate) mod swap;
