//! Backups of the key service: one sealed file with everything that administers the cluster.
//!
//! `file` is its format, `taking` makes and tracks backups, `automatic` keeps one current on each
//! server, and `seed` brings one into a new group.

mod automatic;
mod file;
pub(crate) mod known;
mod seed;
mod taking;

pub(crate) use automatic::run;
pub use file::{BACKUP_MAX_BYTES, Backup, Contents, Header};
pub(crate) use taking::PIECE_BYTES;
