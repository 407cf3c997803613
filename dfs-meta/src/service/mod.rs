//! The metadata server as a process: data directory, consensus, state, requests and background
//! tasks.

mod access;
mod ask;
mod assembly;
mod audit;
mod byzantine;
mod checkpoint;
mod chore;
mod clock;
mod cluster;
mod conversion;
mod damage;
mod data_directory;
mod dispatch;
mod endorsing;
mod error;
mod files;
mod grants;
mod leader;
mod observed;
mod owner;
mod properties;
mod purges;
mod request_error;
mod requester;
mod salvage;
mod sealing;
mod server;
mod shared;
mod simulated;
mod solo;
mod tasks;
#[cfg(test)]
mod tests;
mod updates;
mod wire;

#[doc(hidden)]
pub use byzantine::Colleagues;
pub use clock::Moment;
pub use data_directory::check_format;
pub use dfs_namespace::state::Recovery;
pub use error::StartError;
pub use leader::{Leases, Moves, Quorum, Survey, Weights};
pub use salvage::Salvage;
pub use server::{MetaOptions, MetaServer};
#[doc(hidden)]
pub use shared::StorageCaller;
#[doc(hidden)]
pub use simulated::SimulatedService;
#[doc(hidden)]
pub use solo::SoloService;
