//! The key service.

pub mod retire;
pub mod show;
pub mod snapshot;
