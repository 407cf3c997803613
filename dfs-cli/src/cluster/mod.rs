//! Commands that show and administer servers, storage nodes, chains and sessions.

pub(crate) mod byzantine;
pub(crate) mod chain;
pub(crate) mod chunks;
mod conversion;
pub(crate) mod health;
pub(crate) mod node;
pub(crate) mod resync;
pub(crate) mod scrub;
pub(crate) mod servers;
pub(crate) mod session;
pub(crate) mod status;
pub(crate) mod stopping;
pub(crate) mod tables;
pub(crate) mod verify;
