//! The storage server.
//!
//! A node starts without a lease and without a role in any chain. It takes part only once a routing
//! table names this start of the process (its incarnation), so nothing that an earlier process had
//! in flight is ever taken for granted.
//!
//! `node` has the state that all parts share. `server` opens the store and the endpoint, and
//! `running` starts the background tasks. `handler` answers requests; `drive` feeds them to the
//! members of chains and carries out what these decide.

mod aside;
mod aside_removal;
mod blocking;
mod budget;
mod capabilities;
mod capacity;
mod chain;
mod configure;
mod damage;
mod directory;
mod directory_error;
mod drive;
mod handler;
mod lease;
mod membership;
mod mender;
mod metrics;
mod network;
mod node;
mod opening;
mod options;
mod quic;
mod rebuild;
mod reconcile;
mod refusals;
mod request_error;
mod resync;
mod running;
mod scrub;
mod scrubber;
mod server;
mod sessions;
mod signs;
mod start_error;
mod starts;
mod syncer;
#[cfg(test)]
mod tests;
mod upkeep;

pub use lease::Lease;
pub use options::{Ended, StorageOptions};
pub use server::StorageServer;
