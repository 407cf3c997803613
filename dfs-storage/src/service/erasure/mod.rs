//! Keeps this node's shards whole, from the other shards of their erasure sets. A node only ever
//! writes its own shards, and needs no key.

mod parity;
mod repair;
mod siblings;

pub(super) use parity::{check_parity, mend, recheck};
pub(super) use repair::{run, survey_all};
