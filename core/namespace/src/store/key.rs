//! The key of a row in a map in memory.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::ops::Deref;

/// Only the rows that snapshots save have longer keys.
const SHORT_MAX_BYTES: usize = 30;

/// Sorts like its bytes. A search compares many keys, so a short one is compared as two numbers,
/// without following a pointer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key(Form);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Form {
    /// The bytes, zeros, and the length in the last place.
    Short([u8; SHORT_MAX_BYTES + 1]),
    Long(Box<[u8]>),
}

#[inline]
fn numbers(short: &[u8; SHORT_MAX_BYTES + 1]) -> (u128, u128) {
    let number = |half: Option<&[u8; 16]>| half.map_or(0, |half| u128::from_be_bytes(*half));
    (number(short.first_chunk()), number(short.last_chunk()))
}

impl Key {
    #[inline]
    pub fn new(bytes: &[u8]) -> Self {
        if bytes.len() > SHORT_MAX_BYTES {
            return Self(Form::Long(bytes.into()));
        }
        let mut short = [0; SHORT_MAX_BYTES + 1];
        short[..bytes.len()].copy_from_slice(bytes);
        short[SHORT_MAX_BYTES] = bytes.len() as u8;
        Self(Form::Short(short))
    }

    /// `from..to`, which is empty if `to <= from`.
    pub fn range(from: &[u8], to: &[u8]) -> std::ops::Range<Self> {
        Self::new(from)..Self::new(to.max(from))
    }
}

impl Deref for Key {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match &self.0 {
            Form::Short(short) => &short[..short[SHORT_MAX_BYTES].into()],
            Form::Long(bytes) => bytes,
        }
    }
}

impl Ord for Key {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match (&self.0, &other.0) {
            (Form::Short(one), Form::Short(other)) => numbers(one).cmp(&numbers(other)),
            _ => compare_long(self, other),
        }
    }
}

#[cold]
#[inline(never)]
fn compare_long(one: &Key, other: &Key) -> Ordering {
    one[..].cmp(other)
}

impl PartialOrd for Key {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for Key {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write(self);
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn keys_sort_like_their_bytes(start in vec(0_u8..3, 0..34), ends in [vec(0_u8..3, 0..4), vec(0_u8..3, 0..4)]) {
            let [one, other] = ends.map(|end| [&start[..], &end].concat());
            prop_assert_eq!(Key::new(&one).to_vec(), &one[..]);
            prop_assert_eq!(Key::new(&one).cmp(&Key::new(&other)), one.cmp(&other));
            prop_assert_eq!(Key::new(&one) == Key::new(&other), one == other);
        }
    }
}
