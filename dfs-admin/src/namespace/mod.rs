//! Volumes, and the settings of files and directories.

pub mod access;
pub mod du;
pub mod lease;
pub mod limits;
pub mod lock;
pub mod policy;
pub mod quota;
pub mod removal;
pub mod transactions;
pub mod trash;
pub mod volume;
