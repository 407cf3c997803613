//! Paths in requests: in the cluster, or on a mount of this machine.

pub mod place;
pub mod target;
pub(crate) mod tree;
