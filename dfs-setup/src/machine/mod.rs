//! This machine: `dfs bootstrap`, `dfs join`, `dfs recover`, and the start of its servers.

pub mod bootstrap;
pub mod departed;
pub(crate) mod disks;
pub mod home;
pub mod join;
pub mod recover;
pub mod restart;
pub mod services;
pub(crate) mod setup;

pub use self::bootstrap::bootstrap;
pub use self::join::join;
pub use self::recover::recover;
pub use self::restart::restart_in_turn;
