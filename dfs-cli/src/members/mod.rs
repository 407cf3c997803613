//! How machines and people get certificates from the key service, and lose them (decision 49).

pub(crate) mod cert;
mod entrance;
pub(crate) mod join;
pub(crate) mod login;
