//! Processes and threads of this machine.

pub(crate) mod daemon;
pub(crate) mod lock;
pub(crate) mod process;
pub(crate) mod running;
pub(crate) mod runtime;
