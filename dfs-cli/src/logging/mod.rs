//! A process's log: its lines, its file, and its bounds.

pub(crate) mod bound;
pub(crate) mod file;
pub(crate) mod line;
