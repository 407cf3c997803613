//! Requests about servers, storage nodes and chains, and reports on their state.

pub(crate) mod chains;
pub(crate) mod health;
pub(crate) mod losses;
pub(crate) mod machines;
pub(crate) mod metrics;
pub(crate) mod reports;
pub(crate) mod routes;
pub(crate) mod servers;
pub(crate) mod speakers;
pub(crate) mod status;
pub(crate) mod surveying;
pub(crate) mod upgrade;
