//! Which snapshots or backups to keep: the newest of each of the last so many hours, days and so
//! on.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use ::time::OffsetDateTime;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::time::Timestamp;

/// Periods are those of UTC, and weeks begin on Monday.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Period {
    /// Every moment is a period of its own.
    Last,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Year,
}

const NAMES: [(Period, &str); 7] = [
    (Period::Last, "last"),
    (Period::Minute, "minutely"),
    (Period::Hour, "hourly"),
    (Period::Day, "daily"),
    (Period::Week, "weekly"),
    (Period::Month, "monthly"),
    (Period::Year, "yearly"),
];

pub(crate) fn civil(time: Timestamp) -> OffsetDateTime {
    OffsetDateTime::from_unix_timestamp(time.to_parts().0).unwrap_or(OffsetDateTime::UNIX_EPOCH)
}

impl Period {
    fn number(self, time: Timestamp) -> i64 {
        const DAY: i64 = 86_400;
        let seconds = time.to_parts().0;
        match self {
            Self::Last => time.nanos,
            Self::Minute => seconds.div_euclid(60),
            Self::Hour => seconds.div_euclid(3_600),
            Self::Day => seconds.div_euclid(DAY),
            // 1970 began on a Thursday.
            Self::Week => (seconds + 3 * DAY).div_euclid(7 * DAY),
            Self::Month => i64::from(civil(time).year()) * 12 + i64::from(u8::from(civil(time).month())),
            Self::Year => civil(time).year().into(),
        }
    }
}

/// As text: `hourly=24,daily=30`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention(BTreeMap<Period, u32>);

impl Retention {
    /// The times to keep. Periods without any do not count, so a long outage removes nothing.
    #[must_use]
    pub fn kept(&self, times: &BTreeSet<Timestamp>) -> BTreeSet<Timestamp> {
        let mut kept = BTreeSet::new();
        for (period, &count) in &self.0 {
            let mut later = None;
            let is_newest = |time: &&Timestamp| later.replace(period.number(**time)) != Some(period.number(**time));
            kept.extend(times.iter().rev().filter(is_newest).take(count as usize));
        }
        kept
    }

    /// At most this many are kept.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.0.values().copied().map(u64::from).sum()
    }

    /// Whether a new period has begun since the last one was made. Never if there is only `last`.
    #[must_use]
    pub fn is_due(&self, last: Option<Timestamp>, now: Timestamp) -> bool {
        let mut periods = self.0.keys().filter(|&&period| period != Period::Last);
        periods.any(|period| last.is_none_or(|last| period.number(last) < period.number(now)))
    }
}

#[derive(Debug, thiserror::Error)]
#[error(
    "{0:?} is not like hourly=24,daily=30; the periods are last, minutely, hourly, daily, weekly, monthly and yearly, \
     each once and with a number above 0"
)]
struct Unreadable<'a>(&'a str);

crate::error::error_code!(Unreadable<'_> => InvalidArgument);

impl FromStr for Retention {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let rule = |part: &str| {
            let (name, count) = part.split_once('=')?;
            let (period, _) = NAMES
                .iter()
                .find(|(_, known)| known.eq_ignore_ascii_case(name.trim()))?;
            Some((*period, count.trim().parse().ok().filter(|&count| count > 0)?))
        };
        let mut rules = BTreeMap::new();
        for part in text.trim().trim_end_matches(',').split(',') {
            let (period, count) = rule(part).ok_or(Unreadable(text))?;
            if rules.insert(period, count).is_some() {
                return Err(Unreadable(text).into());
            }
        }
        Ok(Self(rules))
    }
}

impl fmt::Display for Retention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rules = NAMES
            .iter()
            .filter_map(|(period, name)| Some(format!("{name}={}", self.0.get(period)?)));
        f.write_str(&rules.collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hour(number: i64) -> Timestamp {
        Timestamp::from_parts(number * 3_600, 0)
    }

    #[test]
    fn the_newest_of_each_period_is_kept_and_gaps_do_not_count() {
        let retention: Retention = " Hourly = 2, daily=3,".parse().unwrap();
        let times = (0..50).chain([500]).map(hour).collect();
        assert_eq!(retention.kept(&times), [47, 49, 500].map(hour).into());
        assert_eq!(retention.to_string(), "hourly=2,daily=3");
    }

    #[test]
    fn one_is_due_when_a_period_begins() {
        let weekly: Retention = "weekly=1,last=5".parse().unwrap();
        assert!(!weekly.is_due(Some(hour(0)), hour(95)));
        assert!(weekly.is_due(Some(hour(95)), hour(96)));
        assert!(!weekly.is_due(Some(hour(500)), hour(96)));
    }

    #[test]
    fn unclear_rules_are_refused() {
        for text in ["", "hourly", "hourly=0", "hourly=-1", "often=2", "daily=1,daily=2"] {
            assert!(text.parse::<Retention>().is_err(), "{text}");
        }
    }
}
