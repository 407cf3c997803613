//! Where a copy writes: a directory of this machine, or of a cluster.

mod cluster;
mod lists;
mod local;
mod present;
mod volumes;

pub(crate) use self::cluster::{ROOT, Reach, cluster_directory};
pub use self::lists::{Lists, list_of};
pub use self::local::{LocalTarget, Owners};
