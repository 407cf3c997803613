//! The processes that keep running: servers, mounts and gateways, with their logs.

pub mod args;
pub mod gateway;
pub mod logging;
mod mount_work;
pub mod mounting;
pub mod running;
pub mod server;
