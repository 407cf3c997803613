//! Makes one tree equal to another: for imports, restores and standbys.
//!
//! The [walk](Copier) pairs the names of a source and a destination, and carries out what the pure
//! [planner](plan) decides for each. Every step can be repeated, so an interrupted copy is simply
//! run again. An entry that cannot be copied is reported, and the rest goes on.
//!
//! Invariant: a name is removed only if the source's own listing lacks it. What is known of earlier
//! copies saves reading and writing, but never decides a removal.

mod content;
mod ends;
mod inode;
mod job;
mod leaf;
mod links;
pub(crate) mod plan;
mod walk;

pub(crate) use self::content::{PIECE_BLOCKS, is_zero, runs_with, runs_without_zeros};
pub(crate) use self::ends::{Anchor, Base, Content, File, History, Listing, Names, Run};
pub use self::ends::{Directory, Original};
pub use self::inode::Inode;
pub(crate) use self::inode::{FileId, Kind};
pub use self::job::{Action, Contents, Options, Sample};
pub use self::plan::{Existing, Provenance};
pub use self::walk::{Copier, measure};
