//! The namespace (directories, inodes, names and their POSIX rules), and the replicated state of
//! the metadata group around it.
//!
//! [`command`] defines what goes through consensus, [`state`] what a command does, and [`store`]
//! how rows are kept: behind a trait, so that nothing here depends on a disk.
//!
//! The code is pure: [`change()`] and [`read()`] depend only on rows and arguments. Commands
//! contain their time, and inode numbers come from counters that are rows too. So all servers that
//! apply the same commands have the same rows, byte for byte. An operation checks everything before
//! it writes, and the caller discards whatever a failed one wrote. A host's kernel checks
//! permission bits (`default_permissions`); the server only stores what they are checked against.
//! What users may do is checked here, by `access`.
#![cfg_attr(
    test,
    allow(
        clippy::fn_params_excessive_bools,
        clippy::too_many_lines,
        clippy::disallowed_methods,
        reason = "rules for the product"
    )
)]

mod abandoned;
mod access;
mod acl;
mod atomic;
mod audit;
mod change;
pub mod command;
mod conditions;
mod conflicts;
mod context;
mod data_ids;
mod file_spans;
mod home;
mod inode_allowances;
mod locked;
mod name_hash;
mod obstacle;
mod ops;
mod quotas;
mod read;
mod refusal;
mod release;
mod removed;
mod route;
mod rows;
pub mod state;
pub mod store;
#[cfg(any(test, feature = "testing"))]
#[doc(hidden)]
pub mod testing;
mod transaction;
mod volumes;

#[cfg(test)]
mod oracle;
#[cfg(test)]
mod tests;

pub use abandoned::Abandoned;
pub use access::depth::{HELD_DEPTH_MAX, LOCAL_LEVELS_MAX, SUNK_LEVELS_MAX};
pub use access::predict::{HeldInodes, predict_permission, predict_rights};
pub use atomic::UPLOADS;
pub use audit::is_denial;
pub use change::change;
pub use conditions::checks_remover;
pub use context::Context;
pub use name_hash::NameHash;
pub use obstacle::{Growing, Obstacle, OpError, OpResult};
pub use read::{find, names, read};
pub use rows::{BaseRow, Body, Counters, DentryRow, HoldRow, InodeRow, LocksRow, OrphanRow, TrashRow, XattrRow};
