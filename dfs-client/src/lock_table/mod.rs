//! What a mount knows of file locks: who has them, and who waits.

pub(crate) mod known;
pub(crate) mod lockers;
pub(crate) mod reason;
pub(crate) mod waiting;
mod waits;
