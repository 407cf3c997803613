//! Whole machines, and how they join.

pub mod list;
pub mod manage;
pub mod tokens;
