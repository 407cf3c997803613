//! The simulator runs whole clusters in virtual time, each from one seed.
//!
//! The code that makes decisions is real: the driver of storage nodes, replica cores, the block log
//! over a simulated disk, chain transitions, leases on both sides, the metadata state machine, and
//! clients' retry decisions.
//!
//! Time, network, disks and the order of events are drawn from the seed. So a seed is a complete
//! bug report: the same seed gives the same trace, event by event.
//!
//! `draw` makes the schedule of a seed, and `run` runs it. `world` holds the state of all
//! participants, and lists the files with what they do. `invariants` checks them, and `shrink`
//! reduces a failing schedule.
//! See docs/internals/testing.md.
#![deny(clippy::disallowed_types)]
#![allow(
    clippy::pedantic,
    clippy::panic,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::needless_pass_by_value,
    unreachable_pub,
    missing_debug_implementations,
    reason = "a tool for tests, which fails by panicking"
)]

mod answers;
mod beats;
mod chunks;
mod client;
mod clients;
mod copying;
mod decisions;
mod delivery;
mod draw;
mod event;
mod faults;
mod files;
mod group;
mod invariants;
mod leader;
mod messages;
mod namer;
mod names;
mod network;
mod node;
mod outcome;
mod process;
mod random;
mod run;
pub mod scale;
pub mod schedule;
mod seams;
pub mod shrink;
mod snapshots;
mod store_work;
mod stories;
mod tasks;
mod tiering;
mod trace;
mod watch;
mod world;

pub use outcome::{Outcome, Violation};
pub use run::run;
pub use schedule::{Kind, Schedule};
pub use trace::Log;
