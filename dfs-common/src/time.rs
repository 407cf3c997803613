//! Wall-clock time as data. Functions that need the present time take it as an argument.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Timestamps of files stay within this distance of the median of the group's clocks.
pub const CLOCKS_DIFFER: Duration = Duration::from_secs(1);

/// `dfs health` reports a clock that is off by more than this.
pub const CLOCK_IS_OFF: Duration = Duration::from_secs(10);

/// A clock reading that took longer than this to arrive is inexact. It counts only while there is
/// no better one.
pub const LONGEST_CLOCK_QUESTION: Duration = Duration::from_secs(1);

/// Nanoseconds since the Unix epoch. Signed, because `touch -d 1960-01-01` is legal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timestamp {
    pub nanos: i64,
}

impl Timestamp {
    /// The ctime of a file after a write that is reported at `now`. A write is reported a moment
    /// after it was made, and its mtime is the time when it was made. ctime gets the same value, so
    /// that a program that looks at the file in between does not see it change twice. If the mtime
    /// is before the old ctime or after `now`, a program has set it; ctime is then `now`.
    #[must_use]
    pub fn ctime_of_write(before: Self, mtime: Option<Self>, now: Self) -> Self {
        mtime.filter(|&at| before <= at && at <= now).unwrap_or(now)
    }

    #[must_use]
    pub const fn from_nanos(nanos: i64) -> Self {
        Self { nanos }
    }

    /// From `struct timespec`. Clamps to what 64 bits of nanoseconds can hold (years 1677 to 2262).
    #[must_use]
    pub const fn from_parts(seconds: i64, nanos: u32) -> Self {
        Self {
            nanos: seconds.saturating_mul(1_000_000_000).saturating_add(nanos as i64),
        }
    }

    /// The time closest to `self` that is at most `within` away from `other`.
    #[must_use]
    pub fn near(self, other: Self, within: Duration) -> Self {
        let within = i64::try_from(within.as_nanos()).unwrap_or(i64::MAX);
        let (low, high) = (other.nanos.saturating_sub(within), other.nanos.saturating_add(within));
        Self::from_nanos(self.nanos.clamp(low, high))
    }

    /// `(seconds, nanoseconds)` with nanoseconds in `0..1_000_000_000`, as in `struct timespec`.
    #[must_use]
    pub const fn to_parts(self) -> (i64, u32) {
        let nanos = self.nanos.rem_euclid(1_000_000_000) as u32;
        (self.nanos.div_euclid(1_000_000_000), nanos)
    }
}

/// Units of time and their seconds, the longest first.
const UNITS: [(char, u32); 4] = [('d', 86_400), ('h', 3_600), ('m', 60), ('s', 1)];

/// Reads a duration of whole seconds; see [`read_duration`](crate::quantity::read_duration).
#[must_use]
pub fn read_seconds(text: &str) -> Option<u32> {
    let duration = crate::quantity::read_duration(text).filter(|it| it.subsec_nanos() == 0)?;
    duration.as_secs().try_into().ok()
}

/// A duration for people: `1 h 30 min`, `7 days`.
#[must_use]
pub fn readable_seconds(seconds: u32) -> String {
    let days = if seconds / 86_400 == 1 { "day" } else { "days" };
    let parts = [
        (seconds / 86_400, days),
        (seconds / 3_600 % 24, "h"),
        (seconds / 60 % 60, "min"),
        (seconds % 60, "s"),
    ];
    let parts = parts
        .iter()
        .filter(|(count, unit)| *count > 0 || (seconds, *unit) == (0, "s"));
    parts
        .map(|(count, unit)| format!("{count} {unit}"))
        .collect::<Vec<_>>()
        .join(" ")
}

/// The reverse of [`read_seconds`], in the longest unit that fits.
#[must_use]
pub fn write_seconds(seconds: u32) -> String {
    let fits = |(_, unit): &&(char, u32)| seconds.is_multiple_of(*unit);
    let (unit, length) = UNITS.iter().find(fits).copied().unwrap_or(('s', 1));
    format!("{}{unit}", seconds / length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_round_trip_before_and_after_1970() {
        for (seconds, nanos) in [(0, 0), (1, 999_999_999), (-1, 1), (-315_619_200, 5), (4_102_444_800, 0)] {
            assert_eq!(Timestamp::from_parts(seconds, nanos).to_parts(), (seconds, nanos));
        }
        assert_eq!(Timestamp::from_parts(i64::MAX, 0).nanos, i64::MAX);
    }

    #[test]
    fn a_moment_is_brought_near_another() {
        let at = Timestamp::from_nanos;
        let within = Duration::from_nanos(10);
        for (moment, other, expected) in [
            (5, 0, 5),
            (11, 0, 10),
            (-11, 0, -10),
            (i64::MAX, i64::MIN, i64::MIN + 10),
        ] {
            assert_eq!(at(moment).near(at(other), within), at(expected));
        }
        assert_eq!(at(7).near(at(0), Duration::MAX), at(7));
    }
}
