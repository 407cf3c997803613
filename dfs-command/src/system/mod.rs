//! Processes and threads of this machine.

pub mod daemon;
pub mod lock;
pub mod process;
pub mod runtime;
pub mod signals;
