//! What is wrong with a cluster, and what to do about it.
//!
//! [`findings()`] is a pure function of the status, so `dfs health` and the history that the
//! metadata leader records agree. Each finding has a code, and [`explain()`] has the code's causes,
//! consequences and remedies.

#![deny(clippy::disallowed_types)]

mod advice;
mod carried;
mod causes;
mod document;
mod explain;
mod finding;
mod findings;
mod key_service;
mod machines;
mod protection;
mod severity;
mod spare;
#[cfg(test)]
mod tests;
mod tiers;

pub use advice::advice;
pub use carried::{silent_servers, unconfirmed};
pub use document::{document, wrap};
pub use explain::{Explanation, explain};
pub use finding::{Cause, Finding, PROBLEMS_MAX, problems};
pub use findings::{chain_list, findings, way_back};
pub use machines::{Machine, machines};
pub use severity::Health;
pub use spare::{Loss, broken_link, cut_off, lack_of_room, needed_for};
pub use tiers::disks;
