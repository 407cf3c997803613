//! Backups of snapshots in a directory or in S3 (docs/guides/backup.md), and the copier behind
//! restores, standbys and imports.
//!
//! A [`Repository`] is a set of sealed packs, and a manifest for each backup. A manifest refers to
//! a whole tree, which shares with earlier ones what has not changed. It is written last, so an
//! interruption harms no backup.

mod changes;
mod check;
mod cluster;
pub mod copy;
mod create;
mod crew;
mod destination;
mod diff;
mod error;
pub mod format;
mod local;
mod lock;
mod moves;
mod pack;
mod packer;
mod principals;
mod prune;
mod reachable;
mod repository;
mod restore;
mod snapshots;
mod source;
mod standby;
mod store;
mod tally;
#[cfg(test)]
mod tests;

pub use check::{CheckReport, Depth, check};
pub use cluster::Cluster;
pub use create::{Backup, BackupOutcome, Base};
pub use destination::{Lists, LocalTarget, Owners, list_of};
pub use diff::{Difference, diff};
pub use error::{Error, Result};
pub use local::XattrFilter;
pub use principals::{Principalship, restore_principals};
pub use prune::{PruneReport, Pruning, prune};
pub use repository::Repository;
pub use restore::{BackupRestore, SnapshotRestore, Target};
pub use snapshots::{Patience, inventory, make_snapshots};
pub use source::FileData;
pub use source::{Holes, LocalSource};
pub use standby::{Follower, PendingRestore};
pub use store::Location;
pub use tally::{Problem, Tally};
