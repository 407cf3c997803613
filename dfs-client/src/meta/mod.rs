//! One session with the metadata group, and the rights under which it acts alone.

mod ahead;
mod buffers;
mod caching;
mod callbacks;
mod describe;
mod existing;
mod gate;
mod held;
#[cfg(test)]
mod held_tests;
mod holding;
mod leases;
mod losses;
mod name_cache;
mod opens;
mod pause;
mod reason;
pub(crate) mod refusals;
mod requests;
mod returning;
pub(crate) mod room;
mod sequence;
mod session;
mod writing;

pub(crate) use buffers::Buffers;
pub(crate) use name_cache::NameCache;

pub(crate) use session::changes::Route;
pub(crate) use session::{Introduction, LOCKS_RECALLED, SYSTEM, Session};
