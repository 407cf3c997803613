//! Byzantine agreement among four metadata servers, of which one may do anything. Pure.
//!
//! Every server checks each request itself and *endorses* the command that follows from it. A
//! [`Replica`] orders the commands that three have endorsed, in one [`Block`] for each height.
//! Malachite's driver runs the rounds of a height, whose steps are the three phases of PBFT. This
//! crate adds signatures, timers, the journal, catch-up and [`Evidence`]. On the other side,
//! [`answers`] decides what a process may believe. docs/internals/byzantine.md gives the reasons.

#![deny(clippy::disallowed_types)]

pub mod answers;
mod context;
mod effect;
mod evidence;
mod group;
mod member;
mod message;
mod pool;
mod primary;
mod replica;
mod rounds;

pub use effect::{Effect, Record};
pub use group::Group;
pub use member::{Caller, Member};
pub use message::{
    Block, Decision, Endorsement, Entry, Evidence, Hash, Keys, Message, Phase, Proposal, Signable, Signature, Signed,
    Statement, Step,
};
pub use pool::WINDOW;
pub use replica::{Head, Now, Replica, SavedState};
