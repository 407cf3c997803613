//! Who may send which request: roles, certificates, users, tokens and keys.

pub(crate) mod authorize;
pub(crate) mod buckets;
pub(crate) mod certificates;
pub(crate) mod expiring;
pub(crate) mod gateways;
pub(crate) mod key_reports;
pub(crate) mod keys;
pub(super) mod listing;
pub(super) mod standby;
pub(crate) mod tokens;
pub(crate) mod users;
