//! Servers, storage nodes, chains and sessions.

pub mod chain;
pub mod chunks;
pub mod conflicts;
pub mod health;
pub mod node;
pub mod resync;
pub mod scrub;
pub mod session;
pub mod status;
pub mod stopping;
pub mod upgrade;
pub mod verify;
