//! Commands about files, directories and volumes, and how they find their paths.

pub(crate) mod access;
pub(crate) mod clone;
pub(crate) mod du;
pub(crate) mod lease;
pub(crate) mod lock;
pub(crate) mod policy;
pub(crate) mod quota;
pub(crate) mod trash;
pub(crate) mod volume;
pub(crate) mod warm;
