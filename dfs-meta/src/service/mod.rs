//! The metadata server as a process: data directory, consensus, state, requests and background
//! tasks.

mod ask;
mod asker;
mod assembly;
mod audit;
mod authorize;
mod caching;
mod callbacks;
mod certificates;
mod chains;
mod clock;
mod conflicts;
mod data_directory;
mod deadlocks;
mod denials;
mod dispatch;
mod error;
mod existing;
mod expiring;
mod health;
mod held_changes;
mod holds;
mod key_reports;
mod keys;
mod leader;
mod leases;
mod lock_queue;
mod locks;
mod machines;
mod metrics;
mod namespace;
mod observed;
mod obstacles;
mod opens;
mod owner;
mod requester;

mod reports;
mod request_error;
mod restrictions;
mod routes;
mod server;
mod servers;
mod sessions;
mod shared;
mod silences;
mod solo;
mod status;
mod surveying;
mod tasks;
#[cfg(test)]
mod tests;
mod tokens;
mod trash;
mod updates;
mod users;
mod volumes;
mod wire;
mod witness;

pub use clock::Moment;
pub use data_directory::check_format;
pub use error::StartError;
pub use leader::{Leases, Moves, Quorum, Survey, Weights};
pub use server::{MetaOptions, MetaServer};
#[doc(hidden)]
pub use shared::StorageCaller;
#[doc(hidden)]
pub use solo::SoloService;
