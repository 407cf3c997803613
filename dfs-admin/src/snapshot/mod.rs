//! Snapshots of volumes (docs/guides/snapshots.md).

pub mod changes;
pub mod listing;
pub mod located;
pub mod restore;
pub mod waiting;
