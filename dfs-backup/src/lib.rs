//! Backups of snapshots in a directory or in S3, and restores (docs/guides/backup.md).
//!
//! A [`Repository`] is a set of sealed packs, and a manifest for each backup. A manifest refers to
//! a whole tree, which shares with earlier ones what has not changed. It is written last, so an
//! interruption harms no backup.

mod check;
mod compare;
mod create;
mod crew;
mod destination;
mod error;
pub mod format;
mod lock;
mod pack;
mod packer;
mod principals;
mod prune;
mod reachable;
mod repository;
mod restore;
mod snapshots;
mod source;
mod store;
mod tally;
#[cfg(test)]
mod tests;

pub use check::{CheckReport, Depth, check};
pub use compare::compare;
pub use create::{Backup, Base, Made};
pub use destination::{Directory, Reach, cluster_directory, local_directory};
pub use error::{Error, Result};
pub use principals::{Principalship, restore_principals};
pub use prune::{PruneReport, Pruning, prune};
pub use repository::Repository;
pub use restore::{Existing, Restore};
pub use snapshots::{Difference, Patience, diff, inventory, make_snapshots};
pub use source::{Cluster, Source};
pub use store::Location;
pub use tally::{Problem, Tally};
