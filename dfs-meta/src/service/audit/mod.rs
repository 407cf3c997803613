//! What enters the audit trail besides changes, and how the trail is signed and read.

pub(crate) mod asker;
pub(crate) mod denials;
pub(crate) mod opens;
pub(crate) mod trail;
pub(crate) mod witness;
