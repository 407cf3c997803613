//! The storage server.
//!
//! A node starts without a lease and without a role in any chain. It takes part only once a routing
//! table names this start of the process (its incarnation), so nothing that an earlier process had
//! in flight is ever taken for granted.
//!
//! `node` has the state that all parts share. `server` opens the store and the endpoint, and
//! `running` starts the background tasks. `handler` checks requests and passes them to the driver,
//! and `shell` does the driver's I/O.

mod aside;
mod aside_removal;
mod batch;
mod blocking;
mod budget;
mod capabilities;
mod capacity;
mod class;
mod clock;
mod damage;
mod damage_file;
mod deletion;
mod directory;
mod directory_error;
mod erasure;
mod finalizing;
mod handler;
mod membership;
mod mender;
mod metrics;
mod network;
mod node;
mod notary;
mod opening;
mod options;
mod prefetch;
mod probes;
mod proof;
mod quic;
mod quorum;
mod rebuild;
mod recheck;
mod reconcile;
mod refusals;
mod request_error;
mod resync;
mod running;
mod scrub;
mod scrubber;
mod server;
mod shell;
mod signs;
mod snapshots;
mod start_error;
mod starts;
mod syncer;
#[cfg(test)]
mod tests;
mod upkeep;

pub use options::{StopReason, StorageOptions};
pub use server::StorageServer;
