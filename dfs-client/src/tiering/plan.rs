//! Decides which bytes of a file are copied, and whether coding them pays. Pure.

use std::ops::Range;

use dfs_common::clone::RANGES_MAX;
use dfs_common::erasure::{CODED_MIN_BYTES, DATA_SHARDS, SHARDS};
use dfs_common::inline::Placement;
use dfs_common::level::REPLICATION_TARGET;
use dfs_common::ranges::ByteRanges;
use dfs_common::units::{BLOCK_SIZE_BYTES, DEFAULT_CHUNK_SIZE_BYTES};
use dfs_common::wire::namespace::FileAttributes;
use dfs_common::{Classes, Scheme, Tier};

/// The rest are left for holes that are punched later.
const CODED_RANGES_MAX: usize = RANGES_MAX / 2;

/// The bytes of a file that are not in holes: whole blocks within its length, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Extents(Vec<Range<u64>>);

impl Extents {
    pub(super) fn new(mut found: Vec<Range<u64>>, length: u64) -> Self {
        const BLOCK: u64 = BLOCK_SIZE_BYTES as u64;
        found.retain(|it| it.start < it.end.min(length));
        found.sort_unstable_by_key(|it| it.start);
        let mut all: Vec<Range<u64>> = Vec::new();
        for range in found {
            let range = range.start / BLOCK * BLOCK..range.end.next_multiple_of(BLOCK).min(length);
            match all.last_mut() {
                Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
                _ => all.push(range),
            }
        }
        Self(all)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.0.iter().map(|it| it.end - it.start).sum()
    }

    /// The parts within each window of this size, window by window.
    pub(super) fn windows(&self, size: u64) -> impl Iterator<Item = (u64, Vec<Range<u64>>)> + '_ {
        let parts = self.0.iter().flat_map(move |it| {
            (it.start / size..it.end.div_ceil(size))
                .map(move |at| (at, it.start.max(at * size)..it.end.min((at + 1) * size)))
        });
        let mut parts = parts.peekable();
        std::iter::from_fn(move || {
            let (window, first) = parts.next()?;
            let rest = std::iter::from_fn(|| parts.next_if(|it| it.0 == window).map(|it| it.1));
            Some((window, std::iter::once(first).chain(rest).collect()))
        })
    }

    /// What a cold base shows: these extents, with the smallest holes filled until few are left.
    /// `None` if replicas would take less space.
    pub(super) fn coded(&self, length: u64) -> Option<Self> {
        let mut gaps: Vec<usize> = (1..self.0.len()).collect();
        gaps.sort_by_key(|&at| std::cmp::Reverse(self.0[at].start - self.0[at - 1].end));
        gaps.truncate(CODED_RANGES_MAX - 1);
        gaps.extend([0, self.0.len()]);
        gaps.sort_unstable();
        let joined = gaps.array_windows().filter(|[first, end]| first < end);
        let coded = Self(
            joined
                .map(|&[first, end]| self.0[first].start..self.0[end - 1].end)
                .collect(),
        );
        let size = u64::from(DEFAULT_CHUNK_SIZE_BYTES);
        let (mut stored, mut next) = (0, 0);
        for range in &coded.0 {
            let (start, end) = (
                (range.start / size * size).max(next),
                range.end.next_multiple_of(size).min(length),
            );
            (stored, next) = (stored + end.saturating_sub(start), end);
        }
        let pays = stored / DATA_SHARDS as u64 * (SHARDS as u64) < self.bytes() * REPLICATION_TARGET as u64;
        (length >= CODED_MIN_BYTES && pays).then_some(coded)
    }

    pub(super) fn to_ranges(&self) -> ByteRanges {
        let mut ranges = ByteRanges::default();
        self.0.iter().for_each(|it| ranges.insert(it.clone()));
        ranges
    }
}

/// Whether all of a file's data lies in this tier. An inline file stays where it is.
pub(super) fn is_in(file: &FileAttributes, classes: &Classes, tier: Tier) -> bool {
    let mut layouts = file.layers.0.iter().map(|it| it.layout).chain([file.layout]);
    match tier.scheme {
        _ if file.placement.is_in_metadata() => true,
        Scheme::Replicas => layouts.all(|it| classes.tier_of(it.table) == tier),
        Scheme::Coded => {
            file.placement == Placement::Cold && layouts.next().is_some_and(|it| classes.tier_of(it.table) == tier)
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn only_what_gets_smaller_is_coded() {
        let coded = |ranges: &[(u64, u64)], length| {
            Extents::new(ranges.iter().map(|it| it.0..it.1).collect(), length)
                .coded(length)
                .map(|it| it.bytes())
        };
        assert_eq!(coded(&[(0, CODED_MIN_BYTES)], CODED_MIN_BYTES), Some(CODED_MIN_BYTES));
        assert_eq!(coded(&[(0, 5_000)], 5_000), None);
        assert_eq!(coded(&[], 9 * MIB), None);
        assert_eq!(coded(&[(0, 4 * MIB), (400 * MIB, 404 * MIB)], 900 * MIB), Some(8 * MIB));
        assert_eq!(coded(&[(0, MIB), (400 * MIB, 401 * MIB)], 900 * MIB), None);
    }

    proptest! {
        #[test]
        fn windows_and_coded_ranges_cover_every_extent(
            found in prop::collection::vec((0..40 * MIB, 0..2 * MIB), 0..60),
            length in 1..40 * MIB,
        ) {
            let found: Vec<_> = found.into_iter().map(|(start, size)| start..start + size).collect();
            let extents = Extents::new(found.clone(), length);
            let mut seen = ByteRanges::default();
            for (window, parts) in extents.windows(MIB) {
                for part in parts {
                    prop_assert!(part.start / MIB == window && (part.end - 1) / MIB == window && part.start % 4_096 == 0);
                    seen.insert(part);
                }
            }
            prop_assert_eq!(&seen, &extents.to_ranges());
            for range in found {
                let range = ByteRanges::from(range.start..range.end.min(length));
                prop_assert_eq!(seen.intersection(&range), range);
            }
            if let Some(coded) = extents.coded(length).map(|it| it.to_ranges()) {
                prop_assert!(coded.as_slice().len() <= CODED_RANGES_MAX);
                prop_assert_eq!(coded.intersection(&seen), seen);
            }
        }
    }
}
