//! The data of files: the async shells that do the I/O for what `dfs-file` decides.

mod after_cuts;
pub(crate) mod allocate;
pub(crate) mod allowances;
mod callbacks;
pub(crate) mod commit;
mod draw;
pub(crate) mod fsync;
pub(crate) mod holes;
mod lease;
mod mappings;
mod punch;
pub(crate) mod read_ahead;
pub(crate) mod reader;
pub(crate) mod reason;
mod rechecks;
pub(crate) mod rewrite;
mod room;
mod runs;
pub(crate) mod state;
mod sync_all;
pub(crate) mod truncate;
pub(crate) mod waiting;
pub(crate) mod writer;
