//! The client's side of the metadata group: finding its leader, and keeping one session with it.

mod ahead;
mod buffers;
mod caching;
mod callbacks;
mod describe;
mod existing;
mod held;
#[cfg(test)]
mod held_tests;
mod holding;
pub(crate) mod leader;
mod leases;
mod opens;
mod reason;
pub(crate) mod refusals;
mod requests;
mod returning;
mod search;
mod sequence;
mod session;
mod showing;
mod statahead;
mod writing;

pub(crate) use buffers::Buffers;
pub(crate) use leader::Leader;
pub use showing::Showing;

pub(crate) use reason::{mismatch, unexpected};
pub(crate) use search::LeaderSearch;
pub(crate) use session::{Introduction, LOCKS_RECALLED, SYSTEM, Session};
