//! The rights of mounts: the leader's table of who may cache, write, change names, lock and run
//! programs, and a mount's cache. Pure.
//!
//! A mount answers lookups and `stat` from its cache without asking anybody, and still shows no
//! outdated name or attribute: before the leader changes an inode, it recalls the leases that other
//! sessions have on it. NFSv4 calls these delegations, CephFS capabilities; here one kind covers
//! reading, and a lease on a directory covers its names, also those that do not exist.
//!
//! A write lease on a file belongs to one session, which may buffer writes to the file. Before the
//! leader answers anybody else about the file, it gets the lease back, and with it all writes.
//!
//! A hold lets one session change an inode and report that later. All rights are renewed by one
//! request, whose answer brings all recalls.
//!
//! Invariants:
//! - No change is applied while another session may still answer from its cache about an inode that
//!   the change affects.
//! - Nobody else reads or changes a file while a session has its write lease.
//! - No lease outlives its time, whatever happens to messages, clocks within their tolerance, or
//!   the leader.
//! - The table is soft state of one leader and ends with its term. A new leader lets changes wait
//!   until every live session has started a run with it, or until all earlier leases have expired.
//!
//! A *claim* is the step before a change, or before a read of a file that others write to: all
//! other mounts return the leases that are in its way. A *run* is what a mount has cached under one
//! leader; a new run begins with an empty cache.
#![cfg_attr(test, allow(clippy::too_many_lines, reason = "rules for the product"))]
#![deny(clippy::disallowed_types)]

mod access;
mod answers;
mod cache;
mod call;
mod grant;
mod listings;
mod prefetch;
mod quorum;
mod sequence;
mod sharing;
mod shown;
mod table;
#[cfg(test)]
mod tests;
mod writes;

pub use access::Access;
pub use answers::{count_needed, files, is_certain, subjects};
pub use cache::{ChangeOutcome, NamespaceCache, RunHeard};
pub use call::{Call, CallState};
pub use grant::{KEPT, ToWrite};
pub use listings::Page;
pub use prefetch::{HELD_FIRST, Prefetcher};
pub use quorum::{LeaseQuorum, Poll, Renewal, WriteAttempt};
pub use sequence::{EventLog, Sequence, Stamp};
pub use shown::{Invalidations, KernelAnswers, Name};
pub use table::capabilities::announced_epoch;
pub use table::{Claim, HoldWait, LeaseTable, PauseWait, ReadMark, Restriction, Trust, Wait};
pub use writes::WriteLeases;
