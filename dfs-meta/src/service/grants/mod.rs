//! Grants and recalls the rights of mounts. The table and its rules are in `dfs_lease`.

pub(crate) mod caching;
pub(crate) mod callbacks;
pub(crate) mod deadlocks;
pub(crate) mod existing;
pub(crate) mod held_changes;
pub(crate) mod holds;
pub(crate) mod leases;
pub(crate) mod lock_queue;
pub(crate) mod locks;
pub(crate) mod obstacles;
pub(crate) mod restrictions;
pub(crate) mod silences;
pub(crate) mod transactions;
