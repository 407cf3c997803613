//! The data of files: the async shells that do the I/O for what `dfs-file` decides.

mod after_cuts;
pub(crate) mod allocate;
mod buffering;
pub(crate) mod cached;
mod callbacks;
mod chunk_cuts;
pub(crate) mod commit;
mod draw;
pub(crate) mod fsync;
pub(crate) mod holes;
pub(crate) mod inline;
pub(crate) mod layers;
mod lease;
pub(crate) mod looking;
mod prefetch;
mod punch;
pub(crate) mod reader;
pub(crate) mod rewrite;
mod room;
mod runs;
pub(crate) mod share;
mod small;
mod sync_all;
pub(crate) mod truncate;
pub(crate) mod unseal;
pub(crate) mod waiting;
pub(crate) mod writer;
