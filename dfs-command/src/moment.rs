//! Moments, as people write them.

use std::str::FromStr;
use std::time::{SystemTime, UNIX_EPOCH};

use dfs_common::Timestamp;
use dfs_common::time::read_seconds;
use time::{Date, Month, Time, UtcDateTime};

/// A moment that somebody has named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// So many seconds before now.
    Ago(u32),
    At(Timestamp),
}

impl Moment {
    pub const fn before(self, now: Timestamp) -> Timestamp {
        match self {
            Self::Ago(seconds) => Timestamp::from_nanos(now.nanos.saturating_sub(seconds as i64 * 1_000_000_000)),
            Self::At(time) => time,
        }
    }

    /// Where a moment of the future is meant, a time counts from now on.
    pub const fn after(self, now: Timestamp) -> Timestamp {
        match self {
            Self::Ago(seconds) => Timestamp::from_nanos(now.nanos.saturating_add(seconds as i64 * 1_000_000_000)),
            Self::At(time) => time,
        }
    }

    pub fn seconds_ago(self) -> u32 {
        let now = now();
        let seconds = now.to_parts().0.saturating_sub(self.before(now).to_parts().0);
        u32::try_from(seconds.max(0)).unwrap_or(u32::MAX)
    }
}

impl FromStr for Moment {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const DAY: i64 = 24 * 60 * 60;
        let (text, today) = (text.trim(), now().to_parts().0 / DAY * DAY);
        let named = match text.to_ascii_lowercase().as_str() {
            "now" => Some(Self::Ago(0)),
            "today" => Some(Self::At(Timestamp::from_parts(today, 0))),
            "yesterday" => Some(Self::At(Timestamp::from_parts(today - DAY, 0))),
            _ => read_seconds(text.strip_suffix(" ago").unwrap_or(text)).map(Self::Ago),
        };
        named
            .or_else(|| date(&text.to_ascii_uppercase()).map(Self::At))
            .ok_or("neither a time such as 12h or 90d, nor a date such as 2026-12-31 or 2026-12-31T18:00:00Z")
    }
}

/// Reads a date, or a date and time as in RFC 3339. Seconds and zone may be missing; that is UTC.
fn date(text: &str) -> Option<Timestamp> {
    let text = text
        .strip_suffix("UTC")
        .or_else(|| text.strip_suffix('Z'))
        .unwrap_or(text)
        .trim_end();
    let (date, time) = text.split_once(['T', ' ']).unwrap_or((text, "00:00"));
    let (time, zone) = time.split_at(time.find(['+', '-']).unwrap_or(time.len()));
    let (time, fraction) = time.trim().split_once('.').unwrap_or((time.trim(), "0"));
    let [year, month, day] = numbers(date, '-')?;
    let [hour, minute, second] = numbers(time, ':').or_else(|| numbers(&format!("{time}:0"), ':'))?;
    let month = Month::try_from(u8::try_from(month).ok()?).ok()?;
    // Two digits could be the day.
    let date = Date::from_calendar_date(i32::from(year), month, u8::try_from(day).ok()?)
        .ok()
        .filter(|_| year >= 1_000)?;
    let [hour, minute, second] = [hour, minute, second].map(u8::try_from);
    let time = Time::from_hms(hour.ok()?, minute.ok()?, second.ok()?).ok()?;
    let nanos = format!("{fraction:0<9.9}").parse().ok()?;
    Some(Timestamp::from_parts(
        UtcDateTime::new(date, time).unix_timestamp() - offset_s(zone)?,
        nanos,
    ))
}

/// `+02:00`, `-0530`, `+02` or nothing.
fn offset_s(zone: &str) -> Option<i64> {
    let Some((sign, digits)) = zone.split_at_checked(1) else {
        return Some(0);
    };
    let digits = Some(digits.replace(':', "")).filter(|digits| [2, 4].contains(&digits.len()))?;
    let number: u16 = format!("{digits:0<4}")
        .parse()
        .ok()
        .filter(|number| number / 100 < 24 && number % 100 < 60)?;
    let seconds = i64::from(number / 100 * 60 + number % 100) * 60;
    Some(if sign == "-" { -seconds } else { seconds })
}

fn numbers(text: &str, separator: char) -> Option<[u16; 3]> {
    let parts = text.split(separator).map(|part| part.parse().ok());
    parts.collect::<Option<Vec<u16>>>()?.try_into().ok()
}

pub fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_parts(since.as_secs().cast_signed(), since.subsec_nanos())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_may_be_written_in_many_ways() {
        let at = |text: &str| text.parse::<Moment>().unwrap();
        for text in [
            "2026-10-01 18:00",
            " 2026-10-01t18:00:00z",
            "2026-10-01 18:00:00.0 UTC",
            "2026-10-01T20:00+02:00",
            "2026-10-01 12:30 -0530",
        ] {
            assert_eq!(at(text), at("2026-10-01T18:00:00Z"), "{text}");
        }
        assert_eq!(at("1h30m ago"), Moment::Ago(5_400));
        for text in ["01-10-26", "2026-10-01 18", "2026-10-01 18:00+2", "10/01/2026"] {
            assert!(text.parse::<Moment>().is_err(), "{text}");
        }
    }

    use crate::output::utc;

    #[test]
    fn moments_read_as_people_write_them() {
        let now = Timestamp::from_parts(1_795_658_154, 0);
        let read = |text: &str| text.parse::<Moment>().map(|moment| utc(moment.before(now)));
        for (text, expected) in [
            ("1h", "2026-11-26T00:55:54Z"),
            ("2026-02-28", "2026-02-28T00:00:00Z"),
            ("2026-02-28T23:59:58Z", "2026-02-28T23:59:58Z"),
            ("2026-02-28T23:59:58", "2026-02-28T23:59:58Z"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(expected), "{text}");
        }
        for bad in ["", "5", "2026", "2026-02-30", "2026-13-01", "2026-02-28T24:00:00Z"] {
            assert!(read(bad).is_err(), "{bad}");
        }
    }
}
