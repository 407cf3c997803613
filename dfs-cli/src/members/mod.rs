//! How machines and people get certificates from the key service, and lose them
//! (docs/internals/access.md).

pub(crate) mod cert;
pub(crate) mod ways;
