//! The files of key servers: their setup, backups, restores and custodians.

pub mod backup;
pub mod custodians;
pub mod restore;
pub mod setup;
