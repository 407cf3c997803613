//! Snapshots of the namespace (docs/internals/snapshots.md).
//!
//! The first change of a row after a volume's newest snapshot saves the old value, or its absence.
//! So a snapshot has the first value that was saved for it or for a later one, and else the
//! present one. Inodes that were numbered after a snapshot need nothing saved.

mod bases;
pub(super) mod catalog;
mod changes;
mod commands;
mod reads;
mod saved;
mod view;

pub(super) use commands::SHARE_DIVISOR;
pub(super) use saved::versions_of;
