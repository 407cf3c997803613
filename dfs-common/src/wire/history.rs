//! The work of all mounts and the cluster's capacity over time, for charts. Pure.
//!
//! Each metadata server adds only to its own samples, and they only grow. So any two histories can
//! be merged in any order, by taking the greater figures, and none needs consensus.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::id::MetaId;

/// Upper bounds of the buckets in which mounts count durations, in microseconds.
pub const BUCKETS_US: [u32; 32] = [
    10,
    20,
    30,
    50,
    70,
    100,
    200,
    300,
    500,
    700,
    1_000,
    2_000,
    3_000,
    5_000,
    7_000,
    10_000,
    20_000,
    30_000,
    50_000,
    70_000,
    100_000,
    200_000,
    300_000,
    500_000,
    700_000,
    1_000_000,
    2_000_000,
    5_000_000,
    10_000_000,
    30_000_000,
    100_000_000,
    u32::MAX,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Period {
    Hour,
    Day,
    Month,
}

impl Period {
    pub const EVERY: [Self; 3] = [Self::Hour, Self::Day, Self::Month];

    /// The time that one sample covers.
    #[must_use]
    pub const fn step_s(self) -> u64 {
        match self {
            Self::Hour => 10,
            Self::Day => 5 * 60,
            Self::Month => 3 * 60 * 60,
        }
    }

    #[must_use]
    pub const fn length_s(self) -> u64 {
        match self {
            Self::Hour => 60 * 60,
            Self::Day => 24 * 60 * 60,
            Self::Month => 30 * 24 * 60 * 60,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    /// Requests, by the bound of [`BUCKETS_US`] within which they ended.
    pub requests: BTreeMap<u32, u64>,
    pub failed: u64,
    pub read_bytes: u64,
    pub written_bytes: u64,
    /// The greatest values. Both are 0 if no leader has looked.
    pub used_bytes: u64,
    pub total_bytes: u64,
}

impl Sample {
    #[must_use]
    pub fn count(&self) -> u64 {
        self.requests.values().fold(0, |sum, &count| sum.saturating_add(count))
    }

    /// The bound within which this many requests of a hundred ended. `None`: there were none.
    #[must_use]
    pub fn percentile_us(&self, percent: u8) -> Option<u32> {
        let (wanted, mut seen) = (u128::from(self.count()) * u128::from(percent), 0);
        let mut buckets = self.requests.iter().filter(|(_, count)| **count > 0);
        let found = buckets.find(|(_, count)| {
            seen += u128::from(**count) * 100;
            seen >= wanted
        });
        found.map(|(&bound, _)| bound)
    }

    pub fn add(&mut self, other: &Self) {
        self.combine(other, u64::saturating_add);
    }

    fn combine(&mut self, other: &Self, counts: fn(u64, u64) -> u64) {
        for (&bound, &count) in other.requests.iter().filter(|(bound, _)| BUCKETS_US.contains(bound)) {
            let own = self.requests.entry(bound).or_default();
            *own = counts(*own, count);
        }
        self.failed = counts(self.failed, other.failed);
        self.read_bytes = counts(self.read_bytes, other.read_bytes);
        self.written_bytes = counts(self.written_bytes, other.written_bytes);
        self.used_bytes = self.used_bytes.max(other.used_bytes);
        self.total_bytes = self.total_bytes.max(other.total_bytes);
    }
}

/// Samples by period, their start in seconds since 1970, and the server that took them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History(BTreeMap<(Period, u64, MetaId), Sample>);

impl History {
    pub fn add(&mut self, own: MetaId, at_s: u64, sample: &Sample) {
        for period in Period::EVERY {
            let known = self.0.entry((period, at_s - at_s % period.step_s(), own));
            known.or_default().add(sample);
        }
    }

    pub fn merge(&mut self, other: &Self) {
        for (&key, sample) in &other.0 {
            self.0.entry(key).or_default().combine(sample, u64::max);
        }
    }

    /// Bounds the history, whatever was merged into it.
    pub fn prune(&mut self, now_s: u64, is_member: impl Fn(MetaId) -> bool) {
        self.0.retain(|&(period, start_s, server), _| {
            let kept = now_s.saturating_sub(period.length_s())..=now_s.saturating_add(period.step_s());
            kept.contains(&start_s) && start_s.is_multiple_of(period.step_s()) && is_member(server)
        });
    }

    /// The samples that end after this time.
    #[must_use]
    pub fn since(&self, since_s: u64) -> Self {
        let all = self.0.iter();
        let later = all.filter(|((period, start_s, _), _)| start_s.saturating_add(period.step_s()) > since_s);
        Self(later.map(|(&key, sample)| (key, sample.clone())).collect())
    }

    /// The samples of all servers together, by their start.
    #[must_use]
    pub fn of(&self, wanted: Period) -> BTreeMap<u64, Sample> {
        let mut sums = BTreeMap::<u64, Sample>::new();
        for ((_, start_s, _), sample) in self.0.iter().filter(|((period, ..), _)| *period == wanted) {
            sums.entry(*start_s).or_default().add(sample);
        }
        sums
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requests(buckets: &[(u32, u64)]) -> Sample {
        Sample {
            requests: buckets.iter().copied().collect(),
            ..Sample::default()
        }
    }

    #[test]
    fn the_work_under_two_leaders_counts_once_however_often_it_is_merged() {
        let (mut first, mut second) = (History::default(), History::default());
        first.add(MetaId(1), 1_001, &requests(&[(100, 5)]));
        second.merge(&first);
        first.add(MetaId(1), 1_002, &requests(&[(100, 1)]));
        second.add(MetaId(2), 1_009, &requests(&[(100, 10)]));
        for _ in 0..2 {
            first.merge(&second);
            second.merge(&first.since(1_005));
        }
        assert_eq!(first, second);
        assert_eq!(first.of(Period::Hour)[&1_000].count(), 16);
        assert_eq!(first.of(Period::Day)[&900].count(), 16);
    }

    #[test]
    fn two_months_leave_a_bounded_history() {
        let (mut history, end_s) = (History::default(), 2 * Period::Month.length_s());
        for at_s in (0..end_s).step_by(300).chain([u64::MAX]) {
            history.add(MetaId(1), at_s, &Sample::default());
        }
        history.add(MetaId(9), end_s, &Sample::default());
        history.prune(end_s, |server| server == MetaId(1));
        assert_eq!(Period::EVERY.map(|period| history.of(period).len()), [12, 288, 240]);
    }

    #[test]
    fn a_percentile_is_the_bound_of_its_bucket() {
        let sample = requests(&[(100, 98), (200, 0), (5_000, 1), (50_000, 1)]);
        assert_eq!(
            [50, 99, 100].map(|it| sample.percentile_us(it)),
            [100, 5_000, 50_000].map(Some)
        );
        assert_eq!(Sample::default().percentile_us(50), None);
    }
}
