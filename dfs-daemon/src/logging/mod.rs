//! A process's log: its lines, its file, and its bounds.

pub mod bound;
pub mod file;
pub mod line;
