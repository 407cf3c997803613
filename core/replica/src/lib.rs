//! One member's part in one replication chain, as a pure state machine.
//!
//! A mutation enters at the head. The head assigns its version, stages it, applies it to the local
//! store and then forwards it to the successor, which does the same. If the request asks for
//! durability, each store syncs while the mutation travels on. The mutation is acknowledged once
//! enough members have it (durably, if asked), counted from the head: one, the first two, or all,
//! depending on its level.
//!
//! A mutation is *stable* at a member once every later member that counts has it. Only then does
//! the member drop it from its queue. Until then the member may have to forward it again, because a
//! later member has failed.
//!
//! A write that was acknowledged at QUORUM is on the first two members. A member that has every
//! such write is *complete*. The configuration records whether the second member is complete yet
//! (`settle`), and whether all members are because nothing is being written (`rest`).
//!
//! All decisions are made here: epochs, roles, leases, conditions, order, deduplication, when to
//! answer, and what a returning member still lacks. The shell owns the store, the network and the
//! clock. It calls [`ReplicaCore::step`] with each event, carries out the returned effects in any
//! order, and reports when each of them has ended.
//!
//! There is one state machine per chain because every rule above depends on the epoch, so all of
//! this state changes together.
#![cfg_attr(test, allow(clippy::fn_params_excessive_bools, reason = "rules for the product"))]
#![deny(clippy::disallowed_types)]

mod admission;
mod effect;
mod forget;
mod forward;
mod install;
mod intake;
mod inventory;
mod member;
mod pending;
mod range;
mod read;
mod reconfigure;
mod refusal;
mod request;
mod rest;
mod resync;
mod session;
mod settle;
mod shape;
mod stable;
mod state;
mod step;
mod sync;
mod types;
mod write;

pub use effect::{Effect, Message, Report, StoreWork, Then, expect, within_ms};
pub use forward::{EARLY_WAIT_MS, MAX_EARLY};
pub use member::{Member, Reports, Work};
pub use pending::{MAX_PENDING_PER_CHUNK, MAX_UNSTABLE_PER_CHUNK};
pub use refusal::session_expired;
pub use request::{EPOCH_WAIT_MS, has_reached, target};
pub use state::{MAX_PENDING, MAX_PENDING_BYTES, ReplicaCore};
pub use types::{
    Answer, CopyReport, Input, NeighbourRequest, Now, ReadAsk, RunsQuery, Sender, StoreView, Ticket, WaiterId,
};
