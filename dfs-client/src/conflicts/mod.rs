//! Conflicts on the client's side: listing them, reading both versions of a file, and resolving
//! them.
//!
//! The version that the chain has is the file's present content (*current*). Of the *other* version
//! only the blocks that differ are kept, on the same chain and sealed for the same file.
//!
//! Invariant: a conflict is resolved only when the chosen content is durable. The other version
//! must have been read completely by then, since resolving drops its blocks. So a program that dies
//! halfway leaves a conflict that the next one can resolve in the same way.

mod listing;
mod other;
mod reason;
mod resolve;
mod sibling;
mod versions;
pub(crate) mod watch;

pub(crate) use listing::{Paths, every};
pub use other::OtherVersion;
pub use resolve::Choice;
pub use versions::{Version, Versions};
