//! How long a certificate is valid, and when it is renewed (docs/internals/access.md).

use std::time::Duration;

use dfs_common::Timestamp;

const HOUR_S: u64 = 60 * 60;

/// Whether the key service gives a new certificate to whoever has this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Renewal {
    Automatic,
    /// The user has to log in again.
    ByLogin,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Term {
    pub from: Timestamp,
    pub until: Timestamp,
    pub renewal: Renewal,
}

impl Term {
    /// It is renewed after a third of that, so a machine may be off for 120 days.
    pub const USUAL: Duration = Duration::from_secs(180 * 24 * HOUR_S);
    pub const OF_LOGIN: Duration = Duration::from_secs(12 * HOUR_S);

    /// From 2024 to 2046: for authorities, and for clusters without a key service to renew it.
    pub const LASTING: Self = Self {
        from: Timestamp::from_parts(1_704_067_200, 0),
        until: Timestamp::from_parts(2_398_377_600, 0),
        renewal: Renewal::Automatic,
    };

    #[must_use]
    pub fn new(from: Timestamp, length: Duration, renewal: Renewal) -> Self {
        let nanos = i64::try_from(length.as_nanos()).unwrap_or(i64::MAX);
        Self {
            from,
            until: Timestamp::from_nanos(from.nanos.saturating_add(nanos)),
            renewal,
        }
    }

    /// Zero if it has expired.
    #[must_use]
    pub fn left(self, now: Timestamp) -> Duration {
        Duration::from_nanos(u64::try_from(self.until.nanos.saturating_sub(now.nanos)).unwrap_or(0))
    }

    #[must_use]
    pub fn length(self) -> Duration {
        self.left(self.from)
    }

    /// Whether its renewal has failed for long: a third of its term is left, and at most 60 days.
    #[must_use]
    pub fn is_overdue(self, now: Timestamp) -> bool {
        self.renewal == Renewal::Automatic && self.left(now) <= self.length().min(Self::USUAL) / 3
    }

    /// Also if `now` is long before its beginning: such a clock would never find it due.
    #[must_use]
    pub fn is_due(self, now: Timestamp) -> bool {
        let (left, length) = (self.left(now), self.length());
        let is_old = left <= length * 2 / 3;
        let is_clock_behind = left > length + Duration::from_secs(24 * HOUR_S);
        self.renewal == Renewal::Automatic && (is_old || is_clock_behind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_due_after_a_third_of_its_term_and_a_login_never() {
        let day = |number: i64| Timestamp::from_parts(number * 86_400, 0);
        let term = Term::new(day(1_000), Term::USUAL, Renewal::Automatic);
        let due = [600, 999, 1_059, 1_060, 2_000].map(|number| term.is_due(day(number)));
        assert_eq!(due, [true, false, false, true, true]);
        assert_eq!([1_119, 1_120].map(|number| term.is_overdue(day(number))), [false, true]);
        assert!(term.left(day(1_180)).is_zero() && !term.left(day(1_179)).is_zero());
        assert!(!Term::new(day(0), Term::OF_LOGIN, Renewal::ByLogin).is_due(day(1)));
    }
}
