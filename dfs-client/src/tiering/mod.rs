//! Moves files to another tier (docs/internals/tiering.md).
//!
//! A move marks the file as leaving, makes sure that no mount has it open for writing, copies it,
//! reads the copy back, and has the group swap the two. Any change of the file after the mark
//! makes the swap fail, so a writer always wins. A mover that dies leaves only a copy, which is
//! purged like any file without a name.

mod copy;
mod mover;
mod pace;
mod plan;
mod reason;

pub use mover::{MoveOutcome, Mover};
