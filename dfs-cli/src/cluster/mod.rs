//! Commands that show and administer servers, storage nodes, chains and sessions.

pub(crate) mod chain;
pub(crate) mod chunks;
pub(crate) mod health;
pub(crate) mod node;
pub(crate) mod resync;
pub(crate) mod scrub;
pub(crate) mod session;
pub(crate) mod stopping;
pub(crate) mod tables;
pub(crate) mod verify;
