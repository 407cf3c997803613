//! Makes clusters and their members: writes their files on this machine, and starts their servers.

pub mod args;
mod description;
pub mod dev;
pub mod init;
pub mod keys;
pub mod machine;
pub mod members;
pub mod mounts;
pub mod servers;
mod writer;
