//! Requests about sessions, names, volumes, the trash and conflicts.

pub(crate) mod clones;
pub(crate) mod conflicts;
pub(crate) mod events;
pub(super) mod inline;
pub(crate) mod namespace;
pub(crate) mod sessions;
pub(super) mod snapshots;
pub(super) mod tiering;
pub(crate) mod transactions;
pub(crate) mod trash;
pub(super) mod visits;
pub(crate) mod volumes;
