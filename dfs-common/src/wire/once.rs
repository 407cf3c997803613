//! The id that makes all copies of a request one request.

use std::hash::BuildHasher;

use serde::{Deserialize, Serialize};

/// The same in all copies of one request, and in no other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UpdateId(pub [u8; 16]);

impl UpdateId {
    /// The standard library keys each hasher with 128 random bits from the system.
    #[must_use]
    #[expect(clippy::disallowed_types, reason = "no decision depends on the value")]
    pub fn fresh() -> Self {
        let keyed = std::hash::RandomState::new();
        let number = u128::from(keyed.hash_one(0)) << 64 | u128::from(keyed.hash_one(1));
        Self(number.to_le_bytes())
    }

    /// The id of a request that nothing but these bytes identifies.
    #[must_use]
    pub fn of(bytes: &[u8]) -> Self {
        let hash = blake3::hash(bytes);
        Self(std::array::from_fn(|at| hash.as_bytes()[at]))
    }

    /// The id of one of the steps that this request takes.
    #[must_use]
    pub fn step(self, number: u32) -> Self {
        Self::of(&[&self.0[..], &number.to_le_bytes()].concat())
    }
}

/// A request that takes effect once, however often it arrives.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Once<T> {
    pub id: UpdateId,
    pub what: T,
}
