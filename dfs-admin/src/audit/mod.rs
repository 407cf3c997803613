//! The audit trail.

pub mod paths;
pub mod settings;
pub mod show;
pub mod signed;
