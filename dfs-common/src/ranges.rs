//! A set of a file's bytes.

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// Ranges in ascending order. None is empty, and no two touch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ByteRanges(Vec<Range<u64>>);

impl From<Range<u64>> for ByteRanges {
    fn from(range: Range<u64>) -> Self {
        Self((!range.is_empty()).then_some(range).into_iter().collect())
    }
}

impl ByteRanges {
    #[must_use]
    pub fn as_slice(&self) -> &[Range<u64>] {
        &self.0
    }

    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.0.iter().map(|range| range.end - range.start).sum()
    }

    /// From the first byte to the last.
    #[must_use]
    pub fn span(&self) -> Option<Range<u64>> {
        Some(self.0.first()?.start..self.0.last()?.end)
    }

    /// The first range that ends after `offset`, without its bytes before that.
    #[must_use]
    pub fn first_from(&self, offset: u64) -> Option<Range<u64>> {
        let range = self.0.iter().find(|range| range.end > offset)?;
        Some(range.start.max(offset)..range.end)
    }

    pub fn insert(&mut self, range: Range<u64>) {
        if range.is_empty() {
            return;
        }
        let first = self.0.partition_point(|it| it.end < range.start);
        let end = self.0.partition_point(|it| it.start <= range.end);
        let touching = self.0[first..end].iter();
        let joined = touching.fold(range, |all, it| all.start.min(it.start)..all.end.max(it.end));
        self.0.splice(first..end, [joined]);
    }

    pub fn remove(&mut self, hole: &Range<u64>) {
        if !hole.is_empty() {
            let parts = |it: &Range<u64>| [it.start..it.end.min(hole.start), it.start.max(hole.end)..it.end];
            self.0 = self.0.iter().flat_map(parts).filter(|part| !part.is_empty()).collect();
        }
    }

    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        let mut common = Vec::new();
        for one in &self.0 {
            let parts = other.0.iter().map(|it| it.start.max(one.start)..it.end.min(one.end));
            common.extend(parts.filter(|part| !part.is_empty()));
        }
        Self(common)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_bits(bits: u8) -> ByteRanges {
        let mut set = ByteRanges::default();
        for at in [3, 0, 5, 1, 4, 2].into_iter().filter(|at| bits >> at & 1 == 1) {
            set.insert(at..at + 1);
        }
        assert_eq!(set.bytes(), u64::from(bits.count_ones()));
        assert_eq!(set.as_slice().len() as u32, (bits & !(bits << 1)).count_ones());
        set
    }

    #[test]
    fn every_small_set_behaves_like_its_bits() {
        for (one, other) in (0..64_u8).flat_map(|one| (0..64).map(move |other| (one, other))) {
            let (mut union, mut difference) = (of_bits(one), of_bits(one));
            for range in of_bits(other).as_slice() {
                union.insert(range.clone());
                difference.remove(range);
            }
            assert_eq!((union, difference), (of_bits(one | other), of_bits(one & !other)));
            assert_eq!(of_bits(one).intersection(&of_bits(other)), of_bits(one & other));
        }
    }
}
