//! Figures that people write: shares and times. Once constructed, they are in range.

use std::fmt;
use std::str::FromStr;

use dfs_common::quantity::read_duration;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum WrongFigure {
    #[error("{0} is not between 0 and 1")]
    Share(f64),
    #[error("{0:?} is not a percentage between 0 and 100")]
    Percent(String),
    #[error("{0:?} is not a time like 30m, 10h, 40d or 2y")]
    Time(String),
}

/// A part of a whole, from 0 to 1: a load, or a probability.
#[derive(Clone, Copy, Debug, Default, PartialEq, PartialOrd, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(try_from = "f64")]
pub struct Share(f64);

impl Share {
    pub const ALL: Self = Self(1.0);
    pub const HALF: Self = Self(0.5);

    #[must_use]
    pub const fn get(self) -> f64 {
        self.0
    }
}

impl TryFrom<f64> for Share {
    type Error = WrongFigure;

    fn try_from(share: f64) -> Result<Self, WrongFigure> {
        if (0.0..=1.0).contains(&share) {
            Ok(Self(share))
        } else {
            Err(WrongFigure::Share(share))
        }
    }
}

/// Reads a percentage: `85` or `85%`.
impl FromStr for Share {
    type Err = WrongFigure;

    fn from_str(text: &str) -> Result<Self, WrongFigure> {
        let number = text.trim_end_matches('%').trim_end().parse::<f64>();
        let share = number.ok().and_then(|percent| Self::try_from(percent / 100.0).ok());
        share.ok_or_else(|| WrongFigure::Percent(text.to_owned()))
    }
}

/// Prints a percentage without needless decimals: `57 %`, `2.5 %`.
impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let percent = (self.0 * 1e3).round() / 10.0;
        write!(f, "{percent} %")
    }
}

/// A time of more than zero.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd, Serialize)]
pub struct Hours(f64);

impl Hours {
    /// A year of 365.25 days, in which 99.999 % leaves 5.26 minutes.
    pub const YEAR: Self = Self(8_766.0);

    /// `None` unless `hours` is a finite number above zero.
    #[must_use]
    pub fn new(hours: f64) -> Option<Self> {
        (hours.is_finite() && hours > 0.0).then_some(Self(hours))
    }

    #[must_use]
    pub const fn get(self) -> f64 {
        self.0
    }
}

impl FromStr for Hours {
    type Err = WrongFigure;

    fn from_str(text: &str) -> Result<Self, WrongFigure> {
        // Programs also print large numbers of hours with an exponent.
        let hours = read_duration(text)
            .map(|time| time.as_secs_f64() / 3_600.0)
            .or_else(|| {
                let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
                Some(
                    number.parse::<f64>().ok()?
                        * read_duration(&format!("1.0 {}", unit.replace('M', "?")))?.as_secs_f64()
                        / 3_600.0,
                )
            });
        let parsed = hours.and_then(Self::new);
        parsed.ok_or_else(|| WrongFigure::Time(text.to_owned()))
    }
}

/// Prints the two largest units that matter: `2 h 37 min`, `41 days`, `1,200 years`.
impl fmt::Display for Hours {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0 * 3_600.0;
        let two = |f: &mut fmt::Formatter<'_>, (large, small): (&str, &str), ratio: f64, count: f64| {
            let whole = (count * ratio).round();
            let (first, second) = ((whole / ratio).floor(), whole % ratio);
            if second == 0.0 {
                write!(f, "{first} {large}")
            } else {
                write!(f, "{first} {large} {second} {small}")
            }
        };
        match seconds {
            ..0.95 => f.write_str("under 1 s"),
            ..59.5 => write!(f, "{seconds:.0} s"),
            ..3_570.0 => two(f, ("min", "s"), 60.0, seconds / 60.0),
            ..171_000.0 => two(f, ("h", "min"), 60.0, self.0),
            ..63_115_200.0 => write!(f, "{:.0} days", self.0 / 24.0),
            ..3.15e13 => write!(f, "{:.0} years", self.0 / Self::YEAR.0),
            _ => f.write_str("over a million years"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_are_in_range() {
        for wrong in [-0.2, 1.01, f64::NAN, f64::INFINITY] {
            assert!(Share::try_from(wrong).is_err(), "{wrong}");
        }
        assert_eq!("85%".parse::<Share>().unwrap().to_string(), "85 %");
        assert_eq!("2.5".parse::<Share>().unwrap().to_string(), "2.5 %");
        for wrong in ["", "%", "-1", "101", "much", "nan"] {
            assert!(wrong.parse::<Share>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn times_are_read_and_printed() {
        for (text, hours, printed) in [
            ("45s", 0.0125, "45 s"),
            ("90m", 1.5, "1 h 30 min"),
            ("10h", 10.0, "10 h"),
            ("1500000h", 1.5e6, "171 years"),
            ("40d", 960.0, "40 days"),
            ("3y", 26_298.0, "3 years"),
        ] {
            let parsed: Hours = text.parse().unwrap();
            assert!((parsed.get() - hours).abs() < 1e-9, "{text}");
            assert_eq!(parsed.to_string(), printed);
        }
        for wrong in ["", "h", "10", "-1h", "0h", "nanh", "infh", "1e999d"] {
            assert!(wrong.parse::<Hours>().is_err(), "{wrong}");
        }
        assert_eq!(Hours(0.0877).to_string(), "5 min 16 s");
        assert_eq!(Hours(1e-5).to_string(), "under 1 s");
        assert_eq!(Hours(1e20).to_string(), "over a million years");
    }
}
