//! What was observed in each second.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// How the requests of one operation ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    pub failed: u64,
    /// The number of requests, failed or not, by the upper bound of their duration.
    pub by_us: BTreeMap<u32, u64>,
}

impl Counts {
    pub fn add(&mut self, other: &Self) {
        self.failed = self.failed.saturating_add(other.failed);
        for (&bound, &count) in &other.by_us {
            let sum = self.by_us.entry(bound).or_default();
            *sum = sum.saturating_add(count);
        }
    }

    #[must_use]
    pub fn requests(&self) -> u64 {
        self.by_us.values().fold(0, |sum, &count| sum.saturating_add(count))
    }

    /// The lowest bound within which that many percent of the requests ended.
    #[must_use]
    pub fn percentile_us(&self, percent: u8) -> Option<u32> {
        let (needed, mut within) = (u128::from(self.requests()) * u128::from(percent), 0);
        let mut buckets = self.by_us.iter();
        let found = buckets.find(|&(_, &count)| {
            within += u128::from(count) * 100;
            within >= needed
        });
        found.map(|(&bound, _)| bound)
    }
}

/// One line of a recording. Several may be about the same second.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Second {
    /// Since 1970.
    pub second: i64,
    /// A probe has succeeded in it, and none has failed. `None`: nobody probed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up: Option<bool>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub operations: BTreeMap<String, Counts>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Series(BTreeMap<i64, Second>);

impl Series {
    pub fn add(&mut self, line: Second) {
        let known = self.0.entry(line.second).or_default();
        known.second = line.second;
        known.up = known.up.into_iter().chain(line.up).min();
        for (operation, counts) in line.operations {
            known.operations.entry(operation).or_default().add(&counts);
        }
    }

    pub fn seconds(&self) -> impl DoubleEndedIterator<Item = &Second> {
        self.0.values()
    }
}
