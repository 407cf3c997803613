//! Seeds with tiering: seven nodes, and a few files that are written, read, moved between tiers,
//! erasure-coded and removed while faults occur.
//!
//! The namespace, the planners, the storage nodes and all steps of `dfs_shard` are real. The order
//! of a mover's, a writer's and the purge's requests is written anew here, since their own code
//! needs a runtime.

mod deeds;
mod keeper;
mod requests;
mod upkeep;
mod writers;
